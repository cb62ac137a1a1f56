"""Bytecode analysis: the variables that a function names, and those that it may change."""

from __future__ import annotations

import dis
from dataclasses import dataclass, field
from functools import lru_cache
from types import CodeType

from happysim.sandbox.cpython import nested_code, starts_loop

_SKIPPED = frozenset({"EXTENDED_ARG", "PUSH_NULL", "PRECALL", "NOT_TAKEN"})
_LOADS = frozenset({"LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF", "LOAD_ATTR"})
_STORES = ("STORE_", "DELETE_")
# The instructions, methods and builtins that only read a container.
_READING_STEPS = ("CONTAINS_OP", "COMPARE_OP", "IS_OP", "TO_BOOL", "POP_JUMP", "FORMAT")
_READING_METHODS = frozenset({"get", "items", "keys", "values", "copy", "index", "count"})
_READING_BUILTINS = frozenset(
    {"len", "sum", "min", "max", "any", "all", "sorted", "enumerate", "print", "str", "repr"}
    | {"list", "tuple", "set", "frozenset", "dict"}
)
# Their assignments to attributes are taken to be to a new object.
_CONSTRUCTORS = frozenset({"__init__", "__post_init__", "__new__"})
# With these, code can use a variable whose name it has computed.
REFLECTION = frozenset({"getattr", "setattr", "delattr", "vars", "globals"})


@dataclass
class NameUses:
    """The names in a piece of code.

    `attributes` includes its strings, for `getattr`. `passed_on` are the variables and attributes
    with which it does more than look into their value, so that it may change that.
    """

    globals: set[str] = field(default_factory=set)
    attributes: set[str] = field(default_factory=set)
    assigned_globals: set[str] = field(default_factory=set)
    assigned_attributes: set[str] = field(default_factory=set)
    assigned_cells: set[str] = field(default_factory=set)
    passed_on: set[str] = field(default_factory=set)


@lru_cache(maxsize=4096)
def name_uses(code: CodeType) -> NameUses:
    """Return the names in `code` and in the code that is nested in it."""
    uses = NameUses()
    for part in nested_code(code):
        steps = [step for step in dis.get_instructions(part) if step.opname not in _SKIPPED]
        if "getattr" in part.co_names or "setattr" in part.co_names:
            strings = {constant for constant in part.co_consts if type(constant) is str}
            uses.attributes |= strings
            uses.passed_on |= strings
            if "setattr" in part.co_names:
                uses.assigned_attributes |= strings
        for index, step in enumerate(steps):
            _add_name(uses, step, part)
            if step.opname in _LOADS and not _is_only_read(steps, index):
                uses.passed_on.add(step.argval)
    return uses


def _add_name(uses: NameUses, step: dis.Instruction, code: CodeType) -> None:
    is_store = step.opname.startswith(_STORES)
    if step.opname.endswith(("_GLOBAL", "LOAD_NAME")):
        uses.globals.add(step.argval)
        if is_store:
            uses.assigned_globals.add(step.argval)
    elif step.opname.endswith(("_ATTR", "LOAD_METHOD")):
        if not is_store:
            uses.attributes.add(step.argval)
        elif code.co_name not in _CONSTRUCTORS:
            uses.attributes.add(step.argval)
            uses.assigned_attributes.add(step.argval)
    elif step.opname == "IMPORT_FROM":  # It becomes a local, which is not analyzed.
        uses.attributes.add(step.argval)
        uses.passed_on.add(step.argval)
    elif step.opname.endswith("_DEREF") and is_store:
        uses.assigned_cells.add(step.argval)


def _is_only_read(steps: list[dis.Instruction], index: int) -> bool:
    """Return whether the value that `steps[index]` loads is plainly used just for reading."""
    following = steps[index + 1]
    if following.opname.startswith(_READING_STEPS) or starts_loop(steps, index + 1):
        return True
    if following.opname in ("LOAD_ATTR", "LOAD_METHOD"):
        return following.argval in _READING_METHODS
    if following.opname == "CALL":
        while steps[index].opname == "LOAD_ATTR":
            index -= 1
        callee = steps[index - 1]
        return callee.opname == "LOAD_GLOBAL" and callee.argval in _READING_BUILTINS
    if following.opname.startswith("LOAD_") and following.opname.count("LOAD_") == 1:
        use = next(step for step in steps[index + 2 :] if step.opname != "LOAD_ATTR")
        return use.opname == "BINARY_SUBSCR" or (use.opname, use.argrepr) == ("BINARY_OP", "[]")
    return False
