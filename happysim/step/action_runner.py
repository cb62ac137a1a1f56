"""The inner loop of `field_steps.py`: runs an action once for each combination of its choices.

`ActionRunner` specifies the native class of the same name.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeVar

from happysim.content.codec import native_part
from happysim.content.value_table import ValueTable
from happysim.errors import NothingToChoose
from happysim.model.host import listed
from happysim.step.tracked_node import TrackedField, fields_of

_T = TypeVar("_T")


class ActionRunner:
    """Runs an action for each combination of its `choose` results, and logs the fields it reads.

    Attributes:
        state: The current value of each field, as its number in the `ValueTable`.
        reads: Receives the index and the value number of each field that is read.
        is_void: Set if a run must be discarded, because an ordinary node could behave differently.
    """

    def __init__(self, values: ValueTable, columns: dict[str, int]) -> None:
        self._values, self._columns = values, columns
        self.state: tuple[int, ...] = ()
        self.reads: dict[int, int] = {}
        self.is_void = False
        # For each choice of the current run: the indexes of its remaining options, with the current
        # one last.
        self._pending: list[list[int]] = []
        self._at = 0

    def field(self, name: str, column: int) -> object:
        """Return a descriptor that loads the field `name`, at index `column`, and logs the read."""
        return TrackedField(self, self._values.value, name, column)

    def choose(self, options: Iterable[_T]) -> _T:
        """Implement `Host.choose`: return the one of `options` that the current run explores."""
        indexed, pending = listed(options), self._pending
        if self._at == len(pending):
            places = self._values.distinct(indexed)
            if not places:
                raise NothingToChoose
            pending.append(places)
        self._at += 1
        return indexed[pending[self._at - 1][-1]]

    def outcomes(
        self,
        tracked: type,
        name: str,
        host: object,
        rows: Iterable[Sequence[Any]],
        check_end: Callable[[dict[str, Any], Any], None],
    ) -> list[list[int]]:
        """Call the action `name` for each distinct argument list in `rows` and `choose` result.

        Each call gets a new node of the class `tracked`. Return, for each, the indexes of the
        changed fields, each followed by its new value's number. `check_end` gets the fields and the
        result of a call that returned something, or that accessed its node as a whole.
        """
        values, pending, outcomes = self._values, self._pending, []
        pending.clear()
        for row in dict.fromkeys([values.number(tuple(each)) for each in rows]):
            while True:
                node: Any = object.__new__(tracked)
                self._at = 0
                try:
                    result = getattr(node, name)(host, *values.value(row))
                except NothingToChoose:
                    pass
                else:
                    fields = fields_of(node)
                    if result is not None or "name" in fields:
                        check_end(fields, result)
                    outcomes.append(values.changes(fields, self._columns, self.reads))
                while pending and len(pending[-1]) == 1:
                    pending.pop()
                if not pending:
                    break
                pending[-1].pop()
        return outcomes


def action_runner(values: ValueTable, columns: dict[str, int]) -> ActionRunner:
    """Return an `ActionRunner`: the Rust one if the table `values` is implemented in Rust.

    `columns` maps field names to indexes.
    """
    if isinstance(values, ValueTable):
        return ActionRunner(values, columns)
    runner: ActionRunner = native_part("ActionRunner")(values, columns, listed, NothingToChoose)
    return runner
