"""The search of a replay whose saved steps pass. Its inputs are in planted/changed_code.py.

A replay has no seed. Here the seed is that of its untimed guided runs, and that of the search which
finds the trace, if none is saved. So many rows have the same work for each seed.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any
from unittest.mock import patch

from benchmarks.harness import ROOT
from benchmarks.harness.ablation import LOST, Row, Switch
from happysim import Report, Simulation, explore, uniform
from happysim.trace.bug_search import Effort
from happysim.trace.file.format import TraceError
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from happysim.trace.whole_scenario_search import ScenarioSearchResult
from happysim.worlds.tables.local_steps import LocalSteps

CALLS = "handler calls"
STEPS = "simulated steps"
_NOTHING = ScenarioSearchResult()


Goal = Callable[[Replayed], bool]


def fails(replayed: Replayed) -> bool:
    return replayed.broken


def is_proved(replayed: Replayed) -> bool:
    return replayed.searched.scenario.is_complete


def has_searched_as_far(replayed: Replayed) -> bool:
    return not (replayed.broken or replayed.smaller_search)


class _OverLimit(Exception):
    """Ends an attempt that has passed its limit."""


def work_of_replay(name: str, goal: Goal, unit: str, seed: int, limit: float) -> float:
    """Return the work of a replay after the change `name`, if its result meets the `goal`."""
    from benchmarks.planted.changed_code import CHANGES  # noqa: PLC0415 - it is slow to import
    from benchmarks.quality.half_fixes import guided_seed  # noqa: PLC0415

    change = CHANGES[name]
    trace = replace(change.trace(seed), hash_seeds=0)
    counted = LocalSteps if unit == CALLS else Simulation

    def work() -> int:
        counter = "misses" if unit == CALLS else "handled"
        return sum(getattr(call.args[0], counter) for call in made.call_args_list)

    def explore_within_limit(*arguments: Any, **options: Any) -> Report:
        if work() > limit:
            raise _OverLimit
        return explore(*arguments, **options)

    with (
        change.applied(),
        guided_seed(seed),
        patch.object(counted, "__init__", autospec=True, side_effect=counted.__init__) as made,
        patch("happysim.trace.whole_scenario_search.explore", explore_within_limit),
        # The search for the saved failure, after another one, would count too.
        patch("happysim.trace.replay._past_other_failure", lambda other, *_: other),
    ):
        try:
            replayed = replay(trace, ROOT, Effort.FULL)
        except _OverLimit:
            return LOST
        except TraceError:  # The trace names a node that is gone, and nothing was found.
            return LOST
    return work() if goal(replayed) else LOST


def replacing(target: str, value: Any) -> Switch:
    return partial(patch, f"happysim.trace.{target}", value)


def returning(target: str, result: Any = None) -> Switch:
    return replacing(target, lambda *_: result)


def without_edit(kind: str) -> Switch:
    return returning(f"divergence.plan_edits.PlanEditor.{kind}", iter(()))


def row(part: str, name: str, switch_off: Switch, unit: str = CALLS, goal: Goal = fails) -> Row:
    return Row(part, name, partial(work_of_replay, name, goal, unit), switch_off, unit)


ROWS = [
    row(
        "detours",
        "raft.commits_old_term: with pre-votes",
        returning("divergence.plan_follower.PlanFollower._detour"),
    ),
    row("wide detours", "raft.commits_old_term: with pre-votes", without_edit("wide_detours")),
    row(
        "repetitions",
        "mongo.position_without_term: for_the_next_term",
        without_edit("repetitions"),
    ),
    row("added events", "mongo.commits_old_term: for_the_last_entry", without_edit("added_events")),
    row("warm-ups", "zab.acks_before_sync: at_the_first_join", without_edit("warm_ups")),
    replace(
        row("added crashes", "raft.votes_by_length: until a crash", without_edit("crashes")),
        is_small=True,
    ),
    row("other roles", "e3pc.forgets_election: on_one_server", without_edit("other_roles")),
    row(
        "steps after the end",
        "raft.votes_by_length: for_equal_lengths",
        replacing("divergence.plan_search._TAIL_STEPS", 0),
    ),
    row(
        "edit distance",
        "e3pc.forgets_election: a site is renamed",
        returning("bug_search.NearbySearch.run"),
    ),
    row(
        "guided runs",
        "mirrors.trusts_old_snapshot: once_the_gap_is_closed",
        returning("bug_search.GuidedRunsAlong._hits", ()),
    ),
    row(
        "runs left to recover",
        "leases.leader_is_not_live: in_term_1",
        returning("bug_search.GuidedRunsAlong._probes", ()),
    ),
    row(
        "the scenario's states",
        "election/a_vote_is_lost_in_a_crash: fixed",
        returning("bug_search.search_worlds", [_NOTHING]),
        goal=is_proved,
    ),
    row(
        "a search of equal size",
        "raft/same_term_double_vote: fixed",
        returning("bug_search.search_as_far", _NOTHING),
        goal=has_searched_as_far,
    ),
    row(
        "timed: new times", "raft_rs: a lease of 8 s", replacing("timed.under_timing._MANNERS", [])
    ),
    row(
        "timed: the scenario",
        "foolscap, timed: for_one_reboot",
        returning("bug_search.search_in_time", [_NOTHING]),
    ),
    row(
        "simulated: variations",
        "a command counts twice: a longer pause",
        returning("timed.timed_search.TimedSearch.varied"),
        STEPS,
    ),
    row(
        "simulated: the scenario's runs",
        "primary_backup/confirmations_are_left_over: in_epoch_2",
        returning("bug_search.search_simulated", [_NOTHING]),
        STEPS,
    ),
    row(
        "simulated: the scenario's states",
        "paxos/promise_forgotten: durable, but not synced",
        returning("bug_search.search_worlds_if_possible", [_NOTHING]),
        STEPS,
    ),
    row(
        "programs: edit distance",
        "token: a sleep is added",
        returning("bug_search.NearbySearch.run"),
    ),
    row(
        "programs: random runs",
        "batches: larger ones",
        replacing("whole_scenario_search.uniform", lambda steps: uniform(runs=1, steps=1)),
    ),
]
