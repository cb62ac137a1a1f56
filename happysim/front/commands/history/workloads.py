"""`happysim history check` for sets, counters, banks, broadcast and unique ids."""

from __future__ import annotations

import argparse
from functools import cache, partial

from happysim.front.commands.history.consistency import LINEARIZABLE, check_calls
from happysim.front.commands.history.result import HistoryResult, Proof
from happysim.front.options import UsageError
from happysim.histories.check.fetch_and_add import FetchingCounter, adds_of
from happysim.histories.check.minimize import MinimalViolation
from happysim.histories.check.workloads import check_workload
from happysim.histories.check.workloads.finding import Finding, Settings
from happysim.histories.files import FileHistory
from happysim.histories.recording import FAIL, Recording
from happysim.spec.linearizability.limits import Limits

_SETS, COUNTERS = ("set", "set-full", "broadcast"), ("counter", "pn-counter")


def check_as_workload(
    name: str, found: Recording, options: argparse.Namespace, limits: Limits
) -> HistoryResult:
    """Check the calls in `found` against the invariant of the Jepsen workload `name`."""
    is_strict = options.contract is not None
    if is_strict and (name not in _SETS or options.contract.lower() not in LINEARIZABLE):
        takes = "only --contract linearizable" if name in _SETS else "no --contract"
        raise UsageError(f"the {name} workload takes {takes}")
    if options.initial is not None and (name not in COUNTERS or type(options.initial) is not int):
        raise UsageError("--initial takes the value of a register, or a whole number for a counter")
    if is_strict and name == "set":
        name = "set-full"
    total = options.initial if name in COUNTERS else options.total
    finding = check_workload(name, found, Settings(limits, is_strict, total, options.overdrafts))
    if name in COUNTERS and options.add_results in ("new", "old") and finding.holds is not False:
        counter = FetchingCounter(total or 0, options.add_results == "new")
        adds = check_calls(adds_of(found), counter, options, limits)
        if not adds.holds:
            adds.model = name
            return adds
    text = {True: "valid", False: "invalid", None: "unknown"}[finding.holds]
    made = HistoryResult(
        finding.holds,
        f"{text}: {finding.summary}" if finding.summary else text,
        name,
        "no stale reads" if is_strict else "",
        history=cache(partial(FileHistory.of, found)),
        notes=[*finding.notes],
    )
    if finding.holds is False:
        made.prove = partial(_proof, found, finding)
    return made


def _proof(found: Recording, finding: Finding) -> Proof:
    # The drawing omits failed calls, so its row numbers are lower.
    calls = tuple(row - found.outcomes[:row].count(FAIL) for row in finding.rows)
    return Proof(finding.why, calls, MinimalViolation(calls, (), calls[-1], True, calls[-1:]))
