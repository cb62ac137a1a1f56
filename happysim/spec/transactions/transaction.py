"""One transaction as its client observed it: the input of the isolation checker."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen, freeze
from happysim.worlds.client_history.events import HistoryError

COMMITTED, ABORTED, UNKNOWN = "committed", "aborted", "unknown"
# Jepsen's words for the same.
OUTCOMES = {"ok": COMMITTED, "fail": ABORTED, "info": UNKNOWN}
_STATUS = OUTCOMES | {each: each for each in (COMMITTED, ABORTED, UNKNOWN)}
APPEND, READ, WRITE = "append", "r", "w"
_KINDS = (APPEND, READ, WRITE)
_EXAMPLE = '("append", "x", 1), ("r", "x", [1]) or ("w", "y", 2)'
_PLAIN = {int, str}


class Transaction(NamedTuple):
    """One transaction as its client observed it.

    Attributes:
        client: The client that ran it.
        operations: Its operations in order. `("append", key, value)` appends to the list under a
            key, `("w", key, value)` replaces its value, and `("r", key, found)` is a read with its
            result. A key is either appended to or written, never both. A key that was never
            changed is read as None or as an empty list.
        invoked: The start time, in any unit of a clock that all transactions share, or None. Only
            the levels that depend on real time need it.
        returned: The end time, or None.
        status: "committed", "aborted" (it had no effect) or "unknown" (it may take effect at any
            time, and its reads are ignored); or Jepsen's "ok", "fail" and "info". By default it is
            unknown if the transaction was invoked and has not returned, and otherwise committed.
    """

    client: Any
    operations: Sequence[tuple[str, Any, Any]]
    invoked: float | None = None
    returned: float | None = None
    status: str | None = None


def checked(transactions: Iterable[Any]) -> list[Transaction]:
    """Validate `transactions` and fill in each status. May raise `HistoryError`."""
    return [_checked(each, number) for number, each in enumerate(transactions)]


def _checked(given: Any, number: int) -> Transaction:
    try:
        made = given if type(given) is Transaction else Transaction(*given)
    except TypeError:
        raise HistoryError(
            f"transaction {number}: {given!r:.80} is not a transaction; write "
            'Transaction(client, [("r", "x", [1]), ("append", "x", 2)], invoked, returned, status)'
        ) from None
    client, operations, invoked, returned, said = made
    if said is None:
        status = UNKNOWN if returned is None and invoked is not None else COMMITTED
    elif said in _STATUS:
        status = _STATUS[said]
    else:
        raise HistoryError(
            f"transaction {number}: {said!r} is not a status; write one of {', '.join(_STATUS)}"
        )
    for time in (invoked, returned):
        if time is not None and not (isinstance(time, int | float) and not math.isnan(time)):
            raise HistoryError(f"transaction {number}: {time!r:.40} is not a time; write a number")
    if returned is not None and (invoked is None or returned < invoked):
        raise HistoryError(
            f"transaction {number} returned at {returned} and was invoked at {invoked}; give both "
            "times from one clock, or neither"
        )
    for each in operations if isinstance(operations, Sequence) else (operations,):
        if not isinstance(each, Sequence) or len(each) != 3 or each[0] not in _KINDS:
            raise HistoryError(
                f"transaction {number}: {each!r:.80} is not an operation; write {_EXAMPLE}"
            )
    # An indeterminate transaction may take effect after its timeout, so it has no end time.
    return Transaction(
        client, operations, invoked, returned if status == COMMITTED else None, status
    )


def content(value: Any) -> Frozen:
    """Return the canonical form of `value`, in which 1 is neither True nor 1.0."""
    return value if type(value) in _PLAIN else freeze(value)


def contents(values: Iterable[Any]) -> list[Frozen]:
    """Return the canonical form of each of `values`."""
    found = list(values)
    return found if _PLAIN.issuperset(map(type, found)) else [content(each) for each in found]


def names(transactions: Sequence[Transaction]) -> list[str]:
    """Name each transaction: `c1[0]` is the first that client c1 invoked, and so on."""
    numbers: dict[str, int] = {}
    found = [""] * len(transactions)
    invoked = [-math.inf if each.invoked is None else each.invoked for each in transactions]
    for at in sorted(range(len(transactions)), key=invoked.__getitem__):
        client = str(transactions[at].client)
        numbers[client] = number = numbers.get(client, -1) + 1
        found[at] = f"{client}[{number}]"
    return found
