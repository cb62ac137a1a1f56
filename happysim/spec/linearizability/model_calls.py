"""Calls a sequential specification safely, and checks that it is a pure function.

`apply` may change its state in place, because each call gets its own copy. State kept in the object
or in a global is detected by repeating earlier calls.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.spec.nondeterministic import Subsets
from happysim.spec.objects import ObjectError, SequentialObject, answer, kind_of


class Answer(NamedTuple):
    """The outcome of one model call: the next state and the result, as values and frozen."""

    state: Any
    result: Any
    state_content: Frozen
    result_content: Frozen


class ModelCalls:
    """Applies operations to the model `object`, and raises `ObjectError` if it is not pure."""

    def __init__(self, object: SequentialObject) -> None:
        self.object = object
        # Built-in models are known to be pure, and are called most often.
        self._is_ours = kind_of(object).__module__.startswith("happysim.")
        self._asked: list[tuple[Frozen, Any, Answer]] = []

    def ask(self, state: Any, content: Frozen, operation: Any) -> Answer:
        """Apply `operation` to `state`, whose frozen form is `content`."""
        if self._is_ours:
            return self._ask(state, operation)
        made = self._ask(thaw(content), operation)
        self._asked.append((content, operation, made))
        self._ask_again((len(self._asked) - 1) // 2)
        return made

    def _ask(self, state: Any, operation: Any) -> Answer:
        value, result = answer(self.object, state, operation)
        return Answer(value, result, freeze(value, "the state"), freeze(result))

    def _ask_again(self, number: int) -> None:
        """Repeat the earlier call `number`. Raises `ObjectError` if its answer differs."""
        content, operation, before = self._asked[number]
        now = self._ask(thaw(content), operation)
        if now[2:] != before[2:]:
            method = "outcomes" if isinstance(self.object, Subsets) else "apply"
            raise ObjectError(
                f"{kind_of(self.object).__name__}.{method}() gives {_shown(before)} for "
                f"{operation!r:.60} in state {thaw(content)!r:.60}, and {_shown(now)} when asked "
                "again; it must depend on the state and the operation only, so keep all data in "
                "the state that it returns"
            )


def _shown(made: Answer) -> str:
    return f"{thaw(made.result_content)!r:.60} (then {thaw(made.state_content)!r:.60})"
