"""An untimed counterexample says so if the delays of its timers rule it out, and only then."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from happysim import Broken, Faults, Host, Verdict, World, bfs, check, on, shrink, uniform
from happysim.model.note import NoteKind
from happysim.search.schedule import follow
from happysim.search.timing import early_timers
from happysim.search.timing.early_timers import TimerLife, with_timer_note
from tests.support.kernels import one_kernel
from tests.support.leases import Ask, Grant, Holder, Lender, lease, one_holder

pytestmark = one_kernel


def named(verdict: Verdict) -> list[tuple[str, str]]:
    found = [each for each in verdict.notes if "timing=Timing()" in each]
    assert all(each.kind is NoteKind.HINT for each in found)
    return [(each.detail.early.timer, each.detail.overdue.timer) for each in found]


@pytest.mark.parametrize("options", [{}, {"by": bfs()}, {"by": uniform(seed=1, runs=2000)}])
def test_the_note_names_both_timers_before_and_after_shrinking(options: Any) -> None:
    found = check(one_holder, **options)
    assert named(found) == named(shrink(found)) == [("lease", "trust")]
    assert "timer lease of lender (10 s)" in found.notes[0]
    assert "(9 s)" in found.notes[0]


class Ticking(Holder):
    """Counts its 9 s in three ticks."""

    ticks: int = 0

    @on.timer("trust")
    def stop(self, host: Host) -> None:
        self.ticks += 1
        if self.ticks < 3:
            host.set_timer("trust", seconds=0.25)
        else:
            self.phase = "done"


class Logging(Holder):
    """Has a short timer that nothing depends on."""

    def on_start(self, host: Host) -> None:
        host.set_timer("log", seconds=0.1)

    @on.timer("log")
    def log(self, host: Host) -> None:
        host.set_timer("log", seconds=0.1)


class Undeclared(Holder):
    @on(Grant)
    def hold(self, host: Host, sender: str, grant: Grant) -> None:
        if self.phase == "asking":
            self.phase = "holding"
            host.set_timer("trust")


class Reminding(Lender):
    """Sends heartbeats, which let `Reminded` trust it for longer."""

    def on_start(self, host: Host) -> None:
        host.set_timer("remind", seconds=1)

    @on.timer("remind")
    def remind(self, host: Host) -> None:
        host.send("a", Ask())
        host.set_timer("remind", seconds=1)


class Reminded(Holder):
    @on(Ask)
    def go_on(self, host: Host, sender: str, ask: Ask) -> None:
        host.set_timer("trust", seconds=9)


def reminded() -> World:
    return World.of(Reminding("lender"), Reminded("a"), Holder("b"))


A = ["act a ask", "deliver a -> lender Ask()", "deliver lender -> a Grant()"]
B = ["act b ask", "deliver b -> lender Ask()", "deliver lender -> b Grant()"]
EXPIRE, TICK = "fire lender lease", "fire a trust"


@pytest.mark.parametrize(
    ("scenario", "options", "steps", "is_ruled_out"),
    [
        (lease, {"kind": Ticking}, [*A, EXPIRE, *B], True),
        (lease, {"kind": Ticking}, [*A, TICK, TICK, EXPIRE, *B], True),
        (lease, {"kind": Ticking, "seconds": 9.4}, [*A, EXPIRE, *B], False),
        (lease, {"kind": Logging}, [*A, EXPIRE, *B], True),
        (lease, {"kind": Logging, "seconds": 9}, [*A, EXPIRE, *B], False),
        # Only b's request comes too early in this order, and it may come later.
        (lease, {"seconds": 9}, [B[0], *A, EXPIRE, *B[1:]], False),
        # The grant may take any time.
        (lease, {"from_grant": True}, [*A, EXPIRE, *B], False),
        (lease, {"kind": Undeclared}, [*A, EXPIRE, *B], False),
        (lease, {"faults": Faults(pauses=1)}, [*A, EXPIRE, *B], False),
        (reminded, {}, [*A, EXPIRE, *B], False),
    ],
)
def test_there_is_a_note_only_if_no_similar_run_is_possible(
    scenario: Any, options: Any, steps: list[str], is_ruled_out: bool
) -> None:
    prop = one_holder.over(scenario, **options)
    run = follow(prop.scenario.worlds[""], steps, prop)
    assert run.wrong is not None
    noted = with_timer_note(Broken(prop, schedule=run.schedule))
    assert named(noted) == [("lease", "trust")] * is_ruled_out


def test_the_note_of_another_run_is_removed() -> None:
    found = check(one_holder)
    assert named(found)
    assert not named(shrink(replace(found, of=one_holder.over(lease, seconds=8))))


def overlap() -> Broken:
    run = follow(one_holder.scenario.worlds[""], [*A, EXPIRE, *B], one_holder)
    return Broken(one_holder, schedule=run.schedule)


def test_the_conflict_has_the_delay_and_the_steps_of_both_timers() -> None:
    (note,) = with_timer_note(overlap()).notes
    assert note.detail == (
        TimerLife("lender", "lease", 10 * 10**9, 10 * 10**9, set_by=2, ended_by=4, fires=True),
        TimerLife("a", "trust", 9 * 10**9, 9 * 10**9, set_by=1, ended_by=7, fires=False),
    )
    assert str(note.detail.early._replace(low=5 * 10**8)) == "timer lease of lender (0.5 to 10 s)"


def test_an_overdue_timer_is_tried_before_each_step_of_its_node_and_before_the_last_step(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    places = []

    def note_place(rules: Any, world: World, schedule: list[Any], prop: Any) -> Any:
        places.append([*map(str, schedule)].index(TICK))
        return SimpleNamespace(wrong=None)

    monkeypatch.setattr(early_timers, "follow_under", note_place)
    assert named(with_timer_note(overlap()))
    assert places == [2, 6]


@pytest.mark.parametrize(("effort", "has_note"), [(15, False), (16, True)])
def test_there_is_no_note_unless_both_tries_of_eight_steps_fit_the_effort(
    effort: int, has_note: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(early_timers, "_EFFORT", effort)
    assert bool(named(with_timer_note(overlap()))) == has_note


def test_a_lasso_or_a_run_with_times_gets_no_note() -> None:
    broken = overlap()
    timed = tuple(replace(step, at=0) for step in broken.schedule)
    assert not named(with_timer_note(replace(broken, cycle=0)))
    assert not named(with_timer_note(replace(broken, schedule=timed)))
