"""The whole verdict of a liveness search that finds no counterexample, and its rarer findings."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    PropertyError,
    World,
    always,
    bfs,
    bounded,
    check,
    eventual_synchrony,
    eventually,
    eventually_always,
    explore,
    guided,
    leads_to,
    monitor,
    patient,
    recovers,
    unfair,
    uniform,
    weakly_fair,
)
from happysim.notes import NoteKind
from happysim.spec import gate
from happysim.spec.liveness import dead_states
from happysim.spec.liveness.counting import Forecast, Outlook
from tests.models import stalls
from tests.support.kernels import one_kernel
from tests.support.liveness import Machine, Sink, Ticker, texts

pytestmark = one_kernel
LINE = ((0, 1), (1, 2), (2, 3))
TIMELY = eventual_synchrony()
WEAK = "under weak fairness"
INSIDE = f"{WEAK}; no fair cycle lies inside the bound; runs that leave it were not checked"
UNSOUND = "the view is not a sound abstraction: it merges states that behave differently; "
UNTIMELY = (
    "the goal can be missed only while timers fire or faults go on, and timed runs cannot prove "
    "that it is not"
)


@pytest.fixture(autouse=True)
def _short_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 200)
    monkeypatch.setattr(dead_states, "_LONG_ROUNDS", 16)
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(Outlook.STUCK, 0))


def machine(*more, **options):
    return World.of(Machine("m", (*LINE, *more)), **options)


def at(*states):
    def goal(world):
        return world["m"].at in states

    return goal


class Content:
    def __call__(self, world, name):
        return True


@pytest.mark.parametrize(
    ("make", "limits", "bounds", "assumed"),
    [
        (lambda: eventually(machine())(at(3)), {}, "", WEAK),
        (lambda: eventually(machine())(at(3)), {"max_depth": 4}, "", WEAK),
        (lambda: eventually(machine())(at(3)), {"max_worlds": 4}, "", WEAK),
        (lambda: eventually(machine((0, 4)))(at(3, 4)), {"max_depth": 2}, "depth 2", INSIDE),
        (
            lambda: eventually(machine((0, 4), (0, 5)))(at(3, 4, 5)),
            {"max_depth": 2, "within": at(0, 1, 2, 4)},
            "depth 2 and the state constraint",
            INSIDE,
        ),
        (
            lambda: eventually(machine(), fair=["strong", weakly_fair("go")])(at(3)),
            {},
            "",
            "under strong fairness, weakly_fair('go')",
        ),
        (
            lambda: eventually(machine(), view=lambda world: world["m"].at)(at(3)),
            {},
            "",
            f"{WEAK}; assuming the view is a sound abstraction",
        ),
        (lambda: eventually_always(machine())(at(1, 3)), {}, "", WEAK),
        (lambda: leads_to(machine(), at(1))(at(3)), {}, "", WEAK),
        (lambda: monitor(machine())(Content), {"max_depth": 2}, "depth 2", ""),
        (lambda: monitor(machine(), fair=unfair("go"))(Content), {}, "", f"{WEAK}, unfair('go')"),
    ],
)
def test_a_pass_names_its_bounds_and_assumptions(make, limits, bounds, assumed):
    verdict = check(make(), by=bfs(), **limits)
    assert (verdict.holds, verdict.bounds, verdict.assumed) == (True, bounds, assumed)
    assert verdict.notes == ()


def merging(states):
    return lambda world: states.get(world["m"].at, world["m"].at)


@pytest.mark.parametrize(
    ("make", "options", "reason"),
    [
        (
            lambda: eventually(machine())(at(3)),
            {"max_depth": 3},
            "every run leaves depth 3 before it reaches the goal",
        ),
        (
            lambda: leads_to(machine(), at(1))(at(3)),
            {"within": at(0, 1)},
            "every run leaves the state constraint before it reaches the goal",
        ),
        (
            lambda: eventually_always(machine())(at(3)),
            {"max_depth": 3},
            "every run leaves depth 3 before it reaches the goal",
        ),
        (
            lambda: eventually(machine())(at(3)),
            {"within": at(1)},
            "no initial state satisfies the constraint `within`",
        ),
        (
            lambda: eventually(machine())(at(3)),
            {"max_worlds": 3},
            "the state budget ran out after 3 states",
        ),
        (
            lambda: eventually(machine((0, 4), (4, 5)), view=merging({4: 1}))(at(3, 5)),
            {},
            f"{UNSOUND}they differ in `act m go(5)`",
        ),
        (
            lambda: eventually(machine(), view=merging({2: 0}))(at(3)),
            {},
            f"{UNSOUND}a cycle of 2 steps does not really repeat fairly",
        ),
        (
            lambda: leads_to(machine(), at(1))(at(3)),
            {"by": uniform(runs=3)},
            "no violation in 3 random runs",
        ),
        # Each run has four states.
        (
            lambda: eventually(machine())(at(3)),
            {"by": uniform(runs=9), "max_worlds": 8},
            "no violation in 2 random runs; the state budget ran out",
        ),
        (
            lambda: eventually_always(stalls.detection(0.1, 0.3), fair=[TIMELY, patient()])(
                stalls.trusts
            ),
            {},
            f"no dead state was found in 4 states; {UNTIMELY}",
        ),
    ],
)
def test_a_search_that_decides_nothing_says_why(make, options, reason):
    verdict = check(make(), **{"by": bfs(), **options})
    assert (verdict.unknown, verdict.reason, verdict.notes) == (True, reason, ())


def test_the_default_search_makes_timed_runs_after_a_cycle_that_needs_a_timer():
    prop = eventually_always(stalls.detection(0.1, 0.3), fair=[TIMELY, patient()])(stalls.trusts)
    begin, _, end = check(prop, max_worlds=100).reason.partition(" timed runs from rare states ")
    assert begin.startswith("no dead state was found in 4 states and ")
    assert end == f"(none stuck); {UNTIMELY}"


def test_a_cycle_that_needs_a_timer_is_probed_for_a_dead_state():
    prop = eventually_always(stalls.detection(1, 0.3), fair=[TIMELY, patient()])(stalls.trusts)
    assert check(prop, by=bfs()).stall is not None


@pytest.mark.parametrize(
    ("make", "options", "warning"),
    [
        (
            lambda: eventually(machine())(at(0)),
            {},
            "true from the start, so no later state was checked",
        ),
        (
            lambda: eventually(machine(faults=Faults(crashes=1)))(at(0, 1, 2, 3)),
            {},
            "true from the start, so only the recovery from faults was checked, and no run "
            "without a fault",
        ),
        (
            lambda: leads_to(machine(), at(9))(at(3)),
            {},
            "vacuous: it never had anything to wait for",
        ),
        (
            lambda: leads_to(machine(), at(1))(at(0, 1, 2, 3)),
            {"max_depth": 3},
            "vacuous: its goal was never false within the bounds",
        ),
        (
            lambda: leads_to(machine(), at(9))(at(3)),
            {"by": uniform(runs=3)},
            "vacuous: it never had anything to wait for in 3 runs",
        ),
        (
            lambda: eventually_always(machine())(at(0, 1, 2, 3)),
            {},
            "true in every state",
        ),
        (lambda: leads_to(machine(), at(9))(at(3)), {"max_worlds": 2}, None),
        (lambda: leads_to(machine(), at(9))(at(3)), {"by": uniform(runs=9), "max_worlds": 2}, None),
    ],
)
def test_a_complete_search_says_if_the_property_never_had_to_wait(make, options, warning):
    notes = check(make(), **{"by": bfs(), **options}).notes
    expected = [(NoteKind.VACUOUS, f"goal is {warning}")] if warning else []
    assert [(note.kind, str(note)) for note in notes] == expected


def test_a_bound_on_timed_runs_is_a_doubt():
    def verdict_with(*allows):
        @leads_to(World.of(Ticker("a"), allows=allows), lambda w: w["a"].ticks != 1, fair=TIMELY)
        def is_odd(world):
            return world["a"].ticks % 2 == 1

        return check(is_odd, by=bfs(), within=lambda world: world["a"].ticks < 4)

    (doubt,) = verdict_with().doubts
    assert "not checked on timed runs that leave the state constraint" in doubt
    assert verdict_with(doubt.waiver).holds


@pytest.mark.parametrize("allows", [(), ("maybe-stuck:goal",)])
def test_an_undecided_timed_run_is_a_doubt(monkeypatch, allows):
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(Outlook.UNDECIDED, 0))

    def goal(world):
        return False

    @bounded(unknown_passes=True)
    def ticker():
        return World.of(Ticker("a"), allows=allows)

    checks = [
        (eventually(ticker, fair=TIMELY)(goal), {"by": uniform(runs=1, steps=1)}),
        (recovers(ticker, calm_worlds=3)(goal), {"by": bfs(), "max_depth": 1}),
    ]
    for prop, options in checks:
        report = explore(ticker, prop, **options)
        assert ["may be stuck" in note for note in report.notes].count(True) == 1
        assert gate.passes(report, prop) == bool(allows)


def test_recovers_is_unknown_if_its_search_gave_up_anywhere():
    prop = recovers(machine(), calm_worlds=1)(at(9))
    assert check(prop, by=bfs(), max_depth=2).reason == (
        "from 2 states, no run to the goal was found within calm_worlds=1; raise that limit"
    )


def test_guided_runs_propose_dead_states_to_recovers():
    verdict = check(recovers(stalls.retries, calm_worlds=9)(stalls.is_granted), by=guided(runs=200))
    assert "drop server -> client Grant()" in texts(verdict.schedule)
    assert verdict.reason.startswith("the client still waits; stuck: ")


class Fragile(Machine):
    def go(self, host, end):
        assert end != 3, "fell"
        self.at = end


@pytest.mark.parametrize(
    ("by", "fair"),
    [
        (bfs(), "weak"),
        (uniform(runs=1), "weak"),
        (uniform(runs=1, steps=1), "weak"),
        (uniform(runs=1, steps=1), TIMELY),
    ],
)
def test_an_exception_is_reported_with_its_steps_and_leaves_the_property_undecided(by, fair):
    prop = eventually(World.of(Fragile("m", LINE)), fair=fair)(at(3))
    report = explore(prop.scenario, prop, by=by)
    (raised,) = [verdict for verdict in report.verdicts.values() if verdict.broken]
    assert texts(raised.schedule) == ["act m go(1)", "act m go(2)", "act m go(3)"]
    assert "fell" in raised.reason
    assert not report[prop].holds


def test_a_monitor_that_only_a_timed_run_violates_is_reported():
    class Patient:
        def __call__(self, world, name):
            return world["a"].ticks < 4 or "too many"

        def is_hot(self):
            return True

    prop = monitor(World.of(Ticker("a")), fair=TIMELY)(Patient)
    verdict = check(prop, by=uniform(runs=1, steps=1))
    assert (verdict.reason, texts(verdict.schedule)) == ("too many", ["fire a tick"] * 4)


@pytest.mark.parametrize(("timeout", "has_hint"), [(0.3, True), (0.05, False)])
def test_a_lasso_gets_a_hint_if_only_early_timers_cause_it(timeout, has_hint):
    prop = eventually_always(stalls.detection(0.1, timeout), fair=patient())(stalls.trusts)
    hint = (
        "the goal is reached from here if timers keep their delays; fair=eventual_synchrony() "
        "rules out runs in which they keep firing too early"
    )
    assert check(prop, by=bfs()).notes == ((hint,) if has_hint else ())


def test_a_report_of_several_searches_has_the_counts_of_the_first_and_the_stop_of_any():
    world = machine()
    safe = always(world)(at(0, 1, 2, 3))
    early, late = (eventually(safe.scenario)(at(state)) for state in (1, 3))
    report = explore(safe.scenario, early, safe, by=bfs())
    assert (report.worlds, report.steps, report.complete, report.stopped) == (4, 3, True, None)
    report = explore(safe.scenario, early, late, by=bfs(), max_worlds=3)
    assert (report.worlds, report.complete, report.stopped) == (2, False, "worlds")
    assert (report[early].holds, report[late].unknown) == (True, True)


@pytest.mark.parametrize(
    ("is_hot", "error"),
    [
        (lambda self: 3, r"is_hot returned 3; return False if nothing"),
        (lambda self: "", r"is_hot returned ''; return False if nothing"),
        (lambda self: 1 / 0, "ZeroDivisionError"),
    ],
)
def test_a_bad_is_hot_is_an_error(is_hot, error):
    with pytest.raises(PropertyError, match=error):
        check(monitor(World.of(Sink("a")))(type("Odd", (Content,), {"is_hot": is_hot})), by=bfs())


def test_a_trigger_must_be_a_function_that_returns_a_bool():
    with pytest.raises(PropertyError, match="give a function of a world"):
        leads_to(machine(), True)
    with pytest.raises(PropertyError, match="when returned 0; return True or False"):
        check(leads_to(machine(), lambda world: 0)(at(3)), by=bfs())
