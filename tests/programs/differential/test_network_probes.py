"""Differential test: written probes run on real loopback sockets and under the search.

A probe gets a `pause` in seconds, after which all that was sent has arrived.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import http.client
import http.server
import select
import selectors
import socket
import socketserver
import ssl
import struct
import sys
import tempfile
import threading
import time
from pathlib import Path

import pytest

from properties.support.sizes import sized
from tests.support.probes import as_parameters, assert_agrees, on_stock, racy, runner_of, slow
from tests.support.programs import outcomes_of

trustme = pytest.importorskip("trustme")
pytestmark = [
    pytest.mark.skipif(sys.platform != "linux", reason="the sockets are those of Linux"),
    # A probe that raises leaves its sockets open.
    pytest.mark.filterwarnings("ignore::ResourceWarning"),
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]
HERE, PAUSE, LATENCY = "127.0.0.1", 0.01, (0, 0.001)
PROBES = []


def probe(function):
    PROBES.append(function)
    return function


def attempt(function, *arguments):
    """Return the result, or the name of the error number."""
    try:
        return function(*arguments)
    except OSError as error:
        return errno.errorcode.get(error.errno, type(error).__name__)


@contextlib.contextmanager
def connected():
    with socket.create_server((HERE, 0)) as listener:
        client = socket.create_connection(listener.getsockname())
        served = listener.accept()[0]
    with client, served:
        yield client, served


@contextlib.contextmanager
def beside(function, *arguments):
    thread = threading.Thread(target=function, args=arguments)
    thread.start()
    try:
        yield
    finally:
        thread.join()


def authority():
    made = trustme.CA()
    server, client = (
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),
    )
    (certificate := made.issue_cert(HERE)).configure_cert(server)
    made.configure_trust(client)
    return server, client, certificate


SERVER_TLS, CLIENT_TLS, CERTIFICATE = authority()


# -- blocking sockets ----------------------------------------------------------------------------


@probe
def half_close(pause):
    with connected() as (client, served):
        client.sendall(b"abc")
        client.shutdown(socket.SHUT_WR)
        heard = [
            served.recv(2, socket.MSG_PEEK),
            served.recv(5, socket.MSG_WAITALL),
            served.recv(1),
        ]
        served.sendall(b"x")
        return heard, client.recv(1), attempt(client.send, b"y")


@probe
def close_with_unread_data(pause):
    with connected() as (client, served):
        client.sendall(b"order")
        served.sendall(b"busy")
        time.sleep(pause)
        served.close()
        time.sleep(pause)
        return [attempt(client.recv, 9) for _ in range(3)], attempt(client.send, b"x")


@probe
def close_right_after_the_peer_has_written(pause):
    with connected() as (client, served):
        client.sendall(b"order")
        served.close()
        return client.recv(1)


@probe
def write_after_the_peer_has_closed(pause):
    with connected() as (client, served):
        served.close()
        heard = [client.recv(1), client.send(b"a")]
        time.sleep(pause)
        return (
            heard,
            attempt(client.recv, 1),
            attempt(client.send, b"b"),
            attempt(client.shutdown, 2),
        )


@probe
def burst_to_a_closed_peer(pause):
    with connected() as (client, served):
        served.close()
        return [attempt(client.send, b"a") for _ in range(2)]


@probe
def linger_of_zero(pause):
    with connected() as (client, served):
        served.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        served.close()
        return attempt(client.recv, 1), attempt(client.getpeername)


@probe
def closed_listener(pause):
    with socket.create_server((HERE, 0)) as listener:
        address = listener.getsockname()
        client = socket.create_connection(address)
        taken = attempt(socket.create_server, address)
    with client:
        return taken, attempt(client.recv, 1), attempt(socket.create_connection, address)


@probe
def timeouts_and_modes(pause):
    with connected() as (client, _):
        client.settimeout(pause)
        seen = [attempt(client.recv, 1), client.gettimeout() == pause, client.getblocking()]
        client.setblocking(False)
        return seen, attempt(client.recv, 1), client.gettimeout(), isinstance(client, socket.socket)


@probe
def misuse(pause):
    with socket.socket() as sock:
        calls = (sock.recv, 1), (sock.send, b"x"), (sock.accept,), (sock.getpeername,)
        seen = [attempt(*each) for each in calls], sock.getsockname(), sock.family, sock.type
    return seen, attempt(sock.recv, 1), sock.fileno()


@probe
def free_ports_differ(pause):
    def free():
        with socket.socket() as sock:
            sock.bind((HERE, 0))
            return sock.getsockname()[1]

    return len({free() for _ in range(3)}) > 1


@probe
def connect_without_blocking(pause):
    with socket.socket() as unheard, socket.socket() as client:
        unheard.bind((HERE, 0))
        client.setblocking(False)
        begun = client.connect_ex(unheard.getsockname())
        ready = select.select([], [client], [])[1] == [client]
        errors = [client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) for _ in "ab"]
    with socket.create_server((HERE, 0)) as listener, socket.socket() as client:
        client.setblocking(False)
        client.connect_ex(listener.getsockname())
        select.select([], [client], [])
        return begun, ready, errors, [client.connect_ex(listener.getsockname()) for _ in "ab"]


@probe
def files_keep_a_socket_open(pause):
    with connected() as (client, served), served.makefile("r") as lines:
        with client.makefile("wb") as file:
            client.close()
            file.write(b"one\ntwo")
        return list(lines)


@probe
def duplicates_and_dropped_sockets(pause):
    one, other = socket.socketpair()
    with other:
        copy = socket.socket(fileno=one.dup().detach())
        one.close()
        copy.send(b"a")
        other.setblocking(False)
        heard = other.recv(1), attempt(other.recv, 1)
        del copy
        return heard, other.recv(1), attempt(other.send, b"b")


@probe
def selectors_of_each_kind(pause):
    seen = []
    for kind in selectors.SelectSelector, selectors.PollSelector, selectors.DefaultSelector:
        with connected() as (client, served), kind() as selector:
            selector.register(served, selectors.EVENT_READ, "data")
            seen.append(selector.select(pause))
            client.send(b"a")
            seen.append([(key.data, events) for key, events in selector.select()])
    return seen


@probe
def polling_in_a_loop(pause):
    with connected() as (client, served):
        client.send(b"a")
        while not select.select([served], [], [], 0)[0]:
            pass
        return served.recv(1)


@probe
def shutdown_wakes_a_blocked_thread(pause):
    heard = []
    with connected() as (client, _), beside(lambda: heard.append(client.recv(1))):
        time.sleep(pause)
        client.shutdown(socket.SHUT_RDWR)
    return heard


@probe
@slow
def more_than_the_buffers_hold(pause):
    with connected() as (client, served), beside(client.sendall, bytes(600_000)):
        return len(served.recv(600_000, socket.MSG_WAITALL))


@probe
@slow
def blocking_tls(pause):
    def serve():
        with SERVER_TLS.wrap_socket(served, server_side=True) as secure:
            secure.sendall(secure.recv(9).upper())

    with connected() as (client, served), beside(serve):
        secure = CLIENT_TLS.wrap_socket(client, server_hostname=HERE)
        with secure, secure.makefile("rb") as file:
            secure.sendall(b"a")
            return file.read(1), secure.version(), client.fileno()


@probe
@slow
def tls_that_is_unwrapped(pause):
    def serve():
        with SERVER_TLS.wrap_socket(served, server_side=True) as secure:
            secure.sendall(b"\x15\x00\x15")
            secure.unwrap().sendall(b"plain")

    with connected() as (client, served), beside(serve):
        secure = CLIENT_TLS.wrap_socket(client, server_hostname=HERE)
        with secure:
            heard = b"".join(iter(lambda: secure.recv(2), b""))
            return heard, secure.unwrap().recv(9)


@probe
def tls_that_ends_without_notice(pause):
    def serve():
        SERVER_TLS.wrap_socket(served, server_side=True).close()

    with connected() as (client, served), beside(serve):
        how = {"server_hostname": HERE, "suppress_ragged_eofs": False}
        with CLIENT_TLS.wrap_socket(client, **how) as secure:
            return secure.recv(1)


@probe
@slow
def http_client_and_socketserver(pause):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + self.path.encode())

    with socketserver.TCPServer((HERE, 0), Handler) as server, beside(server.handle_request):
        client = http.client.HTTPConnection(*server.server_address)
        client.request("GET", "/pear")
        with client.getresponse() as answer:
            return answer.status, answer.read()


@probe
def datagram_limits(pause):
    with socket.socket(type=socket.SOCK_DGRAM) as one, socket.socket(type=socket.SOCK_DGRAM) as two:
        one.bind((HERE, 0))
        sent = [attempt(two.sendto, bytes(size), one.getsockname()) for size in (65_508, 65_507)]
        data, source = one.recvfrom(3)
        return sent, data, source[1] == two.getsockname()[1], attempt(two.send, b"x")


@probe
def unix_socket_that_is_left_behind(pause):
    with tempfile.TemporaryDirectory() as folder:
        path, seen = f"{folder}/door", []
        for _ in "ab":
            with socket.socket(socket.AF_UNIX) as sock:
                seen.append(attempt(sock.bind, path))
        for address in path, f"\0{path}":
            with socket.socket(socket.AF_UNIX) as sock:
                seen.append(attempt(sock.connect, address))
        return seen, Path(path).is_socket()


@probe
def longest_unix_names(pause):
    seen = []
    with tempfile.TemporaryDirectory() as folder:
        for start, size in (
            (f"{folder}/", 107),
            (f"{folder}/", 108),
            (f"\0{folder}", 108),
            ("\0", 109),
        ):
            with socket.socket(socket.AF_UNIX) as sock:
                seen.append(attempt(sock.bind, start.ljust(size, "x")))
    return seen


@probe
def unix_datagrams(pause):
    with tempfile.TemporaryDirectory() as folder:
        one, two = (socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) for _ in "ab")
        with one, two:
            missing = attempt(two.sendto, b"a", f"{folder}/one")
            one.bind(f"{folder}/one")
            two.connect(f"{folder}/one")
            return missing, two.send(b"b"), one.recvfrom(9)


@probe
def connected_datagrams(pause):
    one, two, stranger = (socket.socket(type=socket.SOCK_DGRAM) for _ in range(3))
    with one, two, stranger:
        two.bind((HERE, 0))
        one.connect(two.getsockname())
        stranger.sendto(b"x", one.getsockname())
        time.sleep(pause)
        two.sendto(b"y", one.getsockname())
        heard = one.recv(1)
        two.close()
        return heard, one.send(b"z"), attempt(one.recv, 1)


# -- asyncio -------------------------------------------------------------------------------------


async def streams_to(serve, tls=None, **how):
    server = await asyncio.start_server(serve, HERE, 0, **how)
    return server, *await asyncio.open_connection(*server.sockets[0].getsockname(), ssl=tls)


async def hangs_up(reader, writer):
    writer.close()


async def shouts(reader, writer):
    writer.write(b"unknown command: %s\n" % (await reader.read(4)).upper())
    await reader.read()
    writer.close()


@probe
async def answer_without_reading(pause):
    async def serve(reader, writer):
        writer.write(b"busy")
        writer.close()

    _, reader, writer = await streams_to(serve)
    writer.write(b"order")
    return await reader.read()


@probe
@slow
@racy
def two_clients_at_once(pause):
    def send(word):
        with socket.create_connection(listener.getsockname()) as client:
            client.sendall(word)

    listener = socket.create_server((HERE, 0))
    with listener, beside(send, b"a"):
        send(b"b")
        with listener.accept()[0] as served, listener.accept()[0]:
            return served.recv(1)


@probe
async def drains_to_a_closed_peer(pause):
    _, reader, writer = await streams_to(hangs_up)
    await reader.read()
    for _ in range(3):
        writer.write(b"x")
        await writer.drain()


@probe
async def broken_pipe_at_close(pause):
    _, reader, writer = await streams_to(hangs_up)
    await reader.read()
    writer.write(b"x")
    await asyncio.sleep(pause)
    writer.write(b"x")
    writer.close()
    await writer.wait_closed()


@probe
async def wait_closed_with_unsent_data(pause):
    kept = []

    async def serve(reader, writer):
        writer.transport.pause_reading()
        kept.append(writer)

    _, _, writer = await streams_to(serve)
    writer.write(bytes(16 << 20 if type(writer.transport).__module__[0] == "a" else 1 << 19))
    writer.close()
    await asyncio.wait_for(writer.wait_closed(), pause)


@probe
async def cancelled_serve_forever(pause):
    server, _, writer = await streams_to(shouts)
    serving = asyncio.create_task(server.serve_forever())
    await asyncio.sleep(pause)
    serving.cancel()
    await asyncio.sleep(pause)
    writer.close()
    return serving.done(), server.sockets


@probe
async def turns_until_a_connection_is_served(pause):
    kept = []
    await streams_to(lambda reader, writer: kept.append(writer))
    return len(kept)


@probe
async def tls_on_both_sides(pause):
    _, reader, writer = await streams_to(shouts, CLIENT_TLS, ssl=SERVER_TLS)
    writer.write(b"a")
    line, names = await reader.readline(), writer.get_extra_info("peercert")["subjectAltName"]
    writer.close()
    await writer.wait_closed()
    return line, writer.can_write_eof(), names


@probe
async def tls_with_an_unknown_authority(pause):
    await streams_to(shouts, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl=SERVER_TLS)


@probe
async def tls_with_files_and_without_a_client_certificate(pause):
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.verify_mode = ssl.CERT_REQUIRED
    with CERTIFICATE.private_key_and_cert_chain_pem.tempfile() as path:
        server.load_cert_chain(path)
    _, reader, _ = await streams_to(shouts, CLIENT_TLS, ssl=server)
    with contextlib.suppress(OSError):
        return await reader.read()
    return b""


@probe
async def tls_to_a_plain_server(pause):
    await streams_to(shouts, CLIENT_TLS)


@probe
async def plain_to_a_tls_server(pause):
    _, reader, writer = await streams_to(shouts, ssl=SERVER_TLS)
    writer.write(b"GET / HTTP/1.1\r\n\r\n")
    return await reader.read()


@probe
async def unix_sockets_and_their_files(pause):
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "door")
        with socket.socket(socket.AF_UNIX) as early:
            missing = attempt(early.connect, str(path))
        server = await asyncio.start_unix_server(hangs_up, path)
        reader, writer = await asyncio.open_unix_connection(path)
        seen = missing, await reader.read(), path.is_socket()
        writer.close()
        server.close()
        return seen, path.exists()


@probe
async def readers_of_the_loop(pause):
    loop, heard = asyncio.get_running_loop(), asyncio.Queue()
    one, other = socket.socketpair()
    with one, other:
        loop.add_reader(one.fileno(), lambda: heard.put_nowait(one.recv(1)))
        other.send(b"ab")
        both = await heard.get(), await heard.get()
        return both, loop.remove_reader(one), loop.remove_reader(one)


@probe
async def datagram_errors_reach_the_protocol(pause):
    class Protocol(asyncio.DatagramProtocol):
        def error_received(self, error):
            errors.append(error.errno)

    errors = []
    loop = asyncio.get_running_loop()
    end, _ = await loop.create_datagram_endpoint(Protocol, local_addr=(HERE, 0))
    end.sendto(bytes(70_000), end.get_extra_info("sockname"))
    end.close()
    return errors


@probe
async def sockets_of_anyio(pause):
    anyio = pytest.importorskip("anyio")
    async with await anyio.create_tcp_listener(local_host=HERE) as listener:
        port = listener.extra(anyio.abc.SocketAttribute.local_port)
        client = await anyio.connect_tcp(HERE, port)
        async with client, await listener.listeners[0].accept() as served:
            await client.send(b"x")
            return await served.receive()


@pytest.mark.parametrize(
    "function",
    sized(
        [
            half_close,
            closed_listener,
            free_ports_differ,
            shutdown_wakes_a_blocked_thread,
            datagram_limits,
            unix_datagrams,
            tls_to_a_plain_server,
            readers_of_the_loop,
        ],
        [*as_parameters(PROBES)],
    ),
)
def test_a_probe_has_the_outcomes_of_stock_python(function) -> None:
    found = outcomes_of(runner_of(function), function, PAUSE, latency=LATENCY)
    assert_agrees(function, lambda patience: on_stock(function, PAUSE * patience), found)
