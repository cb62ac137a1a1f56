"""An enabled choice in a global state of programs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple


class Option(NamedTuple):
    """A choice: its text in a trace, and the method of `Transition` that applies it.

    The first of the method's `arguments` is its subject: an event, a program or a partition's side.
    """

    text: str
    method: Callable[..., None]
    arguments: tuple[Any, ...] = ()

    @property
    def is_of_event(self) -> bool:
        """True if the `subject` is the index of an event in the state's timeline."""
        return bool(self.arguments) and type(self.arguments[0]) is int

    @property
    def subject(self) -> Any:
        """The first argument, or None."""
        return self.arguments[0] if self.arguments else None
