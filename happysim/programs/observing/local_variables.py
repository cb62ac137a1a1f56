"""Classifies the variables of a function by its bytecode, for diagrams."""

from __future__ import annotations

import dis
from functools import lru_cache
from types import CodeType

# These may come between `FOR_ITER` and the stores of its values.
_UNPACKING = ("UNPACK_SEQUENCE", "UNPACK_EX", "EXTENDED_ARG", "NOT_TAKEN")


def local_variables(code: CodeType) -> frozenset[str]:
    """Return the variables of `code` that no other function can see."""
    return frozenset(code.co_varnames).difference(code.co_cellvars)


@lru_cache(maxsize=1 << 10)
def loop_variables(code: CodeType) -> frozenset[str]:
    """Return the local variables of `code` that only `for` statements assign."""
    targets: set[str] = set()
    others: set[str] = set()
    is_target = False
    for step in dis.get_instructions(code):
        stored = targets if is_target else others
        if step.opname == "STORE_FAST":
            stored.add(step.argval)
        elif step.opname == "STORE_FAST_STORE_FAST":  # Python 3.13 joins instructions.
            stored.update(step.argval)
        elif step.opname == "STORE_FAST_LOAD_FAST":
            stored.add(step.argval[0])
            is_target = False
        elif step.opname not in _UNPACKING:
            is_target = step.opname == "FOR_ITER"
    return frozenset(targets - others)
