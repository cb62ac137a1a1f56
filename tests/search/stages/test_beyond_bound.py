"""After a `Holds` under `within`, a sample looks for a failure beyond the bound."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from happysim import (
    Faults,
    Node,
    Property,
    Timing,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    dfs,
    eventually,
    explore,
    message,
    monitor,
    on,
    portfolio,
    program,
    quiescent,
    shrink,
    smt,
    state_sets,
    step_always,
)
from happysim.model.choice import Choice
from happysim.search.stages import beyond_bound, follow_up_limits
from happysim.search.vacuity.reached import Reached
from properties.support.sizes import sized
from tests.support.tables import slow_case


class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count += 1


def at_most_two(world: World) -> bool:
    return all(each.count <= 2 for each in world.nodes())


@bounded(within=at_most_two)
def counters(names: str = "ab", kind: type[Node] = Counter) -> World:
    return World.of(*map(kind, names))


@always(counters)
def below_six(world):
    return world["a"].count < 6 or "six"


def steps_beyond(prop: Property, **options: Any) -> tuple[str, ...]:
    verdict = check(prop, **options)
    assert verdict.broken
    assert any("rule it out with assuming=" in note for note in verdict.notes)
    return tuple(map(str, verdict.schedule))


@pytest.mark.parametrize(
    "by", [portfolio(), bfs(), dfs(), smt(), state_sets()], ids=lambda by: type(by).__name__
)
def test_a_violation_is_a_counterexample_unless_an_assumption_rules_it_out(by: Any) -> None:
    assert steps_beyond(below_six, by=by) == ("act a add",) * 6
    assert check(below_six, by=by, assuming=lambda world: world["a"].count < 5).holds


def test_only_a_search_without_the_bound_calls_a_run_shortest() -> None:
    # No step of this run can be deleted, but a shorter one leaves the bound too.
    prop = always(counters)(lambda w: max(2 * w["a"].count, 3 * w["b"].count) < 12)
    longer = replace(check(prop), schedule=(Choice.parse("act a add"),) * 6, shortest=False)
    shrunk = shrink(longer)
    assert (len(shrunk.schedule), shrunk.shortest) == (4, True)


@pytest.mark.slow
@pytest.mark.parametrize("seed", sized([2], range(3)))
def test_runs_find_what_is_too_deep_for_a_breadth_first_search(seed: int) -> None:
    # Ten counters have 30 million states within 20 steps.
    names = "abcdefghij"
    prop = always(counters, names=names)(lambda w: sum(e.count for e in w.nodes()) < 20)
    is_small = lambda world: sum(each.count for each in world.nodes()) < 2  # noqa: E731
    steps = steps_beyond(prop, within=is_small, by=portfolio(seed=seed))
    assert prop(counters(names).after(*steps)) is False


def test_the_report_is_otherwise_unchanged() -> None:
    class Late(Counter):
        @action(when=lambda self: self.count == 4)
        def late(self, host):
            pass

    prop = always(counters, kind=Late)(lambda world: world["a"].count >= 0)
    plain = explore(prop.scenario, prop, coverage=True, beyond_bound=False)
    sampled = explore(prop.scenario, prop, coverage=True)
    assert str(sampled[prop]) == "Holds (exhaustive within the state constraint)"
    for name in ("worlds", "steps", "runs", "handler_calls", "handlers", "complete", "stopped"):
        assert getattr(sampled, name) == getattr(plain, name)
    assert sampled.coverage.never == plain.coverage.never


def test_steps_and_quiescent_states_are_checked() -> None:
    class Ending(Node):
        count: int = 0
        is_over: bool = False

        @action(when=lambda self: not self.is_over)
        def add(self, host):
            self.count += 1

        @action(when=lambda self: not self.is_over)
        def end(self, host):
            self.is_over = True

    small = {"names": "a", "kind": Ending}
    at_rest = quiescent(counters, **small)(lambda world: world["a"].count != 5)
    in_steps = step_always(counters, **small)(lambda before, after: after["a"].count != 5)
    assert [len(steps_beyond(prop)) for prop in (at_rest, in_steps)] == [6, 5]


def test_a_monitor_is_checked() -> None:
    @monitor(counters)
    class LowPeak:
        peak = 0

        def __call__(self, world, name):
            self.peak = max(self.peak, world["a"].count)
            return self.peak < 6

    assert steps_beyond(LowPeak) == ("act a add",) * 6


@pytest.mark.slow
class Ticker(Node):
    count: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1 if host.name == "a" else 2)

    @on.timer("tick")
    def tick(self, host):
        self.count += 1
        self.on_start(host)


@bounded(within=at_most_two)
def tickers() -> World:
    return World.of(Ticker("a"), Ticker("b"), timing=Timing())


def test_a_timed_violation_at_the_edge_needs_no_sample(monkeypatch) -> None:
    monkeypatch.setattr(beyond_bound, "_needs_sample", lambda *_: False)
    verdict = check(always(tickers)(lambda w: w["a"].count < 3), by=bfs())
    assert verdict.broken
    assert shrink(verdict).schedule[-1].at == 3 * 10**9
    assert check(always(tickers)(lambda w: w["b"].count < 3 or w["a"].count > 0), by=bfs()).holds


def test_a_timed_run_obeys_the_timing() -> None:
    assert steps_beyond(below_six.over(tickers))
    # Without the timing, b could fire alone.
    assert check(always(tickers)(lambda w: w["b"].count < 6 or w["a"].count > 0)).holds
    assert check(always(tickers)(lambda w: w["b"].count < 3 or w["a"].count > 0)).holds


STATE = {"count": 0}


async def counts_forever() -> None:
    while True:
        await asyncio.sleep(1)
        STATE["count"] += 1


def test_programs_are_sampled() -> None:
    def count(world: World) -> int:
        return world["p"].read(lambda: STATE["count"])

    prop = always(World.of(program("p", counts_forever)))(lambda world: count(world) < 6)
    assert steps_beyond(prop, within=lambda world: count(world) <= 2)
    assert steps_beyond(prop, within=lambda world: count(world) <= 5)


def test_liveness_is_not_sampled(monkeypatch) -> None:
    monkeypatch.setattr(beyond_bound, "_Sample", None)
    assert check(eventually(counters, names="a")(lambda world: world["a"].count == 1)).holds


def test_a_bound_that_cuts_nothing_off_gets_no_sample(monkeypatch) -> None:
    class Once(Node):
        count: int = 0

        @action
        def set(self, host):
            self.count = 1

    monkeypatch.setattr(beyond_bound, "_Sample", None)
    assert check(below_six.over(counters, kind=Once)).exhaustive


def test_shrinking_makes_no_sample(monkeypatch) -> None:
    broken = check(always(counters)(lambda world: world["a"].count < 2), by=dfs())
    monkeypatch.setattr(beyond_bound, "_Sample", None)
    assert shrink(replace(broken, shortest=False)).shortest


def at_five(what: Any) -> Property:
    """Return a true invariant of a counter whose handler calls `what` at the count 5."""

    class Odd(Node):
        count: int = 0

        @action
        def add(self, host):
            self.count += 1
            if self.count == 5:
                what(self)

    return always(counters, names="a", kind=Odd)(lambda world: world["a"].count >= 0)


def test_an_exception_in_a_handler_is_a_counterexample() -> None:
    prop = at_five(lambda node: 1 / 0)
    assert steps_beyond(prop) == ("act a add",) * 5
    report = explore(prop.scenario, prop)
    assert report[prop].unknown
    assert sum(verdict.broken for verdict in report.verdicts.values()) == 1


def loops(node: Any) -> None:
    while True:
        pass


@pytest.mark.parametrize(
    "what",
    [slow_case(loops), lambda node: setattr(node, "count", object())],
    ids=["hang", "happysim error"],
)
def test_a_hang_or_an_error_prevents_a_proof(what: Any, monkeypatch) -> None:
    monkeypatch.setattr(follow_up_limits, "_SECONDS_MAX", 0.3)
    verdict = check(at_five(what))
    assert verdict.is_sampled
    assert "the sample beyond the bound ended early" in verdict.reason


@message
class Put:
    number: int


@message
class Ack:
    number: int


class Primary(Node):
    """Sends numbers that wrap at 512, which is the bug."""

    count: int = 0
    is_waiting: bool = False

    @action(when=lambda self: not self.is_waiting)
    def write(self, host):
        self.count += 1
        self.is_waiting = True
        host.send("b", Put(self.count % 512))

    @on(Ack)
    def on_ack(self, host, sender, ack):
        if ack.number == self.count % 512:
            self.is_waiting = False


class Backup(Node):
    count: int = 0

    @on(Put)
    def on_put(self, host, sender, put):
        self.count = max(self.count, put.number)
        host.send(sender, Ack(put.number))


@pytest.mark.slow
@pytest.mark.parametrize("duplicates", [0, 2], ids=["narrow", "wide"])
def test_a_bug_that_needs_one_long_run_is_found(duplicates: int) -> None:
    @bounded(within=at_most_two)
    @always(lambda: World.of(Primary("a"), Backup("b"), faults=Faults(duplicates=duplicates)))
    def is_stored(world):
        return world["a"].is_waiting or world["a"].count == world["b"].count

    verdict = check(is_stored)
    assert verdict.broken
    assert len(verdict.schedule) >= 3 * 512


def test_a_property_that_raises_does_not_hide_another() -> None:
    raises = always(counters)(lambda world: 1 / (5 - world["a"].count) != 0)
    report = explore(counters, raises, below_six)
    assert report[below_six].broken
    assert report[raises].holds
    assert "ZeroDivisionError" in report[raises].notes[0]


def test_the_sample_is_made_although_the_proof_has_used_up_the_time() -> None:
    report = explore(counters, below_six, beyond_bound=False)
    bounds = replace(below_six.scenario.bounds, by=bfs(), seconds=1e6)
    late = replace(report, seconds=1e6)
    assert beyond_bound.with_sample_beyond_bound(late, [below_six], bounds, Reached())[
        below_six
    ].broken


def test_ctrl_c_keeps_the_verdict_and_is_reported() -> None:
    def interrupt(node: Any) -> None:
        raise KeyboardInterrupt

    prop = at_five(interrupt)
    report = explore(prop.scenario, prop)
    assert (report[prop].holds, report.stopped) == (True, "interrupt")
