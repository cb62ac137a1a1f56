"""`HistoryResult`: the verdict on a history file, with the evidence for a violation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from happysim.histories.check.minimize import MinimalViolation
from happysim.histories.files import FileHistory


class Proof(NamedTuple):
    """The evidence that a history is invalid: an explanation (`why`), and the calls involved.

    `rows` are the indexes of those calls, for `--json`. `part` is a minimal violation to draw.
    """

    why: str
    rows: tuple[int, ...] = ()
    part: MinimalViolation | None = None


@dataclass
class HistoryResult:
    """The verdict on a history file. `holds` is None if it is unknown.

    Attributes:
        model: The name of the model, and `initial` its initial value as text, if it has one.
        history: The calls to draw. It is a function because most verdicts need none.
        prove: Finds the evidence for a violation, which can take longer than the verdict.
    """

    holds: bool | None
    text: str
    model: str
    contract: str = ""
    initial: str = ""
    history: Callable[[], FileHistory] | None = None
    prove: Callable[[], Proof] | None = None
    anomalies: tuple[str, ...] = ()
    notes: list[str] = field(default_factory=list)
