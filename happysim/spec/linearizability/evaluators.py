"""Evaluates operations for the search, calling the specification once per state and operation.

Registers and map keys hold a single value, so their operations are built-in steps (`calls.py`).
Only appending calls Python.
"""

from __future__ import annotations

from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.spec.linearizability import calls as search
from happysim.spec.linearizability.calls import Step
from happysim.spec.linearizability.interner import Interner
from happysim.spec.linearizability.model_calls import ModelCalls
from happysim.spec.objects import (
    Append,
    Cas,
    CasRegister,
    Delete,
    Get,
    KeyValue,
    ObjectError,
    Put,
    PutIf,
    Read,
    Register,
    SequentialObject,
    Write,
    joined,
    may_grow,
)

# For each model: the opcode of each operation, and the indexes of a and b in its frozen form.
_REGISTER: dict[object, Step] = {Read: (search.READ, 0, 0), Write: (search.WRITE, 1, 0)}
STEPS: dict[type, dict[object, Step]] = {
    Register: _REGISTER,
    CasRegister: {**_REGISTER, Cas: (search.CAS, 1, 2)},
    KeyValue: {
        Get: (search.READ, 0, 0),
        Put: (search.WRITE, 2, 0),
        Append: (search.APPEND, 0, 0),
        Delete: (search.WRITE, 0, 0),
        PutIf: (search.CAS_BLIND, 2, 3),
    },
}


class ModelEvaluator:
    """Applies a user's model for the search, on numbered states and operations, with a cache.

    `operations` maps numbers to one key's operations. `calls` has its (operation, result) pairs.
    """

    def __init__(
        self,
        object: SequentialObject,
        contents: Interner,
        operations: dict[int, Any],
        calls: list[tuple[Any, Any]],
    ) -> None:
        self.object, self.contents = object, contents
        self.operations, self.calls = operations, calls
        self.can_rule_out = type(object).unreachable is not SequentialObject.unreachable
        self.initial = contents.keep(object.initial, freeze(object.initial, "the state"))
        self._asked = ModelCalls(object)
        self._answers: dict[tuple[int, int], tuple[int, int]] = {}

    def ask(self, state: int, operation: int) -> tuple[int, int]:
        """Return the next state and the result of `operation` in `state`."""
        known = self._answers.get((state, operation))
        if known is None:
            contents = self.contents
            made = self._asked.ask(
                contents.value(state), contents.content(state), self.operations[operation]
            )
            after = contents.keep(made.state, made.state_content)
            known = after, contents.keep(made.result, made.result_content)
            self._answers[state, operation] = known
        return known

    def rules_out(self, state: int, call: int, others: list[int]) -> bool:
        """Return whether `call` can never return its recorded result, starting from `state`.

        Any of the operations `others` may run before it. This asks the model's `unreachable`.
        """
        given = [self.operations[other] for other in others]
        return bool(self.object.unreachable(self.contents.value(state), *self.calls[call], given))

    def grows(self, value: int, into: int) -> bool:
        """Never called, because only built-in models have the APPEND opcode."""
        raise NotImplementedError

    def refuse_observer(self, state: int, call: int) -> None:
        """Raise `ObjectError` because `call` is declared read-only, but changes `state`."""
        operation, result = self.calls[call]
        value, _ = self.object.apply(self.contents.value(state), operation)
        raise ObjectError(
            f"{type(self.object).__name__}.observes() is true for {operation!r} -> {result!r}, but "
            f"that changes {self.contents.value(state)!r} to {value!r}; return False for this call"
        )

    def shown(self, state: int) -> Any:
        """Return `state` as a value to show in an explanation."""
        return self.contents.value(state)


class ValueEvaluator:
    """The search's evaluator for a built-in register, or one `key` of a built-in map.

    `operations` are the distinct operations on that key, in frozen form.
    """

    can_rule_out = True

    def __init__(
        self, object: SequentialObject, contents: Interner, operations: list[Frozen], key: Any
    ) -> None:
        self.object, self.contents, self.key = object, contents, key
        self._operations = operations
        first = object.default if isinstance(object, KeyValue) else object.initial
        self.initial = contents.keep(first, freeze(first, "the state"))

    def ask(self, state: int, operation: int) -> tuple[int, int]:
        """Return the next state and the result of the append `operation`."""
        tail = thaw(self._operations[operation][2])  # type: ignore[index]
        value = joined(self.contents.value(state), tail, self.key)
        return self.contents.keep(value, freeze(value, "the state")), search.NONE

    def texts(self) -> tuple[list[Frozen], list[Frozen]]:
        """Return the interned values and the operations, frozen, for the native search.

        If the values are strings, that search performs appends itself, and interns each result by
        calling `learn`.
        """
        return [*self.contents.numbers], self._operations

    def learn(self, text: str) -> int:
        """Intern the string `text`, and return its number."""
        return self.contents.keep(text, text)

    def grows(self, value: int, into: int) -> bool:
        """Return whether appends could turn `value` into `into`, both given by number."""
        return may_grow(self.contents.value(value), self.contents.value(into))

    def rules_out(self, state: int, call: int, others: list[int]) -> bool:
        """Never called, because the search knows the effect of each built-in opcode."""
        raise NotImplementedError

    def refuse_observer(self, state: int, call: int) -> None:
        """Never called, because built-in reads change nothing."""
        raise NotImplementedError

    def shown(self, state: int) -> Any:
        """Return `state` as a value to show in an explanation."""
        if not isinstance(self.object, KeyValue):
            return self.contents.value(state)
        first = state == self.initial
        return () if first else ((self.key, self.contents.value(state)),)
