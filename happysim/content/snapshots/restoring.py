"""Rebuilds an object from its snapshot tree, without running any `__init__` written in Python."""

from __future__ import annotations

import threading
import types
import weakref
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import lru_cache, partial
from queue import SimpleQueue
from typing import Any

from happysim.content.codec import native_part
from happysim.content.snapshots import tree
from happysim.content.snapshots.local_classes import CLASS_ATTRIBUTE, empty_copy, is_template
from happysim.content.snapshots.tree import Constant, Tree, pairs
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.sandbox import itertools_state
from happysim.sandbox.cpython import EXACT_ATOMS, slots_of


def restored(root: Tree, walk: Restorer | None = None, originals: Iterable[Any] = ()) -> Any:
    """Return a new object built from the tree `root`. Its sets iterate in canonical order.

    The `originals` have the first numbers in that tree.
    """
    if walk is None:
        walk = Restorer() if _MAKER is None else _NativeRestorer()
    for original in originals:
        walk._enter(original)
    made = walk.make(root)
    for container, items in walk.hashed:
        container.clear()
        container.update(items)
    return made


def class_of(root: Tree) -> type:
    """Return the class of the object that the tree `root` stands for, without building it."""
    if type(root) is not tuple:
        return type(root.value if type(root) is Constant else root)
    return _CLASSES.get(root[0]) or root[1].value


def lock(is_locked: bool) -> Any:
    """Return a new lock, which is held if `is_locked`."""
    made = threading.Lock()
    if is_locked:
        made.acquire()
    return made


def error(kind: type[BaseException], arguments: tuple[Any, ...]) -> BaseException:
    """Recreate an exception of class `kind`, running only its built-in base's `__init__`."""
    base: Any = next(each for each in kind.__mro__ if each.__module__ == "builtins")
    made: BaseException = base.__new__(kind, *arguments)
    base.__init__(made, *arguments)
    return made


class Restorer:
    """Walks a tree once, and builds its object."""

    def __init__(self) -> None:
        self.numbered: dict[int, Any] = {}
        self.count = 0
        # Sets and dicts whose keys may have been incomplete when they were hashed.
        self.hashed: list[tuple[Any, list[Any]]] = []

    def make_by_rule(self, part: Tree) -> Any:
        if type(part) is tuple:
            return _RULES[part[0]](self, *part[1:])
        return part.value if type(part) is Constant else part

    make = make_by_rule

    def _number(self) -> int:
        self.count += 1
        return self.count - 1

    def _enter(self, made: Any) -> Any:
        self.numbered[self._number()] = made
        return made

    def of_list(self, *items: Tree) -> Any:
        made = self._enter([])
        made += map(self.make, items)
        return made

    def of_dict(self, *flat: Tree) -> Any:
        made = self._enter({})
        return self._filled(made, flat[::2], list(pairs(list(map(self.make, flat)))))

    def of_set(self, *elements: Tree) -> Any:
        made = self._enter(StableSet())
        return self._filled(made, elements, list(map(self.make, elements)))

    def _filled(self, container: Any, keys: tuple[Tree, ...], items: list[Any]) -> Any:
        if not EXACT_ATOMS.issuperset(map(type, keys)):
            self.hashed.append((container, items))
        with suppress(AttributeError):  # An incomplete key. `restored` refills the container.
            container.update(items)
        return container

    def instance(self, kind: Constant, *flat: Tree) -> Any:
        made = self._enter(object.__new__(kind.value))
        if flat[:1] == (CLASS_ATTRIBUTE,) and is_template(kind.value):
            object.__setattr__(made, CLASS_ATTRIBUTE, self.make(flat[1]))
            flat = flat[2:]
        real: type = type(made)
        slots = slots_of(real)
        own = object.__getattribute__(made, "__dict__") if kind.value.__dictoffset__ else {}
        for name, held in pairs(flat):
            if name in slots:
                slots[name].__set__(made, self.make(held))
            else:
                own[name] = self.make(held)
        return made

    def local_class(self, template: Constant, *flat: Tree) -> Any:
        made = self._enter(empty_copy(template.value))
        for name, held in pairs(flat):
            setattr(made, name, self.make(held))
        return made

    def reduced(self, kind: Constant, maker: Tree, arguments: Tree, *rest: Tree) -> Any:
        number = self._number()
        made = self.numbered[number] = self.make(maker)(*self.make(arguments))
        state, items, entries = map(self.make, rest)
        if state is not None and hasattr(kind.value, "__setstate__"):
            made.__setstate__(state)
        elif state is not None and itertools_state.lacks_setstate(kind.value):
            itertools_state.set_state(made, state)
        elif state is not None:
            for attributes in state if type(state) is tuple else (state,):
                for name, held in (attributes or {}).items():
                    object.__setattr__(made, name, held)
        for item in items:
            (made.put if kind.value is SimpleQueue else made.append)(item)
        for key, held in entries:
            made[key] = held
        return made

    def function(self, code: Constant, home: Constant, cells: Tree, *rest: Tree) -> Any:
        # A cell may hold the function itself, so the function is made before any is filled.
        number = self._number()
        parts = cells[2:] if cells else ()
        closure, at = [], self.count
        for part in parts:
            own = part[1] if part[0] == tree.AGAIN else at
            closure.append(self.numbered.setdefault(own, types.CellType()))
            at += _numbered_in(part)
        made = types.FunctionType(code.value, home.value, closure=tuple(closure))
        self.numbered[number] = made
        self.make(cells)
        made.__defaults__, made.__kwdefaults__, attributes = map(self.make, rest)
        vars(made).update(attributes or {})
        return made

    def cell(self, *content: Tree) -> Any:
        made = self.numbered.setdefault(self._number(), types.CellType())
        for part in content:
            made.cell_contents = self.make(part)
        return made

    def method(self, owner: Tree, function: Tree) -> Any:
        made = self.make(owner)
        if type(function) is str:
            return getattr(made, function)
        return types.MethodType(self.make(function), made)

    def view(self, mapping: Tree, *, kind: type) -> Any:
        return tree.VIEWS[kind](self.make(mapping))

    def weak(self, target: Tree, callback: Tree) -> Any:
        # A dead reference is rebuilt as a reference to a temporary set, which dies at once.
        return weakref.ref(set() if target is None else self.make(target), self.make(callback))


class _NativeRestorer(Restorer):
    """Leaves plain data and plain objects to the native library."""

    def make(self, part: Tree) -> Any:
        return _MAKER.make(self, part)


@lru_cache(maxsize=4096)
def _needs_python(kind: type) -> bool:
    """Return whether an instance of `kind` takes more than filling its `__dict__`."""
    return bool(slots_of(kind)) or is_template(kind)


_MAKER = native_part("TreeMaker")
_MAKER = _MAKER and _MAKER(Constant, StableSet, _needs_python, (object.__new__, tuple.__new__))


def _numbered_in(part: Tree) -> int:
    if type(part) is not tuple:
        return 0
    return (part[0] in tree.NUMBERED) + sum(map(_numbered_in, part))


# The other kinds of tree begin with their class.
_CLASSES: dict[str, type] = {
    tree.BOOL: bool,
    tree.FLOAT: float,
    tree.ADDRESS: int,
    tree.FROZENSET: StableFrozenSet,
    tree.METHOD: types.MethodType,
    tree.WEAK: weakref.ref,
    tree.LIST: list,
    tree.DICT: dict,
    tree.SET: StableSet,
    tree.FUNCTION: types.FunctionType,
    tree.CLASS: type,
    tree.CELL: types.CellType,
    tree.SUSPENDED: types.GeneratorType,
    **{kind.__name__: kind for kind in tree.VIEWS},
}
_RULES: dict[str, Callable[..., Any]] = {
    tree.AGAIN: lambda walk, number: walk.numbered[number],
    tree.BOOL: lambda _, value: bool(value),
    tree.FLOAT: lambda _, text: float.fromhex(text),
    tree.ADDRESS: lambda walk, target: id(walk.make(target)),
    tree.TUPLE: lambda walk, kind, *items: tuple.__new__(kind.value, map(walk.make, items)),
    tree.FROZENSET: lambda walk, *elements: StableFrozenSet(map(walk.make, elements)),
    tree.METHOD: Restorer.method,
    tree.WEAK: Restorer.weak,
    tree.LIST: Restorer.of_list,
    tree.DICT: Restorer.of_dict,
    tree.SET: Restorer.of_set,
    tree.INSTANCE: Restorer.instance,
    tree.REDUCED: Restorer.reduced,
    tree.FUNCTION: Restorer.function,
    tree.CLASS: Restorer.local_class,
    tree.WRAPPER: lambda walk, kind, *functions: kind.value(*map(walk.make, functions)),
    tree.CELL: Restorer.cell,
    **{kind.__name__: partial(Restorer.view, kind=kind) for kind in tree.VIEWS},
}
