"""Jepsen's bank: transfers keep the total of all accounts, and no balance is negative.

A history does not record its test's accounts or total. The accounts are those of the first read
and of the transfers. Unless the total is given, it is the one that most reads show.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction
from typing import Any

from happysim.content.plain_text import count_of
from happysim.histories.check.workloads.finding import (
    NOTHING_CHECKED,
    Finding,
    Settings,
    completed,
    listed,
)
from happysim.histories.fields.edn_types import MapValue
from happysim.histories.recording import FileError, Recording, shown


def check_bank(found: Recording, settings: Settings) -> Finding:
    """Check that each successful read has the right accounts and total, and no overdraft."""
    reads = {row: _balances(found, row) for row in settings.limits.each(completed(found, "read"))}
    if not reads:
        return NOTHING_CHECKED
    wrong = _malformed(found, reads) or _wrong_total(found, reads, settings.total)
    if wrong is not None:
        return wrong
    overdrawn = [row for row, each in reads.items() if min(each.values(), default=0) < 0]
    if not overdrawn or settings.negative_balances:
        return Finding(True)
    account, balance = min(reads[overdrawn[0]].items(), key=lambda pair: pair[1])
    why = f"The read on line {found.lines[overdrawn[0]]} shows {balance} in account {account}."
    summary = f"negative balance in {count_of(len(overdrawn), 'read')}"
    note = "all totals are right; --negative-balances allows overdrafts"
    return Finding(False, summary, (overdrawn[0],), why, (note,))


def _balances(found: Recording, read: int) -> dict[str, Any]:
    """Return the balances that the call in row `read` returned, by account.

    Accounts are compared as text, because JSON keys are.
    """
    result = found.results[read]
    if result is not None and not isinstance(result, MapValue | tuple):
        raise FileError.at(
            found.lines[read], f"a read of a bank returned {shown(result)}, not a map of balances"
        )
    pairs = result if isinstance(result, MapValue) else enumerate(result or ())
    made = {str(account): balance for account, balance in pairs}
    for account, balance in made.items():
        if balance is not None and type(balance) not in (int, float, Decimal, Fraction):
            raise FileError.at(
                found.lines[read],
                f"the balance of account {shown(account)} is {shown(balance)}, not a number"
                + ("; --values loose reads numbers in quotes" if isinstance(balance, str) else ""),
            )
    return made


def _is_amount(value: Any) -> bool:
    return type(value) is int or (
        isinstance(value, float | Decimal | Fraction) and abs(float(value)) < float("inf")
    )


def _malformed(found: Recording, reads: dict[int, dict[str, Any]]) -> Finding | None:
    """Return a violation for the first read with an unknown account or a non-numeric balance."""
    accounts = set(next(iter(reads.values())))
    for kind, value in zip(found.kinds, found.values, strict=True):
        if kind == "transfer" and isinstance(value, MapValue):
            accounts.update(str(each) for name, each in value if str(name) in ("from", "to"))
    for row, balances in reads.items():
        start = f"The read on line {found.lines[row]}"
        if extra := [each for each in balances if each not in accounts]:
            why = (
                f"{start} has the account {listed(extra)}, unlike the first read and all transfers."
            )
            return Finding(False, "unexpected account", (row,), why)
        for account, balance in balances.items():
            if not _is_amount(balance):
                why = f"{start} shows {shown(balance)} in account {account}."
                return Finding(False, "missing balance", (row,), why)
    return None


def _wrong_total(found: Recording, reads: dict[int, dict[str, Any]], given: Any) -> Finding | None:
    totals = {row: sum(map(_exact, each.values())) for row, each in reads.items()}
    total = Counter(totals.values()).most_common(1)[0][0] if given is None else _exact(given)
    wrong = [row for row, each in totals.items() if each != total]
    if not wrong:
        return None
    row = wrong[0]
    why = f"The balances on line {found.lines[row]} add up to {_shown(totals[row])}"
    made = Finding(False, f"wrong total in {count_of(len(wrong), 'read')}", (row,))
    if given is not None:
        return replace(made, why=f"{why}, not {given}.")
    other = min((each for each in totals if totals[each] == total), key=lambda at: abs(at - row))
    why += f", but those on line {found.lines[other]} to {_shown(total)}."
    return replace(made, rows=(other, row), why=why)


def _exact(amount: Any) -> int | Fraction:
    """Convert `amount` to an exact number from its decimal digits, so that 0.1 + 0.2 is 0.3."""
    return amount if type(amount) is int else Fraction(str(amount))


def _shown(total: int | Fraction) -> int | float:
    return int(total) if total.denominator == 1 else float(total)
