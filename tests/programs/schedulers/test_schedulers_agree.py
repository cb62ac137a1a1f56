"""The search, the simulation and a single run give a program the same operating system."""

from __future__ import annotations

import asyncio
import inspect
import random
import socket
import time
import uuid
from types import SimpleNamespace

import pytest

from happysim import Node, World, program, run_programs, simulate
from happysim.programs.scheduler import Scheduler
from happysim.programs.states.recording_scheduler import RecordingScheduler, ask
from properties.support.sizes import sized
from tests.support.programs import assert_holds, verdict_on
from tests.support.tables import combinations


def running():
    return asyncio.get_running_loop()


def listening(port=80):
    sock = socket.socket()
    sock.setblocking(False)
    sock.bind(("0.0.0.0", port))
    sock.listen()
    return sock


async def says(word, port):
    """Write `word` to each client, and never read or close."""
    listener = listening(port)
    while True:
        client, _ = await running().sock_accept(listener)
        await running().sock_sendall(client, word)


async def ends_at_once():
    pass


async def ends_with_an_open_connection():
    client, _ = await running().sock_accept(listening())
    await running().sock_recv(client, 1)


async def echoes_datagrams():
    loop, sock = running(), socket.socket(type=socket.SOCK_DGRAM)
    sock.setblocking(False)
    sock.bind(("0.0.0.0", 80))
    while True:
        await loop.sock_sendto(sock, *await loop.sock_recvfrom(sock, 10))


async def connect(port=80, host="localhost"):
    await asyncio.sleep(1)  # By then every server has started.
    sock = socket.socket()
    sock.setblocking(False)
    await running().sock_connect(sock, (host, port))
    return sock


async def finds_each_port_on_the_loopback():
    for port, word in [(81, b"b"), (80, b"a")]:
        assert await running().sock_recv(await connect(port), 1) == word


async def is_refused(host):
    with pytest.raises(ConnectionRefusedError):
        await connect(host=host)


async def reads_the_end():
    sock = await connect(host="server")
    await running().sock_sendall(sock, b"x")
    assert await running().sock_recv(sock, 1) == b""


async def keeps_two_connections_apart():
    one, two = await connect(), await connect()
    assert [await running().sock_recv(each, 2) for each in (one, two)] == [b"a", b"a"]
    assert one.getsockname() != two.getsockname()


async def blocks_on_a_full_window():
    sock = await connect()
    await running().sock_sendall(sock, b"12345678")
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(running().sock_sendall(sock, b"9"), 5)


async def tells_udp_from_tcp():
    await asyncio.sleep(1)
    loop, sock = running(), socket.socket(type=socket.SOCK_DGRAM)
    sock.setblocking(False)
    await loop.sock_sendto(sock, b"u", ("localhost", 80))
    assert await loop.sock_recv(sock, 10) == b"u"


async def uses_the_clock_and_randomness():
    began = time.monotonic()
    await asyncio.sleep(2)
    assert round(time.monotonic() - began, 6) == 2
    assert random.choice("ab") in "ab"
    assert uuid.uuid4() != uuid.uuid4()


def daemon(name, *target):
    return program(name, *target, daemon=True)


# The programs of each case. The last one asserts what it should see.
CASES = {
    "port owner": lambda: [
        daemon("a", says, b"a", 80),
        daemon("b", says, b"b", 81),
        program("client", finds_each_port_on_the_loopback),
    ],
    "unbound port": lambda: [program("client", is_refused, "localhost")],
    "ended server": lambda: [program("server", ends_at_once), program("c", is_refused, "server")],
    "close at exit": lambda: [
        program("server", ends_with_an_open_connection),
        program("client", reads_the_end),
    ],
    "connection numbers": lambda: [
        daemon("a", says, b"a", 80),
        program("client", keeps_two_connections_apart),
    ],
    "window": lambda: [
        daemon("server", says, b"a", 80),
        program("client", blocks_on_a_full_window, window=8),
    ],
    "datagrams": lambda: [
        daemon("tcp", says, b"a", 80),
        daemon("udp", echoes_datagrams),
        program("client", tells_udp_from_tcp),
    ],
    "clock": lambda: [program("client", uses_the_clock_and_randomness)],
}


class Idle(Node):
    pass


@pytest.mark.parametrize(
    ("case", "beside"),
    combinations(sized(["ended server", "datagrams"], CASES), [(), (Idle("idle"),)]),
)
def test_in_a_search(case, beside) -> None:
    allows = ["chance"] if case == "clock" else []  # It only compares its UUIDs.
    assert_holds(verdict_on(*CASES[case](), *beside, allows=allows))


@pytest.mark.parametrize("seed", range(3)[:: sized(3, 1)])
@pytest.mark.parametrize("case", sized(["port owner", "close at exit", "window", "clock"], CASES))
def test_in_a_simulation(case, seed) -> None:
    programs = CASES[case]()
    run = simulate(lambda: World.of(*programs), seed=seed, until=20)
    assert run.world[programs[-1].name].is_done


@pytest.mark.parametrize("seed", range(3)[:: sized(3, 1)])
@pytest.mark.parametrize("case", CASES)
def test_in_a_single_run(case, seed) -> None:
    programs = CASES[case]()
    assert run_programs(*programs, seed=seed).keys() == {each.name for each in programs}


class Spy:
    def __getattr__(self, name):
        return lambda *given: self.__dict__.update(call=(name, *given)) or 1


@pytest.mark.parametrize("method", sorted(Scheduler.__abstractmethods__))
def test_a_recorded_question_calls_the_same_method_again(method) -> None:
    arguments = list(inspect.signature(getattr(Scheduler, method)).parameters)[1:]
    recorder, later = (
        RecordingScheduler((), Spy(), pytest.fail, SimpleNamespace(aborted_by=None)),
        Spy(),
    )
    getattr(recorder, method)(*arguments)
    ((question, _),) = recorder.answers
    ask(later, question)
    assert later.call == (method, *arguments)
