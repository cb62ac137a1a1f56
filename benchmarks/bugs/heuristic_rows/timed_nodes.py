"""The parts of the default search for the invariants of nodes under a `Timing`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from unittest.mock import patch

from benchmarks.harness.ablation import Measure, Row, Switch, default_on, returning

_TIMING = "happysim.search.timing"
_EPISODE = f"{_TIMING}.guided_runs._Episode"
_LIVE_RUNS = "happysim.sim.adversary.runs"


def _without(search: str) -> Switch:
    return returning(f"{_TIMING}.{search}.can_check", False)


def _measure_without(runs: str, measure: Measure, seed: int, limit: float) -> float:
    """Call `measure` without `runs` and the exhaustive searches, whose finds would hide a part."""
    with (
        _without("untimed.UntimedInTurns")(),
        _without("searches.Zones")(),
        _without(runs)(),
        returning("happysim.search.runs.side_jobs.SideJobs.is_due", False)(),
    ):
        return measure(seed, limit)


def _by_guided_runs(measure: Measure) -> Measure:
    return partial(_measure_without, "searches.Live", measure)


def _by_live_runs(measure: Measure) -> Measure:
    return partial(_measure_without, "searches.Guided", measure)


@contextmanager
def _without_isolation() -> Iterator[None]:
    no_races = returning(f"{_EPISODE}._observe_races", None)
    with no_races(), patch(f"{_TIMING}.guided_runs._ISOLATES", 0):
        yield


ROWS = [
    Row(
        "untimed search",
        "a proof of two-phase commit",
        default_on("benchmarks.models.row_proofs", "with_timing"),
        _without("untimed.UntimedInTurns"),
    ),
    Row(
        "zones",
        "a proof of a lease",
        default_on("properties.lock.timing", "mutual_exclusion"),
        _without("searches.Zones"),
    ),
    Row(
        "live runs",
        "consul.holder_outlives_session",
        default_on("benchmarks.planted.timed_bugs", "consul.holder_outlives_session"),
        _without("searches.Live"),
    ),
    Row(
        "probes for timeouts",
        "consul.holder_outlives_session",
        default_on("benchmarks.planted.timed_bugs", "consul.holder_outlives_session"),
        partial(patch.multiple, _LIVE_RUNS, _PROBES=(), _PROBES_OF_ALL=()),
    ),
    Row(
        "restarts of live runs",
        "rolling_upgrade, by live runs alone",
        _by_live_runs(default_on("benchmarks.planted.rolling_upgrade", "data_is_readable")),
        returning(f"{_LIVE_RUNS}._Run._mark", None),
    ),
    Row(
        "rough runs",
        "a deadline that a lost message misses",
        default_on("benchmarks.planted.clock_reads", "heard_in_time"),
        partial(patch.multiple, _LIVE_RUNS, _ROUGH_HEAD_START=0, _ROUGH_SHARE=0),
    ),
    Row(
        "stopped clocks",
        "one order of nine messages",
        default_on("benchmarks.planted.clock_reads", "never_opens"),
        _without("stopped_clock.StoppedClock"),
    ),
    Row(
        "guided runs",
        "shedlock.compares_clocks_of_two_nodes",
        default_on("benchmarks.planted.timed_bugs", "shedlock.compares_clocks_of_two_nodes"),
        _without("searches.Guided"),
    ),
    Row(
        "isolating a holder",
        "tikv.lease_counts_ticks, by guided runs alone",
        _by_guided_runs(default_on("benchmarks.planted.timed_bugs", "tikv.lease_counts_ticks")),
        _without_isolation,
    ),
    Row(
        "calls at deadlines",
        "lease_margin",
        default_on("benchmarks.planted.lease_margin", "only_the_holder_writes"),
        returning(f"{_TIMING}.adversary.deadlines", ()),
    ),
]
