"""Histories of transactions as texts: `append x 1; r x 1 2; w y 3`."""

from __future__ import annotations

from random import Random
from typing import Any

from happysim import Transaction


def transactions(*texts: str) -> list[Transaction]:
    """Parse each of `texts` as a transaction of its own client: T1, T2 and so on.

    `r x 1 2` reads a list of two values and `r x` an empty one; `r x = 1` reads a register, and `r
    x =` one that was never written. A text that ends in `!` was aborted, one in `?` is unknown.
    """
    ends = {"!": "aborted", "?": "unknown"}
    return [
        Transaction(
            f"T{number}",
            [_operation(each.split()) for each in text.rstrip("!?").split(";")],
            status=ends.get(text[-1], "committed"),
        )
        for number, text in enumerate(texts, 1)
    ]


def _operation(words: list[str]) -> tuple[str, str, Any]:
    kind, key, *values = words
    if kind != "r":
        return kind, key, int(values[0])
    if values[:1] == ["="]:
        return kind, key, int(values[1]) if values[1:] else None
    return kind, key, [int(each) for each in values]


def served(count: int, kind: str) -> list[Transaction]:
    """Return `count` overlapping transactions of ten clients, as a serial store would run them."""
    random, store = Random(1), dict[int, Any]()
    history = []
    for number in range(count):
        operations = []
        for at in range(random.randint(1, 4)):
            key = number // 100 + random.randrange(3)
            if random.random() < 0.5:
                value = 4 * number + at
                store[key] = (*store.get(key, ()), value) if kind == "append" else value
                operations.append((kind, key, value))
            else:
                operations.append(("r", key, store.get(key)))
        began, ended = number - random.random() * 5, number + random.random() * 5
        history.append(Transaction(number % 10, operations, began, ended))
    return history
