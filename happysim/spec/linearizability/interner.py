"""Interns values as numbers. Two values share a number only if their types are equal too."""

from __future__ import annotations

from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw


class Interner:
    """A two-way table of values and their numbers. None, False and True are 0, 1 and 2."""

    def __init__(self) -> None:
        self.numbers: dict[Frozen, int] = {None: 0, freeze(False): 1, freeze(True): 2}
        self._in_order: list[Frozen] = []
        # By number: a value and its frozen form, if it was kept or has been requested.
        self._kept: dict[int, tuple[Any, Frozen]] = {}

    def keep(self, value: Any, content: Frozen) -> int:
        """Intern `value`, whose frozen form is `content`, and return its number."""
        number = self.numbers.setdefault(content, len(self.numbers))
        self._kept.setdefault(number, (value, content))
        return number

    def value(self, number: int) -> Any:
        """Return a value that has this `number`."""
        return self._of(number)[0]

    def content(self, number: int) -> Frozen:
        """Return the frozen form of the value that has this `number`."""
        return self._of(number)[1]

    def _of(self, number: int) -> tuple[Any, Frozen]:
        if number not in self._kept:
            if number >= len(self._in_order):
                self._in_order = [*self.numbers]
            self._kept[number] = thaw(self._in_order[number]), self._in_order[number]
        return self._kept[number]
