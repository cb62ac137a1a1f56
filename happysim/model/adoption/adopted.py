"""`adopt`: any object as a field of a node, such as the state machine of a sans-I/O library.

The field holds a proxy, which forwards each use to the object's state in `adopted_state.py`.
"""

from __future__ import annotations

import enum
import inspect
import math
import sys
from collections.abc import Callable, Iterator
from functools import cache, lru_cache, partial
from types import FunctionType, GeneratorType
from typing import Any, NamedTuple, TypeVar, overload

from happysim.content.freeze import Frozen, thaw
from happysim.content.snapshots.global_objects import Way
from happysim.content.snapshots.left_behind import Makers, left_behind
from happysim.content.snapshots.restoring import class_of
from happysim.content.snapshots.snapshot import Snapshot, saved_texts_of
from happysim.content.snapshots.tree import constants_in
from happysim.errors import ProtocolError
from happysim.model.adoption.adopted_operators import forwarding, proxy_class
from happysim.model.adoption.adopted_outside import (
    RANDOMNESS_ASSUMED,
    UNTRIED_DRAWS,
    Outside,
)
from happysim.model.adoption.adopted_sharing import (
    Sharing,
    note_left_behind,
    on_stack,
    unshared_globals,
)
from happysim.model.adoption.adopted_state import (
    ABSENT,
    OBSERVED,
    AdoptedState,
    call_method,
    snapshot_of,
)
from happysim.model.adoption.cached_methods import cached_method_doubts
from happysim.model.adoption.kept_orders import listed_orders
from happysim.model.latency import NS_PER_S
from happysim.model.node import Node
from happysim.model.site import OLD_STEPS
from happysim.sandbox.cpython import FIELD_ATOMS, dict_of
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.intercept import watch
from happysim.sandbox.type_calls import View

_T = TypeVar("_T")
_get_attribute = object.__getattribute__
_AT_START, _TIMED = Outside(), Outside(is_timed=True)
# Reports list the clock of an object as if it were an attribute with this path.
CLOCK_PATH = ".(clock)"
# Code compares these with `is`, which a proxy cannot answer. Fields can hold them as they are.
_SINGLETONS = (enum.Enum, bool, type(None))


def _member(kind: type, name: str) -> Any:
    """Return the member `name` of the class `kind` as it is stored, or `ABSENT`."""
    for base in kind.__mro__:
        if name in base.__dict__:
            return base.__dict__[name]
    return ABSENT


@lru_cache(maxsize=1024)
def _is_special(kind: type) -> bool:
    return kind is GeneratorType or hasattr(kind, "__get__")


class Adopted(View):
    """A proxy for an adopted object, which forwards its class, attributes, methods and operators.

    Each instance is of a subclass that `proxy_class` has made for the class of its object.
    """

    __slots__ = ("_happysim",)
    __hash__ = None  # type: ignore[assignment]
    _happysim: AdoptedState
    happysim_class: type

    def __new__(cls, snapshot: Snapshot, *outside: Any) -> Adopted:
        return object.__new__(_proxy_class(Adopted, class_of(snapshot.tree)))

    def __init__(self, snapshot: Snapshot, *outside: Any) -> None:
        _set_state(self, AdoptedState(snapshot, Outside(*outside)))

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        held = self._happysim
        return type(held.object) if held.is_live else self.happysim_class

    def __getattr__(self, name: str) -> Any:
        held = self._happysim
        kind: Any = self.happysim_class if held._object is ABSENT else type(held._object)
        member, is_ordinary = _member(kind, name), kind.__getattribute__ is _get_attribute
        is_stored = is_ordinary and (member is ABSENT or type(member) in FIELD_ATOMS)
        if is_stored and held._object is ABSENT and (found := held.atom(name)) is not ABSENT:
            return found
        made = held.current()
        # The usual cases first, because `getattr_static` is slow.
        found = dict_of(made).get(name, ABSENT)
        if found is ABSENT:
            if is_ordinary and type(member) is FunctionType:
                return partial(held.call, call_method, name)
        elif is_stored and not (callable(found) or _is_special(type(found))):  # type: ignore[arg-type]
            return held.checked_result(found)
        found = inspect.getattr_static(made, name, ABSENT)
        if found is ABSENT and name.startswith("__") and name.endswith("__"):
            raise AttributeError(name)
        is_computed = found is ABSENT or hasattr(type(found), "__get__")
        if is_computed and not callable(found) and not inspect.ismemberdescriptor(found):
            found = held.use(getattr, (name,), {})
        elif type(found := getattr(made, name)) is GeneratorType:
            found = held.use(getattr, (name,), {})  # A replay must find it too.
        is_method = inspect.isroutine(found) or type(found) is partial
        return partial(held.call, call_method, name) if is_method else held.checked_result(found)

    __setattr__ = forwarding(setattr)
    __delattr__ = forwarding(delattr)

    def __dir__(self) -> list[str]:
        return dir(self._happysim.object)

    def __eq__(self, other: object) -> bool:
        """Compare by the object's own `__eq__` if it has one, and otherwise by value."""
        held = self._happysim
        mine = held.current()
        theirs = other._happysim.current() if isinstance(other, Adopted) else other
        if type(mine).__eq__ is not object.__eq__ or type(mine) is not type(theirs):  # type: ignore[comparison-overlap]
            return bool(mine == theirs)
        if isinstance(other, Adopted):
            return held.now().has_content_of(other._happysim.now())
        return mine is other or held.now().has_content_of(
            Snapshot.of(other, is_own=True, interns=held.snapshot.interns, way=Way.METHOD)
        )

    def __repr__(self) -> str:
        """Show the object's state, because its class has no `__repr__` or one with an address."""
        return repr(self._happysim.now())

    def __reduce__(self) -> tuple[Any, ...]:
        return Adopted, (self._happysim.saved(), *self._happysim.outside)

    def __deepcopy__(self, memo: object) -> Adopted:
        return Adopted(self._happysim.now(), *self._happysim.outside)

    def __freeze__(self) -> Any:
        held = self._happysim
        # Defaults are omitted: saved traces and data folders hold the shorter forms.
        if held.outside == _AT_START:
            return held.saved()
        if held.outside == _TIMED:
            return held.saved(), "timed"
        if held.outside.orders:
            return held.saved(), *held.outside
        length = 4 if held.outside.is_timed else 3 if held.outside.seeded else 2
        return held.saved(), *held.outside[:length]

    @classmethod
    def __thaw__(cls, content: Any) -> Adopted:
        if type(content) is tuple:
            return Adopted(content[0], *_TIMED) if content[1] == "timed" else Adopted(*content)
        # `Adopted(content)`, inlined because each read of the field comes here.
        made: Adopted = object.__new__(_proxy_class(Adopted, class_of(content.tree)))
        _set_state(made, AdoptedState(content, _AT_START))
        return made

    @classmethod
    def happysim_parts(cls, frozen: Frozen) -> dict[str, str]:
        """Return the text of each attribute of the `frozen` object by its path, for reports."""
        held = cls.__thaw__(thaw(frozen))._happysim
        return saved_texts_of(held.snapshot) | cls.happysim_clock(frozen)

    @classmethod
    def happysim_clock(cls, frozen: Frozen) -> dict[str, str]:
        """Return that entry of `happysim_parts` which is the clock of the `frozen` object."""
        held = cls.__thaw__(thaw(frozen))._happysim
        return {CLOCK_PATH: repr(held.outside.now_ns / NS_PER_S)}

    def happysim_settled(self) -> Adopted:
        """Reset the object to a snapshot between a simulated node's handlers, as a search does."""
        self._happysim.settle()
        return self


_proxy_class = cache(proxy_class)
_set_state = vars(Adopted)["_happysim"].__set__


class Called(NamedTuple):
    """An object `after` a call, the call's `result`, and whether that `is_itself` the object."""

    after: Saved
    result: Any
    is_itself: bool = False


class Saved(NamedTuple):
    """An adopted object as an immutable, hashable value. Each call works on a copy of its own."""

    snapshot: Snapshot
    outside: Outside = Outside()

    @classmethod
    def of(cls, adopted: Adopted) -> Saved:
        """Return the current state of `adopted`."""
        return cls(adopted._happysim.now(), adopted._happysim.outside)

    @classmethod
    def made_by(cls, function: Callable[..., Any], *given: Any) -> Saved:
        """Return the object that `function(*given)` creates."""
        return cls.of(constructed(function, given, {}, is_value=True)[1])

    def adopted(self) -> Adopted:
        """Return a proxy for a copy, to store in a field."""
        return Adopted(self.snapshot, *self.outside)

    def copy(self) -> Any:
        """Return a plain copy of the object."""
        return AdoptedState(*self).object

    def read(self, function: Callable[..., _T]) -> _T:
        """Return `function(object)`, and discard any change to the object."""
        held = AdoptedState(*self, is_value=True)
        return held.run((held.object,), function, (), {})  # type: ignore[no-any-return]

    def after(self, seconds: int, function: Callable[..., Any], *given: Any) -> Called:
        """Call `function(object, *given)` on a copy, and return the new state and the result.

        The object's clock shows `seconds` during the call, and is then set back.
        """
        outside = self.outside._replace(now_ns=seconds * NS_PER_S)
        held = AdoptedState(self.snapshot, outside, is_value=True)
        result = held.run((held.object,), function, given, {})
        after = Saved(held.now(), held.outside._replace(now_ns=self.outside.now_ns))
        return Called(after, result, result is held.object)


def assumed_of(frozen: Frozen) -> Iterator[str]:
    """Yield a verdict's assumptions about the making of each adopted object in `frozen`.

    A random draw got one outcome instead of being explored, and a part of a global was copied.
    """
    if type(frozen) is Snapshot:
        yield from unshared_globals(frozen)
        yield from cached_method_doubts(frozen)
        yield from frozen.notes
    if type(frozen) is tuple and frozen:
        if frozen[0] is Adopted and (held := thaw(frozen)._happysim).outside.draws:
            yield RANDOMNESS_ASSUMED
            if held.outside.draws > held.snapshot.tokens:
                yield UNTRIED_DRAWS
        for part in frozen:
            yield from assumed_of(part)


class _Adopt:
    """Wrap any object so that a node can store it in a field, such as a sans-I/O state machine.

    - `adopt(object)` returns a proxy for a copy of the object. Use it as you would the object,
      except with `is` and `hash`. An enum member, a bool or None is returned as it is.
    - `adopt(Class, *arguments)` constructs the object. Use this form if `__init__` reads a clock,
      uses randomness or starts a generator. A factory function works too.
    - `adopt.call(field, function, *arguments)` returns `function(object, *arguments)`. Use it for
      calls on parts of the object that need its clock.
    - `adopt.advance(field, seconds)` advances the object's own clock, which otherwise stands still.
      In a world with `timing=`, the object reads its node's clock, unless its own is ahead.

    Two adopted objects are the same state if everything that they hold is equal. Equal copies of an
    immutable value, such as a frozen dataclass or a `UUID`, become one object, unless a method of
    the object or its parts, or a function that it names, compares variables with `is` or uses `id`.

    A crash restores the object as it was adopted, unless the field is `durable`. A draw from the
    `random` module with at most 64 outcomes is a nondeterministic choice. A larger draw has one
    fixed outcome, and in a second search three others, which makes the result a sample.

    An object that holds a generator or an opaque C object, such as a hash or a `re.Match`, is
    rebuilt by repeating its calls. Change it only through its methods, its attributes or
    `adopt.call`. Inside an installed library, `type(proxy)` is not the object's class.

    Fields are saved one by one, so an object that keeps a value from a field holds a copy. That
    follows changes in place, and the verdict warns if it cannot. These are copies without a
    warning: a part of the object that a handler stores in a field, a field that it assigns to a
    part, and a value from inside a field that only the node changes.

    Raises:
        FreezeError: If the object holds a socket, a file, a thread, the host, a node or another
            adopted object.
        ProtocolError: If the object has kept a mutable value from a field of its node, and later
            changes it. It holds a copy, so the field would miss the write.
    """

    @overload
    def __call__(self, target: Callable[..., _T], /, *arguments: Any, **keywords: Any) -> _T: ...

    @overload
    def __call__(self, target: _T, /) -> _T: ...

    def __call__(self, target: Any, /, *arguments: Any, **keywords: Any) -> Any:
        """Return a proxy for a copy of `target`, or for its result if it is a class or function."""
        watch()
        if isinstance(target, Adopted) and not (arguments or keywords):
            return target.__deepcopy__(None)
        makers = Makers.of_call(sys._getframe(1), target, on_stack(Node))
        if isinstance(target, type | partial) or inspect.isroutine(target):
            made, proxy = constructed(target, arguments, keywords, makers=makers)
            return made if isinstance(made, _SINGLETONS) else proxy
        if arguments or keywords:
            name = type(target).__name__
            raise ProtocolError(
                f"adopt: an existing {name} takes no arguments; write adopt(object), or "
                f"adopt({name}, *arguments)"
            )
        if isinstance(target, _SINGLETONS):
            return target
        parts: list[Any] = []
        snapshot = snapshot_of(target, tuple, parts)
        # The object itself is left out, because it is documented to be copied.
        copied = left_behind(snapshot.tree, snapshot.held, parts, makers)
        snapshot.left_behind = tuple(part for part in copied if part.value is not target)
        orders = () if OLD_STEPS.get() else listed_orders(snapshot, Snapshot(None))
        return _adopted(snapshot, Outside(orders=orders), parts, parts, target)

    def call(self, adopted: Any, function: Callable[..., _T], /, *given: Any, **named: Any) -> _T:
        """Return `function(object, ...)` for the object in `adopted`, run like its own methods."""
        if issubclass(type(adopted), enum.Enum):
            return function(adopted, *given, **named)
        return _held(adopted, "call").call(function, *given, **named)  # type: ignore[no-any-return]

    def advance(self, adopted: Any, seconds: float) -> None:
        """Advance the clock of the object in `adopted` by `seconds`."""
        held = _held(adopted, "advance")
        if not isinstance(seconds, int | float) or not 0 <= seconds < math.inf:
            raise ProtocolError(f"adopt.advance(..., {seconds!r}): give seconds, 0 or more")
        held.outside = held.outside._replace(now_ns=held.outside.now_ns + round(seconds * NS_PER_S))


def constructed(  # noqa: PLR0913 - each keyword is for one kind of caller
    function: Any,
    arguments: Any,
    keywords: Any,
    outside: Outside = _AT_START,
    is_value: bool = False,
    *,
    interns: bool = True,
    makers: Makers | None = None,
    pick_time: Callable[[], int] | None = None,
) -> tuple[Any, Adopted]:
    """Return the object that `function` creates, from the clock `outside`, and a copy's proxy.

    With the user's `makers`, the verdict names the globals of which the object has copies.
    For `pick_time`, see `AdoptedSandbox`.
    """
    rebind_from(function)
    maker = AdoptedState(Snapshot(None, aliases=None if interns else ()), outside, is_value)
    maker.pick_time = pick_time
    parts: list[Any] = []
    made = maker.run((), function, arguments, keywords)
    snapshot = snapshot_of(made, lambda: tuple(maker.calls), parts, interns, is_value)
    snapshot.tokens = maker.tokens
    snapshot.notes = maker.notes
    if makers is not None:
        snapshot.left_behind = left_behind(snapshot.tree, snapshot.held, parts, makers)
    proxy = _adopted(snapshot, maker.outside, parts, maker.arguments)
    proxy._happysim.has_read_clock = maker.has_read_clock
    if OBSERVED.by is not None:
        OBSERVED.by.continued(maker, proxy._happysim)
    return made, proxy


def _adopted(
    snapshot: Snapshot, outside: Outside, parts: list[Any], given: Any, source: Any = None
) -> Adopted:
    """Return the proxy for a new object. Those of its `parts` that were `given` may be shared.

    `source` is the object itself, if it was passed to `adopt`.
    """
    for code in constants_in(snapshot.tree):
        rebind_from(code)
    note_left_behind(snapshot)
    made = Adopted(snapshot, *outside)
    made._happysim._sharing = Sharing((), source, interns=snapshot.interns)
    made._happysim.sharing.copied_from(parts, given)
    return made


def _held(adopted: Any, function: str) -> AdoptedState:
    if not isinstance(adopted, Adopted):
        raise ProtocolError(
            f"adopt.{function}: expected the result of adopt(...), got a {type(adopted).__name__}"
        )
    return adopted._happysim


adopt = _Adopt()
