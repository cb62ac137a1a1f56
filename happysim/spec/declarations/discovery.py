"""Finds and names every property of a module, including those that have no variable."""

from __future__ import annotations

import dis
import re
import sys
from collections import deque
from collections.abc import Iterator
from types import FunctionType, ModuleType, SimpleNamespace
from typing import Any, NamedTuple

from happysim.sandbox.cpython import nested_code
from happysim.spec.declarations.local_bindings import PLAIN, rebound_variables
from happysim.spec.declarations.records import (
    Declaration,
    Record,
    Records,
    outer_values,
    records_of,
)
from happysim.spec.property import Property
from happysim.spec.suite import Suite, members_in

_DEPTH_MAX = 4


class Unnamed(NamedTuple):
    """A property that is neither a variable of its module nor a member of one.

    Attributes:
        name: Its id, such as `at_most_one[lamps-3]` or `Group[safe]`.
        variable: The variable through which the module's code can reach it or its successor.
        holder: The class that has it as an attribute, if any.
        is_held: False if nothing refers to it, so that no test can check it.
    """

    name: str
    prop: Property
    variable: str
    is_in_suite: bool = False
    holder: type | None = None
    is_held: bool = True


def stated_in(module: ModuleType) -> Iterator[tuple[str, Property]]:
    """Yield each property of `module` with its name.

    Module variables come first, then members of suites and containers, then all others.
    """
    variables = list(vars(module).items())
    yield from ((name, each) for name, each in variables if issubclass(type(each), Property))
    for name, value in variables:
        yield from ((full, prop) for full, prop, _ in members_in(name, value))
    yield from ((each.name, each.prop) for each in unnamed_in(module))


def unnamed_in(module: Any) -> list[Unnamed]:
    """Return the properties that `module` has created but that no module variable holds directly.

    They are in a class or a nested container, under another property decorator, overwritten by a
    later one of the same name, or dropped. The result omits private ones, those that the module has
    checked itself, and those that are only parts of others.
    """
    records = records_of(module)
    if records is None:
        return []
    if records.found is None:
        records.found = _Finder(module, records).find()
    found: list[Unnamed] = records.found
    return found


def held_by_objects(module: ModuleType, records: Records) -> Iterator[Unnamed]:
    """Yield the public properties of `module` that only other objects hold, such as test cases."""
    finder = _Finder(module, records)
    finder.find()
    return finder.remaining()


class _Finder:
    def __init__(self, module: ModuleType, records: Records) -> None:
        self.module, self.records = module, records
        self.variables = dict(vars(module))
        # The records whose property or suite has not been located yet.
        self.open = {each.declaration: each for each in records.made}
        self.names = set(self.variables)
        self.found: list[Unnamed] = []

    def find(self) -> list[Unnamed]:
        made = self.records.made
        for scope in {id(each.scope): each.scope for each in made}.values():
            self.records.note_variables(scope)
        _note_late_bindings(made)
        stated: list[Unnamed] = []
        for name, value in self.variables.items():
            is_flat = type(value) in (list, tuple, dict)
            for each in [each for _, each in _parts(value)] if is_flat else [value]:
                if self._take(each) and isinstance(each, Property):
                    stated.append(Unnamed(name, each, name))
        for name, value in self.variables.items():
            self._look_inside(name, name, value, _DEPTH_MAX, name.startswith("_"))
        for record in _lost(made, self.open):
            name = record.variable or record.twin.name.strip("<>")
            name = f"{record.owner}[{name}]" if record.owner else name
            if late := record.declaration.late_binding:
                record.declaration.why_unchecked = f"it {late}"
            # A trace finds its property by identity, so the original is preferred.
            held = record.original()
            value = record.twin if held is None else held
            self._add(self._id(name, value), value, record.variable, is_held=held is not None)
        for each in [*stated, *self.found]:
            self._unstack(each)
        return self.found

    def remaining(self) -> Iterator[Unnamed]:
        """Yield the unused properties that still exist, but that `find` has not located."""
        parents = {record.declaration.parent for record in self.records.made}
        for declaration, record in self.open.items():
            prop = record.original()
            if record.variable or declaration.is_used or declaration in parents:
                continue
            if isinstance(prop, Property) and not prop.name.startswith("_"):
                yield Unnamed(self._id(prop.name.strip("<>"), prop), prop, "")

    def _take(self, value: Any) -> Record | None:
        """Mark the property or suite `value` as found in the module, and return its record.

        Return None if it was found before, or is neither.
        """
        if not issubclass(type(value), Property | Suite):
            return None
        return self.open.pop(value.declaration, None)

    def _add(self, name: str, value: Any, variable: str, **rest: Any) -> None:
        if isinstance(value, Property):
            self.found.append(Unnamed(name, value, variable, False, **rest))
        for full, prop, _ in members_in(name, value):
            self.found.append(Unnamed(full, prop, variable, True, **rest))

    def _look_inside(self, variable: str, name: str, value: Any, depth: int, hidden: bool) -> None:
        is_class = issubclass(type(value), type)
        if not (self.open and depth) or (is_class and value.__module__ != self.module.__name__):
            return
        for key, part in _parts(value):
            each = part.__func__ if type(part) is staticmethod else part
            is_hidden = hidden or (isinstance(key, str) and key.startswith("_"))
            if (record := self._take(each)) is None:
                if variable != "__builtins__":
                    self._look_inside(variable, f"{name}[{_text(key)}]", each, depth - 1, is_hidden)
            elif not (is_hidden or record.declaration.is_used):
                full = self._unique(f"{name}[{_text(key)}", "]")
                self._add(full, each, variable, holder=value if is_class else None)

    def _unstack(self, found: Unnamed) -> None:
        """Add the properties whose decorators are stacked below `found`, with its pytest marks."""
        outer, variable = found.prop, found.variable
        inner = outer.function
        while isinstance(inner, Property):
            record = self.open.get(inner.declaration) if inner.declaration else None
            if record is None or record.variable or "_" in (variable[:1], inner.name[0]):
                return
            self._take(inner)
            inner.pytestmark = [*outer.pytestmark]
            self._add(self._id(inner.__name__, inner), inner, variable, is_held=found.is_held)
            inner = inner.function

    def _id(self, name: str, value: Property | Suite) -> str:
        """Return `name` with the scenario and its arguments, so that the id is stable."""
        if isinstance(value, Suite):
            return self._unique(f"{name}[{_text(value.name)}", "]")
        scenario = value.scenario
        arguments = (each if _has_text(each) else key for key, each in scenario.arguments)
        words = [getattr(scenario.function, "__name__", "scenario"), *arguments]
        return self._unique(f"{name}[{'-'.join(map(_text, words))}", "]")

    def _unique(self, head: str, tail: str) -> str:
        name, number = head + tail, 1
        while name in self.names:
            number += 1
            name = f"{head}-{number}{tail}"
        self.names.add(name)
        return name


def _parts(value: Any) -> list[tuple[Any, Any]]:
    """Return the keys and members of a container or class; nothing for other values."""
    kind = type(value)
    if issubclass(kind, dict):
        return [*dict.items(value)]
    if issubclass(kind, list | tuple | deque):
        return [*enumerate(value)]
    if issubclass(kind, set | frozenset):
        members = (each for each in value if isinstance(each, Property))
        return [(each.__name__, each) for each in sorted(members, key=repr)]
    return [*vars(value).items()] if issubclass(kind, type | SimpleNamespace) else []


def _has_text(value: object) -> bool:
    return isinstance(value, (*PLAIN, type, FunctionType))


def _text(value: object) -> str:
    """Return `value` as a part of an id that a trace can hold."""
    if isinstance(value, tuple):
        return "-".join(map(_text, value))
    plain = value if isinstance(value, PLAIN) else type(value).__name__
    return re.sub(r"[^\w-]+", "_", str(getattr(value, "__name__", plain))).strip("_")


def _lost(made: list[Record], waiting: dict[Declaration, Record]) -> Iterator[Record]:
    """Remove from `waiting`, and yield, the records of overwritten or discarded properties.

    `made` has all records of the module, and `waiting` those whose object was not found in it.
    """
    by_declaration = {each.declaration: each for each in made}
    # A temporary from which another was derived, and the first `p` of `p = p.assuming(...)`.
    replaced = set()
    for each in made:
        parent = by_declaration.get(each.declaration.parent)  # type: ignore[arg-type]
        while parent is not None:
            if parent.variable in ("", each.variable):
                replaced.add(parent)
            parent = by_declaration.get(parent.declaration.parent)  # type: ignore[arg-type]
    for record in [*waiting.values()]:
        is_private = "_" in ((record.variable or record.twin.name)[:1], record.owner[:1])
        if is_private or record.declaration.is_used or record in replaced:
            continue
        if record.variable:
            is_lost = record.scope.get(record.variable) is not None  # Else it was deleted.
        else:
            is_lost = record.original() is None and not (record.is_operand or _is_deleted(record))
        if is_lost:
            yield waiting.pop(record.declaration)


def _is_deleted(record: Record) -> bool:
    """Return whether a `del` has removed the variable that is named like the property."""
    if record.twin.name in record.scope:
        return False
    steps = dis.get_instructions(record.code)
    return any((each.opname, each.argval) == ("DELETE_NAME", record.twin.name) for each in steps)


def late_binding_of(prop: Property) -> str:
    """Return the error's text if `prop` reads a loop variable that has changed since, or ""."""
    for function in (prop.function, prop.scenario.function, prop.liveness.when):
        if type(function) is FunctionType:
            for name in rebound_variables(function):
                if _reads(function, name):
                    return _late_binding_text(function, name)
    if prop.declaration is None:
        return ""
    if records := records_of(sys.modules.get(prop.module)):
        _note_late_bindings(records.made, only=prop.declaration)
    return prop.declaration.late_binding


def _note_late_bindings(made: list[Record], only: object = None) -> None:
    """Mark each property in `made` that reads a loop variable by late binding.

    That is a variable that has changed since the property's function was defined. `only` is the
    one declaration to look at, because a loop may have made thousands.
    """
    by_code: dict[object, list[tuple[Record, FunctionType]]] = {}
    for record in made:
        for function in record.values:
            by_code.setdefault(function.__code__, []).append((record, function))
    for alike in (each for each in by_code.values() if len(each) > 1):
        last = alike[-1][0].values[alike[-1][1]]
        for record, function in alike:
            if only is not None and record.declaration is not only:
                continue
            now = outer_values(function)
            for name, then in sorted(record.values[function].items()):
                is_stale = all(_differs(then, each.get(name, then)) for each in (now, last))
                if is_stale and _reads(function, name):
                    record.declaration.late_binding = _late_binding_text(function, name)


def _late_binding_text(function: FunctionType, name: str) -> str:
    return (
        f"reads the loop variable `{name}`, which has changed since; bind it with "
        f"a default argument `{name}={name}` of {function.__name__}"
    )


def _differs(one: object, other: object) -> bool:
    return one is not other and not (type(one) is type(other) in PLAIN and one == other)


def _reads(function: FunctionType, name: str) -> bool:
    """Return whether `function` reads `name` as an outer variable, and not just as an attribute."""
    code = function.__code__
    steps = (step for each in nested_code(code) for step in dis.get_instructions(each))
    return name in code.co_freevars or any(
        (step.opname, step.argval) == ("LOAD_GLOBAL", name) for step in steps
    )
