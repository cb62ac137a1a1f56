"""Property checking in a simulation: after each step that changes an input, and the verdicts."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from happysim import (
    Broken,
    Clog,
    Crash,
    Faults,
    FreezeClock,
    Host,
    Link,
    Node,
    Partition,
    Pause,
    PropertyError,
    Register,
    Script,
    Simulation,
    World,
    action,
    always,
    at,
    bfs,
    bounded,
    call,
    check,
    constant,
    durable,
    eventually,
    explore,
    linearizable,
    monitor,
    on,
    ordered,
    quiescent,
    reachable,
    shrink,
    simulated,
    step_always,
    unordered,
)
from happysim.model.choice import Kind
from happysim.model.network import Delivery
from happysim.sim.scripted import replay_in_time
from tests.sim.models import Alarm, Ask, Counter, Source, Tick, asking, ticking
from tests.support.tables import slow_case

ASKED: list[int] = []


@always(ticking)
def few(world: World) -> bool:
    ASKED.append(len(world["n1"].seen))
    return len(world["n1"].seen) < 4


def test_a_run_ends_with_the_step_that_breaks_a_property() -> None:
    simulation = Simulation(ticking(), properties=[few], trace=True).run(60)
    assert simulation.broken == (few, "")
    assert simulation.seconds == "4.01"
    assert str(simulation.schedule[-1]) == "deliver source -> n1 Tick(number=4)"


def test_a_property_is_evaluated_again_only_if_its_inputs_change() -> None:
    ASKED.clear()
    Simulation(ticking(count=3), properties=[few]).run(60).finish()
    # Evaluated initially, after each delivery and at the end, but not after timers.
    assert ASKED == [0, 1, 2, 3, 3]


class Deep(Node):
    """Mutates nested parts of its fields in place."""

    nested: dict[str, list[int]] = {"a": []}
    anything: Any = None
    pairs: list[tuple[int, int]] = []
    count: int = durable(default=0)

    def on_start(self, host: Host) -> None:
        self.anything = [[0]]
        host.set_timer("go")

    @on.timer("go")
    def go(self, host: Host) -> None:
        self.count += 1
        match self.count:
            case 1:
                self.nested["a"].append(1)
            case 2:
                self.anything[0][0] = 1
            case 3:
                self.pairs.append((1, 2))
            case 4:
                self.pairs[0] = (1, 3)
        if self.count < 4:
            host.set_timer("go")


def deep() -> World:
    return World.of(Deep("d"))


@pytest.mark.parametrize(
    ("read", "seconds"),
    [
        (lambda world: world["d"].nested["a"] == [], "1"),
        (lambda world: world["d"].anything == [[0]], "2"),
        (lambda world: world["d"].pairs == [], "3"),
        (lambda world: world["d"].pairs in ([], [(1, 2)]), "4"),
        (lambda world: world["d"].timers == ("go",), "4"),
        (lambda world: world["d"].is_up, "5"),
    ],
)
def test_a_change_in_place_is_noticed_at_its_step(read: Any, seconds: str) -> None:
    prop = always(deep)(read)
    simulation = Simulation(deep(), properties=[prop], faults=[at(5, Crash("d"))]).run(60)
    assert simulation.broken is not None
    assert simulation.seconds == seconds


@pytest.mark.parametrize(
    ("scenario", "read", "seconds"),
    [
        # Messages in flight and the history are not fields of any node.
        (ticking, lambda world: Tick(2) not in [sent.message for sent in world.in_flight], "2"),
        (asking, lambda world: not world.history.of("c1"), "0"),
        (asking, lambda world: not any(each.done for each in world.history.of("c1")), "0.5"),
        # The second field is only read once the first has changed.
        (ticking, lambda world: not world["n1"].seen or world["source"].sent < 3, "3"),
    ],
)
def test_whatever_a_property_reads_is_noticed_at_its_step(
    scenario: Any, read: Any, seconds: str
) -> None:
    prop = always(scenario)(read)
    simulation = Simulation(scenario(), properties=[prop]).run(60)
    assert simulation.broken is not None
    assert simulation.seconds == seconds


def test_a_step_property_sees_the_previous_state() -> None:
    found = []

    @step_always(ticking)
    def notes(before: Any, after: Any) -> bool:
        found.append((before["n1"].seen, list(after["n1"].seen), before["n1"].is_up))
        return True

    Simulation(ticking(count=2), properties=[notes], faults=[at(5, Crash("n1"))]).run(60)
    assert ([], [1], True) in found
    assert ([1], [1, 2], True) in found
    assert ([1, 2], [], True) in found


class Hasty(Node):
    """Changes its state and changes it back, both at time 0."""

    state: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("do", seconds=0)

    @on.timer("do")
    def do(self, host: Host) -> None:
        self.state = 1
        host.set_timer("undo", seconds=0)

    @on.timer("undo")
    def undo(self, host: Host) -> None:
        self.state = 0


def hasty() -> World:
    return World.of(Hasty("h"))


def test_steps_at_time_zero_are_checked() -> None:
    @always(hasty)
    def does_nothing(world: World) -> bool:
        return world["h"].state == 0

    assert check(does_nothing, by=simulated(until=1)).broken


def test_a_step_property_is_not_evaluated_without_a_step() -> None:
    @step_always(hasty)
    def goes_on(before: World, after: World) -> bool:
        return before["h"].state != after["h"].state

    assert check(goes_on).holds
    assert check(goes_on, by=simulated(until=1)).unknown


def test_reading_in_flight_of_the_previous_state_is_an_error() -> None:
    @step_always(ticking)
    def asks(before: Any, after: Any) -> bool:
        return bool(len(before["n1"].seen) == 0 or before.in_flight == ())

    with pytest.raises(PropertyError, match="monitor"):
        Simulation(ticking(), properties=[asks]).run(60)


@monitor(ticking)
class InOrder:
    """Ticks arrive in order."""

    def __init__(self) -> None:
        self.moved: list[str] = []

    def __call__(self, world: World, moved: str) -> bool | str:
        self.moved.append(moved)
        if moved == "n1" and len(world["n1"].seen) == 2:
            return f"moved: {' '.join(self.moved)}"
        return True


def test_a_monitor_sees_one_run_from_its_initial_state() -> None:
    simulation = Simulation(ticking(), properties=[InOrder]).run(60)
    assert simulation.broken == (InOrder, "moved: source n1 source n1 source n1")


@bounded(by=simulated(until=3.0))
def ticking_for_a_while() -> World:
    return ticking()


def test_monitors_and_liveness_are_rejected_by_a_strategy_without_runs() -> None:
    of_worlds = SimpleNamespace(explore=bfs().explore, judges_runs=False)

    for prop in (InOrder, in_the_end):
        with pytest.raises(PropertyError, match="by=simulated"):
            check(prop.over(bounded(by=of_worlds)(lambda: ticking())))  # noqa: PLW0108
        with pytest.raises(PropertyError, match="the search strategy of its scenario"):
            check(prop.over(ticking_for_a_while), by=of_worlds)


@eventually(ticking)
def in_the_end(world: World) -> bool | str:
    return len(world["n1"].seen) == 5 or f"only {len(world['n1'].seen)} ticks"


@pytest.mark.parametrize(("until", "calm", "met"), [(3.0, 3.0, True), (2.0, 1.0, False)])
def test_a_liveness_property_must_come_true_within_the_fault_free_period(
    until: float, calm: float, met: bool
) -> None:
    verdict = check(in_the_end, by=simulated(until=until, calm=calm))
    assert verdict.broken is not met
    if not met:
        assert verdict.reason == "only 2 ticks; still unmet 1 s after the last fault"  # type: ignore[attr-defined]


def asks_and_waits() -> World:
    def ask() -> Any:
        yield call("n1", Ask())

    return World.of(Counter("n1"), Script("c1", ask))


def test_quiescence_and_histories_are_checked_at_the_end() -> None:
    @quiescent(asks_and_waits)
    def nothing_left(world: World) -> bool:
        return len(world.history.completed) == 0

    simulation = Simulation(asks_and_waits(), properties=[nothing_left]).run(60)
    assert simulation.broken is None
    simulation.finish()
    assert simulation.broken == (nothing_left, "")
    assert check(nothing_left, by=simulated(until=60)).broken

    @quiescent(asks_and_waits)
    def something_left(world: World) -> bool:
        return len(world.history.completed) == 1

    assert check(something_left, by=simulated(until=60)).unknown
    # `Ask` is not an operation of a register.
    judged = linearizable(asks_and_waits, Register())
    with pytest.raises(PropertyError):
        Simulation(asks_and_waits(), properties=[judged]).run(60).finish()


@pytest.mark.parametrize("delivery", [unordered(), ordered()], ids=["unordered", "ordered"])
@pytest.mark.parametrize(
    ("loss", "fault"),
    [(0.5, None), (0.0, Partition(["source"], ["n1"])), slow_case(0.0, Crash("n1"))],
)
def test_quiescence_after_message_loss_replays_untimed(
    delivery: Delivery, loss: float, fault: Any
) -> None:
    link = Link(constant(0.01), loss=loss)
    # Without `drops`, a partition of an ordered link loses nothing.
    world = ticking(link, delivery=delivery, faults=Faults(drops=1))
    prop = quiescent(world)(all_came)
    faults = [] if fault is None else [at(3.5, fault, lasting=1)]
    verdict = check(prop, by=simulated(until=60, faults=faults))
    assert isinstance(verdict, Broken)
    assert verdict.schedule is not None
    again = replay_in_time(world, verdict.schedule, prop)
    assert again.broken == (prop, "")
    # Each of five ticks is sent, and arrives or is lost.
    kinds = [each.kind for each in shrink(verdict).schedule or ()]
    assert kinds.count(Kind.FIRE) == 5 == kinds.count(Kind.DELIVER) + kinds.count(Kind.DROP)


def test_a_quiescence_violation_shrinks_if_a_handler_reads_its_clock() -> None:
    @quiescent(lambda: World.of(Alarm("a")))
    def it_never_rang(world: World) -> bool:
        return not world["a"].rang

    verdict = check(it_never_rang, by=simulated(until=5))
    assert isinstance(verdict, Broken)
    assert [each.kind for each in shrink(verdict).schedule or ()] == [Kind.FIRE]


class Sleepy(Counter):
    """Ignores ticks until its timer has fired."""

    def on_start(self, host: Host) -> None:
        host.set_timer("ring", seconds=3)

    @on(Tick)
    def tick(self, host: Host, sender: str, tick: Tick) -> None:
        if self.rang:
            self.seen.append(tick.number)


def test_a_quiescence_violation_after_an_ignored_message_replays() -> None:
    scenario = World.of(Source("source", ("n1",), 1), Sleepy("n1"))
    prop = quiescent(scenario)(lambda world: bool(world["n1"].seen))
    verdict = check(prop, by=simulated(until=10))
    assert isinstance(verdict, Broken)
    assert [each.kind for each in verdict.schedule or ()] == ["fire", "deliver", "fire"]
    assert len(shrink(verdict).schedule or ()) == 3
    assert replay_in_time(scenario, verdict.schedule or (), prop).broken == (prop, "")


def all_came(world: World) -> bool:
    return len(world["n1"].seen) == 5


class Idler(Node):
    """Has an action that is enabled nine times."""

    count: int = 0

    @action(when=lambda self: self.count < 9)
    def do(self, host: Host) -> None:
        self.count += 1


def test_a_paused_node_with_an_enabled_action_is_not_quiescent() -> None:
    assert Simulation(World.of(Idler("n"))).run(10).is_quiescent
    assert not Simulation(World.of(Idler("n")), faults=[at(0, Pause("n"))]).run(10).is_quiescent


@pytest.mark.parametrize("fault", [Pause("n1"), Clog("source", "n1"), FreezeClock("source")])
def test_a_run_that_a_fault_blocks_is_not_quiescent(fault: Any) -> None:
    prop = quiescent(ticking)(all_came)
    report = explore(ticking, prop, by=simulated(until=60, faults=[at(3.5, fault)]))
    assert report[prop].unknown
    assert report.warnings == ("all_came had nothing to check",)
    assert [doubt.waiver for doubt in report[prop].doubts] == ["vacuous:all_came"]


def test_a_reachable_property_gets_a_witness() -> None:
    @reachable(ticking)
    def three(world: World) -> bool:
        return len(world["n1"].seen) == 3

    verdict = check(three, by=simulated(until=60))
    assert verdict.holds
    assert str(verdict.schedule[-1]) == "deliver source -> n1 Tick(number=3)"  # type: ignore[attr-defined]


def test_the_verdict_is_unknown_if_no_run_fails() -> None:
    verdict = check(few, by=simulated(runs=3, until=2))
    assert verdict.unknown
    assert str(verdict) == "Unknown (no violation in 3 simulated runs)"


def test_a_failing_run_is_shrunk_to_the_shortest_schedule() -> None:
    verdict = check(few, by=simulated(until=60, faults=[at(0.5, Crash("n1"), lasting=0.1)]))
    from_run = len(verdict.schedule)  # type: ignore[attr-defined]
    best = shrink(verdict)  # type: ignore[arg-type]
    assert from_run > 8
    assert sorted(choice.kind for choice in best.schedule) == ["deliver"] * 4 + ["fire"] * 4
    assert best.shortest
