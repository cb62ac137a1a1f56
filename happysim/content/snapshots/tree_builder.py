"""Takes a snapshot: converts an object into its tree."""

from __future__ import annotations

import enum
import gc
import io
import itertools
import types
import weakref
from abc import ABCMeta
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, TypeVar

from happysim.content.codec import native_part
from happysim.content.snapshots import local_classes, tree
from happysim.content.snapshots.constants import Scope
from happysim.content.snapshots.global_objects import position_of
from happysim.content.snapshots.identity_use import IdentityUse, identity_use
from happysim.content.snapshots.interning import Format, copies_among, is_immutable
from happysim.content.snapshots.recipes import PATHS, recipe_for
from happysim.content.snapshots.tree import Constant, Tree, address_of
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.errors import DeterminismError, FreezeError
from happysim.sandbox.cpython import (
    EXACT_ATOMS,
    attributes_of,
    base_in_c,
    slots_of,
    suspended_state,
)
from happysim.sandbox.early_bindings import intercepted
from happysim.sandbox.patching import REPLACED
from happysim.sandbox.real_files import CHECKED
from happysim.sandbox.stacks import Unreadable, loop_indexes

_T = TypeVar("_T")
# No object lies below this address.
_ADDRESS_MIN = 1 << 32
# Bound early, because the determinism check replaces the built-in.
_id = id
_OUTBOX = (
    "have the object append outgoing messages to a list that the handler drains, or give it the "
    "callback `send` of happysim.sans_io.connect"
)
_STORAGE = (
    "give it an io.BytesIO or another storage in memory; to keep that across a crash, name it as "
    "durable= of happysim.sans_io.connect"
)
# Rejected classes and bases, with advice on what to do instead. Named by text to avoid imports.
_REJECTED = {
    "_socket.socket": _OUTBOX,
    "select.epoll": _OUTBOX,
    "happysim.model.host.Host": _OUTBOX,
    "happysim.model.node.Node": _OUTBOX,
    "happysim.model.adoption.adopted.Adopted": "adopt one object that holds both",
    "happysim.content.names.Name": "symmetry reduction cannot rename the nodes in it, so remove "
    "symmetric=",
    "threading.Thread": "create it without its thread, and do the thread's work from a timer",
    "asyncio.events.AbstractEventLoop": "use program(...) to check code that needs an event loop",
}
_FILES = (io.FileIO, io.BufferedReader, io.BufferedWriter, io.BufferedRandom, io.TextIOWrapper)
_SHARED = (
    type,
    types.ModuleType,
    types.CodeType,
    types.EllipsisType,
    types.NotImplementedType,
    types.WrapperDescriptorType,
    types.MethodDescriptorType,
    property,
)
_SHARED_BY_NAME = {
    "logging.Logger",
    "_contextvars.ContextVar",
    "happysim.sandbox.intercept._Interceptor",
}
# The state of each constant when it was first seen.
_FIRST_SEEN: dict[Constant, Tree] = {}
_NO_GLOBALS = Scope({})


class ExternalResource(Exception):
    """Raised for an external resource, which a snapshot cannot hold. `path` leads to it."""

    def __init__(self, kind: type, advice: str) -> None:
        self.kind, self.advice, self.path = kind, advice, ""


class TreeBuilder:
    """Walks an object graph once, and builds its snapshot tree.

    `own` is copied even if it has a global name. Instances of `leaves` are kept as they are.
    Afterwards, `uncopied` lists the tag and class of each part that cannot be restored.
    """

    # Few walks change these, and many are so short that setting them would count.
    _scope, _constants = _NO_GLOBALS, _NO_GLOBALS.constants
    _by_id: Mapping[int, Any] = types.MappingProxyType({})
    _originals: Mapping[int, Any] = types.MappingProxyType({})
    _is_sorting = False
    _is_in_class = False
    _functions: tuple[Any, ...] = ()
    # The classes from functions that the walk has seen, with their templates if they are copied.
    _local: Mapping[type, type | None] = types.MappingProxyType({})
    interns = True
    # The objects that have the first numbers, and are not entered.
    originals: Sequence[Any] = ()

    def __init__(
        self, own: Any = None, leaves: tuple[type, ...] = (), *, checks_constants: bool = True
    ) -> None:
        self._leaves = leaves
        self.uncopied: list[tuple[str, type]] = []
        self._own, self._checks_constants = own, checks_constants
        # By address. Holding the object keeps a temporary's address from being reused.
        self._seen: dict[int, tuple[int, Any]] = {}
        self._classes: dict[type, Constant] = {}
        self.plans: dict[type, tuple[int, Constant | None]] = {}
        # The integers that may be the `id` of an object.
        self.large: set[int] = set()
        # The targets of weak references, or None if this walk does not follow them.
        self._weakly: list[Any] | None = []

    def whole(self, value: Any) -> Tree:
        """Return the snapshot tree of `value`. Raises `ExternalResource` for a socket, say."""
        if self.originals:
            self.restart()
        found = self.take(value)
        while self._local and self._finds_definitions():
            self.restart()
            found = self.take(value)
        if self._weakly:
            strongly = type(self)(self._own, self._leaves, checks_constants=False)
            strongly._weakly = None
            strongly._local = self._local
            strongly.take(value)
            # A target that is only weakly reachable would die at once in a copy.
            if (self._seen.keys() & map(address_of, self._weakly)) - strongly._seen.keys():
                self.uncopied.append((tree.WEAK, weakref.ref))
        if self.large:
            held = self.identified()
            self._by_id = {id(each): each for each in held if id(each) in self.large}
        if not (self._by_id or self._finds_copies()):
            return found
        self.restart()
        return self.take(value)

    def restart(self) -> None:
        """Prepare for a second walk over the same object."""
        self._seen.clear()
        for original in self.originals:
            self._enter(original)

    def definitions(self) -> tuple[Any, ...]:
        """Return the classes and functions that the walk has seen."""
        return *self._classes, *self._functions

    def identity_use(self) -> IdentityUse:
        """Return the use of identity by the `definitions`."""
        return identity_use(*self.definitions())

    def numbered_among(self, by_address: Mapping[int, _T]) -> list[_T]:
        """Return the entries of `by_address` for the `numbered` objects, in their order."""
        if by_address.keys().isdisjoint(self._seen.keys()):
            return []
        return [by_address[address] for address in self._seen if address in by_address]

    def _note_function(self, function: Any) -> None:
        if function not in self._functions:
            self._functions += (function,)

    def _finds_copies(self) -> bool:
        """Return whether the walk saw equal immutable objects, which the next walk interns."""
        readers = _readers(*self._classes)
        if not readers or self._weakly or Format.is_legacy:
            return False
        if not self.interns or self.identity_use().depends:
            return False
        entered = itertools.islice(self._seen.values(), len(self.originals), None)
        values = [held for _, held in entered if type(held) in readers]
        if len(values) < 2:
            return False
        self._originals = copies_among(values, readers)
        if not self._originals:
            return False
        # The native library knows of no copies, but leaves each address in `_constants` to Python.
        self._constants = self._constants | dict.fromkeys(self._originals)  # type: ignore[assignment]
        return True

    def _template(self, kind: type) -> type | None:
        """Return the template of `kind`, or None if that class is shared and not copied."""
        if kind is type(self._own) or not local_classes.is_local(kind):
            return None
        if kind not in self._local:
            self._local = {**self._local, kind: local_classes.template_of(kind, self._classes)}
        return self._local[kind]

    def _finds_definitions(self) -> bool:
        """Return whether a later object defines a shared class, which the next walk copies."""
        found = {
            kind: template
            for kind, known in self._local.items()
            if known is None and (template := local_classes.template_of(kind, self._classes))
        }
        if found:
            self._local = {**self._local, **found}
            # The members of such a class were taken for globals.
            self._scope = _NO_GLOBALS
            self._constants = _NO_GLOBALS.constants
            self._classes.clear()
            self.plans.clear()
        return bool(found)

    def numbered(self) -> list[Any]:
        """Return the objects that have a number in the tree, in the order of their numbers."""
        return [each for _, each in self._seen.values()]

    def identified(self) -> list[Any]:
        """Return the objects whose stored `id` follows them into a copy."""
        return self.numbered()

    def take_by_rule(self, value: Any) -> Tree:
        """Return the tree of `value`, by the rule for its class."""
        kind: type = type(value)
        if kind in EXACT_ATOMS:
            if kind is int and value >= _ADDRESS_MIN:
                self.large.add(value)
                if value in self._by_id:
                    return tree.ADDRESS, self.take(self._by_id[value])
            return value
        if self._leaves and issubclass(type(value), self._leaves):
            return value
        if self._originals:
            value = self._originals.get(address_of(value), value)
        known = self._seen.get(address_of(value))
        return _rule(kind)(self, value) if known is None else (tree.AGAIN, known[0])

    take = take_by_rule

    def _enter(self, value: Any) -> None:
        self._seen[address_of(value)] = len(self._seen), value

    def _class(self, kind: type) -> Constant:
        known = self._classes.get(kind)
        if known is None:
            known, self._scope = self._scope.widened(kind)
            self._classes[kind], self._constants = known, self._scope.constants
        return known

    def _named(self, value: Any, template: type | None = None) -> Constant | None:
        """Return `value` as a constant if it has a global name, and otherwise None."""
        self._class(template or type(value))
        found = None if value is self._own else self._constants.get(address_of(value))
        if found is not None and self._checks_constants:
            now = type(self)(value, self._leaves, checks_constants=False).whole(value)
            if _FIRST_SEEN.setdefault(found, now) != now:
                raise DeterminismError(
                    f"an adopted object or a monitor holds the global `{found.name}`, which has "
                    "changed, but all states share it; give the object its own copy"
                )
        return found

    def shared(self, value: Any) -> Tree:
        names = (getattr(value, each, None) for each in ("__name__", "co_name", "name"))
        return Constant(value, next(filter(None, names), type(value).__name__))

    def of_class(self, kind: type) -> Tree:
        template = self._template(kind)
        if template is None:
            return self.shared(kind)
        self._enter(kind)
        found = [tree.CLASS, self._class(template)]
        was_in_class = self._is_in_class
        self._is_in_class = True
        for name, member in local_classes.members_of(kind, template).items():
            found += name, self._class_member(member)
        self._is_in_class = was_in_class
        return tuple(found)

    def _class_member(self, member: Any) -> Tree:
        kind = type(member)
        if kind is property:
            functions = [member.fget, member.fset, member.fdel]
        elif kind in (classmethod, staticmethod):
            functions = [member.__func__]
        else:
            return self.take(member)
        return tree.WRAPPER, self.shared(kind), *map(self.take, functions)

    def member(self, value: enum.Enum) -> Tree:
        return Constant(value, f"{type(value).__name__}.{value.name or value.value}")

    def of_tuple(self, value: Any) -> Tree:
        return tree.TUPLE, self._class(type(value)), *map(self.take, value)

    def of_list(self, value: Any) -> Tree:
        self._enter(value)
        return tree.LIST, *map(self.take, value)

    def of_dict(self, value: Any) -> Tree:
        self._enter(value)
        return tree.DICT, *map(self.take, itertools.chain.from_iterable(value.items()))

    def of_set(self, value: Any) -> Tree:
        self._enter(value)
        return tree.SET, *map(self.take, self._sorted(set.__iter__(value)))

    def of_frozenset(self, value: Any) -> Tree:
        return tree.FROZENSET, *map(self.take, self._sorted(frozenset.__iter__(value)))

    def _sorted(self, elements: Iterable[Any]) -> list[Any]:
        found = list(elements)
        if EXACT_ATOMS.issuperset(map(type, found)):
            return sorted(found, key=ascii)
        if len(found) < 2:
            return found
        if self._is_sorting:
            # Do not recurse: for sets of objects that refer to each other's sets, that would try
            # every order.
            return sorted(_outline(each) for each in found)
        texts = {address_of(element): self._alone(element) for element in found}
        if len(set(texts.values())) < len(found):
            found.sort(key=position_of)
        return sorted(found, key=lambda element: texts[address_of(element)])

    def _alone(self, element: Any) -> str:
        count, self._is_sorting = len(self._seen), True
        text = ascii(self.take(element))
        self._is_sorting = False
        while len(self._seen) > count:
            self._seen.popitem()
        return text

    def instance(self, value: Any) -> Tree:
        template = self._template(type(value))
        if (named := self._named(value, template)) is not None:
            return named
        self._enter(value)
        found = [tree.INSTANCE, self._class(template or type(value))]
        if template:
            # It comes first, because a set may hash the instance while its attributes are restored.
            found += local_classes.CLASS_ATTRIBUTE, self.take(type(value))
        for name, held in attributes_of(value).items():
            try:
                found += name, self.take(held)
            except ExternalResource as refused:
                refused.path = f".{name}{refused.path}"
                raise
        return tuple(found)

    def reduced(self, value: Any) -> Tree:
        if (named := self._named(value)) is not None:
            return named
        kind = type(value)
        made = recipe_for(value)
        if isinstance(made, str):
            return Constant(value, made)
        self._enter(value)
        if made is None:
            self.uncopied.append((tree.OPAQUE, kind))
            return tree.OPAQUE, self._class(kind)
        maker, arguments, state, items, pairs = (*made, None, None, None)[:5]
        parts = maker, arguments, state, tuple(items or ()), tuple(pairs or ())
        return tree.REDUCED, self._class(kind), *map(self.take, parts)

    def view(self, value: Any) -> Tree:
        return self._named(value) or (type(value).__name__, self.take(*gc.get_referents(value)))

    def function(self, value: Any) -> Tree:
        code = value.__code__
        if "<locals>" not in code.co_qualname:
            self._note_function(value)
            return _constant(value, value.__qualname__)
        if (named := self._constants.get(address_of(value))) is not None:
            self._note_function(value)
            return named
        self._enter(value)
        # A copy has () for no cells, and its original None. Saved traces hold both, but no class.
        cells = value.__closure__
        if cells is None and self._is_in_class:
            cells = ()
        parts = cells, value.__defaults__, value.__kwdefaults__, vars(value) or None
        home = Constant(value.__globals__, "globals")
        self._note_function(_without_state(code, home))
        return tree.FUNCTION, self.shared(code), home, *map(self.take, parts)

    def cell(self, value: Any) -> Tree:
        self._enter(value)
        return tree.CELL, *map(self.take, gc.get_referents(value))

    def method(self, value: Any) -> Tree:
        if (interceptor := intercepted(value)) is not value:
            return self.take(interceptor)
        return tree.METHOD, self.take(value.__self__), self.take(value.__func__)

    def method_in_c(self, value: Any) -> Tree:
        owner = value.__self__
        if owner is None or isinstance(owner, types.ModuleType):
            self._note_function(value)
            # Look it up by name, because it may be patched by now: `clock=time.monotonic`.
            return Constant(intercepted(getattr(owner, value.__name__, value)), value.__name__)
        if _id(value) in REPLACED:  # `random.random`, a method of a hidden generator
            return self.take(intercepted(value))
        return tree.METHOD, self.take(owner), value.__name__

    def weak(self, value: Any) -> Tree:
        if self._weakly is None:
            return self.take(value.__callback__)
        self._weakly.append(value())
        return tree.WEAK, self.take(value()), self.take(value.__callback__)

    def suspended(self, value: Any) -> Tree:
        self._enter(value)
        self.uncopied.append((tree.SUSPENDED, type(value)))
        frame = value.gi_frame if isinstance(value, types.GeneratorType) else value.cr_frame
        if frame is None:
            return (tree.SUSPENDED,)
        names, held = suspended_state(value, frame)
        try:
            held += loop_indexes(frame)
        except Unreadable as error:
            raise FreezeError(f"{value.__qualname__} cannot be compared: it has {error}") from None
        place = self.shared(frame.f_code), frame.f_lasti, ",".join(sorted(names))
        return tree.SUSPENDED, *place, *map(self.take, held)


_constant = lru_cache(maxsize=1024)(Constant)


def without_state(code: types.CodeType, home: dict[str, Any]) -> types.FunctionType:
    """Return the one function that stands for all closures of `code` with the globals `home`."""
    return _without_state(code, Constant(home, "globals"))


@lru_cache(maxsize=1024)
def _without_state(code: types.CodeType, home: Constant) -> types.FunctionType:
    """Return one function for all closures of `code`, with the globals `home` and empty cells."""
    cells = tuple(types.CellType() for _ in code.co_freevars)
    return types.FunctionType(code, home.value, closure=cells)


def _outline(value: Any) -> str:
    """Return a shallow sort key for `value`: the text of its primitive attributes or items."""
    held = value if isinstance(value, tuple) else attributes_of(value).values()
    return ascii([each for each in (value, *held) if type(each) in EXACT_ATOMS])


@lru_cache(maxsize=4096)
def _readers(*kinds: Any) -> dict[type, Callable[[Any], tuple[Any, ...]]]:
    """Return a function that lists an instance's parts, for those of `kinds` that are values."""
    return {kind: _reader(kind) for kind in kinds if is_immutable(kind)}


def _reader(kind: Any) -> Callable[[Any], tuple[Any, ...]]:
    if _rule(kind) is not TreeBuilder.instance:
        return lambda value: (recipe_for(value) or (None, value))[1:]
    if slots_of(kind) or not kind.__dictoffset__:
        return _attribute_parts
    return lambda value: (*(held := value.__dict__), *held.values())


def _attribute_parts(value: Any) -> tuple[Any, ...]:
    held = attributes_of(value)
    if "__pydantic_fields_set__" in held:
        held["__pydantic_fields_set__"] = frozenset(held["__pydantic_fields_set__"])
    return *held, *held.values()


_Rule = Callable[[TreeBuilder, Any], Tree]
_RULES: dict[type, _Rule] = {
    type: TreeBuilder.of_class,
    ABCMeta: TreeBuilder.of_class,
    bool: lambda _, value: (tree.BOOL, int(value)),
    float: lambda _, value: (tree.FLOAT, value.hex()),
    tuple: TreeBuilder.of_tuple,
    list: TreeBuilder.of_list,
    dict: TreeBuilder.of_dict,
    set: TreeBuilder.of_set,
    StableSet: TreeBuilder.of_set,
    frozenset: TreeBuilder.of_frozenset,
    StableFrozenSet: TreeBuilder.of_frozenset,
    types.FunctionType: TreeBuilder.function,
    types.CellType: TreeBuilder.cell,
    types.MethodType: TreeBuilder.method,
    types.GeneratorType: TreeBuilder.suspended,
    types.CoroutineType: TreeBuilder.suspended,
    weakref.ref: TreeBuilder.weak,
    **dict.fromkeys(tree.VIEWS, TreeBuilder.view),
}


@lru_cache(maxsize=4096)
def _rule(kind: type) -> _Rule:
    if kind in _RULES:
        return _RULES[kind]
    names = [f"{base.__module__}.{base.__name__}" for base in kind.__mro__]
    for name in filter(_REJECTED.__contains__, names):
        raise ExternalResource(kind, _REJECTED[name])
    if issubclass(kind, _FILES):
        raise ExternalResource(kind, _STORAGE)
    if finalizers := [vars(base)["__del__"] for base in kind.__mro__ if "__del__" in vars(base)]:
        CHECKED.add_copied(finalizers)
    if issubclass(kind, _SHARED) or _SHARED_BY_NAME.intersection(names):
        return TreeBuilder.shared
    if issubclass(kind, types.BuiltinFunctionType | types.MethodWrapperType):
        return TreeBuilder.method_in_c
    if issubclass(kind, enum.Enum):
        return TreeBuilder.member
    if kind in PATHS:
        return TreeBuilder.reduced
    base = base_in_c(kind)
    if base is tuple and not kind.__dictoffset__:
        return TreeBuilder.of_tuple
    return TreeBuilder.instance if base is object else TreeBuilder.reduced


class NativeTreeBuilder(TreeBuilder):
    """A `TreeBuilder` that leaves plain data and plain objects to the native library.

    It raises `RecursionError` sooner, and its `ExternalResource` lacks the path.
    """

    def take(self, value: Any) -> Tree:
        return _TAKER.take(self, value)

    def plan(self, kind: type) -> tuple[int, Constant | None]:
        """Return how the library takes the instances of `kind`, and the constant if it needs it."""
        how = 0 if self._leaves and issubclass(kind, self._leaves) else _native_rule(kind)
        if how == 1 and self._template(kind):
            how = 0
        plan = self.plans[kind] = how, self._class(kind) if how in (1, 2) else None
        return plan


@lru_cache(maxsize=4096)
def _native_rule(kind: type) -> int:
    """Return the number that `snapshots.rs` has for the rule of `kind`, or 0 if it has none."""
    rules = TreeBuilder.instance, TreeBuilder.of_tuple, TreeBuilder.of_set, TreeBuilder.method
    is_native = _rule(kind) in rules and not slots_of(kind)
    return rules.index(_rule(kind)) + 1 if is_native else 0


_FLAGS = (tree.BOOL, 0), (tree.BOOL, 1)
_TAKER = native_part("TreeTaker")
_TAKER = _TAKER and _TAKER(Constant(tuple, "tuple"), REPLACED, _FLAGS)


def built(
    own: Any, leaves: tuple[type, ...], value: Any, interns: bool, originals: Sequence[Any] = ()
) -> tuple[Tree, TreeBuilder]:
    """Return the tree of `value`, and the `TreeBuilder(own, leaves)` that has walked it."""
    if _TAKER is not None:
        try:
            walk: TreeBuilder = NativeTreeBuilder(own, leaves)
            walk.interns = interns
            walk.originals = originals
            return walk.whole(value), walk
        except (ExternalResource, RecursionError):
            pass  # The walk below raises it in full.
    walk = TreeBuilder(own, leaves)
    walk.interns = interns
    walk.originals = originals
    return walk.whole(value), walk
