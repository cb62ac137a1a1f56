"""`happysim history check` for transactions: checks an isolation level."""

from __future__ import annotations

import argparse
from pathlib import Path

from rich.console import Console

from happysim.front.options import UsageError
from happysim.front.reporting.results import ResultStatus
from happysim.histories.calls.transactions import FileTransactions
from happysim.histories.recording import FileError
from happysim.spec.transactions.isolation import isolation
from happysim.spec.transactions.level import Order, level_of
from happysim.spec.transactions.transaction import APPEND, WRITE, names

# What `--model` calls transactions, with the operation that changes their keys.
TRANSACTIONS = {"append": APPEND, "rw": WRITE}
_SERIALIZABLE = "serializable"


def check_transactions(
    path: Path, found: FileTransactions, options: argparse.Namespace, console: Console
) -> int:
    """Print the verdict on a file; returns the exit code."""
    if options.html is not None:
        raise UsageError("--html draws calls of one object, and no transactions")
    if options.initial is not None:
        raise UsageError("--initial is for registers; let a first transaction write what was there")
    if options.seconds is not None or options.memory_mib is not None:
        raise UsageError("--seconds and --memory-mib are for calls of one object; take --budget")
    level = level_of(options.contract or _SERIALIZABLE)
    _check_model(options.model, found)
    budget = {} if options.budget is None else {"budget": options.budget}
    verdict = isolation(found.transactions, level.name, **budget)
    said, _, drawn = verdict.explanation.partition("\n")
    is_unknown = verdict.unknown
    if verdict.holds and found.is_coarse and level.order is not Order.NONE:
        is_unknown = True
        said = (
            "unknown: its times are whole seconds, and the verdict may depend on the order within "
            "them; save the times with their fractions"
        )
    clients = len({each.client for each in found.transactions})
    size = f"{counted(len(found.transactions), 'transaction')} of {counted(clients, 'client')}"
    console.out(f"{path}: {said} ({size})", highlight=False)
    if drawn:
        told = names(found.transactions)
        numbers = sorted({each for one in verdict.anomalies for each in one.transactions})
        places = ", ".join(f"{told[each]} on line {found.lines[each]}" for each in numbers)
        console.out(f"{drawn}\n{places}", highlight=False)
    return int(ResultStatus.UNDECIDED.value) if is_unknown else int(verdict.broken)


def counted(count: int, name: str) -> str:
    """So many things of a name."""
    return f"{count:,} {name}{'s' * (count != 1)}"


def _check_model(model: str | None, found: FileTransactions) -> None:
    """Raise where a file changes its keys in another way than the model that was named."""
    if model is None:
        return
    if model not in TRANSACTIONS:
        raise UsageError(
            f"--model {model}: the file has transactions; take {' or '.join(TRANSACTIONS)}, or none"
        )
    for line, each in zip(found.lines, found.transactions, strict=True):
        for name, kind in TRANSACTIONS.items():
            if name != model and any(operation[0] == kind for operation in each.operations):
                raise FileError.at(line, f"{kind!r} is none of {model}; take --model {name}")
