"""`HeapEncoder`: serializes a graph of objects to bytes, with one method for each kind of object.

`fingerprint.py` chooses the method for each class. `kernel/native/src/content_walk.rs` implements
the core of this class and its commonest methods too, and must produce the same bytes.
"""

from __future__ import annotations

import asyncio
import gc
import sys
import types
import warnings
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Mapping
from hashlib import blake2b
from typing import Any, NamedTuple, TypeVar

from happysim.content.overriding import overriding
from happysim.content.search_variables import SEARCH_VARIABLES
from happysim.programs.heap.addresses import without_addresses
from happysim.programs.heap.isolated_modules import MADE_BY_RUNS
from happysim.sandbox import itertools_state
from happysim.sandbox.cpython import ATOMS, base_in_c, dict_of, suspended_state
from happysim.sandbox.stacks import Unreadable, loop_indexes

# Attributes that only record when an object was created, and so are not hashed.
UNHASHED = ("_source_traceback", "_log_destroy_pending", "_happysim_number", "_happysim_hash")
_CONSTANTS = {None: b"N", True: b"T", False: b"F"}
_FUTURE = asyncio.Future
# A tuple stands for a set whose encoding was deferred.
_UNORDERED = (set, frozenset, tuple)
_SORTING_MAX = 2
_T = TypeVar("_T")


class Opaque(Exception):
    """Raised for an object that cannot be hashed by value. The message describes the object."""


class Plan(NamedTuple):
    """How the instances of a class are encoded: by the function `encode`, under its `name`.

    `rule` is the index of the Rust encoder's own version of `encode`. It is one past the last index
    if there is no such version.
    """

    rule: int
    name: str
    encode: Any
    # The descriptors of its slots, or for `HeapEncoder.sparse` the attribute names to skip.
    details: tuple[Any, ...]


def hashed(encoding: bytes) -> str:
    """Return the fingerprint of `encoding`, the output of a `HeapEncoder`."""
    return blake2b(encoding, digest_size=16).hexdigest()


class HeapEncoder:
    """Serializes objects to the bytes `out`, so that equal graphs of objects give equal bytes.

    An object whose `id` is in `known` is written as its name there. `plans` says how each class is
    encoded. Numbers have a fixed width, so they sort as their bytes do.
    """

    # How many sets are being sorted around the current object.
    sorting = 0
    # Whether an object that cannot be hashed is left out, instead of raising `Opaque`.
    skips_opaque = False

    def __init__(self, known: dict[int, str], plans: Mapping[type, Plan]) -> None:
        self.known, self.plans = known, plans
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
        """Write `word`, such as the name of an attribute."""
        self._text(b"w", word)

    def has_visited(self, value: Any) -> bool:
        return id(value) in self.seen

    def add(self, value: Any) -> None:
        """Encode `value` and all it refers to. An object seen before becomes a back-reference."""
        kind = type(value)
        if kind in ATOMS:
            self._atom(value, kind)
        # Call `id` only once, because each call triggers the audit hook.
        elif (address := id(value)) in self.seen:
            self.out += b"^" + self.seen[address].to_bytes(4)
        elif address in self.known:
            self._text(b"k", self.known[address])
        elif (plan := self.plans[kind]).encode is skip:
            self.out += b"-"
        else:
            self.seen[address] = len(self.seen)
            self.kept.append(value)
            self._text(b"(", plan.name)
            plan.encode(self, value)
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
        """Return the encoding of `value`, without adding to the output or the visited objects."""
        encoder = HeapEncoder(self.known, self.plans)
        encoder.seen, encoder.sorting = dict(self.seen), self.sorting
        encoder.skips_opaque = self.skips_opaque
        encoder.add(value)
        return bytes(encoder.out)

    def suspended(self, value: Any, frame: Any) -> None:
        """Encode the position, variables and stack of `frame`, of the paused coroutine `value`."""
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
        """Encode the sets that were deferred because they have elements with equal encodings.

        By now, the elements that other objects refer to have been visited, which gives them an
        order.
        """
        for at, waiting in enumerate(self.orders):
            if type(waiting) is tuple:
                self.orders[at] = []
                self.unordered(waiting, may_wait=False)

    def encoding(self) -> bytes:
        """Finish the encoding, and return its bytes with memory addresses made repeatable."""
        self.finish()
        return without_addresses(bytes(self.out), self.kept, self.known)

    def digest(self) -> str:
        return hashed(self.encoding())

    def in_order(self, values: list[_T]) -> list[_T]:
        """Return `values` sorted by their encodings; objects already written, in that order."""
        return sorted(values, key=self.alone) if len(values) > 1 else values

    # -- rules -----------------------------------------------------------------------------------

    def name(self, value: Any) -> None:
        """Encode a class or module by name, and a module that was not imported by its globals."""
        if not issubclass(type(value), types.ModuleType):
            found = getattr(value, "__qualname__", None) or getattr(value, "name", None)
            self.say(f"{getattr(value, '__module__', '')}.{found or value}")
            return
        space = dict_of(value)  # A module may have a `__getattr__`.
        self.say(str(space.get("__name__")))
        if sys.modules.get(space.get("__name__", "")) is not value or value in MADE_BY_RUNS:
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
        """Encode the built-in function `value`, or a built-in method together with its object."""
        owner = value.__self__
        self.add(value.__qualname__)
        self.add(owner.__name__ if isinstance(owner, types.ModuleType) else owner)

    def buffer(self, value: Any) -> None:
        self.out += b"b" + len(value).to_bytes(4) + value

    def queue(self, value: Any) -> None:
        self.add(value.maxlen)
        self.all(deque.__iter__(value))

    def items(self, value: Any) -> None:
        """Encode the items of the list or tuple `value` without calling its own `__iter__`."""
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
        """Encode the set `value`, with its elements sorted so that addresses do not matter.

        If some elements have equal encodings and `may_wait` is true, defer the set until `finish`.
        """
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
        """Return a sort key for each of the set elements `held`.

        Only elements with the same cheap key (`_outline`) are encoded in full. To encode each one
        would take time exponential in the nesting of sets, as in task groups.
        """
        outlines = [_outline(each) for each in held]
        counts = Counter(outlines)
        if len(counts) == len(held) or self.sorting == _SORTING_MAX:
            return outlines
        with overriding(self, "sorting", self.sorting + 1):
            pairs = zip(outlines, held, strict=True)
            return [text + self.alone(each) if counts[text] > 1 else text for text, each in pairs]

    def _named(self, held: Mapping[str, Any]) -> None:
        for name, each in sorted(held.items()):
            if name not in UNHASHED:
                self.say(name)
                self.add(each)

    def attributes(self, value: Any) -> None:
        self._named(dict_of(value))
        for slot in self.plans[type(value)].details:
            try:
                held = slot.__get__(value)
            except AttributeError:  # It is not set.
                continue
            self.say(slot.__name__)
            self.add(held)

    def sparse(self, value: Any) -> None:
        """Encode the attributes of `value`, except falsy ones and those that its class excludes."""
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
            if variable not in SEARCH_VARIABLES:
                self.say(variable.name)
                self.add(held)

    def reduced(self, value: Any) -> None:
        """Encode the parts from which `pickle` would rebuild `value`, or raise `Opaque`."""
        try:
            with warnings.catch_warnings(action="ignore"):  # such as of pickling an iterator
                made = itertools_state.compared_parts(value) or value.__reduce_ex__(4)
        except (TypeError, NotImplementedError):
            if self.skips_opaque:
                return
            kind = type(value)
            raise Opaque(f"a {kind.__module__}.{kind.__qualname__}") from None
        self.add(made)

    def reduced_by_base(self, value: Any) -> None:
        """Encode `value` as its base class in C would pickle it, skipping the subclass's hooks."""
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

    def with_loops(self, value: Any, frame: Any) -> None:
        """Encode `value` as `suspended` does, and the indexes of the loops in its `frame`."""
        self.suspended(value, frame)
        if frame is None or frame.f_back is not None:
            return
        try:
            self.all(loop_indexes(frame))
        except Unreadable as error:
            if not self.skips_opaque:
                raise Opaque(str(error)) from None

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
        # The deadline is left out, because it is hashed with the pending timers.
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
_OF_FRAMES = (types.CodeType, types.FrameType)


def _outline(value: Any) -> bytes:
    """Return a cheap sort key for the set element `value`.

    That is the `repr` of a primitive value, the suspension point of a task, or else the class name.
    """
    kind = type(value)
    if kind in ATOMS:
        return ascii(value).encode()
    coroutine = value._coro if issubclass(kind, asyncio.Task) and not value.done() else None
    if type(coroutine) is types.CoroutineType and coroutine.cr_suspended:
        frame: Any = coroutine.cr_frame
        return f"{coroutine.__qualname__} {frame.f_lasti} ".encode()
    return f"{kind.__name__} ".encode()


def skip(encoder: HeapEncoder, value: Any) -> None:
    """Encode nothing, because `value` is constant or does not affect later steps."""
