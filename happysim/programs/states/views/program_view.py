"""The read-only view that a property gets of a program's objects in one state."""

from __future__ import annotations

import copy
import enum
import inspect
import operator
import sys
from collections import deque
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, NoReturn

from happysim.model.program_control import STALE_CLOCK
from happysim.programs.clock import EXACTLY
from happysim.programs.net.asgi.server import is_serving
from happysim.programs.scheduler import UNSCHEDULED
from happysim.programs.states.instance import BEGIN, DUE, GO_ON, Instance
from happysim.programs.states.live_steps import LiveLocal
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.views.read_cache import Uncacheable, key_of, plain_copy
from happysim.programs.states.views.read_log import LOG, Source, call_text
from happysim.sandbox.cpython import FIELD_ATOMS
from happysim.sandbox.intercept import here
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.sandbox.type_calls import View

# An app that has not started after this many steps is waiting for another program.
_STARTUP_STEPS_MAX = 100
# An operation on a proxy is cached if its arguments are of the first classes, whose equal values
# are the same, and its result is an atom or of the second classes.
_TEXTS, _FIXED = frozenset({str, bytes, int}), (View, enum.Enum)


class ProgramView:
    """A read-only view of a program in one state, as `world[name]` returns it."""

    def __init__(self, cache: TransitionCache, local: LocalState) -> None:
        self._cache, self._local = cache, local
        self.name = cache.config.name
        if here.sandbox is None:
            cache.has_outside_views = True
        self.is_up, self.is_done, self.tasks = local.is_up, local.is_done, local.tasks

    def happysim_local(self) -> LocalState:
        """Return the local state that this view shows."""
        return self._local

    def happysim_clock(self) -> Any:
        """Return the `Clock` that the program's objects read if a property calls them."""
        return self._instance().loop.clock

    def __repr__(self) -> str:
        return f"<{self.name}: {'; '.join(self.tasks)}>"

    @property
    def app(self) -> Any:
        """The target that was passed to `program`, in its current state."""
        instance, target = self._instance(), self._cache.config.target
        found = instance.proxies.get(id(target))
        return self._logged(
            "app", _read_inside(instance, lambda: target) if found is None else found
        )

    @property
    def arguments(self) -> Any:
        """The arguments that were passed to `program`, in their current state."""
        found = _read_inside(self._instance(), lambda: tuple(self._cache.isolation.arguments))
        return self._logged("arguments", found)

    @property
    def globals(self) -> Any:
        """The module that defines the target, with this program's globals."""
        target = self._cache.config.target
        module = getattr(target, "func", target).__module__
        return self._logged("", _read_inside(self._instance(), lambda: sys.modules[module]))

    def read(self, function: Callable[[], Any]) -> Any:
        """Call `function` with this program's globals, and return its result.

        A result that is plain data is cached for each state of this program, so this is the
        fastest way to read one.
        """
        found = self._read(function)
        return found if LOG.get() is None else self._logged(call_text(function), found)

    def happysim_access(self, key: tuple[str, Hashable], accessor: Callable[[Any], Any]) -> Any:
        """Return `accessor(self)`, which gives no proxy. It is cached for this state by `key`.

        It runs with the program's globals, so that they are swapped in only once. If a log gets
        none of the values that it reads, it gets the result, under the first part of `key`.
        """
        local, results = self._local, self._local.results
        if type(local) is LiveLocal and key not in local.run.accessors:
            local.run.accessors[key] = partial(_access, self._cache, accessor)
        if (log := LOG.get()) is not None or key not in results:
            count = log and log.count
            results[key] = _access(self._cache, accessor, local, self._instance())
            if log and log.count == count:
                self._logged(key[0], results[key])
        return results[key]

    def happysim_from_app(self, function: Callable[[Any], Any]) -> Any:
        """Return `function(self.app)`, but without proxies on the way. It must change nothing."""
        if LOG.get() is not None:
            return function(self.app)
        return _read_inside(self._instance(), function, self._cache.config.target)

    def _logged(self, text: str, value: Any) -> Any:
        if (log := LOG.get()) is not None:
            log.note(Source(self.name, self._local.name, text), value)
        return value

    def _read(self, function: Callable[[], Any]) -> Any:
        if here.sandbox is None and type(self._local) is LiveLocal:  # It may read the time.
            return _read_inside(self._instance(), function)
        results = self._local.results
        try:
            key = key_of(function, self._cache.isolation.reachable.names)
        except Uncacheable:
            return _read_inside(self._instance(), function)
        if key in results and LOG.get() is None:  # The leak check needs the current value.
            return plain_copy(results[key])
        found = _read_inside(self._instance(), function)
        if _may_cache():
            with suppress(Uncacheable):
                results[key] = plain_copy(found)
        return found

    @property
    def result(self) -> Any:
        """The program's return value, or None until it has ended."""
        if not self.is_done:
            return None
        instance = self._instance()
        return self._logged("result", _read_inside(instance, lambda: instance.main._result))

    @property
    def files(self) -> dict[str, bytes]:
        """The contents of the files in the program's `folder`, by relative path."""
        files = [each for each in self._local.disk if each.contents]
        found = {each.name.split("/", 1)[-1]: each.contents[-1] for each in files}
        self._logged("files", found)
        return found

    def _instance(self) -> Instance:
        """Return a running instance in this state, from which a property can read.

        For an ASGI app that is down or still starting, the state after its startup is used.
        """
        local, cache = self._local, self._cache
        if cache.config.is_app:
            for local in startup_states(cache, self._local):
                if local.is_up and is_serving(cache.instance_at(local).loop):
                    break
        return cache.instance_at(local)


def _access(
    cache: TransitionCache, accessor: Callable[[Any], Any], local: LocalState, instance: Instance
) -> Any:
    """Call `accessor` with a view of the state `local`, inside `instance`, which is in that."""
    view = ProgramView(cache, local)
    vars(view)["_instance"] = lambda: instance
    return instance.call_inside(accessor, view)


def startup_states(cache: TransitionCache, local: LocalState) -> Iterator[LocalState]:
    """Yield the states that a program goes through without input, starting at `local`."""
    for _ in range(_STARTUP_STEPS_MAX):
        yield local
        given: tuple[str, Any] = (GO_ON, None) if local.is_up else (BEGIN, local.disk)
        if local.is_done or (local.is_up and not local.is_busy):
            if not local.keys:
                return
            times = [each.least for each in local.pending]
            given = DUE, min(zip(times, local.keys, strict=True))[1]
        local = cache.step(local, (*given, None, None), UNSCHEDULED).after


def _read_inside(instance: Instance, function: Callable[..., Any], *args: Any) -> Any:
    given = [each._happysim_value if isinstance(each, ObjectProxy) else each for each in args]
    clock = instance.loop.clock
    reads = clock.stale_reads
    # A test gets the current time. A property does not, because its result is cached by state.
    if here.sandbox is None and instance.clock_reader and (now_ns := instance.clock_reader()):
        clock.shown_us, instance.kept_reader = now_ns() // 1000, now_ns
    try:
        found = instance.call_inside(lambda: _copy(instance, function(*given), ()))
    finally:
        clock.shown_us = None
    is_current = True in clock.answers and len(instance.config.names) == 1
    if clock.stale_reads != reads and clock.precision == EXACTLY and not is_current:
        instance.loop.note(STALE_CLOCK)
        if isinstance(here.sandbox, RejectingSandbox):
            here.sandbox.has_read_old_time = True
    return found


def _may_cache() -> bool:
    """Return False if another property could get a result that rests on an old time."""
    return not getattr(here.sandbox, "has_read_old_time", False)


def _copy(instance: Instance, value: Any, ancestors: tuple[int, ...]) -> Any:
    """Return `value` with its containers copied, and other mutable objects behind proxies."""
    kind: Any = type(value)
    if kind in FIELD_ATOMS:
        return value
    if kind in (list, tuple) and FIELD_ATOMS.issuperset(map(type, value)):
        return kind(value)
    if (address := id(value)) in ancestors:
        return _proxy(instance, value)
    inside = (*ancestors, address)
    if kind in (list, tuple, set, frozenset, deque, bytearray):
        items = [_copy(instance, item, inside) for item in value]
        return deque(items, value.maxlen) if kind is deque else kind(items)
    is_object = hasattr(value, "__dict__") and not issubclass(kind, dict | enum.Enum)
    if is_object or inspect.isroutine(value):
        return _proxy(instance, value)
    if isinstance(value, dict):
        made = copy.copy(value)
        for key, held in value.items():
            made[key] = _copy(instance, held, inside)
        return made
    if isinstance(value, Iterator) and kind.__module__ == "builtins":
        return iter(_copy(instance, list(value), inside))
    is_value = kind.__hash__ not in (None, object.__hash__) and not hasattr(value, "__dict__")
    is_kept = value is None or is_value or isinstance(value, enum.Enum)
    return value if is_kept else _proxy(instance, value)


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
        found = _read_inside(instance, function, proxy, *args)
        is_fixed = type(found) in FIELD_ATOMS or issubclass(type(found), _FIXED)
        if reads is not None and is_fixed and _may_cache():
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

    __class__ = property(lambda self: type(self._happysim_value))
    __getattr__, __bool__, __dir__ = _forwarded(getattr), _forwarded(bool), _forwarded(dir)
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
    found: ObjectProxy | None = instance.proxies.get(address := id(value))
    if found is None:
        kind: Any = type(value)
        found = instance.proxies[address] = object.__new__(_proxy_class(kind))
        object.__setattr__(found, "_happysim_instance", instance)
        object.__setattr__(found, "_happysim_value", value)
    return found
