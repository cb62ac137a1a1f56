"""`adopt`: any object as a field of a node, such as the state machine of a sans-I/O library.

Between handlers the object is a snapshot, and the next handler that uses it gets a copy. An object
that holds a generator, or an opaque C object, cannot be copied. It is rebuilt by replaying its
calls, so all calls are recorded.
"""

from __future__ import annotations

import inspect
import math
import operator
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple, TypeVar, overload

from happysim.content.freeze import Frozen, thaw
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.text import Texts
from happysim.content.snapshots.tree import constants_in
from happysim.errors import DeterminismError, FreezeError, ProtocolError
from happysim.model.adopted_outside import RANDOMNESS_ASSUMED, AdoptedSandbox, Outside
from happysim.model.latency import NS_PER_S
from happysim.sandbox.cpython import EXACT_ATOMS
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.intercept import sandboxed, watch

_T = TypeVar("_T")
_ABSENT: Any = object()
_BY_CALL = (
    "use its methods, or adopt.call(object, function). A generator that a method returns must be "
    "consumed inside such a call: adopt.call(object, lambda each: list(each.method()))"
)


class _Call(NamedTuple):
    """A recorded call on an adopted object, which can be replayed to rebuild that object.

    `given` holds the function and its arguments, or is None if they cannot be copied. `outside` is
    the virtual clock and randomness before the call, and `drawn` has its random draws.
    """

    given: Snapshot | None
    outside: Outside
    drawn: tuple[int, ...]
    has_raised: bool

    def repeat(self, *target: Any) -> Any:
        assert self.given is not None
        function, arguments, keywords = self.given.copy()
        sandbox = AdoptedSandbox(self.outside, repeated=self.drawn)
        with suppress(*[Exception] * self.has_raised):
            return sandboxed(sandbox, partial(function, *target, *arguments, **keywords))


class _AdoptedState:
    """An adopted object: a snapshot and, once it is used, a live copy with its recent calls."""

    def __init__(self, snapshot: Snapshot, outside: Outside) -> None:
        self.snapshot, self.outside = snapshot, outside
        self.calls: list[_Call] = []
        self._object = _ABSENT

    @property
    def object(self) -> Any:
        if self._object is _ABSENT:
            self._object = self._replayed() if self.snapshot.uncopied else self.snapshot.copy()
        return self._object

    def _replayed(self) -> Any:
        origin, *calls = self.snapshot.history
        made = origin.repeat() if isinstance(origin, _Call) else origin.copy()
        for each in calls:
            each.repeat(made)
        found = Snapshot.of(made, is_own=True).tree
        if found != self.snapshot.tree:
            was, now = Texts(self.snapshot.tree).by_path, Texts(found).by_path
            path = next((each for each in was if was[each] != now.get(each)), "")
            raise DeterminismError(
                f"{_why_replayed(made, self.snapshot)}; but after the replay self{path} is "
                f"{now.get(path, 'unset'):.60}, not {was[path]:.60}. To change it, {_BY_CALL}"
            )
        return made

    def run(self, target: tuple[Any, ...], function: Any, arguments: Any, keywords: Any) -> Any:
        """Call `function` with the object's virtual clock and randomness, and record the call.

        `target` holds the object, as the first argument. It is empty if the call creates it.
        """
        given = None
        with suppress(FreezeError):  # `now` reports this if the call has to be replayed.
            given = Snapshot.of((function, arguments, keywords), leaves=(Snapshot,))
        given = None if given is None or given.uncopied else given
        around, has_raised = AdoptedSandbox(self.outside, "" if target else given), True
        try:
            result = sandboxed(around, partial(function, *target, *arguments, **keywords))
            has_raised = False
        finally:
            self.calls.append(_Call(given, self.outside, tuple(around.drawn), has_raised))
            self.outside = around.outside
        return result

    def call(self, function: Any, /, *arguments: Any, **keywords: Any) -> Any:
        return self.checked_result(self.run((self.object,), function, arguments, keywords))

    def checked_result(self, value: Any) -> Any:
        """Return `value`, a result that the adopted object hands to a handler.

        Raises `ProtocolError` if it is opaque, because changes to it could not be recorded.
        """
        may_be_opaque = self.snapshot.is_opaque or self.calls
        if may_be_opaque and _is_opaque(value) and (now := self.now()).is_opaque:
            raise ProtocolError(
                f"{_why_replayed(self.object, now)}; changes to the {type(value).__name__} that "
                "it returned would be lost. Make them all inside one adopt.call(object, "
                "function) that returns plain data"
            )
        return value

    def now(self) -> Snapshot:
        """Return a snapshot of the object's current state."""
        if self._object is _ABSENT:
            return self.snapshot
        return _snapshot(self._object, (*(self.snapshot.history or [self.snapshot]), *self.calls))

    def settle(self) -> None:
        self.snapshot, self.calls = self.now(), []
        if not self.snapshot.uncopied:
            self._object = _ABSENT


def _is_opaque(value: Any) -> bool:
    with suppress(FreezeError):  # If the object holds it, it is rejected after the handler.
        return type(value) not in EXACT_ATOMS and Snapshot.of(value).is_opaque
    return False


def _snapshot(made: Any, history: tuple[Any, ...]) -> Snapshot:
    found = Snapshot.of(made, history, is_own=True)
    if found.uncopied and not history:
        raise FreezeError(
            f"{_why_replayed(made, found)}, including its constructor: write "
            f"adopt({type(made).__name__}, *arguments), or adopt(function) with a factory function"
        )
    if found.uncopied and any(type(each) is _Call and each.given is None for each in history):
        raise FreezeError(
            f"{_why_replayed(made, found)}; but one call had an argument that cannot be saved, "
            "such as the host or the node. Pass plain data, and send what the call returns"
        )
    return found


def _why_replayed(made: Any, snapshot: Snapshot) -> str:
    return (
        f"the adopted {type(made).__name__} holds a {snapshot.uncopied}, which cannot be copied, "
        "so it is rebuilt by replaying its calls"
    )


def _method(target: Any, name: str, /, *arguments: Any, **keywords: Any) -> Any:
    return getattr(target, name)(*arguments, **keywords)


def _forwarding(function: Callable[..., Any]) -> Any:
    return lambda self, /, *given, **named: self._happysim.call(function, *given, **named)


class Adopted:
    """A proxy for an adopted object, which forwards attributes, methods and items."""

    __slots__ = ("_happysim",)
    __hash__ = None  # type: ignore[assignment]
    _happysim: _AdoptedState

    def __init__(self, snapshot: Snapshot, *outside: Any) -> None:
        object.__setattr__(self, "_happysim", _AdoptedState(snapshot, Outside(*outside)))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") and name.endswith("__"):
            raise AttributeError(name)
        held = self._happysim
        found = inspect.getattr_static(held.object, name, _ABSENT)
        is_computed = found is _ABSENT or hasattr(type(found), "__get__")
        if is_computed and not callable(found) and not inspect.ismemberdescriptor(found):
            found = held.run((held.object,), getattr, (name,), {})
        else:
            found = getattr(held.object, name)
        is_method = inspect.isroutine(found)
        return partial(held.call, _method, name) if is_method else held.checked_result(found)

    __setattr__ = _forwarding(setattr)
    __delattr__ = _forwarding(delattr)
    __call__ = _forwarding(operator.call)
    __getitem__ = _forwarding(operator.getitem)
    __setitem__ = _forwarding(operator.setitem)
    __delitem__ = _forwarding(operator.delitem)
    __contains__ = _forwarding(operator.contains)
    __len__ = _forwarding(len)
    __bool__ = _forwarding(bool)
    __next__ = _forwarding(next)

    def __iter__(self) -> Any:
        held = self._happysim
        return self if isinstance(held.object, Iterator) else iter(held.call(list))

    def __eq__(self, other: object) -> bool:
        """Compare by the object's own `__eq__` if it has one, and otherwise by value."""
        mine = self._happysim
        if not isinstance(other, Adopted):
            return bool(mine.object == other)
        if type(mine.object).__eq__ is object.__eq__:  # type: ignore[comparison-overlap]
            return mine.now() == other._happysim.now()
        return bool(mine.object == other._happysim.object)

    def __repr__(self) -> str:
        return repr(self._happysim.now())

    def __reduce__(self) -> tuple[Any, ...]:
        return Adopted, (self._happysim.now(), *self._happysim.outside)

    def __deepcopy__(self, memo: object) -> Adopted:
        return self.__thaw__(self.__freeze__())

    def __freeze__(self) -> Any:
        held = self._happysim
        # Defaults are omitted: saved traces and data folders hold the shorter forms.
        outside = held.outside if held.outside.seeded else held.outside[:2]
        return (held.now(), *outside) if any(outside) else held.now()

    @classmethod
    def __thaw__(cls, content: Any) -> Adopted:
        return cls(*content) if type(content) is tuple else cls(content)

    @classmethod
    def happysim_parts(cls, frozen: Frozen) -> dict[str, str]:
        """Return the text of each attribute of the `frozen` object by its path, for reports."""
        held = cls.__thaw__(thaw(frozen))._happysim
        clock = {".(clock)": repr(held.outside.now_ns / NS_PER_S)}
        return Texts(held.snapshot.tree).by_path | clock

    def happysim_settled(self) -> Adopted:
        """Reset the object to a snapshot between a simulated node's handlers, as a search does."""
        self._happysim.settle()
        return self


class Saved(NamedTuple):
    """An adopted object as an immutable, hashable value. Each call works on a copy of its own."""

    snapshot: Snapshot
    outside: Outside = Outside()

    @classmethod
    def of(cls, adopted: Adopted) -> Saved:
        """Return the current state of `adopted`."""
        return cls(adopted._happysim.now(), adopted._happysim.outside)

    def adopted(self) -> Adopted:
        """Return a proxy for a copy, to store in a field."""
        return Adopted(self.snapshot, *self.outside)

    def copy(self) -> Any:
        """Return a plain copy of the object."""
        return _AdoptedState(*self).object

    def read(self, function: Callable[..., _T]) -> _T:
        """Return `function(object)`, and discard any change to the object."""
        held = _AdoptedState(*self)
        return held.run((held.object,), function, (), {})  # type: ignore[no-any-return]

    def after(self, seconds: int, function: Callable[..., _T], *given: Any) -> tuple[Saved, _T]:
        """Call `function(object, *given)` on a copy, and return the new state and the result.

        The object's clock shows `seconds` during the call, and is then set back.
        """
        held = _AdoptedState(self.snapshot, self.outside._replace(now_ns=seconds * NS_PER_S))
        result = held.run((held.object,), function, given, {})
        return Saved(held.now(), held.outside._replace(now_ns=self.outside.now_ns)), result


def assumed_of(frozen: Frozen) -> Iterator[str]:
    """Yield a verdict's assumption for each adopted object in `frozen` that fixed a random draw.

    Such a draw got one outcome instead of being explored.
    """
    if type(frozen) is tuple and frozen:
        if frozen[0] is Adopted and thaw(frozen)._happysim.outside.draws:
            yield RANDOMNESS_ASSUMED
        for part in frozen:
            yield from assumed_of(part)


class _Adopt:
    """Wrap any object so that a node can store it in a field, such as a sans-I/O state machine.

    - `adopt(object)` returns a proxy for a copy of the object. Use its attributes, methods and
      items as usual.
    - `adopt(Class, *arguments)` constructs the object. Use this form if `__init__` reads a clock,
      uses randomness or starts a generator. A factory function works too.
    - `adopt.call(field, function, *arguments)` returns `function(object, *arguments)`. Use it for
      `isinstance`, and for calls on parts of the object that need its clock.
    - `adopt.advance(field, seconds)` advances the object's own clock, which otherwise stands still.

    Two adopted objects are the same state if everything that they hold is equal. A crash restores
    the object as it was adopted, unless the field is `durable`. A draw from the `random` module
    with at most 64 outcomes is a nondeterministic choice. A larger draw has one fixed outcome, and
    the verdict says so.

    Raises:
        FreezeError: If the object holds a socket, a file, a thread, the host, a node or another
            adopted object.
    """

    @overload
    def __call__(self, target: Callable[..., _T], /, *arguments: Any, **keywords: Any) -> _T: ...

    @overload
    def __call__(self, target: _T, /) -> _T: ...

    def __call__(self, target: Any, /, *arguments: Any, **keywords: Any) -> Any:
        """Return a proxy for a copy of `target`, or for its result if it is a class or function."""
        watch()
        if isinstance(target, type | partial) or inspect.isroutine(target):
            rebind_from(target)
            maker = _AdoptedState(Snapshot(None), Outside())
            made = maker.run((), target, arguments, keywords)
            return _adopted(_snapshot(made, tuple(maker.calls)), maker.outside)
        if arguments or keywords:
            name = type(target).__name__
            raise ProtocolError(
                f"adopt: an existing {name} takes no arguments; write adopt(object), or "
                f"adopt({name}, *arguments)"
            )
        if isinstance(target, Adopted):
            return target.__deepcopy__(None)
        return _adopted(_snapshot(target, ()), Outside())

    def call(self, adopted: Any, function: Callable[..., _T], /, *given: Any, **named: Any) -> _T:
        """Return `function(object, ...)` for the object in `adopted`, run like its own methods."""
        return _held(adopted, "call").call(function, *given, **named)  # type: ignore[no-any-return]

    def advance(self, adopted: Any, seconds: float) -> None:
        """Advance the clock of the object in `adopted` by `seconds`."""
        held = _held(adopted, "advance")
        if not isinstance(seconds, int | float) or not 0 <= seconds < math.inf:
            raise ProtocolError(f"adopt.advance(..., {seconds!r}): give seconds, 0 or more")
        held.outside = held.outside._replace(now_ns=held.outside.now_ns + round(seconds * NS_PER_S))


def _adopted(snapshot: Snapshot, outside: Outside) -> Adopted:
    for code in constants_in(snapshot.tree):
        rebind_from(code)
    return Adopted(snapshot, *outside)


def _held(adopted: Any, function: str) -> _AdoptedState:
    if not isinstance(adopted, Adopted):
        raise ProtocolError(
            f"adopt.{function}: expected the result of adopt(...), got a {type(adopted).__name__}"
        )
    return adopted._happysim


adopt = _Adopt()
