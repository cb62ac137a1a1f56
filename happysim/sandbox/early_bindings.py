"""Stored references to intercepted functions, such as clocks and the methods that read a set.

`from time import time` and `def wait(clock=time.monotonic)` keep the real function. A module that
was imported during a check keeps the interceptor instead. Either place becomes a `Patch`.
"""

from __future__ import annotations

import gc
import sys
from builtins import id
from collections import Counter, OrderedDict, UserDict, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache, partial, partialmethod
from itertools import compress, count, islice
from operator import is_, is_not
from types import (
    BuiltinFunctionType,
    FunctionType,
    MappingProxyType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any
from weakref import WeakSet

from happysim.sandbox.annotations import is_annotation_code
from happysim.sandbox.cpython import (
    ATOMS,
    FROZEN_DICT,
    dict_of,
    is_in_c,
    names_in,
    slot_values,
    slots_of,
)
from happysim.sandbox.intercept import (
    DEFINITIONS,
    EARLY_CALLS,
    FUNCTIONS,
    INTERCEPTORS,
    is_exempt,
    watch,
)
from happysim.sandbox.other_tools import is_mock, namespace_of
from happysim.sandbox.patching import ABSENT, CALLS, CLOCKS, ORIGINALS, PATCHES, REPLACED, Patch
from happysim.sandbox.set_reads import SET_METHODS, intercepted_method, is_set_reader, real_method

# Limits that keep the walk short if code names a large data structure.
_OBJECTS_MAX, _ITEMS_MAX = 20_000, 200
_WRAPPERS = (
    *(tuple, MappingProxyType),
    *(partial, MethodType, staticmethod, classmethod, property, type(lru_cache(len))),
)
_PLAIN_HOLDERS = (SimpleNamespace, UserDict)
_METHODS_IN_C = (BuiltinFunctionType, MethodWrapperType)
_DICTS = (dict, OrderedDict, defaultdict)
# Exempt modules that bind a clock for their users, also as a default argument.
_BIND_CLOCKS = ("sched", "timeit")
# The shim of each method that is written in Python, by the `id` of the original function.
METHOD_SHIMS: dict[int, Any] = {}
_OF_PATCHES = (
    "happysim.sandbox.intercept",
    "happysim.sandbox.waits",
    "happysim.programs.shims.install",
    "happysim.programs.servers.relay",
    "happysim.programs.shims.threads",
)


# -- the globals of all modules ------------------------------------------------------------------


class _ModuleSearch:
    """Finds the intercepted functions among the globals of the modules that are new."""

    def __init__(self) -> None:
        self._modules: list[Any] = []
        # How often each module, by its `id`, is in `_modules`.
        self._counts: Counter[int] = Counter()
        self._interceptors = 0
        # The user's modules that ran while patches were in place.
        self._exposed: dict[int, dict[str, Any]] = {}

    def __call__(self, level: int) -> None:
        if self._interceptors != len(INTERCEPTORS):
            self._interceptors, self._modules, self._counts = len(INTERCEPTORS), [], Counter()
        # A module that was replaced in place matters only before patches are applied.
        if level > PATCHES.level or self._has_new_imports():
            self._search_new_modules()
        if level == CLOCKS and not PATCHES.level:  # The imports that are running go on.
            frame: Any = sys._getframe()
            while frame := frame.f_back:
                if frame.f_code.co_name == "<module>":
                    self.expose(frame.f_globals)
        elif not level and self._exposed:
            exposed, self._exposed = [*self._exposed.values()], {}
            for space in exposed:
                _rebind_keys(space, [*space])
            _rebind_all(value for each in exposed for value in _own_values(each))

    def _has_new_imports(self) -> bool:
        """Return whether `sys.modules` has another length or last module, in constant time."""
        if len(sys.modules) != len(self._modules):
            return True
        try:
            return next(reversed(sys.modules.values())) is not self._modules[-1]
        except RuntimeError:  # Another thread is importing.
            return True

    def _search_new_modules(self) -> None:
        modules = list(sys.modules.values())
        if modules != self._modules:
            for module in self._new_in(modules):
                if issubclass(type(module), ModuleType):
                    self._search(namespace_of(module))

    def _new_in(self, modules: list[Any]) -> list[Any]:
        """Return those of `modules` that the previous list lacked.

        The common start of the lists is skipped, because each `id` calls the audit hooks.
        """
        before, self._modules = self._modules, modules
        changes = compress(count(), map(is_not, before, modules))
        start = next(changes, min(len(before), len(modules)))
        new = [each for each in modules[start:] if not self._counts[id(each)]]
        self._counts.subtract(map(id, before[start:]))
        self._counts.update(map(id, modules[start:]))
        return new

    def expose(self, space: dict[str, Any]) -> None:
        """Record that the module with the globals `space` may have stored interceptors."""
        if not is_exempt(space.get("__name__")) and "-packages" not in str(space.get("__file__")):
            self._exposed[id(space)] = space

    def _search(self, space: dict[str, Any]) -> None:
        name = str(space.get("__name__"))
        if PATCHES.level:
            self.expose(space)
            if not ORIGINALS.keys().isdisjoint(map(id, space.values())):
                held = [key for key, each in space.items() if id(each) in ORIGINALS]
                _rebind_keys(space, [key for key in held if not _is_home(name, key, space[key])])
        if is_exempt(name) and name not in FUNCTIONS and name not in _BIND_CLOCKS:
            return
        for key, value in list(space.items()):
            ours = INTERCEPTORS.get(id(value)) or (key in _NAMES and _mocked(key, value))
            if ours and f"{name}.{key}" not in DEFINITIONS:
                read, write = partial(space.get, key), partial(space.__setitem__, key)
                patch = Patch(_level_of(ours), read, write, ours.__wrapped__, ours)
                PATCHES.add((id(space), key), patch)
        if name in _BIND_CLOCKS:
            spaces = [space, *(vars(each) for each in space.values() if isinstance(each, type))]
            for each in [each for held in spaces for each in held.values()]:
                if type(each) is FunctionType:
                    intercept_defaults(each)


MODULES = _ModuleSearch()
PATCHES.finders.append(MODULES)
_NAMES = {
    name: f"{module}.{name}"
    for module in ("time", "os", "uuid", "random")
    for names in FUNCTIONS[module].values()
    for name in names.split()
}


def _mocked(name: str, value: Any) -> Any:
    """Return the interceptor for the global `name`, if its `value` may be a mock that will end."""
    is_fake = type(value) is FunctionType and value.__name__ != name
    patch = DEFINITIONS.get(_NAMES[name])
    return patch and (is_fake or is_mock(type(value))) and INTERCEPTORS.get(id(patch.real))


def _is_home(module: str, name: str, ours: Any) -> bool:
    """Return whether `module.name` is the place for which the replacement `ours` was made."""
    return getattr(ours, "__module__", None) == module and name == getattr(ours, "__name__", None)


def _own_values(space: dict[str, Any]) -> list[Any]:
    return [each for name, each in space.items() if not str(name).startswith(("__", "@"))]


# -- what user code can reach --------------------------------------------------------------------


# Weak, because the class of a program holds all states of its search.
_REBOUND: WeakSet[Any] = WeakSet()


def rebind_from(root: Any) -> None:
    """Patch the references to intercepted functions that `root` can reach.

    `root` is a class or a function. Its code is followed by the names that it uses.
    """
    watch()
    if isinstance(root, type | FunctionType):
        if root not in _REBOUND:
            _rebind_all([root])
            _REBOUND.add(root)
    elif isinstance(root, partial | MethodType):
        _rebind_all([root])


def _rebind_in_fake(fake: Any) -> None:
    """Patch the real function that a test's `fake` calls, as `Mock(wraps=time.time)` does."""
    if is_mock(type(fake)):
        _rebind_keys(vars(fake), ["_mock_wraps", "_mock_side_effect"])
    elif type(fake) is FunctionType and not is_exempt(fake.__globals__.get("__name__")):
        list(_rebind_in_function(fake))


PATCHES.on_fake = _rebind_in_fake


def _rebind_all(roots: Iterable[Any]) -> None:
    pending, seen = deque(roots), dict[int, Any]()
    while pending and len(seen) < _OBJECTS_MAX:
        value = pending.popleft()
        if type(value) not in ATOMS and id(value) not in seen:
            seen[id(value)] = value
            pending += _rebind_in(value)


def _rebind_in(value: Any) -> Iterable[Any]:
    """Patch the real functions that `value` holds directly, and return the objects to visit."""
    kind = type(value)
    if id(value) in ORIGINALS:
        return ()
    if kind is FunctionType:
        return () if is_annotation_code(value.__code__) else _rebind_in_function(value)
    if issubclass(kind, type):
        if is_exempt(value.__module__) or is_in_c(value):
            return ()
        held = {
            name: each
            for name, each in vars(value).items()
            if callable(each) or not name.startswith(("__", "happysim_"))
        }
        for name in [name for name, each in held.items() if _may_bind(each)]:
            _bind(value, name, vars(value).get, partial(type.__setattr__, value))
        return [*value.__bases__, *held.values()]
    if kind in _DICTS or kind in (list, deque):
        return _rebind_items(value)
    if kind is partial and _may_bind(value.args) and not is_set_reader(value):
        _bind(value, "args", partial(getattr, value), partial(_set_arguments, value))
    if kind in _WRAPPERS:
        return gc.get_referents(value)
    if issubclass(kind, ModuleType) or (is_exempt(kind.__module__) and kind not in _PLAIN_HOLDERS):
        return ()
    parts = _parts_of(value) if _is_immutable_holder(kind) else ()
    items = _rebind_items(value) if issubclass(kind, dict) else ()
    return [kind, dict_of(value), *_rebind_slots(value), *parts, *items]


def _set_arguments(call: Any, name: str, arguments: tuple[Any, ...]) -> None:
    """Change the partial `call` in place, because a copy would not be equal to it."""
    call.__setstate__((call.func, arguments, call.keywords, vars(call)))


def _rebind_slots(value: Any) -> Iterable[Any]:
    held = slot_values(value)
    for name, each in held.items():
        if _may_bind(each):
            _bind(value, name, partial(_slot, value), partial(_set_slot, value))
    return held.values()


def _slot(value: Any, name: str) -> Any:
    return slot_values(value).get(name, ABSENT)


def _set_slot(value: Any, name: str, content: Any) -> None:
    kind: type = type(value)
    slots_of(kind)[name].__set__(value, content)  # A frozen dataclass rejects `setattr`.


def _rebind_in_function(function: FunctionType) -> Iterator[Any]:
    module = str(function.__globals__.get("__name__"))
    if module in _OF_PATCHES:  # Its closure holds the original, and must keep it.
        return
    # Also for a library's decorator, whose closure holds the user's function.
    for cell in function.__closure__ or ():
        for held in gc.get_referents(cell):
            if _may_bind(held):
                _bind(cell, "cell_contents", partial(_content, cell), partial(setattr, cell))
            yield held
    yield from vars(function).values()
    if is_exempt(module):
        return
    intercept_defaults(function)
    yield from (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
    names = sorted(names_in(function.__code__))
    spaces = [function.__globals__]
    for space in spaces:
        for each in _rebind_keys(space, names):
            if type(each) is not ModuleType:
                yield each
            elif not is_exempt(each.__name__) and id(vars(each)) not in map(id, spaces):
                spaces.append(vars(each))


def _content(cell: Any, name: str) -> Any:
    return next(iter(gc.get_referents(cell)), ABSENT)


def _rebind_items(container: Any) -> list[Any]:
    if issubclass(type(container), dict):
        return _rebind_keys(container, [*islice(dict.keys(container), _ITEMS_MAX)])
    held = [*islice(container, _ITEMS_MAX)]
    for at in [at for at, each in enumerate(held) if _may_bind(each)]:
        _bind(container, at, partial(_item, container), container.__setitem__)
    return held


def _item(items: Sequence[Any], at: int) -> Any:
    return items[at] if at < len(items) else ABSENT


def _rebind_keys(space: dict[Any, Any], keys: Iterable[Any]) -> list[Any]:
    # The methods of a subclass are the user's code.
    read = partial(dict.get, space)
    held = [(key, read(key)) for key in keys if dict.__contains__(space, key)]
    for key, each in held:
        if _may_bind(each):
            _bind(space, key, read, partial(dict.__setitem__, space))
    return [each for _, each in held]


def intercept_defaults(function: FunctionType) -> None:
    """Patch the intercepted functions in the defaults of `function`."""
    if _may_bind(function.__defaults__):
        _bind(function, "__defaults__", partial(getattr, function), partial(setattr, function))
    if named := function.__kwdefaults__:
        _rebind_keys(named, [*named])


# -- one reference -------------------------------------------------------------------------------

# The patch of each reference, by the address of its holder and its key there.
_BINDINGS: dict[tuple[int, Any], Patch] = {}
# The patched copy of each frozen container by its address, and the reverse, so that `is` works.
_COUNTERPARTS: dict[int, Any] = {}
_KEPT_ALIVE: list[Any] = []


def _may_bind(value: Any) -> bool:
    """Return whether `value` is a patched function or its replacement, or a tuple with one."""
    if _is_immutable_holder(type(value)):
        return any(map(_may_bind, _parts_of(value)))
    return callable(value) and intercepted(value) is not original(value)


def _is_immutable_holder(kind: type) -> bool:
    """Return whether `kind` is a frozen container or a named tuple. A patch replaces those."""
    if kind is tuple or kind is frozenset or kind is FROZEN_DICT:
        return True
    return issubclass(kind, tuple) and kind.__base__ is tuple and "_fields" in vars(kind)


def _parts_of(holder: Any) -> list[Any]:
    """Return the elements of such a `holder` without calling its methods, unless it is large."""
    if type(holder) is FROZEN_DICT:
        holder = tuple(holder.values())
    base: Any = frozenset if type(holder) is frozenset else tuple
    return [*base.__iter__(holder)] if base.__len__(holder) <= _ITEMS_MAX else []


def _bind(
    holder: Any, key: Any, read: Callable[[Any], Any], write: Callable[[Any, Any], object]
) -> None:
    """Add the patch for the function at `key` in `holder`, which `read` and `write` access."""
    found = read(key)
    address = id(holder), key
    if address in _BINDINGS and found is _BINDINGS[address].ours:
        return
    real = _converted(original, found)
    if real is not found and _is_immutable_holder(type(found)):  # It may have originals too.
        found = real
        write(key, real)
    ours = _converted(intercepted, real) if real is found else found
    patch = Patch(_level_of(ours), partial(read, key), partial(write, key), real, ours)
    _BINDINGS[address] = patch
    if _has_set_reader(ours):  # A spawned node needs it too.
        SET_METHODS.add(address, patch)
    else:
        PATCHES.add(address, patch)


def _has_set_reader(ours: Any) -> bool:
    if _is_immutable_holder(type(ours)):
        return any(map(_has_set_reader, _parts_of(ours)))
    return is_set_reader(ours)


def _converted(convert: Callable[[Any], Any], value: Any) -> Any:
    kind = type(value)
    if not _is_immutable_holder(kind):
        return convert(value)
    parts = _parts_of(value)
    made = [_converted(convert, part) for part in parts]
    if all(map(is_, made, parts)):
        return value
    if id(value) not in _COUNTERPARTS or _parts_of(_COUNTERPARTS[id(value)]) != made:
        copy = _with_parts(value, made)
        _KEPT_ALIVE.extend((value, copy))
        _COUNTERPARTS[id(value)] = copy
        _COUNTERPARTS[id(copy)] = value
    return _COUNTERPARTS[id(value)]


def _with_parts(holder: Any, parts: list[Any]) -> Any:
    kind = type(holder)
    if kind is FROZEN_DICT:
        return kind(zip(holder, parts, strict=True))
    return frozenset(parts) if kind is frozenset else tuple.__new__(kind, parts)


def _level_of(ours: Any) -> int:
    if _is_immutable_holder(type(ours)):
        return min(map(_level_of, _parts_of(ours)), default=CALLS)
    call = dict_of(ours).get("_reach")
    return CLOCKS if call and call.name in EARLY_CALLS else CALLS


def intercepted(value: Any) -> Any:
    """Return happysim's replacement for the function or method `value`, or else `value`."""
    if not callable(value):
        return _rewrapped(intercepted, value)
    if id(value) in REPLACED:
        return intercepted(REPLACED[id(value)])
    if type(value) in _METHODS_IN_C and (method := intercepted_method(value)):
        return method
    if type(value) is MethodType and id(value.__func__) in REPLACED:
        return MethodType(intercepted(value.__func__), value.__self__)
    if type(value) is MethodType and id(value.__func__) in METHOD_SHIMS:
        return MethodType(METHOD_SHIMS[id(value.__func__)], value.__self__)
    if type(value) is BuiltinFunctionType and (patch := _datetime_patch(value)):
        return patch.ours.__get__(None, patch.owner)
    return _rewrapped(intercepted, value)


def original(value: Any) -> Any:
    """Return the function that happysim's `value` replaces, or else `value`."""
    if id(value) in ORIGINALS:
        return original(ORIGINALS[id(value)])
    if type(value) is MethodType and (method := real_method(value)):
        return method
    if type(value) is MethodType and (patch := _datetime_patch(value)):
        return patch.real.__get__(None, patch.owner)
    return _rewrapped(original, value)


def _datetime_patch(method: Any) -> Any:
    """Return the patch of `method` if that is a clock such as `datetime.now`, or else None."""
    if type(method.__self__) is not type:
        return None
    patch = DEFINITIONS.get(f"datetime.{getattr(method, '__name__', '')}")
    return patch if patch and method.__self__ is patch.owner else None


def _rewrapped(convert: Callable[[Any], Any], value: Any) -> Any:
    kind = type(value)
    if kind is staticmethod and (inner := convert(value.__func__)) is not value.__func__:
        return staticmethod(inner)
    is_partial = kind is partial or kind is partialmethod
    if is_partial and (inner := convert(value.func)) is not value.func:
        return kind(inner, *value.args, **value.keywords)
    if kind is property and (inner := convert(value.fget)) is not value.fget:
        return value.getter(inner)
    return value
