"""Nodes on real sockets, all of them on this machine's loopback."""

import asyncio
import functools
import gc
import os
import ssl
import sys
from pathlib import Path

import pytest

from happysim import (
    ClusterClient,
    Get,
    HandlerRaised,
    KeyValue,
    Node,
    Put,
    RaftNode,
    SpawnError,
    TimedOut,
    World,
    action,
    adopt,
    durable,
    linearize,
    message,
    on,
    post,
    spawn,
)


def really(test):
    @functools.wraps(test)
    def run(**given):
        asyncio.run(asyncio.wait_for(test(**given), 120))

    return run


@message
class Relay:
    operation: object


class Store(Node):
    values: dict[str, int] = durable({})
    puts: int = 0

    @on(Put)
    def put(self, host, sender, put):
        self.values[put.key] = put.value
        self.puts += 1
        host.respond(None)
        assert put.value >= 0, "negative"

    @on(Get)
    def get(self, host, sender, get):
        if get.key == "name":
            host.broadcast(Relay(host.operation))
        else:
            host.reply(self.values.get(get.key))

    @on(Relay)
    def relay(self, host, sender, relay):
        host.respond(self.name, to=relay.operation)


@pytest.mark.slow
@really
async def test_raft_continues_after_its_leader_crashes(tmp_path):
    names = ("n1", "n2", "n3")

    def ask(command):
        return (yield from ClusterClient(names).ask(command))

    world = World.of(*(RaftNode(name, machine=KeyValue()) for name in names))
    async with spawn(world, folder=tmp_path) as nodes:
        await nodes.run(ask, Put("k", 1))
        leader = await nodes.until(lambda: nodes["n1"].status().leader)
        await nodes.crash(leader)
        assert await nodes.run(ask, Get("k")) == 1
    assert len(asyncio.all_tasks()) <= 2  # this test and its `wait_for`


@really
async def test_a_restart_keeps_only_durable_fields_and_calls_are_recorded(tmp_path):
    async with spawn(Store("a"), folder=tmp_path / "new/folder", history=True) as nodes:
        await asyncio.gather(*(nodes.call("a", Put(key, 1)) for key in "xy"))
        await nodes.crash("a")
        assert await nodes.call("a", Get("z"), timeout=0.01) == TimedOut()
        await nodes.restart("a")
        assert await nodes.call("a", Get("x")) == 1
        assert (nodes["a"].values, nodes["a"].puts) == ({"x": 1, "y": 1}, 0)
    assert sum(len(calls) for _, calls in nodes.history.lanes) == 4
    assert linearize(nodes.history, KeyValue()).holds


@really
async def test_posts_keep_their_order_and_another_node_may_answer(tmp_path):
    def posts():
        for key in "hgfedcba":
            yield post("a", Put(key, 1))

    async with spawn(Store("a"), Store("b"), folder=tmp_path) as nodes:
        await nodes.run(posts)
        await nodes.until(lambda: nodes["a"].puts == 8)
        assert "".join(nodes["a"].values) == "hgfedcba"
        assert await nodes.call("a", Get("name")) == "b"


@really
async def test_a_handler_that_raises_neither_answers_nor_writes(tmp_path):
    async with spawn(Store("a"), folder=tmp_path) as nodes:
        with pytest.raises(HandlerRaised, match=r"Store\.put on a raised AssertionError: negative"):
            await nodes.call("a", Put("k", -1))
        await nodes.restart("a")
        assert nodes["a"].values == {}


SERVER = """
import asyncio, sys
from happysim import spawn
from tests.real.test_spawn import Store
async def main():
    async with spawn(Store("a"), folder=sys.argv[1]) as nodes:
        print(nodes.addresses["a"][1], flush=True)
        await nodes.serve_forever()
asyncio.run(main())
"""


@pytest.mark.slow
@really
async def test_acknowledged_writes_survive_a_kill(tmp_path):
    server = await asyncio.create_subprocess_exec(
        sys.executable,
        "-c",
        SERVER,
        tmp_path,
        stdout=asyncio.subprocess.PIPE,
        cwd=Path(__file__).parents[2],
    )
    try:
        address = f"127.0.0.1:{int(await server.stdout.readline())}"
        async with spawn(Store("a"), addresses={"a": address}, only=[]) as client:
            for value in range(5):
                await client.call("a", Put("k", value))
    finally:
        server.kill()
        await server.communicate()
    async with spawn(Store("a"), folder=tmp_path) as nodes:
        assert nodes["a"].values == {"k": 4}


class Alarms(Node):
    rung: list[str] = []
    waited: int = 0

    def on_start(self, host):
        self.waited = -host.now
        for what in ("set anew", "cancelled", "kept"):
            host.set_timer("ring", what, seconds=0.02)
        host.set_timer("change", 0)

    @on.timer("change")
    def change(self, host):
        host.cancel_timer("ring", "cancelled")
        host.set_timer("ring", "set anew", seconds=0.05)

    @on.timer("ring")
    def ring(self, host, what):
        self.rung.append(what)

    @action(when=lambda self: len(self.rung) == 2)
    def end(self, host):
        self.rung.append("acted")
        self.waited += host.now


@really
async def test_timers_and_actions_follow_the_real_clock():
    async with spawn(Alarms("a"), action_seconds=0) as nodes:
        await nodes.until(lambda: "acted" in nodes["a"].rung)
    assert nodes["a"].rung == ["kept", "set anew", "acted"]
    assert nodes["a"].waited >= 49_000_000


class Token:
    def __init__(self):
        self.value = os.urandom(8)


class Collector(Node):
    got: list = durable(adopt([]))

    def on_start(self, host):
        host.send(self.name, adopt.call(self.got, lambda _: Token()))

    @on.foreign
    def take(self, host, sender, token):
        self.got.append(token)


@really
async def test_objects_of_listed_classes_are_sent_and_stored(tmp_path):
    with pytest.raises(SpawnError, match=r"classes=\[Token\]"):
        await spawn(Collector("a"), folder=tmp_path).__aenter__()
    for count in (1, 2):
        async with spawn(Collector("a"), folder=tmp_path, classes=[Token]) as nodes:
            await nodes.until(lambda count=count: len(nodes["a"].got) == count)
    assert len({each.value for each in nodes["a"].got}) == 2


TOKENS = {"first": Token()}


class Keeper:
    def __init__(self):
        self.token = TOKENS["first"]


class Keeping(Node):
    keeper: Keeper = durable(adopt(Keeper))


@really
async def test_a_stored_object_from_a_global_gets_one_warning(tmp_path, caplog):
    async with spawn(Keeping("a"), Keeping("b"), folder=tmp_path, classes=[Keeper, Token]):
        pass
    assert caplog.text.count("an object from `TOKENS`") == 1


HELLO = b'["happysim/1", "c", "a"]\n'


@pytest.mark.parametrize(
    ("sent", "said"),
    [
        (b"GET / HTTP/1.1\r\n", "closed the connection"),
        (b'["happysim/1", "c", "b"]\n', "the same addresses"),
        (HELLO + b'[["subprocess:Popen", "x"], null]\n', "not a dataclass"),
        (HELLO + b'[{"object": {"constant": "subprocess:Popen"}}, null]\n', "is not among"),
        (HELLO + b'[["happysim.spec.objects:Put", "k"], null]\n', "invalid message"),
        (HELLO + b'[["happysim.model.script:TimedOut"], null]\n', "no handler for TimedOut"),
    ],
)
@really
async def test_an_invalid_message_closes_only_its_connection(sent, said, tmp_path, caplog):
    async with spawn(Store("a"), folder=tmp_path) as nodes:
        reader, writer = await asyncio.open_connection(*nodes.addresses["a"])
        writer.write(sent)
        await reader.read()
        writer.close()
        assert said in caplog.text
        assert await nodes.call("a", Get("k")) is None


@really
async def test_tls_rejects_a_client_without_a_certificate(tmp_path):
    authority = pytest.importorskip("trustme").CA()
    listening = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    dialling, without = (ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) for _ in range(2))
    listening.verify_mode = ssl.CERT_REQUIRED
    for each in (listening, dialling, without):
        authority.configure_trust(each)
    for each in (listening, dialling):
        authority.issue_cert("127.0.0.1").configure_cert(each)
    async with spawn(Store("a"), folder=tmp_path, tls=(listening, dialling)) as nodes:
        other = spawn(Store("a"), addresses=nodes.addresses, only=[], tls=(listening, without))
        async with other:
            assert await other.call("a", Put("k", 1), timeout=0.1) == TimedOut()
        assert await nodes.call("a", Get("k")) is None


class Greeter(Node):
    def on_start(self, host):
        host.broadcast(b"hello")

    @on.foreign
    def take(self, host, sender, greeting):
        host.reply(greeting)


def test_no_socket_is_left_open_whenever_the_block_ends(recwarn):
    async def briefly(turns):
        async with spawn(Greeter("a"), Greeter("b")):
            for _ in range(turns):
                await asyncio.sleep(0)

    for turns in range(16):
        asyncio.run(briefly(turns))
    gc.collect()
    assert [str(each.message) for each in recwarn] == []


@really
async def test_an_address_that_is_taken_is_named():
    async with spawn(Alarms("a")) as nodes:
        with pytest.raises(SpawnError, match=r"a cannot listen on 127\.0\.0\.1"):
            await spawn(Alarms("a"), addresses=nodes.addresses).__aenter__()


@pytest.mark.parametrize(
    ("how", "said"),
    [
        ({}, r"durable fields \(values\)"),
        ({"only": "c"}, "no node is named 'c'"),
        ({"only": "a"}, "needs a known port"),
        ({"addresses": {"a": "7000"}}, 'write "host:port"'),
        ({"tls": True}, "write tls="),
    ],
)
def test_invalid_arguments_are_rejected_before_any_node_starts(how, said):
    with pytest.raises(SpawnError, match=said):
        spawn(Store("a"), Store("b"), **how)
