"""A mock on a stock class takes effect in a program as it does on stock Python."""

from __future__ import annotations

import asyncio
import errno
import socket
from asyncio import selector_events
from contextlib import suppress
from unittest import mock

import pytest

from happysim import program, run_programs
from tests.support.programs import outcomes_of

TRANSPORT = vars(selector_events)["_SelectorTransport"]


async def connected(use):
    one, other = socket.socketpair()
    with other:
        _, writer = await asyncio.open_connection(sock=one)
        try:
            found = use(writer.transport)
        finally:
            writer.close()
        return found


async def receives():
    one, other = socket.socketpair()
    with one, other:
        one.sendall(b"real")
        return other.recv(4)


async def receives_in_loop():
    one, other = socket.socketpair()
    with one, other:
        other.setblocking(False)
        one.sendall(b"real")
        return await asyncio.get_running_loop().sock_recv(other, 4)


async def resolves():
    found = await asyncio.get_running_loop().getaddrinfo("127.0.0.1", 1)
    return found == "fake"


async def runs_job():
    return await asyncio.get_running_loop().run_in_executor(None, str, "real")


async def extra_info():
    return await connected(lambda transport: transport.get_extra_info("absent", "real"))


async def is_closing():
    return await connected(lambda transport: transport.is_closing())


async def sets_timer():
    loop = asyncio.get_running_loop()
    future = loop.create_future()
    loop.call_at(loop.time() + 0.001, future.set_result, "real")
    return await future


async def fake(*args, **how):
    return "fake"


MOCKED = [
    (TRANSPORT, "get_extra_info", extra_info, mock.Mock(return_value="fake")),
    (TRANSPORT, "is_closing", is_closing, lambda self: "fake"),
    (socket.socket, "recv", receives, mock.Mock(return_value="fake")),
    (asyncio.BaseEventLoop, "getaddrinfo", resolves, fake),
    (asyncio.BaseEventLoop, "run_in_executor", runs_job, mock.AsyncMock(return_value="fake")),
    (asyncio.SelectorEventLoop, "sock_recv", receives_in_loop, fake),
]


@pytest.mark.parametrize(("owner", "name", "use", "new"), MOCKED, ids=[each[1] for each in MOCKED])
def test_a_mock_is_in_force_for_as_long_as_on_stock_python(owner, name, use, new) -> None:
    async def main():
        with mock.patch.object(owner, name, new):
            mocked = await use()
        return mocked, await use()

    expected = asyncio.run(main())
    assert expected[0] != expected[1]
    assert run_programs(program("main", main)) == {"main": expected}


@pytest.mark.parametrize("name", ["bind", "connect"])
@pytest.mark.parametrize("fails", [False, True])
def test_the_loop_calls_the_mock_of_a_socket(name, fails) -> None:
    async def main():
        original, calls = getattr(socket.socket, name), []

        def spy(*args):
            calls.append(name)
            if fails:
                raise PermissionError(errno.EACCES, "denied")
            original(*args)

        with mock.patch.object(socket.socket, name, spy), suppress(PermissionError):
            async with await asyncio.start_server(
                lambda _, end: end.close(), "127.0.0.1"
            ) as server:
                reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
                calls.append(await reader.read())
                writer.close()
        return calls

    assert run_programs(program("main", main)) == {"main": asyncio.run(main())}


def test_the_mock_of_a_fixture(monkeypatch) -> None:
    async def main():
        with socket.socket() as sock:
            return sock.getpeername()

    made = program("main", main)
    monkeypatch.setattr(socket.socket, "getpeername", lambda self: "fake")
    assert run_programs(made) == {"main": "fake"}


@pytest.mark.parametrize(
    ("owner", "name", "use", "is_mock"),
    [
        (socket.socket, "sendall", receives, False),
        (asyncio.BaseEventLoop, "call_at", sets_timer, False),
        (asyncio.BaseEventLoop, "call_at", sets_timer, True),
    ],
)
def test_a_spy_calls_through_to_the_emulation(owner, name, use, is_mock) -> None:
    async def main():
        original, calls = getattr(owner, name), []

        def spy(*args, **how):
            calls.append(name)
            return original(*args, **how)

        how = {"autospec": True, "side_effect": spy} if is_mock else {"new": spy}
        with mock.patch.object(owner, name, **how):
            return await use(), len(calls)

    assert outcomes_of(main) == {asyncio.run(main())}
