"""Read-only access to the objects of a program: copies of containers, and proxies for the rest."""

from __future__ import annotations

import copy
import enum
import inspect
import operator
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache, partial
from types import MethodType
from typing import Any, NoReturn
from weakref import ref

from happysim.errors import HappysimError
from happysim.model.program_control import STALE_CLOCK
from happysim.programs.clock import EXACTLY
from happysim.programs.states.instance import Instance
from happysim.programs.states.views.read_log import LOG
from happysim.sandbox.cpython import FIELD_ATOMS
from happysim.sandbox.intercept import here
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.sandbox.type_calls import View

# An operation on a proxy is cached if its arguments are of these classes, whose equal values
# are the same.
_TEXTS = frozenset({str, bytes, int})
# Its result must also be an atom, or of one of these classes.
_FIXED = (View, enum.Enum)
_SEQUENCES = frozenset({list, tuple, set, frozenset, deque, bytearray})


def read_inside(instance: Instance, function: Callable[..., Any], *args: Any) -> Any:
    """Return a read-only form of `function(*args)`, called inside `instance` without proxies."""
    given = [arg._happysim_value if type(arg).__base__ is ObjectProxy else arg for arg in args]
    clock = instance.loop.clock
    reads = clock.stale_reads
    # A test gets the current time. A property does not, because its result is cached by state.
    if here.sandbox is None and instance.clock_reader and (now_ns := instance.clock_reader()):
        clock.shown_us, instance.kept_reader = now_ns() // 1000, now_ns
    try:
        found = instance.call_inside(lambda: _copy(instance, function(*given), ()))
    finally:
        clock.shown_us = None
    if clock.stale_reads == reads:
        return found
    is_current = True in clock.answers and len(instance.config.names) == 1
    if clock.precision == EXACTLY and not is_current:
        instance.loop.note(STALE_CLOCK)
        if isinstance(here.sandbox, RejectingSandbox):
            here.sandbox.has_read_old_time = True
    return found


def read_only(instance: Instance, value: Any) -> Any:
    """Return a read-only form of `value`, an object of `instance`."""
    if _is_plain_object(type(value)):
        return _proxy(instance, value)
    return read_inside(instance, lambda: value)


def _is_plain_object(kind: type) -> bool:
    """Return whether the class `kind` alone shows that its objects get proxies."""
    return bool(kind.__dictoffset__) and not issubclass(kind, (dict, enum.Enum))


def may_cache() -> bool:
    """Return False if another property could get a result that rests on an old time."""
    return not getattr(here.sandbox, "has_read_old_time", False)


def _copy(instance: Instance, value: Any, ancestors: tuple[int, ...]) -> Any:
    """Return `value` with its containers copied, and other mutable objects behind proxies."""
    kind: Any = type(value)
    if kind in FIELD_ATOMS:
        return value
    # Unlike a list of its elements, a set passes the order of colliding hashes on to its copy.
    if kind in (list, tuple, set, frozenset) and FIELD_ATOMS.issuperset(map(type, value)):
        return kind(value)
    if kind is MethodType or _is_plain_object(kind):
        return _proxy(instance, value)
    if issubclass(kind, enum.Enum):
        return value
    try:
        return _copy_other(instance, value, ancestors)
    except Exception as error:
        if isinstance(error, HappysimError) or _is_builtin_iterator(kind):
            raise
        # The property may not use this value at all. If it does, the proxy runs only that use.
        return _proxy(instance, value)


def _copy_other(instance: Instance, value: Any, ancestors: tuple[int, ...]) -> Any:
    """Like `_copy`, for a container or an object without a `__dict__`. Its own code may raise."""
    kind: Any = type(value)
    if (address := id(value)) in ancestors:
        return _proxy(instance, value)
    inside = (*ancestors, address)
    if kind in _SEQUENCES:
        items = [_copy(instance, item, inside) for item in value]
        return deque(items, value.maxlen) if kind is deque else kind(items)
    if issubclass(kind, dict):
        made = copy.copy(value)
        if made is value:  # as for an immutable dict
            return _proxy(instance, value)
        for key, held in value.items():
            made[key] = _copy(instance, held, inside)
        return made
    if _is_builtin_iterator(kind) and not ancestors:  # One in a container is the program's own.
        return iter(_copy(instance, list(value), inside))
    is_hashed_by_value = kind.__hash__ not in (None, object.__hash__)
    if is_hashed_by_value and not (hasattr(value, "__dict__") or inspect.isroutine(value)):
        return value
    return _proxy(instance, value)


def _is_builtin_iterator(kind: type) -> bool:
    return kind.__module__ == "builtins" and issubclass(kind, Iterator)


def _apply(proxy: ObjectProxy, operation: str, function: Callable[..., Any], *args: Any) -> Any:
    """Return `function(value, *args)` for the value behind `proxy`, and log the read.

    `operation` names the read in the log.
    """
    instance = proxy._happysim_instance
    is_cached = here.sandbox is not None and _TEXTS.issuperset(map(type, args))
    reads = instance.reads if is_cached else None
    if reads is not None and (key := (function, id(proxy), args)) in reads:
        found = reads[key][0]
    else:
        found = read_inside(instance, function, proxy, *args)
        is_fixed = type(found) in FIELD_ATOMS or issubclass(type(found), _FIXED)
        if reads is not None and is_fixed and may_cache():
            reads[key] = found, proxy
    if (log := LOG.get()) is not None:
        log.note_use(proxy, operation, args, found)
    return found


def _forwarded(function: Any, operation: str = "") -> Any:
    return lambda self, *args: _apply(self, operation or function.__name__, function, *args)


def _method(name: str) -> Any:
    def call(value: Any, *args: Any) -> Any:
        return getattr(type(value), name)(value, *args)

    return _forwarded(call, name.strip("_"))


class ObjectProxy(View):
    """A read-only proxy for an object of a program, as a property gets it.

    Each operation is forwarded while the program's globals are swapped in.

    Each proxied class has its own subclass, with the same special methods and no others.
    """

    __slots__ = ("__weakref__", "_happysim_instance", "_happysim_value")
    _happysim_instance: Instance
    _happysim_value: Any

    def __eq__(self, other: object) -> bool:
        instance = self._happysim_instance
        if isinstance(other, ObjectProxy) and other._happysim_instance is not instance:
            # The same object may have different contents in two runs.
            other = other._happysim_instance.call_inside(copy.deepcopy, other._happysim_value)
        return bool(_apply(self, "eq", operator.eq, other))

    def __hash__(self) -> int:
        return self._happysim_instance.call_inside(hash, self._happysim_value)

    def __setattr__(self, name: str, value: object) -> NoReturn:
        self.__delattr__(name)

    def __delattr__(self, name: str) -> NoReturn:
        raise AttributeError(
            f"{name}: a world is read-only; a property cannot modify a program's objects"
        )

    def __getattr__(self, name: str) -> Any:
        instance = self._happysim_instance
        # An accessor runs inside its program after each step, and its caller checks the clock.
        if here.sandbox is instance.sandbox and LOG.get() is None:
            return _copy(instance, getattr(self._happysim_value, name), ())
        return _apply(self, "getattr", getattr, name)

    __class__ = property(lambda self: type(self._happysim_value))
    __bool__ = _forwarded(bool)
    __dir__ = _forwarded(dir)
    __repr__, __str__, __format__ = map(_forwarded, (repr, str, format))
    __lt__, __le__ = _forwarded(operator.lt), _forwarded(operator.le)
    __gt__, __ge__ = _forwarded(operator.gt), _forwarded(operator.ge)
    __copy__ = _forwarded(copy.copy)

    def __deepcopy__(self, memo: object) -> Any:
        return self._happysim_instance.call_inside(copy.deepcopy, self._happysim_value)


def _call(self: ObjectProxy, *args: Any, **how: Any) -> Any:
    return _apply(self, "call", partial(operator.call, **how) if how else operator.call, *args)


def _listed(function: Callable[[Any], Any]) -> Any:
    """Return an iteration method for a proxy, which collects all items of `function` at once."""
    items = _forwarded(lambda value: list(function(value)), function.__name__)
    return lambda self: iter(items(self))


_BINARY = ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow", "and", "or", "xor")
_PLAIN = (
    *("len", "getitem", "contains", "int", "float", "index", "round", "neg", "abs", "bytes"),
    *("fspath", "instancecheck", "subclasscheck", *_BINARY, *(f"r{each}" for each in _BINARY)),
)
_SPECIAL = {
    "__call__": _call,
    "__iter__": _listed(iter),
    "__reversed__": _listed(reversed),
    **{f"__{name}__": _method(f"__{name}__") for name in _PLAIN},
}


@lru_cache(maxsize=256)
def _proxy_class(kind: type) -> type[ObjectProxy]:
    members = {name: each for base in kind.__mro__[::-1] for name, each in vars(base).items()}
    namespace = {name: members[name] and _SPECIAL[name] for name in _SPECIAL if name in members}
    if "__dataclass_fields__" in members:
        namespace["__dataclass_fields__"] = members["__dataclass_fields__"]
    if members["__hash__"] is None:
        namespace["__hash__"] = None
    made = type(kind.__name__, (ObjectProxy,), {"__slots__": (), **namespace})
    # `match` looks at flags of the real class, which registering sets.
    for pattern in (Sequence, Mapping):
        if issubclass(kind, pattern) and not issubclass(kind, str | bytes):
            pattern.register(made)
    return made


def _proxy(instance: Instance, value: Any) -> ObjectProxy:
    """Return the proxy for the object `value` of `instance`.

    An object has only one proxy, so that `is` works. The proxy keeps the object and the instance
    alive.
    """
    proxies = instance.proxies
    address = id(value)
    found: ObjectProxy | None = proxies[address]() if address in proxies else None
    if found is None:
        kind: Any = type(value)
        found = object.__new__(_proxy_class(kind))
        proxies[address] = ref(found, partial(proxies.pop, address))
        object.__setattr__(found, "_happysim_instance", instance)
        object.__setattr__(found, "_happysim_value", value)
    return found
