"""The rules of `tcp()`, one at a time, and what it rejects."""

import pytest

from happysim import (
    Faults,
    Node,
    ProtocolError,
    ScenarioError,
    Script,
    World,
    action,
    always,
    bfs,
    call,
    check,
    durable,
    explore,
    message,
    on,
    ordered,
    program,
    smt,
    unlimited,
)
from happysim.faults import byzantine
from happysim.model.tcp.notices import PeerClosed
from happysim.networks import Disconnected, tcp
from properties.support.sizes import sized


@message
class Line:
    number: int


class Peer(Node):
    sent: int = durable(0)
    seen: tuple = durable(())

    @action
    def write(self, host):
        self.sent += 1
        host.broadcast(Line(self.sent))

    @action
    def hang_up(self, host):
        host.disconnect(host.peers[0])

    @on(Line)
    def read(self, host, sender, line):
        self.seen += ((line.number, host.connection),)

    @on(Disconnected)
    def lose(self, host, sender, notice):
        self.seen += (("closed" if isinstance(notice, PeerClosed) else "lost", host.connection),)


def pair(kind=Peer, **faults):
    return World.of(Peer("a"), kind("b"), network=tcp(), faults=Faults(**faults))


def deliveries(world):
    return [choice.what for choice in world.choices() if choice.source and not choice.crashing]


def test_a_crashed_writers_line_can_arrive_after_one_of_its_next_life():
    world = pair(crashes=1).follow("act a write", "crash a", "restart a", "act a write")
    world = world.after("deliver a -> b Line(number=2) on connection 2")
    assert world.after("deliver a -> b Line(number=1)")["b"].seen == ((2, 2), (1, 1))


def test_only_a_prefix_arrives_after_a_reset():
    world = pair(resets=1).follow("act a write", "act a write", "reset a b")
    assert "Line(number=2)" not in deliveries(world)
    world = world.follow("deliver a -> b Line", "deliver a -> b Disconnected")
    assert world["b"].seen == ((1, 1), ("lost", 1))
    assert not world.in_flight_to("b")


def test_a_send_is_lost_until_its_sender_has_learned_of_the_reset():
    world = pair(resets=1).follow("act a write", "deliver a", "reset a b", "act a write")
    world = world.follow("deliver a -> b Disconnected", "deliver b -> a Disconnected")
    assert deliveries(world.follow("act a write")) == ["Line(number=3) on connection 2"]


def test_a_restarted_node_gets_only_what_a_new_connection_has_kept_for_it():
    world = pair(crashes=1).follow("act a write", "crash b", "deliver b -> a Disconnected")
    world = world.follow("act a write", "restart b")
    assert deliveries(world) == ["Line(number=2) on connection 2"]


def test_a_half_open_connection_is_noticed_only_after_a_send():
    world = pair(crashes=1).follow("act a write", "crash b", "deliver b -> a HalfOpen")
    assert (deliveries(world), world["a"].seen) == ([], ())
    assert deliveries(world.follow("act a write")) == ["Disconnected()"]


def test_a_close_follows_the_data_and_calls_only_the_peers_handler():
    world = pair().follow("act a write", "act a hang_up", "deliver a", "deliver a")
    assert (world["a"].seen, world["b"].seen) == ((), ((1, 1), ("closed", 1)))
    assert not world.in_flight


def test_closing_without_a_connection_does_nothing():
    assert pair().follow("act a hang_up") == pair()


def test_a_partition_only_delays():
    world = pair(partitions=1).follow("act a write", "partition")
    assert deliveries(world) == []
    assert deliveries(world.follow("heal")) == ["Line(number=1)"]


def test_droppable_limits_resets():
    faults = Faults(resets=1, droppable=("a", "b"))
    world = World.of(*map(Peer, "abc"), network=tcp(), faults=faults).follow("act a write")
    assert [str(step) for step in world.choices() if step.is_fault] == ["reset a b", "reset b a"]


class Echo(Peer):
    def read(self, host, sender, line):
        host.reply(line)


@pytest.mark.parametrize("kind", [Echo, byzantine(Echo, equivocates=1, mutate=lambda *_: None)])
def test_a_reply_to_an_old_connection_does_not_take_the_new_one(kind):
    world = pair(kind, crashes=1).follow("act a write", "crash a", "restart a", "act a write")
    world = world.follow("deliver a -> b Line(number=2)", "deliver a -> b Line(number=1)")
    assert [text for _, text in world.arriving("a")] == ["Line(number=2) on connection 2"]


def test_a_reset_can_lose_the_response_to_a_script():
    def client():
        yield call("b", Line(1))

    world = World.of(Echo("b"), Script("c", client), network=tcp(), faults=Faults(resets=1))
    world = world.follow("invoke", "deliver c", "reset b c")
    assert world.follow("deliver b -> c answer").script_calls["c"] is None
    world = world.follow("deliver b -> c Disconnected")
    assert world.script_calls["c"] is not None
    assert not world.in_flight_to("c")


class Rotating(Peer):
    def write(self, host):
        host.send("a", Line(1))
        host.disconnect("a")
        host.send("a", Line(2))
        host.sync()
        host.disconnect("a")
        self.sent = 1


def test_a_crash_at_a_sync_keeps_only_the_closes_before_it():
    world = pair(Rotating, crashes=1).after("act b write crashing at sync 1")
    texts = [text for _, text in world.arriving("a")]
    assert {"PeerClosed()", "Line(number=2) on connection 2"} <= set(texts)
    assert "PeerClosed() on connection 2" not in texts


class Redialing(Node):
    def on_start(self, host):
        host.send("sink", Line(1))

    @on(Disconnected)
    def redial(self, host, sender, notice):
        host.send("sink", Line(1))


class Sink(Node):
    @on(Line)
    def read(self, host, sender, line):
        pass


def test_endless_reconnections_are_finite_if_no_handler_reads_a_number():
    world = World.of(Redialing("a"), Sink("sink"), network=tcp(), faults=Faults(resets=unlimited))
    limit = sized(4, 6)
    report = explore(
        world, by=bfs(), within=lambda now: len(now.in_flight) < limit, max_worlds=5000
    )
    assert report.worlds < 5000


def number_of(host):
    return host.connection


class WithHelper(Sink):
    number: int = 0

    def read(self, host, sender, line):
        self.number = number_of(host)


class Indirect(Sink):
    number: int = 0

    def read(self, host, sender, line):
        self.number = getattr(host, "connection")  # noqa: B009


class Declaring(Indirect):
    happysim_uses_connections = True


class Answering(Redialing):
    def redial(self, host, sender, notice):
        host.reply(Line(1))


class Pretending(Peer):
    def write(self, host):
        host.send("a", Disconnected())


@pytest.mark.parametrize("kind", [WithHelper, Declaring])
def test_a_helper_can_read_the_number(kind):
    world = World.of(Redialing("a"), kind("sink"), network=tcp())
    assert world.follow("deliver")["sink"].number == 1


@pytest.mark.parametrize(
    ("nodes", "options", "advice"),
    [
        ([Redialing("a"), Indirect("sink")], {}, "happysim_uses_connections = True"),
        ([Redialing("a"), WithHelper("sink")], {"network": ordered()}, r"network=tcp\(\)"),
        ([Answering("a"), Sink("sink")], {"faults": Faults(resets=1)}, "to open a new one"),
        ([Peer("a"), Pretending("b")], {}, "only the network can send"),
    ],
)
def test_a_misuse_of_connections_is_an_error(nodes, options, advice):
    world = World.of(*nodes, **{"network": tcp(), **options})
    with pytest.raises(ProtocolError, match=advice):
        explore(world, by=bfs(), max_worlds=100)


def test_a_connection_is_closed_only_by_its_number():
    class Closing(Peer):
        def write(self, host):
            host.disconnect("b", "first")

    world = World.of(Closing("a"), Peer("b"), network=tcp())
    (verdict,) = explore(world, by=bfs(), max_worlds=100).verdicts.values()
    assert "'first' is not a number from host.connection" in verdict.reason


@pytest.mark.parametrize(
    ("network", "faults", "advice"),
    [
        (ordered(), Faults(resets=1), r"pass network=tcp\(\)"),
        (tcp(), Faults(drops=1), r"give Faults\(resets=1\)"),
        (tcp(), Faults(duplicates=1), "no copies"),
    ],
)
def test_a_fault_that_the_network_lacks_is_rejected(network, faults, advice):
    with pytest.raises(ScenarioError, match=advice):
        World.of(Sink("sink"), network=network, faults=faults)


def test_programs_and_the_solver_reject_tcp():
    async def main():
        pass

    with pytest.raises(ScenarioError, match="sockets of its own"):
        World.of(program("p", main), network=tcp())
    with pytest.raises(ScenarioError, match=r"does not support a tcp\(\) network"):
        check(always(pair)(lambda world: True), by=smt(), max_depth=2)
