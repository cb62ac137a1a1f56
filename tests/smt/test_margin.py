"""Margins agree with algebra, and with checking each schedule separately."""

from __future__ import annotations

import math
import sys
from collections.abc import Iterator
from fractions import Fraction
from typing import Any

import pytest

from happysim import (
    Choice,
    Faults,
    Host,
    Node,
    Operation,
    Property,
    ScenarioError,
    Script,
    TimedOut,
    World,
    action,
    always,
    call,
    message,
    on,
    ordered,
    step_always,
)
from happysim.model.timing import Timing
from happysim.search.schedule import follow
from happysim.search.validation import forbidden_step
from happysim.sim.scripted import replay_in_time
from happysim.smt.margin import Margin, NoMargin, _MarginFinder, margin
from happysim.smt.realise import Realised, Unrealisable, realise, realise_schedule
from happysim.smt.solver import SolverMissingError
from happysim.spec.run_rules import RunKind
from properties.lock.bugs.leases import (
    one_believes_counting_from_the_grant,
    one_client_believes_to_have_the_lock,
    two_clients,
)
from tests.support.leases import Holder, Lender, Returning, lease, one_holder
from tests.support.tables import slow_case

TRUST = one_client_believes_to_have_the_lock
LATE = one_believes_counting_from_the_grant
LEASE, HOLD = 10, 9  # two rounds of 5 s, and how long the client trusts the lock


def value(found: Margin | NoMargin) -> Any:
    assert isinstance(found, Margin), found
    return found.value


@pytest.mark.parametrize(
    ("prop", "parameter", "timing", "by_hand"),
    [
        # lease (1 - d) = hold (1 + d), with zero latency.
        (TRUST, "drift", Timing(), Fraction(LEASE - HOLD, LEASE + HOLD)),
        # The request and the grant add a millisecond each.
        slow_case(TRUST, "drift", Timing(latency=("0.001", "0.05")), Fraction(1002, 19000)),
        # hold (1 + d) = lease (1 - d), for the length of the hold.
        slow_case(TRUST, "timer hold", Timing(drift="0.01"), LEASE * Fraction(99, 101)),
        slow_case(TRUST, "timer hold", Timing(), LEASE),
        slow_case(TRUST, "latency", Timing(drift="0.01"), None),
        # The client counts from the grant: latency + hold (1 + d) = lease (1 - d).
        slow_case(LATE, "latency", Timing(drift="0.01"), Fraction(81, 100)),
        slow_case(LATE, "drift", Timing(latency=("0.001", "0.05")), Fraction(951, 19000)),
        slow_case(LATE, "drift", Timing(latency=("0.001", 2)), 0),
        slow_case(LATE, "drift", Timing(latency=("0.001", 2), links={("lock", "c1"): (0, 0)}), 0),
        # If only the server's clock drifts: hold = lease (1 - d).
        slow_case(TRUST, "drift", Timing(drifts={"c1": 0, "c2": 0}), Fraction(1, 10)),
    ],
)
def test_the_margin_of_a_lease_matches_algebra(
    prop: Property, parameter: str, timing: Timing, by_hand: Any
) -> None:
    assert value(margin(prop, parameter, timing)) == by_hand


@pytest.mark.slow
def test_the_shortest_lease_that_is_safe() -> None:
    """2 round (1 - d) = hold (1 + d)."""
    found = margin(TRUST, "timer lease", Timing(drift="0.01"), safe="above")
    assert value(found) == HOLD * Fraction(101, 99) / 2
    assert str(found) == "timer lease: safe above 101/22"
    assert str(margin(LATE, "timer lease", safe="above")) == "timer lease: never safe"


@pytest.mark.slow
def test_a_bound_that_cannot_be_safe_within_its_range_is_never_safe() -> None:
    """A hold of 9 s on a slow clock outlasts a lease of 10 s on a fast one, at any latency."""
    late = margin(LATE, "latency", Timing(latency=("0.5", 1), drift="0.2"))
    assert str(late) == "latency: never safe; its minimum is 1/2"


@pytest.mark.slow
def test_the_counterexample_is_realisable_only_beyond_the_margin() -> None:
    found = margin(TRUST, "drift")
    assert isinstance(found, Margin)
    assert found.value is not None
    assert found.broken is not None
    edge, little = Fraction(found.value), Fraction(1, 10**6)
    assert isinstance(realise(found.broken, Timing(drift=edge - little)), Unrealisable)
    run = realise(found.broken, Timing(drift=edge + little))
    assert isinstance(run, Realised)
    simulation = replay_in_time(two_clients(), run.schedule, TRUST)
    assert simulation.broken is not None
    assert simulation.broken[0] is TRUST
    assert [str(choice) for choice in simulation.schedule] == [str(c) for c in run.schedule]


# -- against all schedules, one by one ------------------------------------------------------------


def breaking(world: World, prop: Property, depth: int) -> Iterator[tuple[Choice, ...]]:
    """Yield every schedule of at most `depth` choices that ends in a violation of `prop`."""
    waiting: list[tuple[World, tuple[Choice, ...]]] = [(world, ())]
    while waiting:
        here, taken = waiting.pop()
        if prop.judge(here) is not None:
            yield taken
        elif len(taken) < depth:
            waiting += [(after, (*taken, choice)) for choice, after in here.steps()]


@pytest.mark.parametrize(
    ("prop", "timing", "edge"),
    [
        (TRUST, Timing(latency=("0.001", "0.05")), Fraction(1002, 19000)),
        (LATE, Timing(latency=("0.001", "0.05")), Fraction(951, 19000)),
    ],
)
@pytest.mark.slow
def test_no_schedule_alone_has_a_smaller_margin(
    prop: Property, timing: Timing, edge: Fraction
) -> None:
    world = next(iter(prop.scenario.worlds.values()))
    below = Timing(latency=timing.latency, drift=edge - Fraction(1, 10**9))
    at = Timing(latency=timing.latency, drift=edge)
    schedules = list(breaking(world, prop, 8))
    assert len(schedules) > 50
    happen = 0
    for schedule in schedules:
        assert isinstance(realise_schedule(world, schedule, below), Unrealisable)
        happen += not isinstance(realise_schedule(world, schedule, at), Unrealisable)
    assert happen > 0


# -- timers that end in other ways ----------------------------------------------------------------


class Guarded(Node):
    """Sets two timers. The short one cancels the long one, which must then never fire."""

    short: float = 2.0
    long: float = 3.0
    rang: tuple[str, ...] = ()

    def on_start(self, host: Host) -> None:
        host.set_timer("short", self.short)
        host.set_timer("long", self.long)

    @on.timer("short")
    def stop(self, host: Host) -> None:
        self.rang += ("short",)
        host.cancel_timer("long")

    @on.timer("long")
    def ring(self, host: Host) -> None:
        self.rang += ("long",)


def guarded() -> World:
    return World.of(Guarded("n"), faults=Faults(crashes=1, restarts=0))


@always(guarded)
def the_long_timer_never_rings(world: World) -> bool:
    return "long" not in world["n"].rang


def test_timers_of_one_clock_keep_their_order() -> None:
    """They drift together, so no drift lets the longer one fire first."""
    assert str(margin(the_long_timer_never_rings, "drift")) == "drift: safe for every value"
    assert value(margin(the_long_timer_never_rings, "timer long")) == 0
    longest = margin(the_long_timer_never_rings, "timer long", safe="above")
    assert value(longest) == 2
    said = margin(the_long_timer_never_rings, "timer long", Timing(drift="0.1"), safe="above")
    assert "unknown (n has other timers (short) on a clock that drifts" in str(said)


@message
class Ask: ...


class Slow(Node):
    """Answers a client after a second of its clock."""

    asked: Operation | None = None

    @on(Ask)
    def think(self, host: Host, sender: str, ask: Ask) -> None:
        if self.asked is None:
            self.asked = host.operation
            host.set_timer("answer", 1)

    @on.timer("answer")
    def answer(self, host: Host) -> None:
        host.respond("here", to=self.asked)


def asks(patience: float) -> Any:
    answer = yield call("slow", Ask(), timeout=patience)
    if isinstance(answer, TimedOut):
        yield call("judge", Ask())


class Judge(Node):
    complaints: int = 0

    @on(Ask)
    def hear(self, host: Host, sender: str, ask: Ask) -> None:
        self.complaints = 1


def patient(patience: float = 1.5) -> World:
    return World.of(Slow("slow"), Judge("judge"), Script("c", asks, patience))


@always(patient)
def who_complains_was_not_heard_or_is_answered(world: World) -> bool:
    slow = world["slow"]
    return not (world["judge"].complaints and slow.asked and "answer" in slow.timers)


def test_a_client_timeout_counts_as_a_timer() -> None:
    """A latency of 0.5 s plus the server's second equals the client's timeout."""
    prop = who_complains_was_not_heard_or_is_answered
    assert value(margin(prop, "latency")) == Fraction(1, 2)
    assert value(margin(prop, "drift", Timing(latency=(0, "0.4")))) == Fraction(1, 10)
    wait = margin(prop, "timer timeout", Timing(latency=("0.1", "0.4")), safe="above")
    # The complaint takes 0.1 s too, so the timeout may be that much shorter.
    assert value(wait) == Fraction(13, 10)


class Periodic(Node):
    """Fires a timer forever without changing its state."""

    def on_start(self, host: Host) -> None:
        host.set_timer("ring", 1)

    @on.timer("ring")
    def ring(self, host: Host) -> None:
        host.set_timer("ring", 1)


@step_always(two_clients)
def no_step(before: World, after: World) -> bool:
    return True


def ringing() -> World:
    return World.of(Periodic("p"), Guarded("n"))


@message
class Again: ...


class Reset(Guarded):
    """Resets its long timer when it receives `Again`."""

    @on(Again)
    def again(self, host: Host, sender: str, again: Again) -> None:
        if not self.rang:
            host.set_timer("long", self.long)


class Teller(Node):
    told: bool = False

    @action(when=lambda self: not self.told)
    def tell(self, host: Host) -> None:
        self.told = True
        host.send("n", Again())


def reset() -> World:
    return World.of(Reset("n"), Teller("teller"))


class Reading(Holder):
    @on.timer("trust")
    def stop(self, host: Host) -> None:
        self.phase = "done" * (host.now > 0)


def returning(from_grant: bool = False, **options: Any) -> Property:
    return one_holder.over(lease, kind=Returning, from_grant=from_grant, **options)


def rings_late(world: World) -> bool:
    return world["n"].rang[:1] != ("long",)


PAUSING = Faults(pauses=1, pause_max=0.5, crashable=("a",))
QUICK = Timing(latency=(0, 1))


@pytest.mark.parametrize(
    ("prop", "parameter", "safe", "by_hand"),
    [
        # Local states form a cycle.
        (returning(), "drift", "below", Fraction(1, 19)),
        slow_case(returning(timing=Timing(drift=0.01)), "timer trust", "below", Fraction(990, 101)),
        slow_case(returning(timing=Timing(drift=0.01)), "timer lease", "above", Fraction(101, 11)),
        slow_case(returning(timing=Timing(drift=0.01)), "latency", "below", None),
        (returning(), "drift", "above", math.inf),
        # A timer fires for ever, and a message only resets a timer, whose delay then counts again.
        slow_case(always(ringing)(rings_late), "timer long", "above", 2),
        slow_case(always(reset)(rings_late), "timer short", "below", 3),
        # 9 (1 + d) + 0.5 = 10 (1 - d), because the pause delays the holder's timer.
        slow_case(returning(timing=Timing(), faults=PAUSING), "drift", "below", Fraction(1, 38)),
        # The latency and the pause of the grant, then the hold: latency + 0.5 + 9 = 10.
        slow_case(
            one_holder.over(lease, from_grant=True, timing=QUICK, faults=PAUSING),
            "latency",
            "below",
            Fraction(1, 2),
        ),
        slow_case(one_holder.over(lease, from_grant=True, timing=QUICK), "latency", "below", 1),
        # On an ordered link the grant waits for as long as the partition lasts.
        slow_case(
            one_holder.over(
                lease, from_grant=True, timing=QUICK, network=ordered(), faults=Faults(partitions=1)
            ),
            "latency",
            "below",
            0,
        ),
    ],
)
def test_zones_find_the_margins_that_cannot_be_encoded(
    prop: Property, parameter: str, safe: str, by_hand: Any
) -> None:
    found = margin(prop, parameter, safe=safe)
    assert value(found) == by_hand
    world = prop.scenario.worlds[""]
    if isinstance(found, Margin) and by_hand is not None:
        assert found.broken is not None
        assert follow(world, found.broken.schedule, prop).wrong is not None
        if world.tables.declared.timing:
            needs: Any = found.broken.of.scenario.tables.declared.timing
            assert found.broken.rules.kind is RunKind.TIMED
            assert forbidden_step(found.broken) is None
            given = {"drift": needs.drift, "latency": needs.latency[1]}
            used = given.get(parameter, needs.timer(parameter[6:], (0, 0))[0])
            assert abs(used - by_hand) <= Fraction(1, 10**6)


@pytest.mark.slow
def test_a_message_that_must_arrive_gives_a_margin() -> None:
    """The request and the grant arrive within the 9 s unless each can take half of that."""

    def one(loses: bool) -> World:
        return World.of(Lender("lender"), Returning("a"), timing=Timing(loses=loses))

    prop = always(one, loses=False)(lambda world: world["a"].phase != "late")
    assert value(margin(prop, "latency")) == Fraction(9, 2)
    assert value(margin(prop.over(one, loses=True), "latency")) == 0


@pytest.mark.parametrize(
    ("prop", "options", "reason"),
    [
        (no_step, {}, "step_always properties have no margin"),
        (
            one_holder.over(lease, kind=Reading, timing=Timing(latency=(0, 1), loses=False)),
            {},
            "reads the clock",
        ),
        (TRUST, {"steps_max": 10}, "too many local states"),
        (TRUST, {"seconds": 1e-9}, "the time ran out"),
    ],
)
def test_an_unsupported_case_has_no_margin_and_gives_a_reason(
    prop: Property, options: dict[str, Any], reason: str
) -> None:
    found = margin(prop, "drift", **options)
    assert isinstance(found, NoMargin)
    assert reason in str(found)


@pytest.mark.slow
def test_a_bound_is_named() -> None:
    found = margin(TRUST, "drift", within=lambda world: world["lock"].token <= 2)
    assert str(found) == "drift: safe below 1/19"
    found = margin(TRUST, "drift", within=lambda world: world["lock"].token <= 1)
    assert str(found) == "drift: safe for every value within the bound `within`"
    without_start = margin(TRUST, "drift", within=lambda world: world["lock"].token < 0)
    assert isinstance(without_start, NoMargin)


def test_without_a_solver_there_is_no_margin(monkeypatch: pytest.MonkeyPatch) -> None:
    def missing() -> Any:
        raise SolverMissingError("z3 cannot be loaded; install the package z3-solver")

    monkeypatch.setattr(sys.modules["happysim.smt.margin"], "fresh_z3", missing)
    assert "install the package z3-solver" in str(margin(TRUST, "drift"))


def test_an_interrupted_search_has_no_margin(monkeypatch: pytest.MonkeyPatch) -> None:
    def stopped(*_: object) -> Any:
        raise KeyboardInterrupt

    monkeypatch.setattr(_MarginFinder, "run", stopped)
    assert str(margin(TRUST, "drift")) == "drift: unknown (interrupted)"


@pytest.mark.parametrize(
    "options", [{"parameter": "luck"}, {"parameter": "timer"}, {"parameter": "drift", "safe": "up"}]
)
def test_an_unknown_parameter_is_rejected(options: dict[str, Any]) -> None:
    with pytest.raises(ScenarioError, match="expected"):
        margin(TRUST, **options)


@message
class Note: ...


class Twice(Node):
    """Sends the same message at the start and after a second."""

    said: int = 0
    hurried: bool = False

    def on_start(self, host: Host) -> None:
        self.said += 1
        host.send("late", Note())
        if self.said == 1:
            host.set_timer("again", seconds=1)

    @on.timer("again")
    def again(self, host: Host) -> None:
        self.on_start(host)

    @on(Note)
    def answered(self, host: Host, sender: str, note: Note) -> None:
        self.hurried = self.said == 1


class Late(Node):
    """Listens after half a second, and answers what it hears."""

    listens: bool = False
    heard: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("listen", seconds=0.5)

    @on.timer("listen")
    def listen(self, host: Host) -> None:
        self.listens = True

    @on(Note)
    def hear(self, host: Host, sender: str, note: Note) -> None:
        if self.listens and self.heard < 2:
            self.heard += 1
            host.reply(Note())


def said_twice() -> World:
    return World.of(Twice("twice"), Late("late"))


@always(said_twice)
def one_is_missed(world: World) -> bool:
    return world["late"].heard < 2


@always(said_twice)
def nothing_is_answered_early(world: World) -> bool:
    return not (world["twice"].hurried and world["twice"].said == 2)


@pytest.mark.parametrize("prop", [one_is_missed, nothing_is_answered_early])
def test_each_copy_of_a_message_has_its_own_latency_bound(prop: Property) -> None:
    """The first copy must arrive after half a second on a clock: 0.5 * (1 - drift) <= 0.1.

    The second copy must not substitute for it, nor one that is sent at that moment.
    """
    assert str(margin(prop, "drift", Timing(latency=(0, "0.1")))) == "drift: safe below 4/5"
