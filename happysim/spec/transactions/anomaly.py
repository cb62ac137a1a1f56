"""Isolation anomalies, under the names that the literature gives them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim.content.freeze import thaw

_SHOWN = 60  # characters of a value that a sentence shows

# Messages for the anomalies that need no cycle. {0} and {1} are transactions.
WORDS = {
    "internal inconsistency": "{0} read {key} = {value} after it had written {wrote} there",
    "unrepeatable read": "{0} read {key} = {before}, and later {value}, which it had not written",
    "future read": "{0} read {value} from {key} before it wrote that itself",
    "garbage read": "{0} read {value} from {key}, but no transaction wrote that; if it is the "
    "initial value, let a first transaction write it",
    "aborted read (G1a)": "{0} read {value} from {key}, but {1}, which wrote it, was aborted",
    "dirty update": "{0} appended {value} to {key} after a value of {1}, but {1} was aborted",
    "intermediate read (G1b)": "{0} read {value} from {key}, an intermediate state that {1} "
    "changed again before it committed",
    "duplicate element": "{0} read {key} = {found}, with {value} twice, which was appended once",
    "incompatible orders": "{0} read {key} = {value}, and {1} read {found}; neither is a prefix "
    "of the other",
}


@dataclass(frozen=True, slots=True)
class Anomaly:
    """One isolation anomaly.

    Attributes:
        name: Its name, such as "lost update (G-single)".
        transactions: The indexes in the history of the transactions that show it. In a cycle, each
            must precede the next, and the last must precede the first.
        explanation: What each of them observed.
    """

    name: str
    transactions: tuple[int, ...]
    explanation: str

    def __str__(self) -> str:
        return f"{self.name}: {self.explanation}"


def shown(content: Any) -> str:
    """Return a frozen value as short text. Of a long list, only the newest elements are shown."""
    if isinstance(content, list):
        items = [shown(each) for each in content]
        left_out = 0
        while len(items) - left_out > 1 and sum(map(len, items[left_out:])) > _SHOWN:
            left_out += 1
        return f"[{', '.join(['...', *items[left_out:]] if left_out else items)}]"
    text = repr(thaw(content))
    return text if len(text) <= _SHOWN else f"{text[:_SHOWN]}..."
