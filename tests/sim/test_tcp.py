"""Simulations on `tcp()` show each behavior of a connection, and reject what it cannot do."""

from dataclasses import replace

import pytest

from happysim import (
    Broken,
    Node,
    Simulation,
    Timing,
    World,
    always,
    check,
    durable,
    eventually,
    message,
    on,
    quiescent,
    replay_in_time,
    shrink_in_time,
    simulated,
    swarm,
)
from happysim.errors import ProtocolError, ScenarioError, ScheduleError
from happysim.faults import Clog, Crash, Degrade, Echo, Partition, Pause, Reset, at, randomly
from happysim.front.web.simulated_steps import steps_after
from happysim.invariants import converges
from happysim.model.choice import Choice, Kind
from happysim.model.raised import AfterRaise
from happysim.networks import Disconnected, Network, lossy_network, ordered, tcp
from happysim.search.schedule import follow
from happysim.search.validation import flaw_of
from happysim.spec.evidence import faults_among
from happysim.spec.scenario import scenario_of
from tests.models.broken.resets import has_all_entries, shipping
from tests.support.tables import slow_case


@message
class Data:
    number: int


class Sender(Node):
    """Sends 1 and 2 to `b`, and 3 when it loses a connection."""

    def on_start(self, host):
        host.send("b", Data(1))
        host.send("b", Data(2))

    @on(Disconnected)
    def lose(self, host, peer, notice):
        host.send("b", Data(3))


class Receiver(Node):
    log: tuple = durable(())

    @on(Data)
    def take(self, host, sender, data):
        self.log += (data.number,)

    @on(Disconnected)
    def lose(self, host, peer, notice):
        self.log += ("lost",)


def pair(**options):
    return World.of(Sender("a"), Receiver("b"), **{"network": tcp(), **options})


def runs(world, *plans, count=300):
    return [Simulation(world, seed=seed, faults=plans, trace=True).run(9) for seed in range(count)]


def logs(finished):
    return {run.world["b"].log for run in finished}


@pytest.mark.slow
def test_after_a_reset_any_prefix_arrives_even_after_the_next_connection():
    finished = runs(pair(), at(0, Reset("a", "b")))
    assert logs(finished) >= {(3,), (1, "lost", 3), (1, 2, "lost", 3), (3, 1, 2, "lost")}
    first_to_learn = {
        next(step.node for step in run.schedule if "Disconnected" in step.what) for run in finished
    }
    assert first_to_learn == {"a", "b"}
    assert all(run.is_quiescent and not run.world.in_flight for run in finished)


def test_after_a_crash_the_peer_may_never_learn():
    assert logs(runs(pair(), at(1, Crash("a")), count=40)) == {(1, 2), (1, 2, "lost")}


def test_a_send_waits_for_a_peer_that_is_down_and_nothing_of_its_earlier_life_does():
    run = Simulation(pair())
    run.reset("a", "b")
    run.crash("b")
    run.run(5)
    assert [sent.message for sent in run.world.in_flight] == [Data(3)]
    assert run.is_quiescent
    run.restart("b")
    assert run.run(1).world["b"].log == (3,)


@pytest.mark.slow
def test_a_broken_connection_keeps_to_the_latency_of_a_timing():
    finished = runs(pair(timing=Timing(latency=(0.01, 0.02))), at(0, Reset()), count=100)
    assert logs(finished) >= {(3,), (1, 2, "lost", 3)}
    for run in finished:
        old = [step for step in run.schedule if step.source and "3" not in step.what]
        assert all(10_000_000 <= step.at <= 20_000_000 for step in old)


def test_a_lossy_link_only_delays():
    world = pair(network=Network("bad", default=lossy_network(0.5), delivery=tcp()))
    finished = runs(world, count=30)
    assert logs(finished) == {(1, 2)}
    assert {run.schedule[-1].at > 200_000_000 for run in finished} == {False, True}


class Holder(Node):
    """Holds the lock, and has just written with token 1."""

    def on_start(self, host):
        host.send("lock", Data(0))
        host.set_timer("write", seconds=1)

    @on.timer("write")
    def write(self, host):
        host.send("b", Data(1))


class Lock(Receiver):
    @on(Disconnected)
    def lose(self, host, peer, notice):
        host.send("next", Data(2))


class NextHolder(Node):
    @on(Data)
    def write(self, host, lock, token):
        host.send("b", token)


def test_the_write_of_a_crashed_holder_may_follow_that_of_the_next():
    world = World.of(Holder("a"), Lock("lock"), NextHolder("next"), Receiver("b"), network=tcp())
    plans = [at(1.00001, Crash("a"))]
    finished = (Simulation(world, seed=seed, faults=plans).run(9) for seed in range(1000))
    assert any(run.world["b"].log[:2] == (2, 1) for run in finished)


def shipped(fault, is_fixed=False, sort=eventually):
    prop = sort(shipping)(has_all_entries).over(shipping, is_fixed=is_fixed)
    plan = randomly(fault, every=1, lasting=0.5, at_work=True)
    return check(prop, by=simulated(0, 30, until=8, calm=20, faults=[plan], workers=1))


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault", [Crash(), Pause(), Clog(), Echo(), Partition(), Degrade(lossy_network(0.9))], ids=repr
)
def test_no_other_fault_breaks_the_protocol_that_a_reset_breaks(fault):
    assert not isinstance(shipped(fault), Broken)


@pytest.mark.parametrize("sort", [eventually, slow_case(quiescent)])
def test_a_reset_breaks_it_and_not_its_fix(sort):
    shrunk = shrink_in_time(shipped(Reset(), sort=sort))
    assert [step.kind for step in shrunk.schedule if step.is_fault] == [Kind.RESET]
    assert flaw_of(shrunk) is None
    assert not isinstance(shipped(Reset(), is_fixed=True, sort=sort), Broken)


@pytest.mark.parametrize("resets", [0, 1])
def test_a_swarm_resets_only_if_that_is_declared(resets):
    prop = eventually(shipping)(has_all_entries).over(shipping, resets=resets)
    verdict = check(prop, by=swarm(0, 1000 if resets else 60, until=8, calm=90, workers=1))
    assert isinstance(verdict, Broken) == bool(resets)


def test_only_connections_among_the_given_names_are_drawn():
    world = World.of(Sender("a"), Sender("c"), Receiver("b"), network=tcp())
    [run] = runs(world, randomly(Reset(among=("b", "c")), every=0.3), count=1)
    assert {name for step in run.schedule if step.fault for name in step.fault.nodes} == {"b", "c"}


def has_no_resend(world):
    return 3 not in world["b"].log


def resent():
    return check(always(pair)(has_no_resend), by=simulated(until=5, faults=[at(1, Reset())]))


def test_the_validator_rejects_an_unplanned_reset_and_a_notice_that_is_too_late():
    broken = resent()
    assert flaw_of(broken) is None
    assert "no declared fault" in flaw_of(replace(broken, course=replace(broken.course, plans=())))
    late = [replace(step, at=step.at + 10**9) for step in broken.schedule[3:]]
    assert "must arrive by" in flaw_of(replace(broken, schedule=(*broken.schedule[:3], *late)))


def test_the_explorer_offers_resets_and_no_drops():
    broken = resent()
    [world] = broken.of.scenario.given_worlds.values()
    offered = steps_after(follow(world, broken.schedule, broken.of), 1)
    assert {step.kind for step in offered} == {Kind.DELIVER, Kind.RESET, Kind.CRASH}


@pytest.mark.parametrize(
    ("network", "fault", "error"),
    [
        (ordered(), Reset(), r"Reset\(\): the network ordered\(\) has no connections"),
        (tcp(), Reset("a", "z"), "there is no 'z'"),
        (tcp(), Reset("a", "a"), "joins a node with another"),
        (tcp(), Reset(["a", "b"]), "the name of one process"),
        (Network("bare", default=None, delivery=tcp()), Reset(), "no link a -> b"),
    ],
)
def test_bad_input_is_rejected(network, fault, error):
    with pytest.raises(ScenarioError, match=error):
        Simulation(pair(network=network), faults=[at(1, fault)])


@pytest.mark.parametrize(
    ("step", "error"),
    [
        ("drop a -> b Data(number=1)", "no holes"),
        ("deliver a -> b Data(number=2)", "must be delivered first"),
        ("reset a b on connection 2", "no such connection"),
    ],
)
def test_a_replay_rejects_an_impossible_step(step, error):
    with pytest.raises(ScheduleError, match=error):
        replay_in_time(pair(), [Choice.parse(step, 1)])


class RepliesToNotice(Sender):
    @on(Disconnected)
    def lose(self, host, peer, notice):
        host.reply(Data(3))


class SendsNotice(Sender):
    @on(Disconnected)
    def lose(self, host, peer, notice):
        host.send(peer, notice)


@pytest.mark.parametrize(
    ("kind", "error"), [(RepliesToNotice, "has ended"), (SendsNotice, "only the network")]
)
def test_a_handler_gets_the_errors_of_a_search(kind, error):
    with pytest.raises(ProtocolError, match=error):
        runs(World.of(kind("a"), Receiver("b"), network=tcp()), at(1, Reset()), count=1)


class Gossiper(Node):
    """Tells its peer its value in each round, or only in the round in which it has changed."""

    repeats: bool = False
    value: int = 0
    rounds: int = 0

    def on_start(self, host):
        host.set_timer("round", seconds=1)

    @on.timer("round")
    def tell(self, host):
        self.rounds = min(self.rounds + 1, 3)
        if self.name == "a" and self.rounds == 2:
            self.value = 1
        host.broadcast(Data(self.value if self.repeats or self.rounds == 2 else 0))
        host.set_timer("round", seconds=1)

    @on(Data)
    def merge(self, host, sender, data):
        self.value = max(self.value, data.number)


def gossip(repeats=False):
    return World.of(Gossiper("a", repeats), Gossiper("b", repeats), network=tcp())


@pytest.mark.parametrize("repeats", [False, True])
def test_replicas_diverge_only_if_they_never_repeat_what_a_reset_has_lost(repeats):
    prop = converges(gossip, value=lambda node: node.value, repeats=repeats)
    by = simulated(0, 5, until=2.001 if repeats else 6, faults=[at(1.99999, Reset())], workers=1)
    assert isinstance(check(prop, by=by), Broken) != repeats


def test_resets_count_as_evidence():
    [run] = runs(pair(), at(1, Reset()), count=1)
    assert faults_among(run.struck) == {"resets"}


class Raises(Sender):
    @on(Data)
    def take(self, host, sender, data):
        raise ValueError(data)


def test_a_crash_by_an_exception_loses_what_a_node_has_sent_to_itself():
    scenario = scenario_of(lambda: World.of(Raises("b"), network=tcp()))
    [world] = replace(scenario, after_raise=AfterRaise.CRASH).given_worlds.values()
    assert not Simulation(world).run(1).world.in_flight
    assert not world.step("deliver b -> b Data(number=1)").in_flight
