"""Does a saved trace still fail after an incomplete fix?

    python -m benchmarks.quality.half_fixes [NAME]...

Each entry replaces the faulty method of a class in `properties/` by one that fixes only a part of
its bug, and replays that bug's trace from `traces/`. The output says which stage of the replay
finds a violation: the saved `schedule`, the search `nearby`, or that of the `scenario`. The steps
are those of that violation. This measures the constants of `happysim/trace/divergence/`.

`--confirm` checks the property itself instead, to show that each half fix still has a bug.
`--correct` replays the traces on the complete fixes, which must all pass.
"""

from __future__ import annotations

import argparse
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from typing import Any, NamedTuple

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from happysim import check
from happysim.protocols.paxos import PaxosNode
from happysim.protocols.raft import RaftNode, Role
from happysim.trace.bug_search import Effort
from happysim.trace.file.parser import loads
from happysim.trace.file.resolve import resolve
from happysim.trace.replay import replay
from properties.paxos.bugs import safety as paxos
from properties.raft.bugs import safety as raft


class HalfFix(NamedTuple):
    """`method` of the class `kind` is correct if `is_fixed`, which gets the same arguments."""

    name: str
    trace: str
    kind: type
    method: str
    is_fixed: Callable[..., bool]


def of(trace: str, kind: type, method: str, **conditions: Callable[..., bool]) -> list[HalfFix]:
    return [
        HalfFix(f"{trace}: {name}", trace, kind, method, each) for name, each in conditions.items()
    ]


HALF_FIXES = [
    *of(
        "raft/same_term_double_vote",
        raft.ForgetsItsVote,
        "follow",
        in_the_first_term=lambda node, host, leader: node.current_term == 1,
        for_voters_in_the_first_term=lambda node, host, leader: (
            node.voted_for == leader and node.current_term == 1
        ),
        on_one_server=lambda node, host, leader: node.name == "n2",
    ),
    *of(
        "raft/vote_lost_in_a_crash",
        raft.AnswersBeforeItIsOnDisk,
        "persist",
        for_followers=lambda node, host: node.role is Role.FOLLOWER,
        on_one_server=lambda node, host: node.name == "n2",
    ),
    *of(
        "raft/entry_lost_in_a_crash",
        raft.AnswersBeforeItIsOnDisk,
        "persist",
        on_one_server=lambda node, host: node.name == "n2",
    ),
    *of(
        "raft/command_dropped",
        raft.SaysNothing,
        "refuse",
        in_term_0=lambda node, host, operation: node.current_term == 0,
        without_a_leader=lambda node, host, operation: node.leader is None,
    ),
    *of(
        "raft/no_timer_after_stepping_down",
        raft.StepsDownForGood,
        "become_follower",
        on_one_server=lambda node, host: node.name == "n1",
        before_a_commit=lambda node, host: node.commit_index == 0,
    ),
    *of(
        "raft/no_timer_after_a_restart",
        raft.WaitsAfterARestart,
        "on_start",
        for_candidates=lambda node, host: node.voted_for == node.name,
    ),
    *of(
        "paxos/lower_ballot_accepted",
        paxos.AcceptsAnything,
        "may_accept",
        after_a_value=lambda node, ballot: node.accepted is not None,
        for_proposers=lambda node, ballot: node.promised.name == node.name,
    ),
    *of(
        "paxos/promise_broken",
        paxos.AcceptsAnything,
        "may_accept",
        before_a_value=lambda node, ballot: node.accepted is None,
        for_proposers=lambda node, ballot: node.promised.name == node.name,
    ),
    *of(
        "paxos/accepted_value_lost_in_a_crash",
        paxos.AnswersBeforeItIsOnDisk,
        "persist",
        for_values=lambda node, host: node.accepted is not None,
    ),
    *of(
        "paxos/attempt_never_repeated",
        paxos.TriesOnce,
        "set_retry_timer",
        in_phase_1=lambda node, host: node.accepted is None,
    ),
]


def attempt(index: int, mode: str) -> tuple[str, int, float]:
    """Return what found a violation after half fix `index`, its steps, and the CPU seconds."""
    fix = HALF_FIXES[index]
    faulty = getattr(fix.kind, fix.method)
    correct = getattr(RaftNode if issubclass(fix.kind, RaftNode) else PaxosNode, fix.method)

    def method(*arguments: Any) -> Any:
        return (correct if mode == "correct" or fix.is_fixed(*arguments) else faulty)(*arguments)

    setattr(fix.kind, fix.method, method)
    (path,) = (ROOT / "traces").glob(f"{fix.trace}--*.trace")
    trace, began = loads(path.read_text()), time.process_time()
    if mode == "confirm":
        verdict = check(resolve(trace, ROOT), seconds=10)
        stage, steps = "check" * verdict.broken, getattr(verdict, "schedule", None) or ()
    else:
        found = replay(trace, ROOT, Effort.FULL)
        stage = "nearby" if found.searched.found else "schedule" * found.broken
        stage = stage if found.searched.scenario.found is None else "scenario"
        steps = found.run.schedule
    return stage or "-", len(steps) if stage else 0, time.process_time() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="parts of the names of half fixes (default: all)")
    for mode in ("confirm", "correct"):
        parser.add_argument(f"--{mode}", dest="mode", action="store_const", const=mode)
    options = parse(parser, small="paxos/promise_broken")
    rows, stages = [("half fix", "found by", "steps", "CPU seconds")], Counter[str]()
    for index, fix in enumerate(HALF_FIXES):
        if not options.names or any(part in fix.name for part in options.names):
            # The attempt changes a class, so it gets a process of its own.
            with ProcessPoolExecutor(1) as process:
                stage, steps, seconds = process.submit(attempt, index, options.mode).result()
            rows.append((fix.name, stage, str(steps or "-"), f"{seconds:.1f}"))
            stages[stage] += 1
    if not stages:
        parser.error("no half fix has such a name")
    missed = stages.pop("-", 0)
    parts = "".join(f"; {stage} {count}" for stage, count in stages.items())
    print(f"{table(rows)}\n\n{stages.total()} of {stages.total() + missed} fail{parts}")


if __name__ == "__main__":
    main()
