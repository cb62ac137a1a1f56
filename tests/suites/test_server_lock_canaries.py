"""Each scenario of `suites.server_lock` catches a lock whose bug needs it, and passes its twin."""

from dataclasses import replace
from typing import NamedTuple

import pytest

from happysim import check, explore
from happysim.model.note import NoteKind
from happysim.suites import Suite
from tests.support.redis import needs_redis

pytest.importorskip("fcntl")  # Real servers need Unix.
locks = pytest.importorskip("tests.suites.lock_canaries")
pytestmark = [needs_redis, pytest.mark.filterwarnings("ignore::ResourceWarning")]
slow = pytest.mark.slow
LOCKS, WORKERS = ("sync", "async"), ("worker",)
ALL = (*LOCKS, *WORKERS)


class Canary(NamedTuple):
    invariant: str
    scenario: str
    kind: type
    styles: tuple[str, ...]
    twin: type = locks.Fenced
    # The number of the planned run that must catch it.
    run: int = 0


PLANNED = [
    Canary("mutual_exclusion", "simultaneous_start", locks.GetsThenSets, ALL, run=1),
    Canary("mutual_exclusion", "cut_off_holder", locks.RenewsWithoutTimeout, WORKERS, run=1),
    Canary(
        "mutual_exclusion",
        "cut_off_holder",
        locks.BelievesLateReply,
        WORKERS,
        locks.UsesWholeLease,
        run=2,
    ),
    Canary("fencing_monotonic", "cut_off_holder", locks.SavesTokenLate, LOCKS, run=1),
    Canary("never_stuck", "cut_off_holder", locks.SleepsThroughExpiry, ALL, run=1),
    Canary("never_stuck", "killed_holder", locks.SleepsThroughExpiry, ALL, run=1),
    Canary("mutual_exclusion", "killed_holder", locks.CleansUpAfterRestart, ALL, run=1),
    Canary("fencing_monotonic", "killed_holder", locks.ResumesWithoutToken, ALL, run=2),
    Canary("fencing_unique", "paused_holder", locks.SavesTokenLate, LOCKS, run=1),
    Canary("fencing_unique", "paused_holder", locks.RereadsToken, WORKERS, run=1),
    Canary("mutual_exclusion", "late_release", locks.FreesAnyLock, LOCKS, run=1),
    Canary("mutual_exclusion", "release_at_expiry", locks.FreesInTwoSteps, LOCKS, run=2),
    Canary("mutual_exclusion", "release_at_expiry", locks.FreesInFourSteps, LOCKS, run=4),
    Canary("fencing_monotonic", "idle_lock", locks.LetsCounterExpire, LOCKS, run=1),
    Canary("never_stuck", "dead_holder", locks.SleepsThroughExpiry, ALL, run=1),
    Canary("never_stuck", "dead_holder", locks.SetsExpiryLater, LOCKS, run=3),
    Canary("fencing_unique", "pauses", locks.CountsInTwoSteps, LOCKS, run=3),
    Canary("mutual_exclusion", "dead_holder_latecomers", locks.BreaksStaleLock, LOCKS, run=2),
]
SAMPLED = [
    Canary("never_stuck", "two_clients", locks.TidiesWakeUp, LOCKS, locks.Waking),
    Canary("fencing_unique", "pauses", locks.SavesTokenLate, LOCKS),
    Canary("fencing_unique", "pauses", locks.RereadsToken, WORKERS),
    Canary("mutual_exclusion", "contention", locks.GetsThenSets, ALL),
    Canary("mutual_exclusion", "contention", locks.NeverRenews, WORKERS),
    Canary("fencing_monotonic", "contention", locks.DrawsTokenFirst, LOCKS),
    Canary("never_stuck", "contention", locks.NeverGranted, ALL),
    Canary("never_stuck", "contention", locks.WakesOnlyOnce, LOCKS),
    Canary("mutual_exclusion", "overlapping_requests", locks.StaggersItsRace, ALL),
    Canary("never_stuck", "overlapping_requests", locks.TidiesWakeUp, LOCKS, locks.Waking),
    Canary("mutual_exclusion", "long_hold", locks.LapsesEarly, LOCKS),
    Canary("mutual_exclusion", "restarts", locks.CleansUpAfterRestart, WORKERS),
    Canary("mutual_exclusion", "lost_replies", locks.FailsOpen, ALL),
]
CANARIES = PLANNED + SAMPLED


def cases(fields, canaries=CANARIES):
    """Return the distinct `fields` of the canaries as parameters, in each of their styles."""
    found = {}
    for canary in canaries:
        for style in canary.styles:
            values = [getattr(canary, each) for each in fields]
            name = "-".join([*(getattr(each, "__name__", str(each)) for each in values), style])
            found[name] = pytest.param(*values, style, id=name)
    return pytest.mark.parametrize((*fields, "style"), found.values())


def members_in(scenario, suite):
    return Suite(suite.name, (each for each in suite if each.name.endswith(f"[{scenario}]")))


@pytest.mark.parametrize("style", ALL)
def test_every_scenario_has_a_canary(style) -> None:
    suite = locks.suite(locks.Fenced, style, has_token=True)
    scenarios = {each.scenario.function.__name__ for each in suite}
    assert scenarios == {each.scenario for each in CANARIES if style in each.styles}
    assert {*suite.left_out} <= {each.scenario for each in CANARIES}


@pytest.mark.slow
@cases(("invariant", "scenario", "kind", "run"), PLANNED)
def test_a_planned_run_catches_its_canary(invariant, scenario, kind, run, style) -> None:
    seed = 1 + ALL.index(style)  # A plan must work with any seed, so each style has its own.
    suite = locks.suite(kind, style, has_token=invariant.startswith("fencing"), seed=seed)
    member = suite[f"{invariant}[{scenario}]"]
    report = explore(member.scenario, member)
    assert report[member].broken
    assert report.runs == run


@pytest.mark.slow
@cases(("invariant", "scenario", "kind"), SAMPLED)
def test_a_canary_is_caught(invariant, scenario, kind, style) -> None:
    suite = locks.suite(kind, style, has_token=invariant.startswith("fencing"))
    verdict = check(suite[f"{invariant}[{scenario}]"])
    assert verdict.broken
    assert verdict.of.name == f"{invariant}[{scenario}]"


@pytest.mark.slow
@cases(("scenario", "twin"))
def test_its_twin_passes_without_a_warning(scenario, twin, style) -> None:
    members = members_in(scenario, locks.suite(twin, style, twin is locks.Fenced))
    states = next(iter(members)).scenario.bounds.max_worlds
    verdict = check(members, max_worlds=states if scenario == "two_clients" else states // 3)
    assert verdict.holds if scenario == "two_clients" else verdict.unknown
    assert not [note for note in verdict.notes if note.kind is NoteKind.VACUOUS]


@slow
def test_patience_is_for_each_handover_and_not_for_all_together() -> None:
    suite = locks.suite(locks.LeftToLapse, "sync", patience=2 * locks.LEASE)
    assert check(suite["never_stuck[contention]"]).unknown


@pytest.mark.slow
def test_a_search_of_two_clients_that_does_not_end_says_so_and_does_not_warn() -> None:
    verdict = check(members_in("two_clients", locks.suite(locks.Lease, "sync")), max_worlds=3)
    assert "the state budget ran out" in verdict.reason
    assert not [note for note in verdict.notes if note.kind is NoteKind.VACUOUS]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "has_handovers"), [(locks.Lease, True), (locks.NeverGranted, False)]
)
def test_runs_count_their_handovers(kind, has_handovers) -> None:
    member = locks.suite(kind, "sync")["mutual_exclusion[late_release]"]
    evidence = explore(member.scenario, member, max_worlds=50).evidence
    assert (evidence.counts["handovers"] > 0) == has_handovers


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3, 4])
@pytest.mark.parametrize(
    ("scenario", "wanted"),
    [("dead_holder", "takeovers"), ("lost_replies", "drops")],
)
def test_the_first_run_shows_what_a_scenario_with_a_fault_is_for(scenario, wanted, seed) -> None:
    member = locks.suite(locks.Lease, "sync")[f"never_stuck[{scenario}]"]
    by = replace(member.scenario.bounds.by, runs=1, seed=seed)
    assert explore(member.scenario, member, by=by).evidence.counts.get(wanted)
