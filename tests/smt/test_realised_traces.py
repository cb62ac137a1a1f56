"""Realising saved traces: they get times within bounds, and still fail in a timed replay.

Otherwise the conflicting bounds are reported in plain words.
"""

from __future__ import annotations

from fractions import Fraction
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from happysim import Property, ScheduleError, bfs, check, shrink
from happysim.front.commands.realise import RealisedTrace, realise_trace
from happysim.model.timing import Timing
from happysim.sim.scripted import replay_in_time
from happysim.smt.realise import Realised, Undecided, Unrealisable, realise
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from happysim.trace.timed.strict import replay_trace
from properties.lock.bugs.leases import one_client_believes_to_have_the_lock
from properties.raft.bugs.leases import a_lease_outlasts_a_term
from tests.support.tables import slow_case

ROOT = Path(__file__).resolve().parents[2]
# A local network, and clocks that are off by a ten-thousandth.
NEAR = Timing(latency=("0.001", "0.01"), drift="0.0001")


def saved(name: str) -> Trace:
    """Return the saved untimed trace for `name`, which is "protocol/property"."""
    traces = [read(path) for path in sorted(ROOT.glob(f"traces/{name}--*.trace"))]
    untimed = [each for each in traces if each.steps[0].at is None]
    # The replicated lock has bugs of the same names as the single server.
    (trace,) = [each for each in untimed if not each.prop.startswith("properties.lock.bugs.safety")]
    return trace


def happens(made: RealisedTrace, folder: Path, **options: Any) -> None:
    """Assert that `made` can be saved with its times, and fails the same way in a timed replay."""
    assert isinstance(made.found, Realised)
    assert made.verdict is not None
    kept = read(save(trace_of(made.verdict), folder))
    assert all(step.at is not None for step in kept.steps)
    again = replay_trace(kept, ROOT, **options)
    assert again.broken
    # The saved reason may be worded as an earlier version did.
    reasons = made.trace.reason, replay(kept, ROOT).run.wrong or ""
    assert again.reason.split() in [each.split() for each in reasons]
    assert [step.choice for step in kept.steps] == [str(c) for c in again.run.schedule]
    # It also replays untimed, like any other trace.
    assert replay(kept, ROOT).broken
    assert replay(kept, ROOT).exact


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "timing"),
    [
        # A crash of the server, and no slow message, repeats a token.
        ("lock/two_clients_hold_under_one_token", NEAR),
        ("lock/tokens_are_repeated_after_a_restart", NEAR),
        ("lock/an_inner_release_frees_the_outer_hold", NEAR),
        # A grant that travels for the length of a lease: two rounds of 10 s.
        ("lock/a_stale_write_is_accepted", Timing(latency=("0.001", 20))),
        # A read from a leader that was deposed; an old answer that confirms one.
        ("raft/a_deposed_leader_answers", NEAR),
        ("raft/an_old_answer_confirms_a_read", NEAR),
        # The follower starts an election while its reply is in flight: one election timeout.
        ("raft/a_new_leader_misses_a_write", Timing(latency=("0.001", "0.31"))),
        ("raft/same_term_double_vote", NEAR),
        ("raft/stale_tail_counted", NEAR),
        ("swim/an_incarnation_is_forgotten", NEAR),
    ],
)
def test_a_saved_counterexample_is_realisable(name: str, timing: Timing, tmp_path: Path) -> None:
    happens(realise_trace(saved(name), ROOT, timing), tmp_path)


@pytest.mark.parametrize(
    ("name", "clash"),
    [
        (
            "lock/a_stale_write_is_accepted",
            [
                "a second of lock's clock lasts 1 - 0.0001 to 1 + 0.0001 s",
                "step 5 (deliver lock -> w1 LockGrant(lock='L', token=1, hold=1)) arrives 0.001 to "
                "0.01 s after step 2 (deliver w1 -> lock Acquire(lock='L', hold=1)) sent it",
                "step 3 (fire lock lease) comes no earlier than its delay after step 2 (deliver "
                "w1 -> lock Acquire(lock='L', hold=1)) set it",
            ],
        ),
        (
            # A period of 1 s would have to end before a wait of 0.3 s.
            "swim/a_member_dies_unsuspected",
            [
                "a second of m1's clock lasts 1 - 0.0001 to 1 + 0.0001 s",
                "step 2 (fire m1 period) comes no earlier than its delay after step 1 (fire m1 "
                "period choosing 0) set it",
                "timer probe of m1 is not overdue at step 2 (fire m1 period), after step 1 (fire "
                "m1 period choosing 0) set it",
            ],
        ),
    ],
)
def test_conflicting_bounds_are_described_in_plain_words(name: str, clash: list[str]) -> None:
    made = realise_trace(saved(name), ROOT, NEAR)
    assert isinstance(made.found, Unrealisable)
    assert sorted(made.found.clash) == sorted(clash)
    assert made.verdict is None


@pytest.mark.slow
def test_independent_steps_in_another_order_need_no_slow_message(tmp_path: Path) -> None:
    """The follower's election can equally come after its leader has received its reply."""
    trace = saved("raft/a_new_leader_misses_a_write")
    assert isinstance(realise_trace(trace, ROOT, NEAR).found, Unrealisable)
    happens(realise_trace(trace, ROOT, NEAR, reorder=True), tmp_path)


# Every timer may fire several seconds late.
LATE: dict[str, Any] = {"probe": ("0.3", 9), "period": ("1", 9)}
LATE_IN_TIME = {name: (float(least), most) for name, (least, most) in LATE.items()}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["an_old_claim_comes_back", "an_incarnation_is_made_up"])
def test_some_swim_counterexamples_need_late_timers(name: str, tmp_path: Path) -> None:
    """The schedule needs timers that fire much later than they were set to.

    With punctual timers, it is rejected.
    """
    trace = saved(f"swim/{name}")
    assert isinstance(realise_trace(trace, ROOT, NEAR).found, Unrealisable)
    made = realise_trace(trace, ROOT, Timing(latency=("0.001", 9), timers=LATE))
    happens(made, tmp_path, timers=LATE_IN_TIME)
    assert isinstance(made.found, Realised)
    with pytest.raises(ScheduleError, match=r"timer \w+ of m. must fire by"):
        replay_in_time(made.prop.scenario, made.found.schedule)


def lease_trace() -> Trace:
    """Return the untimed search's counterexample to a client that trusts its lease."""
    verdict: Any = check(one_client_believes_to_have_the_lock, by=bfs())
    return trace_of(shrink(verdict))


@pytest.mark.slow
def test_a_lease_fails_only_with_drift_beyond_the_margin(tmp_path: Path) -> None:
    """10 (1 - d) = 9 (1 + d) + 2 ms where d = 1002/19000; see docs/leases.md."""
    trace = lease_trace()
    below, above = ("0.0527", "0.053")
    clash = realise_trace(trace, ROOT, Timing(latency=("0.001", 20), drift=below)).found
    assert isinstance(clash, Unrealisable)
    assert any("clock lasts 1 - 0.0527 to 1 + 0.0527 s" in rule for rule in clash.clash)
    made = realise_trace(trace, ROOT, Timing(latency=("0.001", 20), drift=above))
    happens(made, tmp_path)
    # The trace starts with each clock's drift, in seconds gained per second.
    assert made.verdict is not None
    first, second, third, *_ = (step.choice for step in trace_of(made.verdict).steps)
    assert first.startswith("clock lock starts by 0 s drifting ")
    assert second.startswith("clock c1 starts by 0 s drifting -")
    assert third == "act c1 ask"


# -- a lease of Raft -------------------------------------------------------------------------------

LEASE = "raft/a_lease_without_margin_is_trusted"
# The range of a message's latency.
SWIFT = ("0.0001", "0.01")


def test_a_search_tries_an_order_that_leases_rule_out_and_reordering_does_not() -> None:
    """The search has n2 start an election while its reply to n1 is still in flight."""
    timing = Timing(latency=SWIFT, drift="0.01")
    clash = realise_trace(saved(LEASE), ROOT, timing).found
    assert isinstance(clash, Unrealisable)
    assert any("step 5 (deliver n2 -> n1 ProbeReply" in rule for rule in clash.clash)


@pytest.mark.slow
@pytest.mark.parametrize(("little", "kind"), [(-1, Unrealisable), (1, Realised)])
def test_a_lease_of_raft_without_margin_takes_as_much_drift_as_algebra_says(
    little: int, kind: type
) -> None:
    """E (1 - d) + 10 l = E (1 + d), so d = 5 l / E, with E = 0.15 s and latency l = 0.0001 s.

    Left: the probe reaches n2, whose timeout E may run fast; then there are RequestVote, Vote,
    AppendEntries, its rejection, AppendEntries, its reply, the answer to the write, the read, and
    its stale answer. Right: the lease of E seconds, on a slow clock, from when the probe was sent.
    """
    edge = 5 * Fraction(1, 10_000) / Fraction("0.15")
    assert edge == Fraction(1, 300)
    timing = Timing(latency=SWIFT, drift=edge + little * Fraction(1, 10**6))
    made = realise_trace(saved(LEASE), ROOT, timing, reorder=True)
    assert isinstance(made.found, kind)
    assert (made.verdict is None) == (kind is Unrealisable)


@pytest.mark.slow
def test_a_stale_read_under_a_lease_without_margin_is_realisable(tmp_path: Path) -> None:
    """Clocks drift by at most the servers' configured `clock_drift` of 0.01."""
    timing = Timing(latency=SWIFT, drift="0.01")
    made = realise_trace(saved(LEASE), ROOT, timing, reorder=True)
    happens(made, tmp_path)


@cache
def searched_lease() -> Any:
    return check(a_lease_outlasts_a_term, by=bfs())


@pytest.mark.parametrize(
    ("drift", "kind"),
    [slow_case("0", Unrealisable), ("0.01", Unrealisable), slow_case("0.02", Realised)],
)
def test_the_lease_of_raft_is_safe_within_its_configured_drift(drift: str, kind: type) -> None:
    """A lease of E (1 - c) / (1 + c) ends by E (1 - d) if the drift d is at most c."""
    verdict = searched_lease()
    found = realise(verdict, Timing(latency=SWIFT, drift=drift), reorder=True)
    assert isinstance(found, kind)
    if isinstance(found, Realised):
        run = replay_in_time(verdict.of.scenario, found.schedule, verdict.of)
        assert run.broken == (verdict.of, verdict.reason)


@pytest.mark.slow
def test_a_property_that_reads_successor_states_is_undecided() -> None:
    """`world.choices()` needs a search, because a simulation cannot try other successors."""
    made = realise_trace(saved("swim/a_cut_link_condemns_two"), ROOT, NEAR)
    assert isinstance(made.found, Undecided)
    assert "it can happen, but cannot be checked in virtual time: property a_cut_link" in str(
        made.found
    )


def test_a_trace_that_no_longer_fails_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Property, "judge", lambda self, *worlds: None)
    with pytest.raises(TraceError, match="is no longer violated: this schedule does not violate"):
        realise_trace(saved("lock/tokens_are_repeated_after_a_restart"), ROOT, NEAR)
