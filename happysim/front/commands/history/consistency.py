"""`happysim history check --contract`: sequential consistency and session guarantees."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import NamedTuple

from happysim.front.options import UsageError
from happysim.histories.check.minimize import WrongPart
from happysim.histories.check.verdict import COARSE, limits_for
from happysim.histories.files import FileHistory
from happysim.histories.recording import FileError
from happysim.spec.contracts.consistency import consistency
from happysim.spec.contracts.contract import contract_of
from happysim.spec.objects import SequentialObject
from happysim.worlds.events import HistoryError


class Judged(NamedTuple):
    """The verdict on a file; where it is broken, what to draw and what to say below that."""

    holds: bool | None
    text: str
    part: WrongPart | None = None
    why: str = ""


def judge_contract(
    path: Path, found: FileHistory, object: SequentialObject, options: argparse.Namespace
) -> Judged:
    """Judge the calls of a file by the contract of the options."""
    try:
        contract = contract_of(options.contract)
    except HistoryError as error:
        raise UsageError(f"--contract: {path} has no transactions, and {error}") from None
    for call in found.recording.calls:
        if not call.has_client:
            raise FileError(
                f"{path}, line {call.line}: the call has no client, which {contract.name} cannot "
                "do without; name it in a column 'client'"
            )
    limits = limits_for(found, options.budget, options.seconds, options.memory_mib)
    try:
        verdict = consistency(found.history, object, contract.name, **limits)
    except HistoryError as error:
        raise FileError(f"{path}: {error}") from None
    if verdict.holds and found.recording.is_coarse:
        orders = (found.one_by_one(backwards=each) for each in (False, True))
        if not all(consistency(each, object, contract.name, **limits).holds for each in orders):
            return Judged(None, COARSE)
    finding = verdict.finding
    if not verdict.broken:
        return Judged(finding.holds, verdict.explanation)
    places = found.places(verdict.history.events)
    calls, order, wrong = (
        tuple(places[row] for row in rows) for rows in (finding.calls, finding.order, finding.wrong)
    )
    reasons = [
        reason.said(lambda row: f"line {found.recording.calls[places[row]].line}")
        for reason in finding.reasons
    ]
    why = "\n".join(each[0].upper() + each[1:] for each in reasons)
    part = WrongPart(calls, order, wrong[-1], True, wrong)
    return Judged(False, contract.verdict(False), part, why)
