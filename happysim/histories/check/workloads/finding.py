"""The settings and the result of checking a workload."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from happysim.histories.recording import Recording, shown
from happysim.spec.linearizability.limits import Limits

_LISTED = 5


@dataclass(frozen=True)
class Settings:
    """The parameters of a Jepsen test that its history does not record.

    Attributes:
        no_stale_reads: Whether every read of a set must see all that was known before it began.
        total: The sum of all accounts of a bank, or the initial value of a counter.
        negative_balances: Whether accounts may be overdrawn.
    """

    limits: Limits = field(default_factory=Limits)
    no_stale_reads: bool = False
    total: Any = None
    negative_balances: bool = False


@dataclass(frozen=True)
class Finding:
    """The verdict on a workload. `holds` is None if it is unknown.

    Attributes:
        summary: The kind of violation, or the reason why the verdict is unknown.
        rows: The calls that prove a violation, with the offending one last.
        why: How these calls prove it.
    """

    holds: bool | None
    summary: str = ""
    rows: tuple[int, ...] = ()
    why: str = ""
    notes: tuple[str, ...] = ()


NOTHING_CHECKED = Finding(None, "no read succeeded, so nothing was checked")


def completed(found: Recording, kind: str) -> list[int]:
    """Return the rows of the successful calls of one kind, in order of completion."""
    rows = enumerate(zip(found.kinds, found.returned, strict=True))
    done = [row for row, (each, end) in rows if each == kind and end is not None]
    return sorted(done, key=found.returned.__getitem__)


def listed(values: Sequence[Any]) -> str:
    """Return the first few of `values` as text."""
    text = ", ".join(map(shown, values[:_LISTED]))
    return text + (f" and {len(values) - _LISTED:,} more" if len(values) > _LISTED else "")
