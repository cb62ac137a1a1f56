"""After a `Holds` under `within`, a short sample looks for a violation beyond the bound."""

from __future__ import annotations

import asyncio
import pickle
from dataclasses import replace
from typing import Any

import pytest

from happysim import (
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
    monitor,
    on,
    portfolio,
    program,
    quiescent,
    shrink,
    smt,
    step_always,
)
from happysim.notes import Note, NoteKind
from happysim.search.stages import beyond_bound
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


def warnings_on(prop: Property, **options: Any) -> list[Note]:
    verdict = check(prop, **options)
    assert verdict.holds
    assert not verdict.exhaustive
    return [note for note in verdict.notes if note.kind is NoteKind.WARNING]


@pytest.mark.parametrize("by", [portfolio(), bfs(), dfs(), smt()], ids=lambda by: type(by).__name__)
def test_a_violation_is_a_warning_with_its_run_and_strict_mode_accepts_it(by: Any) -> None:
    (note,) = warnings_on(below_six, by=by)
    assert note.detail == ("act a add",) * 6
    assert note.subject == "below_six"
    assert all(text in note for text in ("act a add", "(six)", "widen `within`", "assuming="))
    assert not note.fails_strict
    assert not pickle.loads(pickle.dumps(note)).fails_strict


def test_a_violation_one_step_beyond_has_one_warning_which_fails_strict_mode() -> None:
    (note,) = warnings_on(always(counters)(lambda world: world["a"].count < 3))
    assert note.fails_strict


@pytest.mark.slow
@pytest.mark.parametrize("seed", sized([2], range(3)))
def test_runs_find_what_is_too_deep_for_a_breadth_first_search(seed: int) -> None:
    # Ten counters have 30 million states within 20 steps.
    names = "abcdefghij"
    prop = always(counters, names=names)(lambda w: sum(e.count for e in w.nodes()) < 20)
    is_small = lambda world: sum(each.count for each in world.nodes()) < 2  # noqa: E731
    (note,) = warnings_on(prop, within=is_small, by=portfolio(seed=seed))
    assert len(note.detail) == 20
    assert prop(counters(names).after(*note.detail)) is False


def test_the_report_is_otherwise_unchanged() -> None:
    class Late(Counter):
        @action(when=lambda self: self.count == 4)
        def late(self, host):
            pass

    prop = below_six.over(counters, kind=Late)
    plain = explore(prop.scenario, prop, coverage=True, beyond_bound=False)
    sampled = explore(prop.scenario, prop, coverage=True)
    assert str(sampled[prop]) == "Holds (exhaustive within the state constraint)"
    assert len(sampled.warnings) == len(plain.warnings) + 1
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
    assert [len(e.detail) for p in (at_rest, in_steps) for e in warnings_on(p)] == [6, 5]


def test_a_monitor_is_checked() -> None:
    @monitor(counters)
    class LowPeak:
        peak = 0

        def __call__(self, world, name):
            self.peak = max(self.peak, world["a"].count)
            return self.peak < 6

    (note,) = warnings_on(LowPeak)
    assert note.detail == ("act a add",) * 6


@pytest.mark.slow
def test_a_timed_run_obeys_the_timing() -> None:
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

    assert len(warnings_on(below_six.over(tickers))) == 1
    # Without the timing, b could fire alone.
    assert not warnings_on(always(tickers)(lambda w: w["b"].count < 6 or w["a"].count > 0))


STATE = {"count": 0}


async def counts_forever() -> None:
    while True:
        await asyncio.sleep(1)
        STATE["count"] += 1


def test_programs_are_sampled() -> None:
    def count(world: World) -> int:
        return world["p"].read(lambda: STATE["count"])

    prop = always(World.of(program("p", counts_forever)))(lambda world: count(world) < 6)
    (note,) = warnings_on(prop, within=lambda world: count(world) <= 2)
    assert not note.fails_strict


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


@pytest.mark.slow
def test_an_exception_in_a_handler_is_a_warning_that_strict_mode_accepts() -> None:
    (note,) = warnings_on(at_five(lambda node: 1 / 0))
    assert "ZeroDivisionError" in note
    assert (note.detail, note.fails_strict) == (("act a add",) * 5, False)


def loops(node: Any) -> None:
    while True:
        pass


@pytest.mark.parametrize(
    "what",
    [slow_case(loops), lambda node: setattr(node, "count", object())],
    ids=["hang", "happysim error"],
)
def test_a_hang_or_an_error_only_ends_the_sample(what: Any, monkeypatch) -> None:
    monkeypatch.setattr(beyond_bound, "_SECONDS_MAX", 0.3)
    verdict = check(at_five(what))
    assert verdict.holds
    assert [note.kind for note in verdict.notes if "ended early" in note] == [NoteKind.INFO]
    assert not any(note.fails_strict for note in verdict.notes)


def test_a_property_that_raises_does_not_hide_another() -> None:
    raises = always(counters)(lambda world: 1 / (5 - world["a"].count) != 0)
    report = explore(counters, raises, below_six)
    assert [note.subject for note in report.warnings] == ["below_six"]
    assert report[raises].holds
    assert "ZeroDivisionError" in report[raises].notes[0]


def test_the_sample_ends_at_the_time_limit(monkeypatch) -> None:
    monkeypatch.setattr(beyond_bound, "_SECONDS_MAX", 1e6)
    monkeypatch.setattr(beyond_bound, "_CALL_SECONDS", 1e6)
    # The proof has all the time that it needs, and seems to leave a tenth of a second.
    monkeypatch.setattr(beyond_bound.Watchdog, "lasted", 1e6 - 0.1)
    verdict = check(at_five(loops), seconds=1e6)
    assert verdict.holds
    assert any("ended early" in note for note in verdict.notes)


def test_ctrl_c_keeps_the_verdict_and_is_reported() -> None:
    def interrupt(node: Any) -> None:
        raise KeyboardInterrupt

    prop = at_five(interrupt)
    report = explore(prop.scenario, prop)
    assert (report[prop].holds, report.stopped) == (True, "interrupt")


class Overflowing(Counter):
    @action
    def add(self, host):
        self.count += 1
        if self.count > 4:
            raise OverflowError


@pytest.mark.slow
def test_an_exception_that_both_samples_find_is_one_warning() -> None:
    fine = always(counters, kind=Overflowing)(lambda world: True)
    report = explore(fine.scenario, fine)
    assert report[fine].holds
    assert sum("OverflowError" in warning for warning in report.warnings) == 1
