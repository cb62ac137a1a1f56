"""Published clients and servers run on emulated sockets, and what is not emulated is rejected."""

from __future__ import annotations

import asyncio
import contextlib
import select
import socket
import socketserver
import ssl
import threading

import pytest

from happysim import Script, TcpRequest, program
from happysim.errors import HappysimError
from happysim.model.script import Request
from happysim.programs.net.socket_api import Socket
from tests.programs.libraries.test_libraries import QUICK, small_redis
from tests.support.programs import assert_holds, outcomes_of, verdict_on
from tests.support.tables import slow_case

aiohttp, fastapi, httpx, redis, requests = map(
    pytest.importorskip, ("aiohttp", "fastapi", "httpx", "redis", "requests")
)
web, test_utils, websockets = map(
    pytest.importorskip, ("aiohttp.web", "aiohttp.test_utils", "websockets")
)
app = fastapi.FastAPI()


@app.post("/")
async def double(request: fastapi.Request):
    return 2 * await request.json()


@app.websocket("/")
async def echo(talker: fastapi.WebSocket):
    await talker.accept()
    async for text in talker.iter_text():
        await talker.send_text(text)


def by_requests():
    with requests.Session() as session:
        session.trust_env = False
        assert [session.post("https://app/", json=n, timeout=5).json() for n in (1, 2)] == [2, 4]


def by_httpx():
    with httpx.Client(trust_env=False) as client:
        assert [client.post("https://app/", json=n).json() for n in (1, 2)] == [2, 4]


async def in_a_job():
    await asyncio.to_thread(by_httpx)


async def on_a_second_loop():
    def run():
        with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            runner.run(by_aiohttp_websocket())

    await asyncio.to_thread(run)


async def by_aiohttp_websocket():
    async with aiohttp.ClientSession() as session, session.ws_connect("ws://app/") as talker:
        await talker.send_str("a")
        assert await talker.receive_str() == "a"


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:System time is way off")
@pytest.mark.parametrize(
    "client", [by_requests, by_httpx, in_a_job, by_aiohttp_websocket, on_a_second_loop]
)
def test_a_client_talks_to_an_app(client) -> None:
    assert_holds(verdict_on(program("app", app, **QUICK), program("ann", client, **QUICK)))


@contextlib.asynccontextmanager
async def lifespan(stopping):
    stopping.state.open = 0
    yield
    assert not stopping.state.open, "a request is running"
    assert not stopping.state.is_faulty, "it fails to close"


@pytest.mark.parametrize("is_faulty", [False, True])
def test_an_app_is_shut_down_after_its_requests(is_faulty) -> None:
    stopping = fastapi.FastAPI(lifespan=lifespan)
    stopping.state.is_faulty = is_faulty

    @stopping.get("/")
    async def wait():
        stopping.state.open += 1
        await asyncio.sleep(1)
        stopping.state.open -= 1

    async def client():
        reader, writer = await asyncio.open_connection("app", 80)
        writer.write(b"GET / HTTP/1.1\r\nhost: app\r\n\r\n")
        assert b"connection: close" in (await reader.read()).lower()
        writer.close()

    served = program("app", stopping, shutdown_after=0.5, **QUICK)
    verdict = verdict_on(served, program("ann", client, **QUICK))
    assert "it fails to close" in str(verdict) if is_faulty else verdict.holds, verdict


def adds_in_redis(is_atomic):
    with redis.Redis(host="redis", protocol=2) as client:
        return client.incr("n") if is_atomic else client.set("n", client.get("n") + 1)


@pytest.mark.slow
def test_blocking_redis_py_loses_an_update_between_get_and_set() -> None:
    def adding(is_atomic):
        clients = [program(name, adds_in_redis, is_atomic, **QUICK) for name in ("ann", "bob")]
        return verdict_on(program("redis", small_redis, **QUICK), *clients)

    assert "AssertionError: lost" in str(adding(False))
    assert_holds(adding(True))


async def with_test_utilities():
    async def hello(request):
        return web.Response(text="hello")

    served = web.Application()
    served.router.add_get("/", hello)
    server = test_utils.TestServer(served, port=test_utils.unused_port())
    async with test_utils.TestClient(server) as client:
        assert await (await client.get("/")).text() == "hello"


async def with_compressed_websockets():
    async def shout(talker):
        await talker.send((await talker.recv()).upper())

    server = websockets.serve(shout, "localhost", 80)
    async with server, websockets.connect("ws://localhost", proxy=None) as talker:
        await talker.send("a")
        assert await talker.recv() == "A"


@pytest.mark.parametrize("main", [with_test_utilities, slow_case(with_compressed_websockets)])
def test_a_library_serves_itself(main) -> None:
    assert_holds(verdict_on(program("main", main, **QUICK)))


def test_each_run_gets_a_copy_of_a_listener_that_was_created_before() -> None:
    def main():
        with socket.create_connection(address) as client, real, real.accept()[0] as served:
            client.sendall(b"a")
            return served.recv(1)

    with socket.create_server(("127.0.0.1", 0)) as real:
        address = real.getsockname()
        assert outcomes_of(main) == {b"a"}
        assert not select.select([real], [], [], 0)[0]


async def shouts_by_tls():
    async def shout(reader, writer):
        writer.write((await reader.read(9)).upper())
        writer.close()

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    await (await asyncio.start_server(shout, port=443, ssl=tls)).serve_forever()


def test_a_script_reaches_a_server_with_tls() -> None:
    def asks():
        answer = yield Request("server", TcpRequest(b"a\x15"))
        assert answer.data == b"A\x15"

    assert_holds(verdict_on(program("server", shouts_by_tls), Script("ann", asks)))


def test_a_real_server_on_a_thread_is_rejected() -> None:
    with socketserver.TCPServer(("127.0.0.1", 0), socketserver.BaseRequestHandler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            with pytest.raises(HappysimError, match="a real socket of this process is listening"):
                verdict_on(program("main", asyncio.open_connection, *server.server_address))
        finally:
            server.shutdown()
            thread.join()


def test_a_subclass_of_socket_is_emulated() -> None:
    class Loud(socket.socket):
        def send(self, data):
            return super().send(data.upper())

    def main():
        one, other = socket.socketpair()
        with Loud(fileno=one.detach()) as loud, other:
            loud.send(b"a")
            return other.recv(1)

    assert outcomes_of(main) == {b"A"}


@pytest.mark.parametrize(
    ("call", "reason"),
    [
        (lambda: socket.socket().sendmsg_afalg(), "socket.sendmsg_afalg"),
        (lambda: socket.socket().recv(1, socket.MSG_OOB), "flags"),
        (lambda: socket.socket(type=socket.SOCK_RAW), "only TCP, UDP and Unix"),
        (lambda: select.select([0], [], []), "real file descriptor 0"),
    ],
)
def test_what_is_not_emulated_is_rejected_even_if_it_is_caught(call, reason) -> None:
    def main():
        with contextlib.suppress(Exception):
            call()

    with pytest.raises(HappysimError, match=reason):
        verdict_on(program("main", main))


def test_no_method_of_a_real_socket_is_inherited() -> None:
    assert {each for each in dir(socket.socket) if each[0] != "_"} <= vars(Socket).keys()
