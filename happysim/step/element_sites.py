"""Finds the instructions that load a field only to use one element, as in `self.state[i] = x`.

Such an instruction may get a `Stub` in place of the container, because the stub stays on the
interpreter's stack until that use. So it reaches no variable, helper or C function. Any other
instruction, and any bytecode that this module does not know, gets the real container, which counts
as a read of all its elements.
"""

from __future__ import annotations

import dis
from types import FrameType
from typing import Any

from happysim.sandbox.cpython import instructions
from happysim.step.element_stub import DICT, FROZENSET, LIST, SET, TUPLE

_SETS, _ALL = SET | FROZENSET, TUPLE | LIST | DICT | SET | FROZENSET
_METHODS = dict(append=LIST, get=DICT, issuperset=_SETS, add=SET, discard=SET, remove=SET)  # noqa: C408
_BY_KEY = {"BINARY_SUBSCR": TUPLE | LIST | DICT, "STORE_SUBSCR": LIST | DICT, "DELETE_SUBSCR": DICT}
_ATTRIBUTES, _VARIABLES = ("LOAD_ATTR", "LOAD_METHOD"), ("LOAD_FAST", "LOAD_DEREF")
# The prefixes of the instructions that compute a key. Each only pushes values, or replaces its
# operands by one result. Those of `_ATTRIBUTES` replace one operand.
_OPERANDS = (
    *(*_ATTRIBUTES, *_VARIABLES, "LOAD_CONST", "LOAD_GLOBAL", "BINARY_", "CALL"),
    *("UNARY_", "BUILD_", "COMPARE_OP", "PUSH_NULL", "KW_NAMES", "PRECALL", "LIST_", "SET_UPDATE"),
)


class Sites(dict[Any, Any]):
    """By the address of a code object: the kinds of stub that each (offset, field) may get."""

    def add(self, address: int, frame: FrameType) -> dict[Any, Any]:
        """Find, store and return the sites in the code of `frame`, which has that `address`."""
        code = list(instructions(frame.f_code))
        has_len = frame.f_globals.get("len", frame.f_builtins.get("len")) is len
        # The entry for None keeps the address from being reused.
        found: dict[Any, Any] = self.setdefault(address, {None: frame.f_code})
        for at, each in enumerate(code):
            if each.opname == "LOAD_ATTR" and not dis.stack_effect(each.opcode, each.arg):
                is_in_len = has_len and _is_in_len(*code[at - 2 : at + 2])
                found[each.offset, each.argval] = _ALL if is_in_len else _kinds(*code[at - 1 :])
        return found


def _is_in_len(*code: dis.Instruction) -> bool:
    """Return whether the four instructions of `code` are those of `len(variable.field)`."""
    function, owner, load, call = code
    is_len = function.opname == "LOAD_GLOBAL" and function.argval == "len" != function.argrepr
    is_straight = _variable(owner) == owner.argval and not owner.is_jump_target
    is_call = call.opname in ("PRECALL", "CALL") and call.arg == 1
    return is_len and is_straight and is_call and not load.is_jump_target


def _variable(load: dis.Instruction) -> object:
    """Return the name of the variable that `load` leaves on top of the stack, or False."""
    return load.opname.startswith(_VARIABLES) and load.argrepr.rpartition(" ")[2]


def _kinds(owner: dis.Instruction, load: dis.Instruction, *rest: dis.Instruction) -> int:
    """Return the kinds of container for which `load`, which follows `owner`, may get a stub."""
    first, above = rest[0].opname, 0  # `above` counts the values on the stack above the field.
    if first in _ATTRIBUTES:
        return _METHODS.get(rest[0].argval, 0)
    if first == "CONTAINS_OP":
        return DICT | _SETS
    if first in ("UNARY_NOT", "TO_BOOL") or first.endswith(("_IF_TRUE", "_IF_FALSE")):
        return _ALL
    for use, then, last in zip(rest, rest[1:], (*rest[2:], load), strict=False):
        if above == 1 and use.opname in _BY_KEY:
            return _BY_KEY[use.opname]
        if above == 1 and (use.opname, use.arg, then.opname, then.arg) == ("COPY", 2) * 2:
            return LIST | DICT  # self.field[key] += value
        if above == 1 and (last.opname, last.argval) == ("STORE_ATTR", load.argval):
            is_same = _variable(owner) == then.argval == _variable(then) and not load.is_jump_target
            operators = ("|=", "-=") if then.opname == "SWAP" else ("|", "-") if is_same else ()
            return _SETS if use.opname == "BINARY_OP" and use.argrepr in operators else 0
        above += dis.stack_effect(use.opcode, use.arg)
        if above < 1 or not use.opname.startswith(_OPERANDS):
            break
    return 0
