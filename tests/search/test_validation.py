"""The checker of finished counterexamples names the first step that a scenario forbids."""

from __future__ import annotations

from dataclasses import dataclass, replace

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    World,
    always,
    bfs,
    call,
    check,
    message,
    on,
    ordered,
    shrink,
    simulated,
    sleep,
    swarm,
)
from happysim.errors import InternalError
from happysim.faults import Clog, Crash, Partition, Pause, at, randomly
from happysim.model.choice import Choice
from happysim.networks import Link, Network, constant, uniform_latency, unordered
from happysim.search.validation import forbidden_step
from happysim.spec.verdict import Broken, Course
from happysim.trace.minimize import shrink_and_prove
from happysim.trace.timed import shrink as timed_shrink


@message
class Item:
    number: int


class Source(Node):
    def on_start(self, host):
        host.set_timer("send", seconds=1)

    @on.timer("send")
    def send(self, host):
        host.send("sink", Item(1))
        host.send("sink", Item(2))


class Sink(Node):
    seen: tuple = ()

    @on(Item)
    def take(self, host, sender, item):
        self.seen += (item.number,)


def caller():
    yield sleep(2)
    yield call("sink", Item(3))


LINK = Link(uniform_latency(0.1, 0.2))


def stream(faults=None, delivery=None, link=LINK):
    network = Network("room", default=link, delivery=delivery)
    return World.of(Source("a"), Sink("sink"), Script("c", caller), faults=faults, network=network)


@always(stream)
def is_empty(world):
    return not world["sink"].seen


SEND, FIRST, SECOND = (
    "fire a send",
    "deliver a -> sink Item(number=1)",
    "deliver a -> sink Item(number=2)",
)
DROP, COPY = FIRST.replace("deliver", "drop"), FIRST.replace("deliver", "duplicate")
WAKE, CALL = "fire c sleep", "invoke c -> sink Item(number=3) as call 1"


@pytest.mark.parametrize(
    ("steps", "why", "declared", "allowing"),
    [
        ([SEND, SECOND], "ordered network", {"delivery": ordered()}, {}),
        ([SEND, FIRST, FIRST], "no such message", {}, None),
        ([SEND, COPY], "duplicates=", {}, {"faults": Faults(duplicates=1)}),
        ([SEND, DROP], "drops=", {}, {"faults": Faults(drops=1)}),
        ([SEND, DROP], "do not allow", {"faults": Faults(drops=1, droppable=("c", "sink"))}, None),
        (
            ["crash a", "crash sink"],
            "crashes=",
            {"faults": Faults(crashes=1)},
            {"faults": Faults(crashes=2)},
        ),
        (["crash a"], "do not allow", {"faults": Faults(crashes=1, crashable=("sink",))}, None),
        (
            ["crash a", "crash sink"],
            "do not allow",
            {"faults": Faults(crashes=2, down_max=1)},
            None,
        ),
        (["crash a", "restart a"], "restarts=", {"faults": Faults(crashes=1, restarts=0)}, None),
        (["partition sink | a"], "partitions=", {}, {"faults": Faults(partitions=1)}),
        ([SEND, "cut a -> sink", FIRST], "a cut", {"faults": Faults(cuts=1)}, None),
        ([CALL], "the script c", {}, None),
        ([SEND, SEND], "not enabled", {}, None),
    ],
)
def test_a_forbidden_step_of_a_search_is_named(steps, why, declared, allowing) -> None:
    def verdict(steps, options):
        return Broken(is_empty.over(stream, **options), schedule=tuple(map(Choice.parse, steps)))

    found = forbidden_step(verdict(steps, declared))
    assert (found.number, str(found.choice)) == (len(steps), steps[-1])
    assert why in found.why
    assert forbidden_step(verdict(steps[:-1], declared)) is None
    assert allowing is None or forbidden_step(verdict(steps, allowing)) is None


LOSSY, COPYING = {"link": LINK.with_(loss=0.1)}, {"link": LINK.with_(duplicate=0.1)}
FIFO = {"delivery": ordered()}
BOTH = [(SEND, 1), (FIRST, 1.1), (SECOND, 1.2)]
CRASHES = {"plans": [randomly(Crash(), every=1)]}


@pytest.mark.parametrize(
    ("steps", "why", "declared", "allowing"),
    [
        ([(SEND, 1), (FIRST, 1.05)], "latency", {}, {"link": Link(constant(0.05))}),
        ([(SEND, 1), (FIRST, 1.3)], "must arrive by 1.2", {}, {"link": Link(constant(0.3))}),
        ([(SEND, 1), (FIRST, 1.3)], "latency", LOSSY, None),
        ([(SEND, 1), (FIRST, 1.1), (WAKE, 2)], "must arrive by 1.2", {}, LOSSY),
        ([(SEND, 1), (DROP, 1)], "loses no messages", {}, LOSSY),
        ([(SEND, 1), (DROP, 1)], "loses no messages", FIFO, FIFO | LOSSY),
        ([(SEND, 1), (COPY, 1)], "duplicates no messages", {}, COPYING),
        ([(SEND, 1), (COPY, 1)], "duplicates no messages", FIFO | COPYING, None),
        ([(SEND, 1), (SECOND, 1.1)], "must be delivered first", FIFO, {}),
        ([(SEND, 0.5)], "0.5 s left", {}, None),
        ([*BOTH, (WAKE, 2), (CALL, 2.5)], "the script c takes its next step at 2", {}, None),
        ([("crash a", 0.5)], "no declared fault", {}, CRASHES),
        ([("pause a", 0.5)], "no declared fault", CRASHES, {"plans": [at(0.5, Pause())]}),
        ([("crash a", 0.5)], "no declared fault", {"plans": [at(0.5, Crash("sink"))]}, CRASHES),
        ([("crash a", 0.5)], "no declared fault", {"plans": [at(0.6, Crash("a"))]}, CRASHES),
        (
            [("crash a", 0.5), ("crash sink", 0.5)],
            "no declared fault",
            {"plans": [randomly(Crash(down_max=1), every=1)]},
            CRASHES,
        ),
        (
            [("cut a -> sink", 0.5)],
            "no declared fault",
            {"plans": [at(0.5, Partition())]},
            {"plans": [at(0.5, Partition(one_way=True))]},
        ),
        (
            [("cut a | sink", 0.5), (SEND, 1), (DROP, 1)],
            "loses no messages",
            FIFO | {"plans": [at(0.5, Partition())]},
            FIFO | {"plans": [at(0.5, Partition())], "faults": Faults(drops=1)},
        ),
        (
            [("clog a -> sink", 0.5), (SEND, 1), (FIRST, 1.1)],
            "can arrive now",
            {"plans": [at(0.5, Clog())]},
            None,
        ),
    ],
)
def test_a_forbidden_step_of_a_simulation_is_named(steps, why, declared, allowing) -> None:
    def verdict(steps, options):
        options = dict(options)
        course = Course(10**10, plans=tuple(options.pop("plans", ())), links=())
        schedule = tuple(Choice.parse(text, round(seconds * 10**9)) for text, seconds in steps)
        return Broken(is_empty.over(stream, **options), schedule=schedule, course=course)

    found = forbidden_step(verdict(steps, declared))
    assert (found.number, str(found.choice)) == (len(steps), steps[-1][0])
    assert why in found.why
    assert forbidden_step(verdict(steps[:-1], declared)) is None
    assert allowing is None or forbidden_step(verdict(steps, allowing)) is None


@dataclass(frozen=True)
class Careless:
    """A strategy that lets the second item overtake the first."""

    def explore(self, scenario, properties, *arguments):
        report = bfs().explore(scenario, properties, *arguments)
        wrong = replace(report[properties[0]], schedule=tuple(map(Choice.parse, [SEND, SECOND])))
        return replace(report, verdicts={**report.verdicts, properties[0]: wrong})


def test_a_forbidden_run_of_a_strategy_is_our_error_and_not_a_verdict() -> None:
    assert check(is_empty, by=Careless()).broken
    with pytest.raises(InternalError, match=r"Careless .* Step 2, `deliver a -> sink Item"):
        check(is_empty.over(stream, delivery=ordered()), by=Careless())


def test_a_forbidden_run_of_the_timed_shrinker_gives_way_to_the_longer_one(monkeypatch) -> None:
    found = check(is_empty, by=simulated(until=5))
    early = replace(found.schedule[-1], at=found.schedule[0].at)
    hasty = replace(found, schedule=(found.schedule[0], early))
    monkeypatch.setattr(timed_shrink._Shrinker, "run", lambda self: replace(hasty, reason="x"))
    kept = shrink_and_prove(found)
    assert kept.reason != "x"
    assert "the scenario forbids it. Step 2" in kept.notes[-1]


def test_a_forbidden_run_of_the_untimed_shrinker_gives_way_to_the_longer_one(monkeypatch) -> None:
    found = check(is_empty.over(stream, delivery=ordered()), by=simulated(until=5))
    overtaking = tuple(map(Choice.parse, [SEND, SECOND]))
    monkeypatch.setattr(
        "happysim.search.shrinking.delta_debugger.DeltaDebugger.shrunk",
        lambda self, reorders=True: replace(found, schedule=overtaking),
    )
    kept = shrink(found)
    assert kept.schedule == found.schedule
    assert "the ordered network" in kept.notes[-1]


# -- simulations keep to the network ---------------------------------------------------------------


class Counter(Node):
    sent: int = 0

    def on_start(self, host):
        host.set_timer("send", seconds=0.5)

    @on.timer("send")
    def send(self, host):
        self.sent += 1
        host.send("sink", Item(self.sent))
        host.set_timer("send", seconds=0.5)


def counting(faults=None, network=None):
    return World.of(Counter("a"), Sink("sink"), faults=faults, network=network or ordered())


@always(counting)
def has_no_gap(world):
    return world["sink"].seen == tuple(range(1, len(world["sink"].seen) + 1))


NETWORK_FAULTS = ("splits", Partition()), ("cuts", Partition(one_way=True)), ("clogs", Clog())


@pytest.mark.slow
def test_a_swarm_leaves_gaps_in_an_ordered_link_only_with_drops() -> None:
    by = swarm(1, 30, until=10, menu=NETWORK_FAULTS, workers=1)
    assert check(has_no_gap, by=by).unknown
    assert check(has_no_gap.over(counting, faults=Faults(drops=1)), by=by).broken
    assert check(has_no_gap.over(counting, network=unordered()), by=by).broken


def test_messages_wait_for_the_end_of_a_partition_of_an_ordered_link() -> None:
    before_nine = always(counting)(lambda world: len(world["sink"].seen) < 9)
    outage = at(1.2, Partition(["a"], ["sink"]), lasting=10)
    found = check(before_nine, by=simulated(until=30, faults=[outage]))
    arrivals = [each.at // 10**8 for each in found.schedule if each.kind == "deliver"]
    assert arrivals == [5, 10, *[112] * 7]


@pytest.mark.slow
def test_a_swarm_keeps_the_latency_of_a_network_that_has_no_name() -> None:
    slow = Network(default=Link(constant(50)))
    nothing_yet = is_empty.over(counting, network=slow)
    assert check(nothing_yet, by=swarm(1, 5, until=10, workers=1)).unknown
