"""A short sample after a search, which looks for one fact about its scenario.

It runs in this process with a fixed seed, so it does not depend on the workers of the search.
"""

from __future__ import annotations

from functools import partial

from happysim.errors import HandlerDiffers, HappysimError
from happysim.search.jobs import run_job, search, under_timing
from happysim.search.liveness.dispatch import jobs_for
from happysim.search.stages.follow_up_limits import LimitReached, limited
from happysim.search.strategies.short import short_runs, step_price
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.sample import SAMPLE_WORK
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Verdict

# A simulation repeats at most so many of its runs.
_SIMULATED_RUNS = 8


class ProbeFailed(Exception):
    """An error or a limit has ended a probe. Its text says which."""


def can_probe(report: Report, bounds: Bounds) -> bool:
    """Return whether a probe can follow the search that has given `report` within `bounds`."""
    if report.stopped in ("interrupt", "memory") or report.has_hung:
        return False
    if capabilities(bounds.by).has_schedule:
        return False
    if not (report.worlds or report.runs) or "worlds" not in vars(report.scenario):
        return False
    tables = report.scenario.tables
    return not (tables.has_programs or tables.externals)


def probed(probe: Property, report: Report, bounds: Bounds) -> Verdict | None:
    """Return the verdict on `probe`, if any, of a few runs like those of `report` and `bounds`.

    Raises `ProbeFailed`.
    """
    try:
        return limited(partial(_sample, probe, bounds), report, bounds)
    except HandlerDiffers:
        raise
    except (HappysimError, LimitReached) as error:  # Its runs may go deeper than the main search.
        raise ProbeFailed(str(error).partition("\n")[0]) from error


def _sample(probe: Property, bounds: Bounds) -> Verdict | None:
    can = capabilities(bounds.by)
    if not can.is_simulated:
        found = _searched(probe, bounds)
    elif can.for_replay is not None:
        policy = can.for_replay(_SIMULATED_RUNS)
        if in_one_process := capabilities(policy).in_one_process:
            policy = in_one_process()
        found = search(probe.scenario, Bounds(by=policy), [probe], may_go_on=False)
    else:
        return None
    if found.stopped == "interrupt":
        raise KeyboardInterrupt
    return found.verdicts.get(probe)


def _searched(probe: Property, bounds: Bounds) -> Report:
    scenario = probe.scenario
    price = step_price(scenario)
    work = min(SAMPLE_WORK, price * (bounds.max_worlds or SAMPLE_WORK))
    policy = short_runs(1, work, Reached())
    own = Bounds(
        max_depth=bounds.max_depth,
        max_worlds=work // price,
        within=bounds.within,
        by=policy,
        history=True,
        assuming=bounds.assuming,
    )
    (job,) = jobs_for([probe], own)
    return run_job(scenario, under_timing(scenario, job, policy), None)
