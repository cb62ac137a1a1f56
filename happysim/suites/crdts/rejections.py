"""The exceptions with which a CRDT's updates are skipped, each of which a verdict shows."""

from __future__ import annotations

from collections.abc import MutableMapping
from pathlib import Path
from traceback import walk_tb
from typing import NamedTuple

from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.suites.crdts.executions import Step


class Origin(NamedTuple):
    """Identifies an exception: the index of its `update`, its class's name, and its line."""

    update: int
    kind: str
    place: str

    @classmethod
    def of(cls, update: int, error: BaseException) -> Origin:
        """Return the origin of `error`, which the update function number `update` has raised."""
        return cls(update, type(error).__name__, _place_of(error))


def _place_of(error: BaseException) -> str:
    """Return the user's line that led to `error`, and the line of another file that raised it."""
    last_lines: dict[str, str] = {}
    raised = ""
    for frame, line in walk_tb(error.__traceback__):
        file = frame.f_code.co_filename
        owner = owner_of_file(file)
        if owner not in (Owner.ENGINE, Owner.PYTHON):
            raised = f"{Path(file).name}, line {line}"
        if owner is Owner.USER:
            last_lines[file] = raised
    # The outermost file, because a library that is not installed looks like the user's code.
    own = next(iter(last_lines.values()), raised)
    if own == raised:
        return own
    return f"{own}, from {raised}"


class Rejection(NamedTuple):
    """The first exception of one `Origin`.

    Attributes:
        message: Its text.
        steps: An execution that ends with it, or nothing if it states a known precondition.
    """

    message: str
    steps: tuple[Step, ...] = ()


Rejections = dict[Origin, Rejection]


def add_precondition(
    rejections: MutableMapping[Origin, Rejection], update: int, error: BaseException
) -> None:
    """Record in `rejections` that `error` has stated a precondition of that `update`."""
    rejections.setdefault(Origin.of(update, error), Rejection(str(error)))
