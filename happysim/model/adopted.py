"""`adopt`: any object as a field of a node, such as the state machine of a sans-I/O library.

Between handlers the object is a snapshot, and the next handler that uses it gets a copy. An object
that holds a generator, or an opaque C object, cannot be copied. It is rebuilt by replaying its
calls, so all calls are recorded.
"""

from __future__ import annotations

import enum
import inspect
import math
import threading
from collections.abc import Callable, Generator, Iterator
from contextlib import nullcontext, suppress
from functools import cache, lru_cache, partial
from types import FunctionType, GeneratorType
from typing import Any, NamedTuple, Protocol, TypeVar, overload

from happysim.content.freeze import Frozen, thaw
from happysim.content.snapshots.restoring import class_of
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.text import Texts
from happysim.content.snapshots.tree import BOOL, INSTANCE, constants_in
from happysim.errors import DeterminismError, FreezeError, ProtocolError
from happysim.model.adopted_operators import forwarding, proxy_class
from happysim.model.adopted_outside import RANDOMNESS_ASSUMED, AdoptedSandbox, Outside
from happysim.model.adopted_sharing import Sharing, parts_of
from happysim.model.connected_calls import fired
from happysim.model.latency import NS_PER_S
from happysim.sandbox.cpython import EXACT_ATOMS, FIELD_ATOMS, dict_of
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import sandboxed, watch
from happysim.sandbox.real_files import CHECKED
from happysim.sandbox.type_calls import View

_T = TypeVar("_T")
_ABSENT: Any = object()
_LEAVES = (Snapshot,)
_get_attribute = object.__getattribute__
_AT_START, _TIMED = Outside(), Outside(is_timed=True)
# Reports list the clock of an object as if it were an attribute with this path.
CLOCK_PATH = ".(clock)"
# Code compares these with `is`, which a proxy cannot answer. Fields can hold them as they are.
_SINGLETONS = (enum.Enum, bool, type(None))


class CallObserver(Protocol):
    """Sees the calls on adopted objects. Each object is identified by its `_AdoptedState`."""

    def call(self, held: Any, function: Any, /, *arguments: Any, **keywords: Any) -> Any:
        """Return `function(*arguments, **keywords)`, which uses or creates the object `held`."""

    def continued(self, maker: Any, held: Any) -> None:
        """Note that the object which was created as `maker` is `held` from now on."""


class _Observed(threading.local):
    by: CallObserver | None = None


OBSERVED = _Observed()


class _Call(NamedTuple):
    """A recorded call on an adopted object, which can be replayed to rebuild that object.

    `given` holds the function and its arguments, or is None if they cannot be copied. If they are
    immutable, it is their tuple until `_recorded` is called. `outside` is the virtual clock and
    randomness before the call, `drawn` has its random draws, and `readings` its host's clocks.
    """

    given: Any
    outside: Outside
    drawn: tuple[int, ...]
    has_raised: bool
    readings: tuple[tuple[str, int], ...] = ()

    def repeat(self, *target: Any) -> Any:
        assert self.given is not None
        function, arguments, keywords = _recorded(self).given.copy()
        sandbox = AdoptedSandbox(self.outside, repeated=self.drawn, readings=self.readings)
        with suppress(Exception, GeneratorExit) if self.has_raised else nullcontext():
            return sandboxed(sandbox, partial(function, *target, *arguments, **keywords))


class _Resumption(NamedTuple):
    """A recorded `call` on a generator, which was the result of the call `back` places earlier."""

    call: _Call
    back: int


def _recorded(call: Any) -> Any:
    """Return the `_Call` or `_Resumption` `call` with a snapshot of what it was given."""
    if type(call) is _Resumption:
        return call._replace(call=_recorded(call.call))
    if type(call.given) is tuple:
        return call._replace(given=Snapshot.of(call.given, leaves=_LEAVES))
    return call


def repeat_calls(calls: list[Any], made: Any) -> None:
    """Replay the recorded `calls` on the object `made`."""
    generators: list[Any] = []
    for each in calls:
        is_resumed = type(each) is _Resumption
        result = each.call.repeat(generators[-each.back]) if is_resumed else each.repeat(made)
        generators.append(result if type(result) is GeneratorType else None)


class _AdoptedState:
    """An adopted object: a snapshot and, once it is used, a live copy with its recent calls."""

    # The objects in the arguments of the last call, or None if they could not be inspected.
    arguments: list[Any] | None = None
    # Whether it has read its own clock, and not that of a host.
    has_read_clock = False
    _object = _ABSENT
    _sharing: Sharing | None = None

    def __init__(self, snapshot: Snapshot, outside: Outside, is_value: bool = False) -> None:
        # A value, such as a replica's state machine, never reads the clock of a host. The
        # arguments of its calls do not change afterwards.
        self.snapshot, self.outside, self._is_value = snapshot, outside, is_value
        self.calls: list[Any] = []
        if CHECKED.has_copies:  # Their finalizers must not run when the user's code drops a node.
            FINALIZERS.anchor(self)
        # The results that must not be opaque, if the calls turn out to have made the object so.
        self._results: list[Any] = []

    @property
    def sharing(self) -> Sharing:
        if self._sharing is None:
            self._sharing = Sharing(self.snapshot.shared)
        return self._sharing

    @property
    def object(self) -> Any:
        if self._object is _ABSENT:
            self._object = self._replayed() if self.snapshot.uncopied else self.snapshot.copy()
        return self._object

    @property
    def is_live(self) -> bool:
        return self._object is not _ABSENT

    @property
    def may_share(self) -> bool:
        """Whether the object may hold a copy of a value in a field of its node."""
        return bool(self.snapshot.shared) or (self._sharing is not None and self._sharing.is_active)

    def parts(self) -> list[Any]:
        """Return the objects in the live copy, if there is one."""
        return parts_of(self._object) if self.is_live else []

    def _replayed(self) -> Any:
        origin, *calls = self.snapshot.history
        made = origin.repeat() if isinstance(origin, _Call) else origin.copy()
        repeat_calls(calls, made)
        found = Snapshot.of(made, is_own=True).tree
        if found != self.snapshot.tree:
            was, now = Texts(self.snapshot.tree).by_path, Texts(found).by_path
            path = next((each for each in was if was[each] != now.get(each)), "")
            raise DeterminismError(
                f"{_why_replayed(made, self.snapshot)}; but after the replay self{path} is "
                f"{now.get(path, 'unset'):.60}, not {was[path]:.60}. To change it, use its "
                "methods, or adopt.call(object, function)"
            )
        return made

    def run(
        self,
        target: tuple[Any, ...],
        function: Any,
        arguments: Any,
        keywords: Any,
        host: Any = None,
    ) -> Any:
        """Call `function` with the object's virtual clock and randomness, and record the call.

        `target` holds the object, as the first argument. It is empty if the call creates it.
        Passing the handler's `host` saves a search of the stack.
        """
        given: Any = None
        is_fixed = function is _method or function is getattr
        is_fixed = is_fixed and not keywords and FIELD_ATOMS.issuperset(map(type, arguments))
        if target and (is_fixed or function is fired or self._is_value):
            given, self.arguments = (function, arguments, keywords), []
        else:
            parts: list[Any] = []
            try:
                given = Snapshot.of((function, arguments, keywords), leaves=_LEAVES, parts=parts)
                self.arguments = [it for it in parts if it is not keywords]
                given = None if given.uncopied else given
            except FreezeError:  # `now` reports this if the call has to be replayed.
                self.arguments = None
        seed, has_raised = "" if target else given, True
        around = AdoptedSandbox(self.outside, seed, None, () if self._is_value else None)
        around.target = target
        if host is not None:
            around._host = host
        try:
            call = function if OBSERVED.by is None else partial(OBSERVED.by.call, self, function)
            call = partial(call, **keywords) if keywords else call
            result = sandboxed(around, call, *target, *arguments)
            has_raised = False
        finally:
            made = given, self.outside, tuple(around.drawn), has_raised, (*around.readings.items(),)
            self.calls.append(tuple.__new__(_Call, made))
            self.outside = around.outside
            self.has_read_clock |= around.has_read_clock
            if around.rejected is not None:
                raise around.rejected
        return result

    def current(self) -> Any:
        """Return the live copy, with the current values of the fields that it shares."""
        if (made := self._object) is _ABSENT:
            made = self.object
        if self._sharing is not None or self.snapshot.shared:
            self.sharing.attach(made)
            self.sharing.refresh(made, bool(self.snapshot.uncopied))
        return made

    def use(self, function: Any, arguments: Any, keywords: Any) -> Any:
        """Run `function` on the object for user code, and watch what it shares with its node."""
        try:
            result = self.run((self.current(),), function, arguments, keywords)
        finally:
            if self.arguments != []:  # None is not empty, but unknown.
                self.sharing.receive(self.arguments)
        if self._sharing is not None:
            self._sharing.check(self._object)
        return result

    def call(self, function: Any, /, *arguments: Any, **keywords: Any) -> Any:
        return self.checked_result(self.use(function, arguments, keywords))

    def checked_result(self, value: Any) -> Any:
        """Return `value`, a result that the adopted object hands to a handler.

        Raises `ProtocolError` if it is opaque, because changes to it could not be recorded.
        """
        if type(value) is GeneratorType:
            return _ReturnedGenerator(self, value)
        if type(value) in FIELD_ATOMS:
            return value
        if self.snapshot.is_opaque:
            if _is_opaque(value) and (now := self.now()).is_opaque:
                raise _lost_changes(self.object, now, value)
        elif self.calls:
            self._results.append(value)
        return value

    def now(self, parts: list[Any] | None = None) -> Snapshot:
        """Return a snapshot of the object's current state, and append its objects to `parts`."""
        if self._object is _ABSENT:
            return self.snapshot.sharing(())
        found = _snapshot(self._object, self._history, parts)
        for value in filter(_is_opaque, self._results if found.is_opaque else ()):
            raise _lost_changes(self._object, found, value)
        return found

    def _history(self) -> tuple[Any, ...]:
        earlier = self.snapshot.history or [self.snapshot.sharing(())]
        return *earlier, *map(_recorded, self.calls)

    def atom(self, name: str) -> Any:
        """Return the attribute `name` from the snapshot, if it is an atom there and up to date.

        Otherwise return `_ABSENT`. An object that is only read in this way is never copied.
        """
        root = self.snapshot.tree
        is_plain = type(root) is tuple and root[0] == INSTANCE
        if not is_plain or name not in (names := root[2::2]) or self.may_share:
            return _ABSENT
        part = root[3 + 2 * names.index(name)]
        if type(part) is tuple and part[0] == BOOL:
            part = bool(part[1])
        return part if type(part) in FIELD_ATOMS else _ABSENT

    def saved(self) -> Snapshot:
        """Return a snapshot that also says which parts are shared with the node."""
        if not self.may_share:
            return self.now()
        parts: list[Any] | None = None
        if self.is_live:
            parts = []
            self.sharing.attach(self._object)
        return self.now(parts).sharing(self.sharing.shared(self._object, parts))

    def settle(self) -> None:
        self.snapshot, self.calls, self.arguments = self.saved(), [], None
        self._results, self._sharing = [], None
        if not self.snapshot.uncopied:
            self._object = _ABSENT


class _ReturnedGenerator(Generator[Any, Any, Any]):
    """The `generator` that the last call on the object `held` has returned. Each step is a call."""

    def __init__(self, held: _AdoptedState, generator: Any) -> None:
        self._held, self._generator, self._made_by = held, generator, len(held.calls) - 1

    def send(self, value: Any, /) -> Any:
        return self._step("send", value)

    def throw(self, error: Any, /, *rest: Any) -> Any:
        return self._step("throw", error, *rest)

    def _step(self, *call: Any) -> Any:
        held = self._held
        try:
            item = held.run((self._generator,), _method, call, {})
        finally:
            held.calls[-1] = _Resumption(held.calls[-1], len(held.calls) - 1 - self._made_by)
        held.sharing.receive(held.arguments)
        held.sharing.check(held.object)
        return held.checked_result(item)


def _is_opaque(value: Any) -> bool:
    with suppress(FreezeError):  # If the object holds it, it is rejected after the handler.
        return type(value) not in EXACT_ATOMS and Snapshot.of(value).is_opaque
    return False


def _lost_changes(made: Any, now: Snapshot, result: Any) -> ProtocolError:
    return ProtocolError(
        f"{_why_replayed(made, now)}; changes to the {type(result).__name__} that it returned "
        "would be lost. Make them all inside one adopt.call(object, function) that returns plain "
        "data"
    )


def _snapshot(made: Any, calls_of: Callable[[], Any], parts: list[Any] | None) -> Snapshot:
    """Take a snapshot of `made`. If it cannot be copied, `calls_of()` gives its history."""
    found = Snapshot.of(made, is_own=True, parts=parts)
    if not found.uncopied:
        return found
    history = calls_of()
    if not history:
        raise FreezeError(
            f"{_why_replayed(made, found)}, including its constructor: write "
            f"adopt({type(made).__name__}, *arguments), or adopt(function) with a factory function"
        )
    calls = (each.call if type(each) is _Resumption else each for each in history)
    if any(type(each) is _Call and each.given is None for each in calls):
        raise FreezeError(
            f"{_why_replayed(made, found)}; but one call had an argument that cannot be saved, "
            "such as the host or the node. Pass plain data, and send what the call returns"
        )
    return Snapshot(found.tree, found.uncopied, found.is_opaque, history)


def _why_replayed(made: Any, snapshot: Snapshot) -> str:
    return (
        f"the adopted {type(made).__name__} holds a {snapshot.uncopied}, which cannot be copied, "
        "so it is rebuilt by replaying its calls"
    )


def _method(target: Any, name: str, /, *arguments: Any, **keywords: Any) -> Any:
    return getattr(target, name)(*arguments, **keywords)


def _member(kind: type, name: str) -> Any:
    """Return the member `name` of the class `kind` as it is stored, or `_ABSENT`."""
    for base in kind.__mro__:
        if name in base.__dict__:
            return base.__dict__[name]
    return _ABSENT


@lru_cache(maxsize=1024)
def _is_special(kind: type) -> bool:
    return kind is GeneratorType or hasattr(kind, "__get__")


class Adopted(View):
    """A proxy for an adopted object, which forwards its class, attributes, methods and operators.

    Each instance is of a subclass that `proxy_class` has made for the class of its object.
    """

    __slots__ = ("_happysim",)
    __hash__ = None  # type: ignore[assignment]
    _happysim: _AdoptedState
    happysim_class: type

    def __new__(cls, snapshot: Snapshot, *outside: Any) -> Adopted:
        return object.__new__(_proxy_class(Adopted, class_of(snapshot.tree)))

    def __init__(self, snapshot: Snapshot, *outside: Any) -> None:
        _set_state(self, _AdoptedState(snapshot, Outside(*outside)))

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        held = self._happysim
        return type(held.object) if held.is_live else self.happysim_class

    def __getattr__(self, name: str) -> Any:
        held = self._happysim
        kind: Any = self.happysim_class if held._object is _ABSENT else type(held._object)
        member, is_ordinary = _member(kind, name), kind.__getattribute__ is _get_attribute
        is_stored = is_ordinary and (member is _ABSENT or type(member) in FIELD_ATOMS)
        if is_stored and held._object is _ABSENT and (found := held.atom(name)) is not _ABSENT:
            return found
        made = held.current()
        # The usual cases first, because `getattr_static` is slow.
        found = dict_of(made).get(name, _ABSENT)
        if found is _ABSENT:
            if is_ordinary and type(member) is FunctionType:
                return partial(held.call, _method, name)
        elif is_stored and not (callable(found) or _is_special(type(found))):  # type: ignore[arg-type]
            return held.checked_result(found)
        found = inspect.getattr_static(made, name, _ABSENT)
        if found is _ABSENT and name.startswith("__") and name.endswith("__"):
            raise AttributeError(name)
        is_computed = found is _ABSENT or hasattr(type(found), "__get__")
        if is_computed and not callable(found) and not inspect.ismemberdescriptor(found):
            found = held.use(getattr, (name,), {})
        elif type(found := getattr(made, name)) is GeneratorType:
            found = held.use(getattr, (name,), {})  # A replay must find it too.
        is_method = inspect.isroutine(found) or type(found) is partial
        return partial(held.call, _method, name) if is_method else held.checked_result(found)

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
            return held.now() == other._happysim.now()
        return mine is other or held.now() == Snapshot.of(other, is_own=True)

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
        length = 4 if held.outside.is_timed else 3 if held.outside.seeded else 2
        return held.saved(), *held.outside[:length]

    @classmethod
    def __thaw__(cls, content: Any) -> Adopted:
        if type(content) is tuple:
            return Adopted(content[0], *_TIMED) if content[1] == "timed" else Adopted(*content)
        # `Adopted(content)`, inlined because each read of the field comes here.
        made: Adopted = object.__new__(_proxy_class(Adopted, class_of(content.tree)))
        _set_state(made, _AdoptedState(content, _AT_START))
        return made

    @classmethod
    def happysim_parts(cls, frozen: Frozen) -> dict[str, str]:
        """Return the text of each attribute of the `frozen` object by its path, for reports."""
        held = cls.__thaw__(thaw(frozen))._happysim
        clock = {CLOCK_PATH: repr(held.outside.now_ns / NS_PER_S)}
        return Texts(held.snapshot.tree).by_path | clock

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
        return _AdoptedState(*self).object

    def read(self, function: Callable[..., _T]) -> _T:
        """Return `function(object)`, and discard any change to the object."""
        held = _AdoptedState(*self, is_value=True)
        return held.run((held.object,), function, (), {})  # type: ignore[no-any-return]

    def after(self, seconds: int, function: Callable[..., Any], *given: Any) -> Called:
        """Call `function(object, *given)` on a copy, and return the new state and the result.

        The object's clock shows `seconds` during the call, and is then set back.
        """
        outside = self.outside._replace(now_ns=seconds * NS_PER_S)
        held = _AdoptedState(self.snapshot, outside, is_value=True)
        result = held.run((held.object,), function, given, {})
        after = Saved(held.now(), held.outside._replace(now_ns=self.outside.now_ns))
        return Called(after, result, result is held.object)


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
    the object or its parts compares variables with `is`, or uses `id`.

    A crash restores the object as it was adopted, unless the field is `durable`. A draw from the
    `random` module with at most 64 outcomes is a nondeterministic choice. A larger draw has one
    fixed outcome, and the verdict says so.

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
        if isinstance(target, type | partial) or inspect.isroutine(target):
            made, proxy = constructed(target, arguments, keywords)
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
        return _adopted(_snapshot(target, tuple, parts), Outside(), parts, parts, target)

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


def constructed(
    function: Any,
    arguments: Any,
    keywords: Any,
    outside: Outside = _AT_START,
    is_value: bool = False,
) -> tuple[Any, Adopted]:
    """Return the object that `function` creates, from the clock `outside`, and a copy's proxy."""
    rebind_from(function)
    maker, parts = _AdoptedState(Snapshot(None), outside, is_value), list[Any]()
    made = maker.run((), function, arguments, keywords)
    snapshot = _snapshot(made, lambda: tuple(maker.calls), parts)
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
    made = Adopted(snapshot, *outside)
    made._happysim._sharing = Sharing((), source)
    made._happysim.sharing.copied_from(parts, given)
    return made


def _held(adopted: Any, function: str) -> _AdoptedState:
    if not isinstance(adopted, Adopted):
        raise ProtocolError(
            f"adopt.{function}: expected the result of adopt(...), got a {type(adopted).__name__}"
        )
    return adopted._happysim


adopt = _Adopt()
