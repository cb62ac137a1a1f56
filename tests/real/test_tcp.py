"""Worlds on `tcp()`, spawned on this machine's loopback."""

import asyncio
import sys
from itertools import pairwise
from random import Random

import pytest

from benchmarks.quality.sockets.recorded_events import Command, Data, matched_on_tcp
from happysim import (
    Node,
    ProtocolError,
    Script,
    SpawnError,
    World,
    action,
    call,
    durable,
    message,
    on,
    spawn,
)
from happysim.networks import Disconnected, tcp
from happysim.real import tcp_peers
from properties.support.sizes import sized
from tests.real.tcp_nodes import Do, Recorder, killed_afterwards, recorders, reserved_addresses
from tests.real.test_spawn import really
from tests.real.test_storage import format_1

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="binds a port twice")


def commands(*texts):
    return tuple(Command(*text.split()) for text in texts)


def do(nodes, name, *texts):
    """Let a node act at once, so that no socket is read in between."""
    nodes._nodes[name]._deliver("test", Do(commands(*texts)), None)


def socket_of(nodes, name, peer):
    return nodes._nodes[name]._peers[peer]._socket


async def seen(nodes, name, count):
    def events():
        return [event for event in nodes[name].log if event.peer]

    await nodes.until(lambda: len(events()) >= count)
    return [(event.label or event.kind, event.connection) for event in events()]


def may_have_crossed(events):
    """Return whether both ends of a connection have sent on it and closed it, in one step each."""
    found = set()
    for event in events:
        for first, second in pairwise(event.commands):
            if (first.verb, second.verb) == ("send", "close") and first.peer == second.peer:
                found.add((event.node, first.peer, first.current))
    return any((peer, node, number) in found for node, peer, number in found)


def without_numbers(event):
    unnumbered = tuple(command._replace(current=0) for command in event.commands)
    return event._replace(connection=0, commands=unnumbered)


def assert_is_run_of_tcp(logs, has_faults=True):
    events = [event for log in logs for event in log]
    if may_have_crossed(events):
        events = list(map(without_numbers, events))
    matched = matched_on_tcp(events, lambda _: has_faults, is_total=False)
    assert matched == len(events), "\n".join(map(str, events))


async def random_run(seed, folder, names="ab"):
    """Return the logs of a run, and whether it had faults."""
    random = Random(seed)
    verbs = random.choice([["act"], ["act", "act", "reset"], ["act", "act", "reset", "restart"]])
    async with spawn(recorders(names, seed), folder=folder) as nodes:
        for _ in range(6):
            name, peer = random.sample(names, 2)
            verb = random.choice(verbs)
            if verb == "act":
                do(nodes, name)
            elif verb == "restart":
                await nodes.restart(name)
            elif socket := socket_of(nodes, name, peer):
                socket.transport.abort()
            for _ in range(random.randrange(12)):
                await asyncio.sleep(random.choice([0, 0, 0.003]))
    return [nodes[name].log for name in names], "reset" in verbs


def test_runs_with_crashes_resets_and_closes_are_runs_of_tcp(tmp_path):
    for seed in range(sized(4, 30)):
        assert_is_run_of_tcp(*asyncio.run(random_run(seed, tmp_path / str(seed))))


async def run_with_kills(seed, folder):
    world = recorders("ab", seed)
    here, there = Random(seed).sample("ab", 2)
    with reserved_addresses("ab") as addresses:
        async with spawn(world, folder=folder, addresses=addresses, only=here) as nodes:
            for life in "12":
                with killed_afterwards(there, seed, folder, addresses):
                    await nodes.run(ask, there, Do(commands(f"send {here} last{life}")))
                    do(nodes, here)
        async with spawn(world, folder=folder, addresses=addresses, only=there) as again:
            return nodes[here].log, again[there].log


def ask(name, request):
    return (yield call(name, request))


@on_linux
@pytest.mark.slow
def test_a_run_with_killed_processes_is_a_run_of_tcp(tmp_path):
    logs = asyncio.run(asyncio.wait_for(run_with_kills(0, tmp_path), 120))
    assert [event.kind for event in logs[1]].count("crash") == 2
    assert_is_run_of_tcp(logs)


@really
async def test_two_nodes_that_connect_at_once_share_a_connection_and_a_close_loses_nothing(
    tmp_path,
):
    world = recorders(a=commands("send b x"), b=commands("send a y", "send b own"))
    async with spawn(world, folder=tmp_path) as nodes:
        assert await seen(nodes, "a", 1) == [("y", 1)]
        assert await seen(nodes, "b", 2) == [("own", None), ("x", 1)]
        do(nodes, "b", "send a unread")
        do(nodes, "a", "send b last", "close b", "send b new")
        assert (await seen(nodes, "b", 5))[2:] == [("last", 1), ("closed", 1), ("new", 2)]
        do(nodes, "b", "send a z")
        assert await seen(nodes, "a", 2) == [("y", 1), ("z", 2)]


@really
async def test_known_limit_steps_that_cross_and_each_open_and_close_share_a_number(tmp_path):
    world = recorders(a=commands("send b x", "close b"), b=commands("send a y", "close a"))
    async with spawn(world, folder=tmp_path) as nodes:
        assert await seen(nodes, "a", 2) == [("y", 1), ("closed", 1)]
        assert await seen(nodes, "b", 2) == [("x", 1), ("closed", 1)]
        assert_is_run_of_tcp([nodes["a"].log, nodes["b"].log], has_faults=False)


@really
async def test_both_ends_learn_of_a_reset_and_numbers_rise_after_all_have_stopped(tmp_path):
    world = recorders(b=commands("send a x"))
    async with spawn(world, folder=tmp_path) as nodes:
        await seen(nodes, "a", 1)
        socket_of(nodes, "a", "b").transport.abort()
        assert await seen(nodes, "a", 2) == [("x", 1), ("lost", 1)]
        assert await seen(nodes, "b", 1) == [("lost", 1)]
    async with spawn(Recorder("a"), Recorder("b"), folder=tmp_path):
        pass
    async with spawn(world, folder=tmp_path) as nodes:
        assert (await seen(nodes, "a", 3))[2] == ("x", 2)
        await nodes.restart("b")
        assert (await seen(nodes, "a", 5))[3:] == [("lost", 2), ("x", 3)]


@really
async def test_a_node_does_not_take_a_connection_whose_end_a_third_one_has_outrun(tmp_path):
    async with spawn(recorders("abc"), folder=tmp_path) as nodes:
        socket = await nodes.until(lambda: socket_of(nodes, "b", "a"))
        socket.transport.pause_reading()
        do(nodes, "a", "send b x", "close b", "send c go")
        await seen(nodes, "c", 1)
        do(nodes, "c", "send b go")
        await seen(nodes, "b", 1)
        do(nodes, "b", "send a y")
        assert nodes["b"].log[-1].commands[0].current == 2
        socket.transport.resume_reading()
        assert await seen(nodes, "a", 1) == [("y", 2)]
        assert await seen(nodes, "b", 3) == [("go", 1), ("x", 1), ("closed", 1)]


@really
async def test_too_many_waiting_messages_reset_their_connection(tmp_path, monkeypatch):
    monkeypatch.setattr(tcp_peers, "WAITING_MAX", 2)
    async with spawn(recorders(a=commands("send b x") * 4), folder=tmp_path) as nodes:
        assert await seen(nodes, "a", 1) == [("lost", 1)]
        do(nodes, "a", "send b y")
        assert await seen(nodes, "b", 1) == [("y", 2)]


class Greeter(Node):
    greetings: int = 0

    def on_start(self, host):
        if self.name == "a":
            host.send("b", Data("hello"))

    @on(Data)
    def take(self, host, sender, data):
        self.greetings += 1


@on_linux
@really
async def test_a_node_that_ignores_connections_needs_no_folder_to_restart():
    world = World.of(Greeter("a"), Greeter("b"), network=tcp())
    with reserved_addresses("ab") as addresses:
        async with spawn(world, addresses=addresses, only="b") as nodes:
            for life in (1, 2, 3):
                async with spawn(world, addresses=addresses, only="a"):
                    await nodes.until(lambda life=life: nodes["b"].greetings == life)


@on_linux
@really
async def test_a_process_with_another_network_is_rejected(caplog):
    greeters = Greeter("a"), Greeter("b")
    with reserved_addresses("ab") as addresses:
        async with (
            spawn(World.of(*greeters, network=tcp()), addresses=addresses, only="b") as nodes,
            spawn(*greeters, addresses=addresses, only="a"),
        ):
            await nodes.until(lambda: "only one of a and b runs a world on tcp()" in caplog.text)
            assert nodes["b"].greetings == 0


@message
class Which:
    closes: bool = False


class Sessions(Node):
    lost: tuple = ()

    @on(Which)
    def which(self, host, sender, which):
        host.reply(host.connection)
        if which.closes:
            host.disconnect(sender)

    @on(Disconnected)
    def lose(self, host, sender, notice):
        self.lost += ((sender, host.connection),)


@really
async def test_a_client_has_connections_whose_numbers_rise():
    script = Script("c", ask, "s", Which())
    async with spawn(World.of(Sessions("s"), network=tcp())) as nodes:
        assert await nodes.run(script) == 1
        assert await nodes.until(lambda: nodes["s"].lost) == (("c", 1),)
        await nodes.restart("s")
        assert await nodes.run(script) == 2
        for number in (1, 2, 3):
            assert await nodes.call("s", Which(closes=True)) == number
            await nodes.until(lambda: nodes._idle[0]._peers["s"].end.current is None)


@really
async def test_a_node_forgets_unnamed_clients_that_have_left(monkeypatch):
    monkeypatch.setattr(tcp_peers, "_ABSENT_CLIENTS_MAX", 2)
    async with spawn(World.of(Sessions("s"), network=tcp())) as nodes:
        for count in range(6):
            await nodes.run(ask, "s", Which())
            await nodes.until(lambda count=count: len(nodes["s"].lost) > count)
        assert len(nodes._context.tables["s"]) == 3


class Upgraded(Sessions):
    a: list = durable([])
    b: str = durable("")


@really
async def test_a_folder_of_format_1_gains_the_numbers(tmp_path):
    expected = format_1(tmp_path / "data")
    for number in (1, 2):
        async with spawn(World.of(Upgraded("n"), network=tcp()), folder=tmp_path / "data") as nodes:
            assert await nodes.run(Script("c", ask, "n", Which())) == number
            assert nodes["n"].a == expected["a"]


def test_a_node_that_reads_numbers_needs_a_folder_in_a_process_of_its_own():
    world = World.of(Sessions("a"), Sessions("b"), network=tcp())
    with reserved_addresses("ab") as addresses, pytest.raises(SpawnError, match="must still rise"):
        spawn(world, addresses=addresses, only="a")


@really
async def test_another_network_has_no_connections():
    async with spawn(Sessions("s")) as nodes:
        with pytest.raises(ProtocolError, match="this network has no connections"):
            await nodes.call("s", Which())


class Careless(Recorder):
    @action(when=lambda self: False)
    def in_vain(self, host):
        host.send("b", Data("taken back"))
        host.disconnect("b")
        host.choose([])

    def take(self, host, sender, data):
        host.disconnect(sender)
        host.reply(Data("too late"))
        host.send(sender, Data("new"))


@really
async def test_a_disabled_action_closes_nothing_and_a_reply_keeps_to_its_connection(tmp_path):
    async with spawn(
        World.of(Careless("a"), Recorder("b"), network=tcp()), folder=tmp_path
    ) as nodes:
        nodes._nodes["a"]._step("in_vain")
        do(nodes, "b", "send a x")
        assert await seen(nodes, "b", 2) == [("closed", 1), ("new", 2)]
