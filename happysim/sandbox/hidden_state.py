"""Hidden state detection: finds globals, closures and class attributes that handlers change.

`HiddenState` records the value of each such variable, and compares it after a check. It watches
those that a node's class names from the start, and those of any other function from the moment at
which a handler is seen to call it.
"""

from __future__ import annotations

import dataclasses
import enum
import gc
import logging
import reprlib
import sys
from builtins import hash, id  # A check for determinism replaces these builtins.
from collections import ChainMap, UserDict, UserList, deque
from collections.abc import Callable, Collection, Container, Iterable, Iterator
from contextlib import suppress
from contextvars import ContextVar
from functools import cached_property, lru_cache, partial
from itertools import count, cycle
from opcode import opmap
from pathlib import PurePath
from threading import local
from traceback import walk_stack
from types import (
    BuiltinFunctionType,
    CodeType,
    FrameType,
    FunctionType,
    GeneratorType,
    MappingProxyType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple, TypeVar

from happysim.errors import DeterminismError
from happysim.sandbox.annotations import is_annotation_code
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.code_observer import CodeObserver
from happysim.sandbox.cpython import (
    ATOMS,
    attributes_of,
    imports_in,
    names_in,
    nested_code,
    slots_of,
)
from happysim.sandbox.function_marks import HANDLES
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.other_tools import namespace_of
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file, package_of
from happysim.sandbox.place_names import ONE_PLACE, Place, is_named_by, shortest_name
from happysim.sandbox.rejecting_sandbox import is_free_module
from happysim.sandbox.saved_values import Attribute, Global, Undo, saved_contents
from happysim.sandbox.stacks import function_of, variables_of

_T = TypeVar("_T")
# Only the first part of a larger value is inspected, so that the check stays fast.
_PARTS_MAX = 2000
_DEPTH_MAX = 6
# A later step may undo a change, so the variables are also compared after some calls of handlers.
# Each interval is this part of the calls so far, which makes about 50 comparisons in a million.
_INTERVAL = 1 / 4
# How many results of a cached function are compared with fresh ones.
_RECHECKED_RESULTS = 8
_CACHED = type(lru_cache(lambda: None))
_CONTAINERS = (list, dict, set, deque, bytearray)
_CODE = frozenset({FunctionType, ModuleType, type, property, classmethod, staticmethod})
_COLLECTIONS = (list, tuple, set, frozenset, deque)
# Standard classes whose attributes are all of their state.
_PLAIN_HOLDERS = (local, SimpleNamespace, ChainMap, UserDict, UserList)
# The standard modules whose objects are state that cannot be compared, such as queues and locks.
_OF_OPAQUE_STATE = ("queue", "_queue", "threading", "_thread", "asyncio.queues", "asyncio.locks")
# The modules that call the user's code inside a handler, but for a purpose of their own.
_ASIDE = (
    "happysim.sandbox.watchdog",
    "happysim.sandbox.finalizers",
    "happysim.sim.runtime.route",
    "happysim.model.alterations",
)
# The module that calls an adopted object.
_ADOPTED = "happysim.model.adoption.adopted_state"
# This module wraps a node's helper methods, and keeps their results in the wrappers' closures.
_MEMOIZER = "happysim.step.field_steps"
# Prefixes of class attributes that the user did not define.
_RESERVED = ("__", "_abc_", "happysim_", "_happysim")
# Attributes that decorators set on a function once.
_OUR_ATTRIBUTES = {HANDLES.attribute, "__wrapped__"}
# A dataclass's `__repr__` is wrapped by a recursion guard, which has a set of running calls.
_WRAPPERS_OF_REPR = dataclasses.__file__, reprlib.__file__
_OURS = "happysim."
# Standard classes that write to their own attributes in a mere read, with those attributes. All
# other attributes of a user's subclass are compared.
_OF_STANDARD_BASES: dict[type, Collection[str]] = {
    logging.Logger: ("_cache",),
    PurePath: slots_of(PurePath),
}


class UndoneChange(DeterminismError):
    """A step has changed hidden state. No replay raises this, so it cannot be a counterexample."""


class Change(NamedTuple):
    """A change to `place`, which the methods of the class `kind` reach. `name` is for `allows=`."""

    kind: type
    place: Place
    name: str


class _UsersCode(NamedTuple):
    """The summary of a user's class or function.

    A local class is given by its name, because each call of its function makes a new one. A
    function is given by its place, because `type_calls.py` replaces its code during a check.
    """

    code: type | str


@dataclasses.dataclass
class _AttributeNames:
    """The getter that detects attributes which are added to the class `kind`."""

    kind: type

    def __call__(self) -> list[Place]:
        return [_class_attribute(self.kind, name) for name in _attributes(self.kind)]


# For each variable: a function that reads its current value.
_Places = dict[Place, Callable[[], Any]]


class _Watched(NamedTuple):
    """A variable that the handlers of `kind` reach, and the function that reads it."""

    kind: type
    place: Place
    look: Callable[[], Any]


class HiddenState:
    """A snapshot of the globals and other non-field state that the node classes `kinds` use.

    Only the user's code is watched, as `ownership` defines it: libraries keep caches of their own.
    The places that `allows` names may change. So may the objects whose addresses are `of_threads`,
    because a running thread holds them.

    Attributes:
        guards_steps: Whether each new step is made by `guarded`, which is slow.
        unwatched: Names the state that handlers can reach but that is not compared, such as that
            of a library.
    """

    def __init__(
        self,
        kinds: Collection[type],
        ownership: Ownership,
        allows: Collection[str],
        of_threads: Container[int] = (),
    ) -> None:
        self.kinds = tuple(kinds)
        self.guards_steps = False
        self.unwatched: set[str] = set()
        self._ownership = ownership
        self._of_threads = of_threads
        self._allowed = [
            word.removeprefix(ONE_PLACE) for word in allows if word.startswith(ONE_PLACE)
        ]
        # By place and by the address of its holder, because two closures can have one name.
        self._watched: dict[tuple[Place, int], _Watched] = {}
        self._places: set[Place] = set()
        # Each variable that must not change, with its first summary.
        self._before: list[tuple[_Watched, Any]] = []
        # The same variables, each with the functions or methods that it had at first.
        self._code_before: list[tuple[_Watched, list[object]]] = []
        # The classes and functions whose places are among those.
        self._visited: set[Any] = set()
        # The functions that handlers have called, and the code that is nested in them, by address.
        self._called: set[FunctionType] = set()
        self._inner_code: dict[int, CodeType] = {}
        self._observers: dict[type, CodeObserver] = {}
        self._undo: list[Undo] | None = None
        self._calls = 0
        self._next_comparison = 1
        # A change that was seen between two calls of handlers.
        self._earlier_change: Change | None = None
        walks = {kind: walk_of(kind, ownership) for kind in kinds}
        self._add(walks)

    def observer_of(self, kind: type) -> CodeObserver:
        """Return the observer under which the handlers of the node class `kind` must run."""
        if self._observers.get(kind) is None:
            report = partial(sandboxed, None, self._on_call, kind)
            self._observers[kind] = CodeObserver(report, self._count_call)
        return self._observers[kind]

    def watch(self, kind: type, roots: Iterable[object]) -> None:
        """Also watch what `roots` reach, which the handlers of `kind` can use."""
        walk = _Walk(self._ownership, self._visited)
        walk.follow(roots)
        self._add({kind: walk})

    def _on_call(self, kind: type, frame: FrameType) -> bool:
        """Watch the variables of the function that begins in `frame`, in a handler of `kind`.

        Return False if another call of the same code may have other variables.
        """
        code = frame.f_code
        owner = self._ownership.of_frame(frame)
        if owner is Owner.LIBRARY:
            if _is_aside(frame):
                return is_free_module(frame.f_globals.get("__name__"))
            self.unwatched.add(f"the package `{package_of(frame)}`")
        if owner is not Owner.USER:
            return True
        if id(code) in self._inner_code:  # Its globals are watched, and its cells end with a step.
            return True
        function = function_of(frame)
        if function not in self._called:
            if _is_aside(frame):
                return False
            if _may_be_temporary(frame):
                function = None
            self._watch_call(kind, frame, function)
        return function is None or set(code.co_freevars) <= {"__class__"}

    def _count_call(self) -> None:
        """Count a call of a handler, and now and then look for a change."""
        self._calls += 1
        if self._calls < self._next_comparison or self._earlier_change is not None:
            return
        self._next_comparison = self._calls + 1 + int(self._calls * _INTERVAL)
        # The others are slow to read. That of a cache even calls the user's code.
        plain = [pair for pair in self._before if isinstance(pair[0].look, Global | Attribute)]
        self._earlier_change = sandboxed(None, self._change_among, plain)

    def _watch_call(self, kind: type, frame: FrameType, function: FunctionType | None) -> None:
        walk = _Walk(self._ownership, self._visited)
        walk.follow_call(frame, function)
        self._add({kind: walk})
        _, *inner = nested_code(frame.f_code)
        self._inner_code |= {id(code): code for code in inner}
        if function is not None:
            self._called.add(function)

    def values(self) -> Iterator[tuple[str, Any]]:
        """Yield the description and the present value of each global or other place."""
        for _, place, look in self._watched.values():
            yield place.text, look()

    def _add(self, walks: dict[type, _Walk]) -> None:
        """Record the new variables of `walks`, each of which is for the handlers of a class."""
        new: dict[tuple[Place, int], _Watched] = {}
        for kind, walk in walks.items():
            self._places.update(walk.places)
            for place, look in walk.places.items():
                key = place, id(_holder_of(look))
                if key not in self._watched:
                    new.setdefault(key, _Watched(kind, place, look))
        for variable in new.values():
            if self._is_allowed(variable.place):
                continue
            if self._of_threads and id(variable.look()) in self._of_threads:
                self.unwatched.add(variable.place.text)
            else:
                self._before.append((variable, self._summary_of(variable.look)))
                self._code_before.append((variable, _code_in(variable.look)))
        if self._undo is not None:
            self._undo += self._saved(new.values())
        self._watched |= new
        for walk in walks.values():
            self._visited |= walk.visited
            self.unwatched |= walk.unwatched

    def _summary_of(self, look: Callable[[], Any]) -> Any:
        if isinstance(look, _AttributeNames):
            return {place for place in look() if not self._is_allowed(place)}
        value = look()
        # The code of others is ignored, because a module may be imported lazily.
        if type(value) in _CODE:
            return _users_code(value, self._ownership)
        return _summary(value, [_PARTS_MAX], self._ownership)

    def _is_allowed(self, place: Place) -> bool:
        return any(is_named_by(place, name, self._places) for name in self._allowed)

    def changed(self) -> Change | None:
        """Return the first change since the places were recorded, if there is one."""
        return self._change_among(self._before) or self._earlier_change

    def replaced_code(self) -> Iterator[str]:
        """Yield the description of each variable or class that has other functions than at first.

        That alone is no change, because lazy imports and caches replace functions too.
        """
        for variable, before in self._code_before:
            if [*map(id, _code_in(variable.look))] != [*map(id, before)]:
                yield variable.place.text

    def _change_among(self, variables: Iterable[tuple[_Watched, Any]]) -> Change | None:
        for (kind, place, look), before in variables:
            after = self._summary_of(look)
            is_lazy_import = before is None and isinstance(after, _UsersCode)
            if after != before and not is_lazy_import:
                named = min(before ^ after) if isinstance(look, _AttributeNames) else place
                return Change(kind, place, shortest_name(named, self._places))
        return None

    def save(self) -> None:
        """Prepare for `restore`, because handlers will run in states that may be unreachable."""
        if self._undo is None:
            self._undo = self._saved(self._watched.values())

    def _saved(self, variables: Iterable[_Watched]) -> list[Undo]:
        """Return functions that restore `variables`, and the contents of their values."""
        looks = [variable.look for variable in variables]
        undo = [look.saved() for look in looks if isinstance(look, Global | Attribute)]
        pending = deque(look() for look in looks if not isinstance(look, _AttributeNames))
        seen: dict[int, Any] = {}
        while pending and len(seen) < _PARTS_MAX:
            value = pending.popleft()
            if type(value) in ATOMS or type(value) in _CODE or isinstance(value, type):
                continue
            if id(value) not in seen and (parts := _parts(value, self._ownership)) is not None:
                seen[id(value)] = value
                undo.append(saved_contents(value))
                pending += parts[:_PARTS_MAX]
        return undo

    def restore(self) -> bool:
        """Undo the changes since `save`. Return False if one is left, as that of an iterator is."""
        if self._undo is None:
            return False
        try:
            # A later place may share an object with an earlier one, which has its first contents.
            for undo in reversed(self._undo):
                undo()
        except (AttributeError, TypeError):  # An object rejects the assignment.
            return False
        self._earlier_change = None
        return not self.changed()

    def guarded(self, step: Callable[..., _T], *args: Any) -> _T:
        """Return `step(*args)`. If that changes hidden state, undo it and raise an error."""
        if self.changed():  # This step is not to blame. The end of the search reports the change.
            return step(*args)
        try:
            return step(*args)
        finally:
            if change := self.changed():
                self.restore()
                raise UndoneChange(*hidden_state_error(change).args)


def hidden_state_error(change: Change) -> DeterminismError:
    """Return the error for a `change` that `HiddenState.changed` has found."""
    kind, place, name = change
    return DeterminismError(
        f"{kind.__name__} changes {place.text}: state outside a node's fields is not saved or "
        "restored by the search, so verdicts could be wrong. Declare a field, or for an adopted "
        "object set an attribute in its constructor; or, if no behaviour depends on it, as with a "
        f'cache, write World.of(..., allows=["{ONE_PLACE}{name}"])'
    )


def _code_in(look: Callable[[], Any]) -> list[object]:
    """Return the function that `look` reads, or the methods of the class that it inspects."""
    values: Iterable[object] = ()
    if isinstance(look, _AttributeNames):
        values = vars(look.kind).values()
    elif isinstance(look, Global | Attribute):
        values = [look()]
    return [value for value in values if type(value) in _CODE]


def _holder_of(look: Callable[[], Any]) -> object:
    """Return the object that has the variable which `look` reads."""
    if isinstance(look, Global):
        return look.space
    return look.owner if isinstance(look, Attribute) else look


def _is_aside(frame: FrameType) -> bool:
    """Return whether `frame` is no part of the handler inside which it runs.

    That goes for imports, logging, finalizers, progress reports, latencies and `mutate=`.
    """
    for caller, _ in walk_stack(frame):
        module = caller.f_globals.get("__name__")
        if module == CodeObserver.__module__:
            break
        if is_free_module(module) or module in _ASIDE or caller.f_code.co_name == "__del__":
            return True
    return False


def _may_be_temporary(frame: FrameType) -> bool:
    """Return whether the function in `frame` may belong to an object that each step copies."""
    code = frame.f_code
    if "<locals>" not in code.co_qualname:
        return False
    callers = (caller.f_globals.get("__name__") for caller, _ in walk_stack(frame))
    return "self" in code.co_freevars or _ADOPTED in callers


@cache_by_node_class
def walk_of(kind: type, ownership: Ownership) -> _Walk:
    """Return the finished walk from the class `kind`."""
    walk = _Walk(ownership)
    walk.follow([kind])
    return walk


class _Walk:
    """Collects the globals, closure variables and class attributes that some code names.

    It skips the classes and functions that are `known`.
    """

    def __init__(self, ownership: Ownership, known: Container[Any] = ()) -> None:
        self.places: _Places = {}
        self.visited: set[Any] = set()
        self.unwatched: set[str] = set()
        self._ownership = ownership
        self._known = known

    def follow_call(self, frame: FrameType, function: FunctionType | None) -> None:
        """Follow the call in `frame`. Without its `function`, only the globals are known."""
        code = frame.f_code
        if function is None:
            self.follow(_in_globals(code, frame.f_globals, self.places, self._ownership))
            return
        if function not in self._known:
            self.visited.add(function)
            self.follow(_named(function, self.places, self._ownership))
        if code.co_argcount:  # A method can change its class through `self` or `cls`.
            first = variables_of(frame).get(code.co_varnames[0])
            self.follow([first if issubclass(type(first), type) else type(first)])

    def follow(self, roots: Iterable[Any]) -> None:
        """Follow `roots` through attributes and containers, and code through its names."""
        ownership = self._ownership
        pending = list(roots)
        holders: dict[int, Any] = {}
        while pending:
            value = pending.pop()
            if type(value) in ATOMS:
                continue
            if isinstance(value, (classmethod, staticmethod)):
                pending.append(value.__func__)
            elif isinstance(value, property):
                pending += [value.fget, value.fset]
            elif type(value) is _CACHED:
                self._add_cache(value)
                pending.append(value.__wrapped__)
            elif isinstance(value, (type, FunctionType)):
                pending += self._in_code(value)
            elif id(value) not in holders and len(holders) < _PARTS_MAX:
                holders[id(value)] = value
                parts = _parts(value, ownership)
                # `hasattr` would create that method on a `MagicMock`.
                if parts is None and any("__next__" in vars(base) for base in type(value).__mro__):
                    self.unwatched.add(f"an iterator of the class `{type(value).__name__}`")
                elif parts is None and type(value).__module__ in _OF_OPAQUE_STATE:
                    self.unwatched.add(f"an object of the class `{type(value).__name__}`")
                pending += [type(value), *(parts or [])[:_PARTS_MAX]]

    def _add_cache(self, cached: Any) -> None:
        """Add the results of the function `cached`. Caching is allowed, but mutating one is not."""
        if _is_followed(cached.__module__, self._ownership):
            text = f"the cache of `{cached.__qualname__}`"
            look = partial(_mutated_results, cached, self._ownership)
            self.places[_part_of(cached, "cache", text)] = look
            self.unwatched.add(text)  # Only some of its results are compared.

    def _in_code(self, code: type | FunctionType) -> list[Any]:
        """Add the places of a class or a function, and return the objects to visit."""
        if code in self.visited or code in self._known:
            return []
        self.visited.add(code)
        if not _is_followed(code.__module__, self._ownership) or _is_stateless(code):
            return []
        if isinstance(code, type):
            return _in_class(code, self.places)
        if code.__globals__.get("__name__") == _MEMOIZER:
            return [vars(code)["__wrapped__"]]
        return _named(code, self.places, self._ownership)


def _is_stateless(function: type | FunctionType) -> bool:
    """Return whether `function` is stateless: happysim's (a test checks that) or generated."""
    if isinstance(function, type):
        return False
    if is_annotation_code(function.__code__):
        return True
    file = function.__code__.co_filename
    owner = owner_of_file(file)
    # The constructor of a node is happysim's wrapper around a generated one.
    is_generated = owner in (Owner.GENERATED, Owner.ENGINE) and function.__name__.startswith("__")
    return is_generated or file in _WRAPPERS_OF_REPR or str(function.__module__).startswith(_OURS)


def _is_followed(module: object, ownership: Ownership) -> bool:
    return ownership.of_module(module) in (Owner.USER, Owner.PROTOCOL)


def _in_class(kind: type, found: _Places) -> list[Any]:
    """Add a getter for each class attribute of `kind` to `found`; return the objects to visit.

    Those are its bases, its members, and the guards of its actions.
    """
    attributes = _attributes(kind)
    for name in attributes:
        found[_class_attribute(kind, name)] = Attribute(kind, name)
    found[_part_of(kind, "__dict__", f"the attributes of {kind.__name__}")] = _AttributeNames(kind)
    values = [each for each in vars(kind).values() if type(each) in _CODE]
    values += attributes.values()
    marked = [handles for each in values for handles in HANDLES.of(each)]
    return [*kind.__mro__[1:], *values, *(part for _, parts in marked for part in parts)]


def _class_attribute(kind: type, name: str) -> Place:
    return _part_of(kind, name, f"{kind.__name__}.{name}")


def _part_of(holder: Any, name: str, text: str) -> Place:
    """Return the place `name` in `holder`, which is a class or a function."""
    owner = f"{holder.__module__}.{holder.__qualname__}".rpartition(".")[0]
    return Place(owner, f"{holder.__name__}.{name}", text)


def _global(module: str, name: str) -> Place:
    return Place(module, name, f"the global `{name}` of {module}")


def _attributes(kind: type) -> dict[str, Any]:
    return {
        name: each
        for name, each in vars(kind).items()
        # `_member_map_` and its like are those of an enum.
        if not (type(each) in _CODE or name.startswith(_RESERVED) or name[0] == name[-1] == "_")
    }


def _in_globals(
    code: CodeType, space: dict[str, Any], found: _Places, ownership: Ownership
) -> list[Any]:
    """Add the globals that `code` names to `found`, and return their values.

    They are those in its own globals `space`, and in the user's modules that it names or imports.
    """
    names = names_in(code)
    own = names & space.keys()
    # A function that assigns to a global may be the first to do so.
    if any(opmap["STORE_GLOBAL"] in part.co_code[::2] for part in nested_code(code)):
        own = names
    if "globals" in names:  # The name is usually one of its strings.
        own |= space.keys() & {each for each in code.co_consts if type(each) is str}
    values = []
    spaces: list[tuple[dict[str, Any], Iterable[str]]] = [(space, own)]
    spaces += [(inside, names & inside.keys()) for inside in _imported(code, space)]
    seen: set[int] = set()
    for inside, named in spaces:
        module = str(inside.get("__name__"))
        if inside is not space and not _is_followed(module, ownership):
            continue
        for name in sorted(named):
            value: Any = inside.get(name)
            values.append(value)
            found[_global(module, name)] = Global(inside, name)
            if issubclass(type(value), ModuleType) and id(value) not in seen:
                seen.add(id(value))
                spaces.append((namespace_of(value), names & namespace_of(value).keys()))
    if "decimal" in sys.modules and not names.isdisjoint(("getcontext", "setcontext")):
        found[Place("decimal", "context", "the context of `decimal`")] = _decimal_context
    return values


def _imported(code: CodeType, space: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield the globals of the loaded modules that `code` imports."""
    for name, _, level in imports_in(code):
        package = str(space.get("__package__")).rsplit(".", level - 1)[0] if level else ""
        module = sys.modules.get(f"{package}.{name}".strip("."))
        if type(module) is ModuleType:
            yield vars(module)


def _named(function: FunctionType, found: _Places, ownership: Ownership) -> list[Any]:
    """Add the non-local variables that `function` names to `found`, and return their values."""
    where = function.__qualname__
    module = str(function.__globals__.get("__name__"))
    values = _in_globals(function.__code__, function.__globals__, found, ownership)
    outer = f"{module}.{function.__code__.co_qualname}".rpartition(".<locals>")[0]
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        look = Attribute(cell, "cell_contents")
        values.append(look())
        found[Place(outer or module, name, f"`{name}` in the closure of {where}")] = look
    if vars(function).keys() - _OUR_ATTRIBUTES:
        place = _part_of(function, "__dict__", f"the attributes of {where}")
        found[place] = partial(dict, vars(function))
    defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    if any(type(each) not in ATOMS for each in defaults):
        place = _part_of(function, "__defaults__", f"a default argument of {where}")
        found[place] = partial(list, defaults)
        values += defaults
    return values


def _decimal_context() -> list[Any]:
    """Return the settings of the current `decimal` context, except flags, which affect nothing."""
    context = sys.modules["decimal"].getcontext()
    names = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
    return [*(getattr(context, name) for name in names), *context.traps.values()]


def _mutated_results(cached: Any, ownership: Ownership) -> list[Any]:
    """Return the arguments for which the `functools.cache` function `cached` has a mutated result.

    Only a few mutable results are checked, because each check calls the function again.
    """
    caches = [each for each in gc.get_referents(cached) if type(each) is dict]
    keys = next((list(each) for each in caches if each is not vars(cached)), [])
    found = []
    for key in keys[:_RECHECKED_RESULTS]:
        given = key if type(key) is tuple else (key,)
        if cached.cache_parameters()["typed"] or any(type(each) is object for each in given):
            continue  # it was called with keywords
        with suppress(Exception):  # A call that fails now proves nothing.
            kept = cached(*given)
            if isinstance(kept, _CONTAINERS) or _is_followed(type(kept).__module__, ownership):
                own = cached.__wrapped__(*given)
                if _summary(kept, [_PARTS_MAX], ownership) != _summary(
                    own, [_PARTS_MAX], ownership
                ):
                    found.append(repr(key))
    return found


def _fields(value: Any, kind: type) -> list[Any]:
    """Return the names and values of the attributes of `value`, without caches."""
    fields = attributes_of(value)
    lazy = {name for name in fields if type(getattr(kind, name, None)) is cached_property}
    if issubclass(kind, enum.Flag):
        lazy.add("_inverted_")
    for base, names in _OF_STANDARD_BASES.items():
        if issubclass(kind, base):
            lazy.update(names)
    return [part for pair in fields.items() if pair[0] not in lazy for part in pair]


def _summary(value: Any, left: list[int], ownership: Ownership, depth: int = 0) -> Any:
    """Return a summary of `value` to compare with a later one, without using its `==`.

    `left[0]` is the number of objects that may still be visited, and is decremented.
    """
    kind = type(value)
    if kind in ATOMS:
        return value
    left[0] -= 1
    if left[0] < 0 or depth > _DEPTH_MAX:
        return kind
    if kind in _CODE or isinstance(value, type):
        return _users_code(value, ownership) or kind
    if kind in (count, cycle):
        return repr(value)
    if hasattr(kind, "getstate"):  # as `random.Random` has
        return hash(value.getstate())
    if kind is bytearray or hasattr(kind, "tobytes"):  # as arrays have
        return hash(bytes(value))
    parts = _parts(value, ownership)
    if parts is None:
        return kind
    marks = [_summary(each, left, ownership, depth + 1) for each in parts[: max(left[0], 0)]]
    return kind, len(parts), marks


def _users_code(value: Any, ownership: Ownership) -> _UsersCode | None:
    """Return the summary of `value` if it is a function or a class of the user."""
    if isinstance(value, type) and _is_followed(value.__module__, ownership):
        return _UsersCode(value.__qualname__ if "<locals>" in value.__qualname__ else value)
    # `functools.wraps` copies the module, but not the globals.
    if type(value) is FunctionType and _is_followed(value.__globals__.get("__name__"), ownership):
        code = value.__code__
        return _UsersCode(f"{code.co_filename}:{code.co_firstlineno}:{code.co_qualname}")
    return None


def _parts(value: Any, ownership: Ownership) -> list[Any] | None:
    """Return the objects that `value` holds, or None for a library's object, which is opaque."""
    kind = type(value)
    if isinstance(value, dict) or kind is MappingProxyType:
        return [part for pair in value.items() for part in pair]
    if isinstance(value, _COLLECTIONS):
        return list(value)
    if kind in _PARTS_OF:
        return _PARTS_OF[kind](value)
    if issubclass(kind, PurePath):  # Its text is the state that `_fields` leaves out.
        return [PurePath.__str__(value), *_fields(value, kind)]
    if kind in _PLAIN_HOLDERS or _is_followed(kind.__module__, ownership):
        return _fields(value, kind)
    is_iterator = kind.__module__ == "builtins" and hasattr(kind, "__length_hint__")
    return [value.__length_hint__()] if is_iterator else None


_PARTS_OF: dict[type, Callable[[Any], list[Any]]] = {
    ContextVar: lambda variable: [variable.get(None)],
    GeneratorType: lambda running: [running.gi_frame and dict(running.gi_frame.f_locals)],
    partial: lambda call: [call.func, call.args, call.keywords],
    MethodType: lambda method: [method.__self__, method.__func__],
    BuiltinFunctionType: lambda method: [method.__self__],
    MethodWrapperType: lambda method: [method.__self__],
}
