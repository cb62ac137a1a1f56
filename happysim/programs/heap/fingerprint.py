"""State fingerprints: a hash of every object reachable from a program's tasks.

Suspended frames are included, with their locals and evaluation stacks. An object that cannot be
hashed by value raises `Opaque`, and the state is then identified by its input history.

`kernel/native/src/content_walk.rs` implements the core of `HeapEncoder` and `_NATIVE_RULES` too.
"""

from __future__ import annotations

import asyncio
import contextvars
import enum
import functools
import gc
import logging
import sys
import types
import warnings
import weakref
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from hashlib import blake2b
from typing import Any, NamedTuple, TypeVar

from happysim.content.codec import native_part
from happysim.programs.heap.addresses import without_addresses
from happysim.sandbox.cpython import ATOMS, base_in_c, dict_of, slots_of, suspended_state

# These are hashed by their name alone.
_NAMED = (
    type,
    types.ModuleType,
    types.CodeType,
    types.WrapperDescriptorType,
    types.MethodDescriptorType,
    logging.Logger,
    contextvars.ContextVar,
)
_SKIPPED = (
    asyncio.AbstractEventLoop,
    logging.Handler,
)
# Objects written in C whose referents are their whole state.
_TRANSPARENT = frozenset(
    {
        "_asyncio.FutureIter",
        "_asyncio.TaskStepMethWrapper",
        "builtins.TaskStepMethWrapper",
        "builtins.coroutine_wrapper",
        "builtins.async_generator_asend",
        "builtins.async_generator_athrow",
        "builtins.anext_awaitable",
        "itertools.chain",
        "builtins.map",
        "builtins.filter",
    }
)
_VIEWS: tuple[type, ...] = (type({}.keys()), type({}.values()), type({}.items()))
# Attributes that only record when an object was created, and so are not hashed.
_UNHASHED = ("_source_traceback", "_log_destroy_pending", "_happysim_number", "_happysim_hash")
_CONSTANTS = {None: b"N", True: b"T", False: b"F"}
# The methods by which `__reduce_ex__` may run code of a subclass.
_PICKLING = frozenset(
    {"__reduce_ex__", "__reduce__", "__getstate__", "__getnewargs__", "__getnewargs_ex__"}
    | {"__getattr__", "__getattribute__"}
)
_FUTURE = asyncio.Future
# A tuple stands for a set whose encoding was deferred.
_UNORDERED = (set, frozenset, tuple)
_SORTING_MAX = 2
_T = TypeVar("_T")
# By `module.Class`: the function that returns the parts by which its instances are hashed.
_RULES: dict[str, Callable[[Any], Any]] = {}


class Opaque(Exception):
    """An object cannot be hashed by value."""


def register_rules(parts: Mapping[str, Callable[[Any], Any]]) -> None:
    """Register `parts`: by `module.Class`, a function that returns an instance's parts to hash."""
    _RULES.update(parts)
    _PLANS.clear()


def digest(*parts: Any, known: dict[int, str] | None = None) -> tuple[str, list[Any]]:
    """Return the fingerprint of `parts`, and all objects that are reachable from them.

    The fingerprint reflects aliasing. An object whose `id` is in `known` is hashed by that name.
    """

    def compute(walk: HeapEncoder) -> tuple[str, list[Any]]:
        walk.all(parts)
        return walk.digest(), walk.kept

    return with_walk(compute, known or {})


def hashed(encoding: bytes) -> str:
    """Return the fingerprint for the output of a walk."""
    return blake2b(encoding, digest_size=16).hexdigest()


def with_walk(function: Callable[[HeapEncoder], _T], known: dict[int, str]) -> _T:
    """Call `function` with a new walk, and return its result. It may be called twice."""
    if _NativeWalk is not None:
        # The Python walk decides what is too deep, with either kernel.
        with suppress(RecursionError):
            walk = _NativeWalk(known, id(known), _PLANS)
            walk.known = known
            return function(walk)
    return function(HeapEncoder(known))


class HeapEncoder:
    """Serializes objects to `out`. Numbers have a fixed width, so they sort as their bytes do."""

    # How many sets are being sorted around the current object.
    sorting = 0
    # Whether an object that cannot be hashed is left out, instead of raising `Opaque`.
    skips_opaque = False

    def __init__(self, known: dict[int, str]) -> None:
        self.known = known
        self.out = bytearray()
        self.seen: dict[int, int] = {}
        # Keeps temporary objects alive, so that their addresses are not reused.
        self.kept: list[Any] = []
        # The iteration order of each set, which is not hashed. A tuple is a deferred set.
        self.orders: list[list[int] | tuple[Any, ...]] = []

    def _text(self, tag: bytes, text: str) -> None:
        data = text.encode("utf-8", "surrogatepass")
        self.out += tag + len(data).to_bytes(4) + data

    def say(self, word: str) -> None:
        self._text(b"w", word)

    def has_visited(self, value: Any) -> bool:
        return id(value) in self.seen

    def add(self, value: Any) -> None:
        kind = type(value)
        if kind in ATOMS:
            self._atom(value, kind)
        # Call `id` only once, because each call triggers the audit hook.
        elif (address := id(value)) in self.seen:
            self.out += b"^" + self.seen[address].to_bytes(4)
        elif address in self.known:
            self._text(b"k", self.known[address])
        elif (plan := _PLANS[kind]).encoder is _skip:
            self.out += b"-"
        else:
            self.seen[address] = len(self.seen)
            self.kept.append(value)
            self._text(b"(", plan.name)
            plan.encoder(self, value)
            self.out += b")"

    def _atom(self, value: Any, kind: type) -> None:
        if kind is str:
            self._text(b"s", value)
        elif value is None or kind is bool:
            self.out += _CONSTANTS[value]
        elif kind is bytes:
            self.buffer(value)
        elif kind is int and 0 <= value < 1 << 32:
            self.out += b"i" + value.to_bytes(4)
        else:
            self._text(b"r", repr(value))

    def all(self, values: Any) -> None:
        for each in values:
            self.add(each)

    def alone(self, value: Any) -> bytes:
        """Return the encoding of `value` without changing this walk."""
        walk = HeapEncoder(self.known)
        walk.seen, walk.sorting = dict(self.seen), self.sorting
        walk.skips_opaque = self.skips_opaque
        walk.add(value)
        return bytes(walk.out)

    def suspended(self, value: Any, frame: Any) -> None:
        # A frame with a caller is running, and is hashed with the stack of its thread.
        if frame is None or frame.f_back is not None:
            self.add(value.__qualname__)
            return
        names, held = suspended_state(value, frame)
        self.add(frame.f_lasti)
        for name in names:
            self.say(name)
        self.all([each for each in held if type(each) not in _OF_FRAMES])

    # -- for both kernels ------------------------------------------------------------------------

    def finish(self) -> None:
        """Encode the deferred sets. Elements that other objects hold have been visited by now."""
        for at, waiting in enumerate(self.orders):
            if type(waiting) is tuple:
                self.orders[at] = []
                self.unordered(waiting, may_wait=False)

    def encoding(self) -> bytes:
        """Finish the walk, and return its output without the addresses of the objects in it."""
        self.finish()
        return without_addresses(bytes(self.out), self.kept, self.known)

    def digest(self) -> str:
        return hashed(self.encoding())

    def in_order(self, values: list[_T]) -> list[_T]:
        """Sort `values` by their encodings, and visited ones by the order of their visits."""
        return sorted(values, key=self.alone) if len(values) > 1 else values

    # -- rules -----------------------------------------------------------------------------------

    def name(self, value: Any) -> None:
        if not issubclass(type(value), types.ModuleType):
            found = getattr(value, "__qualname__", None) or getattr(value, "name", None)
            self.say(f"{getattr(value, '__module__', '')}.{found or value}")
            return
        space = dict_of(value)  # A module may have a `__getattr__`.
        self.say(str(space.get("__name__")))
        if sys.modules.get(space.get("__name__", "")) is not value:
            self._named({name: each for name, each in space.items() if name[:2] != "__"})

    def function(self, value: Any) -> None:
        name = value.__qualname__
        self.add(value.__module__)
        self.say(name)
        self.all(value.__closure__ or ())
        if name.endswith("<lambda>"):
            self.add(value.__code__.co_linetable)  # two may share a line
            self.add(value.__code__.co_consts)
        if "<" in name:  # made while the program ran, as `lambda key=key: ...`
            self.add(value.__code__.co_firstlineno)
            self._named(vars(value))
            self.all(value.__defaults__ or ())
            self.all((value.__kwdefaults__ or {}).values())

    def method_in_c(self, value: Any) -> None:
        """Add a built-in function, or a built-in method with its object."""
        owner = value.__self__
        self.add(value.__qualname__)
        self.add(owner.__name__ if isinstance(owner, types.ModuleType) else owner)

    def buffer(self, value: Any) -> None:
        self.out += b"b" + len(value).to_bytes(4) + value

    def queue(self, value: Any) -> None:
        self.add(value.maxlen)
        self.all(deque.__iter__(value))

    def items(self, value: Any) -> None:
        """Add the items of a list or tuple whose class has an `__iter__` of its own."""
        kind: Any = list if issubclass(type(value), list) else tuple
        self.all(kind.__iter__(value))

    def weak(self, value: Any) -> None:
        self.add(value())

    def pairs(self, value: Any) -> None:
        kind: Any = OrderedDict if issubclass(type(value), OrderedDict) else dict
        for key, held in list(kind.items(value)):
            self.add(key)
            self.add(held)
        if issubclass(type(value), defaultdict):
            self.add(value.default_factory)
        if type(value) is not dict:
            self.attributes(value)

    def unordered(self, value: Any, may_wait: bool = True) -> None:
        kind: Any = type(value)
        if kind not in _UNORDERED:
            kind = next(each for each in _UNORDERED if issubclass(kind, each))
        held = list(kind.__iter__(value))
        if len(held) > 1:
            texts = self._sort_keys(held)
            order = sorted(range(len(held)), key=texts.__getitem__)
            is_tied = len(set(texts)) < len(held)
            if may_wait and is_tied and not any(issubclass(type(each), _FUTURE) for each in held):
                # Defer the set, because addresses would decide the order of its equal elements.
                self.say("later")
                self.all([texts[at] for at in order])
                self.orders.append(tuple(held))
                return
            self.orders.append(order)
            held = [held[at] for at in order]
        self.all(held)

    def _sort_keys(self, held: list[Any]) -> list[bytes]:
        """Return a key for each element of a set. Only elements that look alike are walked.

        To walk each one would take time exponential in the nesting of sets, as in task groups.
        """
        outlines = [_outline(each) for each in held]
        counts = Counter(outlines)
        if len(counts) == len(held) or self.sorting == _SORTING_MAX:
            return outlines
        self.sorting += 1
        try:
            pairs = zip(outlines, held, strict=True)
            return [text + self.alone(each) if counts[text] > 1 else text for text, each in pairs]
        finally:
            self.sorting -= 1

    def _named(self, held: Mapping[str, Any]) -> None:
        for name, each in sorted(held.items()):
            if name not in _UNHASHED:
                self.say(name)
                self.add(each)

    def attributes(self, value: Any) -> None:
        self._named(dict_of(value))
        for slot in _PLANS[type(value)].details:
            try:
                held = slot.__get__(value)
            except AttributeError:  # It is not set.
                continue
            self.say(slot.__name__)
            self.add(held)

    def sparse(self, value: Any) -> None:
        """Add the attributes of `value`, except false ones and those in `happysim_unhashed`."""
        held, unhashed = vars(value).items(), value.happysim_unhashed
        self._named({name: each for name, each in held if each and name not in unhashed})

    def task(self, value: Any) -> None:
        if not value.done():
            self.add(value._coro)
        self.all((value._fut_waiter, value._must_cancel, value.cancelling()))
        self.future(value)

    def future(self, value: Any) -> None:
        self.say(value._state)
        if value._state == "FINISHED":
            self.all((value._exception, value._result, value._log_traceback))
        for callback, context in value._callbacks or ():
            self.add(callback)
            if context:
                self.add(context)
        # Before Python 3.12 a future has attributes, and no `__dict__` to show them.
        own: Any = object.__getstate__(value) or {}
        self._named(own if type(own) is dict else (own[0] or {}) | own[1])

    def handle(self, value: Any) -> None:
        self.all((value._cancelled, value._callback, value._args, value._context))

    def context(self, value: Any) -> None:
        for variable, held in sorted(value.items(), key=lambda item: str(item[0].name)):
            self.say(variable.name)
            self.add(held)

    def reduced(self, value: Any) -> None:
        """Add the parts from which `copy` and `pickle` would rebuild `value`."""
        try:
            with warnings.catch_warnings(action="ignore"):  # such as of pickling an iterator
                made = value.__reduce_ex__(4)
        except (TypeError, NotImplementedError):
            if self.skips_opaque:
                return
            kind = type(value)
            raise Opaque(f"a {kind.__module__}.{kind.__qualname__}") from None
        self.add(made)

    def reduced_by_base(self, value: Any) -> None:
        """Add an object of a class in C without calling the hooks that a subclass defines."""
        base = base_in_c(type(value))
        hooks = (vars(base).get(name) for name in ("__getnewargs__", "__reduce__"))
        if (hook := next(filter(None, hooks), None)) is None:
            if self.skips_opaque:
                self.attributes(value)
                return
            raise Opaque(f"a {type(value).__name__}, which extends {base.__name__}")
        self.add(hook(value))
        self.attributes(value)

    def coroutine(self, value: Any) -> None:
        self.suspended(value, value.cr_frame)

    def referents(self, value: Any) -> None:
        self.all(gc.get_referents(value))

    def method(self, value: Any) -> None:
        self.add(value.__func__)
        self.add(value.__self__)

    def cell(self, value: Any) -> None:
        try:
            held = value.cell_contents
        except ValueError:
            return
        self.add(held)

    def timeout(self, value: Any) -> None:
        # The deadline is left out, because the timeline has it.
        self.say(str(value._state))
        self.add(value._task)

    def partial(self, value: Any) -> None:
        self.add(value.func)
        self.add(value.args)
        self.add(value.keywords)
        self._named(vars(value))

    def error(self, value: Any) -> None:
        self.all([part.__get__(value) for part in _OF_ERRORS])
        self.add(issubclass(type(value), OSError) and value.filename)
        self.attributes(value)


_OF_ERRORS = [vars(BaseException)[each] for each in ("args", "__cause__", "__context__")]
_OF_ITEMS = (
    HeapEncoder.all,
    HeapEncoder.items,
    HeapEncoder.queue,
    HeapEncoder.unordered,
    HeapEncoder.buffer,
)
_OF_FRAMES = (types.CodeType, types.FrameType)


def _outline(value: Any) -> bytes:
    """Return the class of `value`; of an atom its value, and of a task where it is."""
    kind = type(value)
    if kind in ATOMS:
        return ascii(value).encode()
    coroutine = value._coro if issubclass(kind, asyncio.Task) and not value.done() else None
    if type(coroutine) is types.CoroutineType and coroutine.cr_suspended:
        frame: Any = coroutine.cr_frame
        return f"{coroutine.__qualname__} {frame.f_lasti} ".encode()
    return f"{kind.__name__} ".encode()


def _skip(walk: HeapEncoder, value: Any) -> None:
    """Add nothing, for an object that is constant or does not affect the future."""


def _encoder_of(kind: type) -> Callable[[HeapEncoder, Any], None]:
    """Return the method of `HeapEncoder` that encodes the instances of `kind`."""
    name = f"{kind.__module__}.{kind.__name__}"
    names = (f"{base.__module__}.{base.__name__}" for base in kind.__mro__)
    if parts := next((_RULES[each] for each in names if each in _RULES), None):
        return lambda walk, value: walk.add(parts(value))
    if _unhashed(kind) is not None:
        return HeapEncoder.sparse
    for kinds, encoder in _ENCODERS:
        if issubclass(kind, kinds):
            is_plain = encoder is not HeapEncoder.all or not _overrides(kind, {"__iter__"})
            chosen = encoder if is_plain else HeapEncoder.items
            has_more = kind.__dictoffset__ or _hashed_slots(kind)
            return _with_attributes(chosen) if has_more and chosen in _OF_ITEMS else chosen
    if name in _TRANSPARENT:
        return HeapEncoder.referents
    if kind.__module__ == "_thread":
        return lambda walk, value: walk.say(str(value.locked()))
    # The attributes are the whole state of a Python class, unless it has a base in C.
    if base_in_c(kind) is object:
        return HeapEncoder.attributes
    return HeapEncoder.reduced_by_base if _overrides(kind, _PICKLING) else HeapEncoder.reduced


def _overrides(kind: type, names: Set[str]) -> bool:
    """Return whether a class outside the standard library defines one of `names` in Python."""
    return any(
        type(vars(base).get(name)) is types.FunctionType
        for base in kind.__mro__
        if str(base.__module__).partition(".")[0] not in sys.stdlib_module_names
        for name in names
    )


def _unhashed(kind: type) -> Any:
    spaces = map(vars, kind.__mro__)  # A metaclass may have a `__getattr__`.
    return next((each["happysim_unhashed"] for each in spaces if "happysim_unhashed" in each), None)


def _with_attributes(
    encoder: Callable[[HeapEncoder, Any], None],
) -> Callable[[HeapEncoder, Any], None]:
    def add(walk: HeapEncoder, value: Any) -> None:
        encoder(walk, value)
        walk.attributes(value)

    return add


def _hashed_slots(kind: type) -> tuple[Any, ...]:
    return tuple(slot for name, slot in slots_of(kind).items() if name not in _UNHASHED)


class _Plan(NamedTuple):
    """How a walk encodes a class. `rule` is an index into `_NATIVE_RULES`, or beyond its end."""

    rule: int
    name: str
    encoder: Any
    # The descriptors of its slots, or for `HeapEncoder.sparse` the attribute names to skip.
    details: tuple[Any, ...]


class _Plans(dict[type, _Plan]):
    def __missing__(self, kind: type) -> _Plan:
        encoder = None if kind in ATOMS else _encoder_of(kind)
        rule = [*_NATIVE_RULES, encoder].index(encoder)
        details = _unhashed(kind) or _hashed_slots(kind)
        return self.setdefault(kind, _Plan(rule, kind.__qualname__, encoder, details))


_PLANS = _Plans()
# None is for atoms.
_NATIVE_RULES = (
    *(None, _skip, HeapEncoder.all, HeapEncoder.pairs),
    *(
        HeapEncoder.attributes,
        HeapEncoder.function,
        HeapEncoder.method,
        HeapEncoder.cell,
        HeapEncoder.future,
        HeapEncoder.task,
    ),
    *(
        HeapEncoder.coroutine,
        HeapEncoder.referents,
        HeapEncoder.method_in_c,
        HeapEncoder.context,
        HeapEncoder.handle,
    ),
    *(HeapEncoder.buffer, HeapEncoder.sparse, HeapEncoder.queue, HeapEncoder.weak),
)
_NativeWalk = native_part("ContentWalk")
if _NativeWalk is not None:
    # The Rust class has other names for two methods of `HeapEncoder`.
    _methods = {"add": _NativeWalk.tell, "has_visited": _NativeWalk.has_met}
    _NativeWalk = type(
        "NativeWalk", (_NativeWalk, HeapEncoder), {"__init__": object.__init__, **_methods}
    )
_ENCODERS: tuple[tuple[Any, Callable[[HeapEncoder, Any], None]], ...] = (
    (types.FunctionType, HeapEncoder.function),
    ((types.BuiltinFunctionType, types.MethodWrapperType), HeapEncoder.method_in_c),
    (_NAMED, HeapEncoder.name),
    (_SKIPPED, _skip),
    (contextvars.Context, HeapEncoder.context),
    (enum.Enum, lambda walk, value: walk.add(value._name_ or value._value_)),
    ((list, tuple), HeapEncoder.all),
    (deque, HeapEncoder.queue),
    (weakref.ref, HeapEncoder.weak),
    (dict, HeapEncoder.pairs),
    ((set, frozenset), HeapEncoder.unordered),
    (_VIEWS, HeapEncoder.referents),
    (bytearray, HeapEncoder.buffer),
    (range, lambda walk, value: walk.say(repr(value))),
    (asyncio.Task, HeapEncoder.task),
    (asyncio.Future, HeapEncoder.future),
    (asyncio.Handle, HeapEncoder.handle),
    (asyncio.Timeout, HeapEncoder.timeout),
    (types.CoroutineType, HeapEncoder.coroutine),
    (types.GeneratorType, lambda walk, value: walk.suspended(value, value.gi_frame)),
    (types.AsyncGeneratorType, lambda walk, value: walk.suspended(value, value.ag_frame)),
    (types.MethodType, HeapEncoder.method),
    (types.CellType, HeapEncoder.cell),
    (functools.partial, HeapEncoder.partial),
    (BaseException, HeapEncoder.error),
)
