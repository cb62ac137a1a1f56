"""`happysim history check` for calls on an object: linearizability and weaker consistency."""

from __future__ import annotations

import argparse
from dataclasses import replace
from functools import partial

from happysim.front.commands.history.result import HistoryResult, Proof
from happysim.front.options import UsageError
from happysim.histories.check.minimize import MinimalViolation
from happysim.histories.check.verdict import (
    COARSE,
    check_linearizability,
    limits_for,
    minimal_violation,
)
from happysim.histories.files import FileHistory
from happysim.histories.recording import FileError
from happysim.spec.consistency.checker import Consistency, consistency
from happysim.spec.consistency.models import contract_of
from happysim.spec.linearizability import Linearization
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.objects import SequentialObject
from happysim.worlds.client_history.events import HistoryError
from happysim.worlds.client_history.history import History

LINEARIZABLE = ("linearizable", "linearizability")


def check_calls(
    found: FileHistory, object: SequentialObject, options: argparse.Namespace, limits: Limits
) -> HistoryResult:
    """Check the history `found` against the sequential specification `object`.

    The consistency model is that of `--contract`, by default linearizability.
    """
    if options.contract is None or options.contract.lower() in LINEARIZABLE:
        verdict = check_linearizability(
            found, object, options.budget, limits.seconds_left, limits.memory_mib
        )
        made = HistoryResult(verdict.holds or None, verdict.explanation, "", LINEARIZABLE[0])
        if verdict.broken:
            prove = partial(_minimized, found, object, verdict, limits)
            made = replace(made, holds=False, text="not linearizable", prove=prove)
    else:
        made = _check_consistency(found, object, options, limits)
    return replace(made, history=lambda: found)


def _minimized(
    found: FileHistory, object: SequentialObject, verdict: Linearization, limits: Limits
) -> Proof:
    try:
        part = minimal_violation(found, object, verdict, limits)
    except LimitReached:
        return Proof(f"{verdict.explanation}\nThe limits did not allow minimizing this.")
    count = len(part.calls)
    if not part.is_smallest:
        key = object.key(found.calls[part.last].operation)
        on_key = "" if key is None else f" on the key {key!r}"
        why = f"The first {count:,} calls{on_key} have no valid order; the last of them are shown."
        return Proof(why, (part.last,), part)
    these = "This call cannot" if count == 1 else f"These {count} calls cannot"
    return Proof(f"{these} be linearized, whatever the other calls did.", part.calls, part)


def _check_consistency(
    found: FileHistory, object: SequentialObject, options: argparse.Namespace, limits: Limits
) -> HistoryResult:
    try:
        contract = contract_of(options.contract)
    except HistoryError as error:
        raise UsageError(f"--contract: the file has no transactions, and {error}") from None
    if found.unplaced.anonymous_line:
        raise FileError.at(
            found.unplaced.anonymous_line,
            f"the call has no client, which {contract.name} needs; add a column 'client'",
        )

    def check(history: History) -> Consistency:
        bounds = limits_for(found, options.budget, limits.seconds_left, limits.memory_mib)
        try:
            return consistency(history, object, contract.name, **bounds)
        except HistoryError as error:
            raise FileError(str(error)) from None

    verdict = check(found.history)
    if verdict.broken:
        prove = partial(_reasons, found, verdict)
        return HistoryResult(False, contract.verdict(False), "", contract.name, prove=prove)
    if verdict.holds and found.unplaced.is_coarse:
        orders = (found.with_ties_broken(backwards=each) for each in (False, True))
        if not all(check(each).holds for each in orders):
            return HistoryResult(None, COARSE, "", contract.name)
    return HistoryResult(verdict.finding.holds, verdict.explanation, "", contract.name)


def _reasons(found: FileHistory, verdict: Consistency) -> Proof:
    finding, places = verdict.finding, found.places(verdict.history.events)
    calls, order, wrong = (
        tuple(places[row] for row in rows) for rows in (finding.calls, finding.order, finding.wrong)
    )
    reasons = [
        reason.said(lambda row: f"line {found.recording.lines[places[row]]}")
        for reason in finding.reasons
    ]
    why = "\n".join(each[0].upper() + each[1:] for each in reasons)
    return Proof(why, calls, MinimalViolation(calls, order, wrong[-1], True, wrong))
