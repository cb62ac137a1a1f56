"""Records each property and suite that a module creates while it is imported.

A variable keeps only the last property that was assigned to it. The record lets `discovery.py` find
the others.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from inspect import CO_OPTIMIZED
from pathlib import Path
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any
from weakref import ReferenceType, WeakKeyDictionary, ref

from happysim.sandbox.cpython import closure_of, names_in
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.spec.declarations.call_sites import is_operand, is_ours, warn_if_dropped
from happysim.spec.declarations.local_bindings import note_bindings

_PACKAGE = Path(__file__).parents[2]
# Only these folders create properties for the user. Those that other parts of happysim create are
# internal, and are not recorded.
_DECLARING = (
    f"{_PACKAGE / 'spec'}{os.sep}",
    f"{_PACKAGE / 'invariants'}{os.sep}",
    str(_PACKAGE / "content" / "wrong_calls.py"),
)
_HELPERS = (Owner.ENGINE, Owner.PYTHON)


@dataclass(eq=False)
class Declaration:
    """How a property or a suite was used. The copies that happysim makes of it share this.

    Attributes:
        parent: The declaration of the property from which it was derived, as by `over`.
        is_used: True if it was checked, or given to `must_break`, `together` or a suite.
        late_binding: The error's text if it reads a loop variable that has changed since, or "".
        why_unchecked: That text, if it also has no variable and so is not checked.
    """

    parent: Declaration | None = None
    is_used: bool = False
    late_binding: str = ""
    why_unchecked: str = ""

    def __reduce__(self) -> tuple[Any, ...]:
        return type(None), ()  # It means nothing in another process.


@dataclass(eq=False)
class Record:
    """One property or suite that a module has created.

    Attributes:
        twin: An object that shares all attributes of the `original`, and outlives it.
        original: A weak reference to the property or suite.
        scope: The variables of the module or class body that was running.
        code: The code of that module or class body.
        owner: The name of that class, or an empty string.
        values: For its function and its scenario's, the outer variables at that time.
        is_operand: Whether it was made for a larger expression, as in `always(...)(f).scenario`.
        variable: The name that it has or had in `scope`, or an empty string.
    """

    declaration: Declaration
    twin: Any
    original: ReferenceType[Any]
    scope: Mapping[str, Any]
    code: CodeType
    owner: str
    values: dict[FunctionType, dict[str, Any]]
    is_operand: bool
    variable: str = ""


@dataclass
class Records:
    """The records of one import of a module. `found` is a cache for `discovery.py`."""

    spec: object
    made: list[Record] = field(default_factory=list)
    found: Any = None

    def note_variables(self, scope: Mapping[str, Any]) -> None:
        """Set `variable` in each record whose object is now bound to a name in `scope`."""
        waiting = {
            id(each.original()): each
            for each in self.made
            if not each.variable and each.scope is scope and each.original() is not None
        }
        if not waiting:
            return
        for name, value in list(scope.items()):
            if (record := waiting.pop(id(value), None)) is not None:
                record.variable = name


_RECORDS: WeakKeyDictionary[ModuleType, Records] = WeakKeyDictionary()
# Each is called with a property when that is checked, or made a part of another.
USE_OBSERVERS: list[Callable[[Any], None]] = []


def declaring_modules() -> list[tuple[ModuleType, Records]]:
    """Return the loaded modules that have created properties, with their records."""
    return [
        (module, records)
        for module, records in _RECORDS.items()
        if sys.modules.get(module.__name__) is module
    ]


def records_of(module: object) -> Records | None:
    """Return the records of `module`, or None if it has created no property."""
    return _RECORDS.get(module) if issubclass(type(module), ModuleType) else None  # type: ignore[call-overload]


def declare_property(prop: Any, parent: Declaration | None) -> Declaration | None:
    """Record a new property if a module is being imported, and return its declaration.

    Otherwise warn if the user's code discards the property, and return `parent`, the declaration of
    the property that it was derived from.
    """
    frame = user_frame(sys._getframe(2))
    functions = prop.function, prop.scenario.function, prop.liveness.when
    if frame and (made := _record(prop, frame, parent, functions)):
        return made
    if frame:
        note_bindings(functions)
    if not prop.must_break:
        warn_if_dropped(frame, f"the property {prop.name} is never checked; pass it to check()")
    return parent


def declare_suite(suite: object) -> Declaration | None:
    """Record a new suite if a module is being imported, and return its declaration."""
    frame: FrameType | None = sys._getframe(1)
    while frame and owner_of_file(frame.f_code.co_filename) in (*_HELPERS, Owner.PROTOCOL):
        frame = frame.f_back
    if frame and (made := _record(suite, frame, None, ())):
        return made
    warn_if_dropped(frame, "this suite is never checked; assign it to a variable of the module")
    return None


def user_frame(frame: FrameType | None) -> FrameType | None:
    """Return the frame of the user's code that declares a property, from `frame` outwards.

    Return None if happysim itself declares it.
    """
    while frame is not None:
        file = frame.f_code.co_filename
        is_init = frame.f_code.co_name == "__init__" and owner_of_file(file) is Owner.GENERATED
        if not (is_init or file.startswith(_DECLARING) or owner_of_file(file) is Owner.PYTHON):
            return None if is_ours(frame) else frame
        frame = frame.f_back
    return None


def _record(
    made: object, frame: FrameType, parent: Declaration | None, functions: tuple[object, ...]
) -> Declaration | None:
    body: FrameType | None = frame
    while body is not None and body.f_code.co_flags & CO_OPTIMIZED:
        if is_ours(body) and not body.f_code.co_filename.startswith(_DECLARING):
            return None
        body = body.f_back
    name = body.f_globals.get("__name__") if body else None
    module = sys.modules.get(name) if isinstance(name, str) and name != "__main__" else None
    if body is None or module is None or vars(module) is not body.f_globals:
        return None
    spec = vars(module).get("__spec__")
    records = _RECORDS.get(module)
    if records is None or records.spec is not spec:  # A reload has a new one.
        records = _RECORDS[module] = Records(spec)
    scope = body.f_locals
    records.note_variables(scope)
    twin = object.__new__(type(made))
    twin.__dict__ = vars(made)
    owner = "" if scope is body.f_globals else body.f_code.co_name.strip("<>")
    values = {each: outer_values(each) for each in functions if type(each) is FunctionType}
    declaration = Declaration(parent)
    is_part = is_operand(frame.f_code, frame.f_lasti)
    records.made.append(
        Record(declaration, twin, ref(made), scope, body.f_code, owner, values, is_part)
    )
    records.found = None
    return declaration


def outer_values(function: FunctionType) -> dict[str, Any]:
    """Return the present values of the closure of `function`, and of globals that it may name."""
    code, known = function.__code__, function.__globals__
    return {name: known[name] for name in names_in(code) if name in known} | closure_of(function)
