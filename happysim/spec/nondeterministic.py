"""Objects that allow several results, or several next states, of one operation.

Such a model is determinized by the subset construction: the new state is the set of possible
states, and each operation carries the result that it returned.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, thaw
from happysim.spec.objects import ObjectError, SequentialObject, WrappedObject
from happysim.worlds.client_history.events import Events


class NondeterministicObject(SequentialObject):
    """A sequential specification in which an operation can have several outcomes.

    An example is a pool that hands out any of its items. Set `initial`, and implement `outcomes`
    instead of `apply`. Of the optional methods of `SequentialObject`, only `key` is used.
    """

    @abstractmethod
    def outcomes(self, state: Any, operation: Any) -> Iterable[tuple[Any, Any]]:
        """Yield each allowed pair of next state and result. Yield none if `operation` blocks."""

    def states_after(self, state: Any, operation: Any, result: Any) -> Iterable[Any]:
        """Return the states that can follow `state` if `operation` returned `result`.

        Override this if there are too many results to list, such as any larger number. `outcomes`
        is then used only for calls without a response.
        """
        wanted = freeze(result)
        return [thaw(after) for after, gave in _outcomes(self, state, operation) if gave == wanted]

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        """Raise `ObjectError`, because there is no single outcome."""
        raise ObjectError(f"{type(self).__name__} allows several results; use its outcomes()")


def _outcomes(
    object: NondeterministicObject, state: Any, operation: Any
) -> list[tuple[Frozen, Frozen]]:
    """Return the outcomes, freezing each at once because the next may mutate the same state."""
    given, made = object.outcomes(state, operation), []
    for each in given if isinstance(given, Iterable) else [given]:
        if not isinstance(each, tuple) or len(each) != 2:
            raise ObjectError(
                f"{type(object).__name__}.outcomes() gave {each!r:.60} for {operation!r:.60}; "
                "give each next state with its result: `yield state, result`"
            )
        made.append((freeze(each[0], "the state"), freeze(each[1])))
    return made


@dataclass(frozen=True)
class Answered:
    """An operation paired with its observed result. `is_done` is false if it never returned."""

    operation: Any
    is_done: bool
    result: Any

    def __repr__(self) -> str:
        return repr(self.operation)


@dataclass(frozen=True)
class _OneOf:
    values: tuple[Any, ...]

    def __repr__(self) -> str:
        return " or ".join(map(repr, self.values)) or "not that"


def _one_of(contents: Iterable[Frozen]) -> _OneOf:
    return _OneOf(tuple(map(thaw, sorted({*contents}, key=describe))))


class Subsets(WrappedObject):
    """The subset construction of a nondeterministic model: its state is a set of possible states.

    Its operations are `Answered`, so that each result can narrow that set.
    """

    def __init__(self, object: NondeterministicObject) -> None:
        self.wrapped, self.initial = object, _OneOf((object.initial,))
        self._lists_results = type(object).states_after is NondeterministicObject.states_after

    def key(self, operation: Any) -> Hashable:
        return self.wrapped.key(operation.operation)  # type: ignore[no-any-return]

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        states, asked = [*map(freeze, state.values)], operation.operation
        if operation.is_done:
            after = [each for before in states for each in self._after(before, operation)]
            if after:
                return _one_of(after), operation.result
            if not self._lists_results:
                return state, _OneOf(())
        made = [each for before in states for each in _outcomes(self.wrapped, thaw(before), asked)]
        if operation.is_done or not made:
            return state, _one_of(result for _, result in made)
        return _one_of(following for following, _ in made), None

    def _after(self, state: Frozen, call: Answered) -> list[Frozen]:
        given = self.wrapped.states_after(thaw(state), call.operation, call.result)
        if not isinstance(given, Iterable) or isinstance(given, str):
            raise ObjectError(
                f"{type(self.wrapped).__name__}.states_after() returned {given!r:.60} for "
                f"{call!r:.60}; return a list of states, an empty one if the result is wrong"
            )
        return [freeze(each, "the state") for each in given]


def determinized(events: Events, object: SequentialObject) -> tuple[Events, SequentialObject]:
    """Return equivalent events and a model in which each operation has one outcome per state."""
    if not isinstance(object, NondeterministicObject):
        return events, object
    done = [end is not None for end in events.returned]
    operations, known = [*map(Answered, events.operations, done, events.results)], dict[Any, Any]()
    frozen = zip(events.operation_contents, done, events.result_contents, strict=True)
    contents = [known.setdefault(each, each) for each in frozen]
    return events._replace(operations=operations, operation_contents=contents), Subsets(object)
