"""Each half fix of a deep bug covers the saved run, and leaves the bug."""

from __future__ import annotations

from dataclasses import replace

import pytest

from benchmarks.planted.deep_bugs import BUGS
from benchmarks.planted.deep_bugs.witnesses import WITNESSES, schedule_of, steps_of
from benchmarks.planted.half_fixes import DEEP_HALF_FIXES, of_deep, saved_trace
from happysim import check, replay
from happysim.trace.bug_search import PLAN_WORK
from happysim.trace.divergence.plan_search import PlanSearch
from properties.support.sizes import sized

FIXES = {fix.trace: fix for fix in DEEP_HALF_FIXES}
# `benchmarks.quality.half_fixes --deep` finds such a run for each of the others.
REMAINING = {
    "raft.commits_old_term": """
        fire a election; a>b RequestVote; b>a Vote; act a propose
        fire b election; b>c RequestVote; c>b Vote; act b propose
        b>a RequestVote; fire a election; a>c RequestVote(term=3; c>a Vote
        a>c Append(term=3; c>a Ack; a>c Append(term=3, prev_index=0; act a propose; c>a Ack
        a>b RequestVote; fire b election; b>c RequestVote; c>b Vote; act b propose
        b>c Append(term=4; c>b Ack; b>c Append(term=4, prev_index=0; c>b Ack
    """,
    "vr.truncates_before_transfer": "act r0 request; r0>r2 Prepare; r2>r0 PrepareOk"
    + WITNESSES["vr.truncates_before_transfer"],
    "vr.forgets_view_change": """
        fire r1 timeout; r1>r2; r2>r1 DoViewChange; r1>r2 StartView(; r1>r0 StartView(
        fire r2 timeout; crash r2; restart r2
        r2>r1 Recovery; r2>r0 Recovery; r1>r2 RecoveryResponse; r0>r2 RecoveryResponse
        r2>r0 StartViewChange(view=2; crash r0; restart r0
        r0>r1 Recovery; r0>r2 Recovery; r1>r0 RecoveryResponse; r2>r0 RecoveryResponse
        act r1 request; r1>r0 Prepare; r0>r1 PrepareOk
        r0>r2 DoViewChange; act r2 request; r2>r0 StartView(; r2>r0 Prepare; r0>r2 PrepareOk
    """,
    "abd.no_write_back": """
        act a begin choosing 'write'; a>d; d>a; a>e; e>a; a>b Store
        act b begin choosing 'read'; b>d; d>b; b>e; e>b
        act c begin choosing 'read'; c>d; d>c; c>e; e>c
    """,
}


def fails_after_half_fix(bug: str, witness: str) -> bool:
    # The steps of the changed class must not stay in the cache of the bug's own scenario.
    prop = replace(BUGS[bug], scenario=BUGS[bug].scenario.afresh())
    with FIXES[bug].applied():
        return check(prop, by=replay(schedule_of(prop, steps_of(witness)))).broken


@pytest.mark.parametrize("bug", sized(["raft.commits_old_term"], [*FIXES]))
def test_a_half_fix_covers_the_saved_run(bug):
    assert not fails_after_half_fix(bug, WITNESSES[bug])


@pytest.mark.parametrize("bug", sized(["raft.commits_old_term"], [*REMAINING]))
def test_a_half_fix_that_a_replay_misses_leaves_the_bug(bug):
    assert fails_after_half_fix(bug, REMAINING[bug])


@pytest.mark.slow
def test_a_replay_repeats_a_timeout_until_the_same_node_leads_again():
    bug = "vr.forgets_view_change"
    (fix,) = of_deep(bug, "may_rejoin", for_one_view=lambda node, view: view == node.saved_view - 1)
    trace = saved_trace(bug)
    prop = replace(BUGS[bug], scenario=BUGS[bug].scenario.afresh())
    with fix.applied():
        search = PlanSearch(trace, prop, *prop.scenario.worlds.values(), any_failure=False, speed=1)
        assert search.follow() is None
        assert search.run(PLAN_WORK) is not None
