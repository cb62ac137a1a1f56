"""Differential test: written clients talk to one app, under uvicorn and under the search.

A probe gets a `pause` in seconds, after which all that was sent has arrived.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket

import pytest

from happysim import World, always, bfs, check, program
from properties.support.sizes import sized
from tests.support.probes import as_parameters, assert_agrees, awaited, racy, slow

uvicorn, wsproto = map(pytest.importorskip, ("uvicorn", "wsproto"))
client_of_websockets = pytest.importorskip("websockets.asyncio.client")
HERE, PAUSE, LATENCY = "127.0.0.1", 0.02, (0, 0.001)
# What the app has noticed.
SEEN = []
PROBES = []


def probe(function):
    PROBES.append(function)
    return function


async def answer(send, body):
    headers = [(b"content-length", b"%d" % len(body))]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    await send({"type": "http.response.body", "body": body})


async def app(scope, receive, send):
    if scope["type"] == "websocket":
        await talk(scope, receive, send)
    elif scope["type"] == "http":
        await serve(scope["path"], receive, send)


async def serve(path, receive, send):
    if path == "/first":
        message = await receive()
        await answer(send, b"%s %d" % (message["body"], message["more_body"]))
    elif path == "/early":
        await answer(send, b"no")
        SEEN.append((await receive())["type"])
    elif path == "/head":
        await send({"type": "http.response.start", "status": 200})
        await receive()
        await send({"type": "http.response.body"})
    elif path == "/upload":
        while (message := await receive()).get("more_body"):
            pass
        SEEN.append(message["type"])
        await answer(send, b"")
    elif path == "/twice":
        await answer(send, b"")
        try:
            await answer(send, b"")
        except RuntimeError:
            SEEN.append("an error")
    else:
        await answer(send, repr(SEEN).encode())


async def talk(scope, receive, send):
    SEEN.append((await receive())["type"])
    if scope["path"] == "/forbidden":
        await send({"type": "websocket.close"})
    elif scope["path"] == "/teapot":
        await send({"type": "websocket.http.response.start", "status": 418, "headers": []})
        await send({"type": "websocket.http.response.body", "body": b"tea"})
    else:
        await send({"type": "websocket.accept", "subprotocol": [None, *scope["subprotocols"]][-1]})
        while (message := await receive())["type"] == "websocket.receive":
            if message.get("text") == "leave":
                await send({"type": "websocket.close", "code": 4001, "reason": "bye"})
            else:
                await send({**message, "type": "websocket.send"})
        SEEN.append(message["code"])


def head(path, *lines):
    return "\r\n".join(
        [f"PUT {path} HTTP/1.1", "host: a", "content-length: 4", *lines, "", ""]
    ).encode()


@contextlib.asynccontextmanager
async def sent(address, data):
    reader, writer = await asyncio.open_connection(*address)
    with contextlib.closing(writer):
        writer.write(data)
        yield reader, writer


async def body_of(reader):
    lines = await reader.readuntil(b"\r\n\r\n")
    return await reader.readexactly(int(lines.partition(b"content-length: ")[2].split()[0]))


async def seen(address, pause):
    await asyncio.sleep(pause)
    async with sent(address, head("/") + b"abcd") as (reader, _):
        return await body_of(reader)


@probe
async def body_in_parts(address, pause):
    async with sent(address, head("/first") + b"ab") as (reader, _):
        return await body_of(reader)


@probe
@racy
async def parts_that_may_arrive_together(address, pause):
    async with sent(address, head("/first") + b"ab") as (reader, writer):
        writer.write(b"cd")
        return await body_of(reader)


@probe
async def continue_once_the_app_reads(address, pause):
    async with sent(address, head("/first", "expect: 100-continue")) as (reader, writer):
        interim = await reader.readuntil(b"\r\n\r\n")
        writer.write(b"abcd")
        return interim, await body_of(reader)


@probe
async def early_answer_and_the_next_request(address, pause):
    async with sent(address, head("/early", "expect: 100-continue")) as (reader, writer):
        first = await body_of(reader)
        writer.write(b"abcd" + head("/") + b"abcd")
        return first, await body_of(reader)


@probe
async def head_before_the_body(address, pause):
    async with sent(address, head("/head")) as (reader, _):
        return await reader.readline()


@probe
async def disconnect_during_an_upload(address, pause):
    async with sent(address, head("/upload") + b"ab"):
        await asyncio.sleep(pause)
    return await seen(address, pause)


@probe
async def pipelined_requests(address, pause):
    data = head("/twice") + b"abcd" + head("/", "connection: close") + b"abcd"
    async with sent(address, data) as (reader, _):
        return await body_of(reader), await body_of(reader), await reader.read()


@probe
async def malformed_request(address, pause):
    async with sent(address, b"what\r\n\r\n") as (reader, _):
        return (await reader.read()).partition(b"\r\n")[0]


def websocket(address, path="/", **how):
    url = f"ws://{address[0]}:{address[1]}{path}"
    return client_of_websockets.connect(url, proxy=None, ping_interval=None, **how)


@probe
@slow
async def websocket_that_the_client_closes(address, pause):
    async with websocket(address, subprotocols=["chat"]) as talker:
        await talker.send([b"a", b"b"])
        heard = await talker.recv()
        await talker.close(4000)
    return heard, talker.subprotocol, talker.close_code, await seen(address, pause)


@probe
async def websocket_that_the_app_closes(address, pause):
    async with websocket(address) as talker:
        await talker.send("leave")
        await talker.wait_closed()
    return talker.close_code, talker.close_reason, await seen(address, pause)


@probe
async def websocket_that_is_broken_off(address, pause):
    (await websocket(address)).transport.abort()
    return await seen(address, pause)


@probe
@slow
async def websockets_that_are_rejected(address, pause):
    answers = []
    for path in "/forbidden", "/teapot":
        try:
            await websocket(address, path)
        except Exception as error:
            answers.append((error.response.status_code, bytes(error.response.body)))
    return answers


async def under_uvicorn(function, pause):
    SEEN.clear()
    config = uvicorn.Config(app, log_config=None, lifespan="off", http="h11", ws="wsproto")
    config.load()
    server = uvicorn.Server(config)
    server.lifespan = config.lifespan_class(config)
    with socket.create_server((HERE, 0)) as listener:
        await server.startup([listener])
        try:
            return await awaited(function, listener.getsockname(), pause)
        finally:
            server.servers[0].close()
            await asyncio.sleep(pause / 4)
            SEEN.clear()


def searched(function):
    found = set()

    def scenario():
        client = program("client", awaited, function, ("app", 80), PAUSE, latency=LATENCY)
        return World.of(program("app", app, latency=LATENCY), client)

    @always(scenario)
    def collect(world):
        if world["client"].is_done:
            found.add(world["client"].result)
        return True

    verdict = check(collect, by=bfs(), max_worlds=2000)
    assert verdict.holds, verdict
    return found


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize(
    "function", sized([continue_once_the_app_reads, pipelined_requests], [*as_parameters(PROBES)])
)
def test_a_probe_has_the_outcomes_of_uvicorn(function) -> None:
    def stock(patience):
        return asyncio.run(under_uvicorn(function, PAUSE * patience))

    assert_agrees(function, stock, searched(function))
