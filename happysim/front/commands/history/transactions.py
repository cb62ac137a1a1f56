"""`happysim history check` for transactions: checks an isolation level."""

from __future__ import annotations

import argparse
from functools import partial

from happysim.front.commands.history.result import HistoryResult, Proof
from happysim.front.options import UsageError
from happysim.histories.calls.transactions import FileTransactions, transactions_of
from happysim.histories.recording import FileError, Recording
from happysim.spec.linearizability.limits import Limits
from happysim.spec.transactions.isolation import Isolation, isolation
from happysim.spec.transactions.level import Order, bounds_of
from happysim.spec.transactions.transaction import APPEND, COMMITTED, WRITE, names
from happysim.worlds.client_history.events import HistoryError

# The values of `--model` for transactions, each with its write operation.
TRANSACTIONS = {"append": APPEND, "rw": WRITE}
_SERIALIZABLE = "serializable"
_COARSE = (
    "unknown: its times are whole seconds, and the verdict may depend on the order within them; "
    "record fractions of seconds"
)


def check_transactions(
    recording: Recording, options: argparse.Namespace, limits: Limits
) -> HistoryResult:
    """Check the transactions in `recording` against the isolation level of `--contract`."""
    if options.html is not None:
        raise UsageError("--html draws calls on one object; it cannot draw transactions")
    if options.initial is not None:
        raise UsageError(
            "--initial is for registers; pass --model registers, or let a first transaction write "
            "the initial values"
        )
    level, _, stronger = bounds_of(options.contract or _SERIALIZABLE)
    found = transactions_of(recording, limits)
    model = _model(options.model, found)
    if all(each.status != COMMITTED for each in found.transactions):
        return HistoryResult(None, "unknown: no transaction committed", model, level)
    budget = {} if options.budget is None else {"budget": options.budget}
    try:
        verdict = isolation(
            found.transactions,
            level,
            seconds=limits.seconds_left,
            memory_mib=limits.memory_mib,
            **budget,
        )
    except HistoryError as error:
        hint = "; --model registers allows repeated values and --initial" if model == "rw" else ""
        raise FileError(f"{error}{hint}") from None
    if verdict.holds and found.is_coarse and stronger.order is not Order.NONE:
        return HistoryResult(None, _COARSE, model, level)
    made = HistoryResult(
        verdict.holds or None, verdict.explanation.partition("\n")[0], model, level
    )
    if verdict.broken:
        made.holds, made.prove = False, partial(_proof, found, verdict)
        made.anomalies = tuple(each.name for each in verdict.anomalies)
    return made


def _proof(found: FileTransactions, verdict: Isolation) -> Proof:
    labels, drawn = names(found.transactions), verdict.explanation.partition("\n")[2]
    numbers = sorted({each for one in verdict.anomalies for each in one.transactions})
    places = ", ".join(f"{labels[each]} on line {found.lines[each]}" for each in numbers)
    return Proof(f"{drawn}\n{places}", tuple(found.rows[each] for each in numbers))


def _model(model: str | None, found: FileTransactions) -> str:
    """Return the name of the data model for the transactions `found`, such as "rw".

    That is `model`, the value of `--model`, or if None the one that their writes imply. Raises
    `FileError` if their writes do not fit `model`.
    """
    if model is not None and model not in TRANSACTIONS:
        raise UsageError(
            f"--model {model}: the file has transactions; "
            f"use {', '.join(TRANSACTIONS)} or registers"
        )
    used: dict[str, int] = {}
    for line, each in zip(found.lines, found.transactions, strict=True):
        for kind, _, _ in each.operations:
            used.setdefault(kind, line)
    present = [name for name, kind in TRANSACTIONS.items() if kind in used]
    for name in present:
        if model not in (None, name):
            kind = TRANSACTIONS[name]
            raise FileError.at(used[kind], f"the model {model} has no {kind!r}; use --model {name}")
    return model or " and ".join(present) or "rw"
