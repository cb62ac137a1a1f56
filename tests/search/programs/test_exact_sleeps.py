"""A finding that oversleeping may have caused is confirmed, refuted, or kept with a warning."""

from __future__ import annotations

import pytest

from happysim import always, guided
from happysim.model.note import LATE_POLLS, NoteKind, assumption, vacuous
from happysim.search.programs.exact_sleeps import with_exact_sleeps
from happysim.search.programs.horizon_verdicts import _bounded
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.suite import EXACT_SLEEPS
from happysim.spec.verdict import Broken, Holds, Unknown
from happysim.spec.witness import Missing
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel
SAFE = always(chain)(lambda world: True)
LATE = assumption("polls may be late", detail=LATE_POLLS)
NO_COMMITS = vacuous("no commits", detail=Missing("commits"))


def report(reason="", runs=1, steps=0, stopped=None, warnings=(), assumed=(LATE,)):
    verdict = Broken(SAFE, reason=reason, schedule=()) if reason else Unknown(SAFE)
    options = {"runs": runs, "warnings": warnings, "held_fixed": assumed}
    return Report(SAFE.scenario, {SAFE: verdict}, 0, steps, 0, 1.0, False, stopped, **options)


def checked(first, second, **bounds):
    """Return the report after `first`, and the bounds of the search that gives `second`."""
    calls = []

    def search(scenario, bounds):
        assert dict(scenario.arguments) == {EXACT_SLEEPS: True}
        calls.append(bounds)
        return second

    return with_exact_sleeps(first, search, Bounds(by=guided(seed=1, runs=5), **bounds)), calls


@pytest.mark.parametrize(
    "options",
    [{}, {"reason": "lost", "assumed": ()}, {"warnings": (NO_COMMITS,), "stopped": "seconds"}],
)
def test_no_second_search_is_made_without_need_or_time(options):
    first = report(**options)
    assert checked(first, None) == (first, [])


@pytest.mark.parametrize(
    ("runs", "steps", "wanted"), [(1, 10, (40, 100_000)), (3, 2000, (60, 200_000))]
)
def test_a_violation_is_sought_again_with_more_work(runs, steps, wanted):
    first = report("lost", runs, steps, "seconds")
    found, [bounds] = checked(first, report("lost again"), max_worlds=10)
    assert (bounds.by.runs, bounds.max_worlds) == wanted
    assert (found[SAFE].reason, found.seconds, found.warnings) == ("lost again", 2, ())
    assert found.scenario is first.scenario


@pytest.mark.parametrize(
    ("runs", "exact", "count", "kind"),
    [
        (3, {"runs": 60}, "60 runs", NoteKind.HINT),
        (1, {"runs": 1}, "1 run", NoteKind.HINT),
        (1, {"runs": 2, "stopped": "memory"}, "2 runs", NoteKind.HINT),
    ],
)
def test_enough_exact_runs_turn_a_violation_into_a_note(runs, exact, count, kind):
    found, _ = checked(report("lost\nat length", runs), report(**exact))
    [note] = found.warnings
    assert note == f"seen while short sleeps overslept, but not in {count} with exact ones: lost"
    assert (note.kind, found[SAFE].unknown) == (kind, True)


@pytest.mark.parametrize(
    ("runs", "exact"),
    [(3, {"runs": 59}), (2, {"runs": 2}), (1, {"runs": 0}), (1, {"warnings": (NO_COMMITS,)})],
)
def test_too_few_exact_runs_leave_the_violation_with_a_warning(runs, exact):
    found, _ = checked(report("lost", runs), report(**exact))
    [note] = found[SAFE].notes
    assert (found[SAFE].reason, note.kind) == ("lost", NoteKind.WARNING)
    assert "got too little done to confirm or refute this" in note


def test_a_vacuous_pass_is_replaced_only_by_one_that_is_not():
    first = report(warnings=(NO_COMMITS,))
    assert checked(first, report(runs=9, warnings=(NO_COMMITS,)))[0] is first
    found, [bounds] = checked(first, report(runs=9))
    assert (found.runs, found.warnings, bounds.by.runs) == (9, (), 5)


def test_a_horizon_bounds_only_the_verdicts_that_have_no_run():
    assert _bounded(Holds(SAFE), "9 steps") == Holds(SAFE, bounds="9 steps")
    assert _bounded(Holds(SAFE, bounds="depth 3"), "9 steps").bounds == "depth 3 and 9 steps"
    assert _bounded(Broken(SAFE), "9 steps") == Unknown(SAFE, reason="not reached within 9 steps")
    for verdict in Holds(SAFE, schedule=()), Broken(SAFE, schedule=()), Unknown(SAFE):
        assert _bounded(verdict, "9 steps") is verdict
