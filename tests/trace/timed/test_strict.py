"""A timed trace replays at its recorded times, or the replay says why it cannot."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from happysim import Broken, check, swarm
from happysim.spec.property import Sort
from happysim.trace.file.format import Trace, TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read
from happysim.trace.timed.strict import replay_trace
from properties.primary_backup.bugs.safety import two_copies_differ
from properties.raft.bugs.safety import same_term_double_vote
from properties.raft.bugs.simulation import a_read_by_lease_is_stale
from tests.support.tables import slow_case

ROOT = Path(__file__).resolve().parents[3]


def timed() -> list[Path]:
    """The saved traces in which every choice has its time."""
    found = []
    for path in sorted(
        [*ROOT.glob("traces/*/*.trace"), *ROOT.glob("tests/models/traces/*/*.trace")]
    ):
        steps = read(path).steps
        if steps and all(step.at is not None for step in steps):
            found.append(path)
    return found


# These have a buggy network, so their runs are impossible on a correct one.
IMPOSSIBLE = {"a_message_crosses_a_partition", "one_end_heals_another_partition"}


SHORT = {
    "a_dead_bully_is_never_replaced",
    "a_lease_without_margin_is_trusted",
    "a_message_crosses_a_partition",
    "nothing_arrives",
    "the_chain_stalls",
    "the_dead_are_alive",
}


@pytest.mark.parametrize(
    "path",
    [path if path.stem.partition("--")[0] in SHORT else slow_case(path) for path in timed()],
    ids=lambda path: path.stem,
)
def test_a_saved_trace_replays_in_virtual_time(path: Path) -> None:
    trace = read(path)
    if trace.prop.partition(":")[2] in IMPOSSIBLE:
        with pytest.raises(TraceError, match="cannot happen: it is lost"):
            replay_trace(trace, ROOT)
        return
    replayed = replay_trace(trace, ROOT)
    assert replayed.broken
    taken = [str(choice) for choice in replayed.run.schedule]
    if taken[-1] == "wait" != trace.schedule[-1]:
        # A property that reads the time is also checked just before each step.
        assert replayed.run.schedule[-1].at == trace.steps[-1].at - 1
        taken[-1] = trace.schedule[-1]
    assert taken == list(trace.schedule)
    if replayed.prop.sort is not Sort.EVENTUALLY:
        # Saved reasons of linearizability keep the wording of an earlier version.
        now, saved = (each.reason.partition("The state is then")[0] for each in (replayed, trace))
        assert now.split() == saved.split()


@pytest.mark.slow
def test_both_sorts_of_saved_traces_are_there() -> None:
    sorts = {replay_trace(read(path), ROOT).prop.sort for path in timed() if "elect" in str(path)}
    assert Sort.EVENTUALLY in sorts
    assert any(path.stem.partition("--")[0] in IMPOSSIBLE for path in timed())


def recorded(prop: Any, **options: Any) -> Trace:
    verdict = check(prop, **options)
    assert isinstance(verdict, Broken)
    return loads(dumps(trace_of(verdict)))


@pytest.mark.parametrize(
    ("prop", "options"),
    [
        slow_case(a_read_by_lease_is_stale, {}),
        slow_case(same_term_double_vote, {"by": swarm(seed=1, runs=30, until=8.0)}),
        (two_copies_differ, {"by": swarm(seed=1, runs=30, until=8.0)}),
    ],
)
def test_a_simulation_s_counterexample_replays_in_virtual_time(prop: Any, options: Any) -> None:
    trace = recorded(prop, **options)
    replayed = replay_trace(trace, ROOT)
    assert replayed.broken
    assert replayed.reason.split() == trace.reason.split()
    assert replayed.run.now == trace.steps[-1].at


def test_a_trace_without_times_says_so_by_line() -> None:
    path = next(iter(sorted(ROOT.glob("traces/lock/a_stale_write*"))))
    with pytest.raises(TraceError, match=r"line \d+: `act w1 ask` has no time.*happysim realise"):
        replay_trace(read(path), ROOT)


@pytest.mark.slow
def test_a_choice_that_is_impossible_at_its_time_is_reported_with_its_trace() -> None:
    trace = next(read(path) for path in timed() if "nothing_arrives" in path.name)
    steps = list(trace.steps)
    steps[1] = replace(steps[1], at=steps[0].at + 7)
    early = replace(trace, steps=tuple(steps), source="early.trace")
    with pytest.raises(TraceError, match=r"early\.trace: step 2 at 1\.000000007 s, .* left"):
        replay_trace(early, ROOT)
    assert replay_trace(early, ROOT, timers={"tick": (0, None)}).run.schedule[1].at == steps[1].at
    dance = replace(trace, steps=(replace(steps[0], choice="dance n1"), *steps[1:]))
    with pytest.raises(TraceError, match="`dance n1` is no choice"):
        replay_trace(dance, ROOT)
