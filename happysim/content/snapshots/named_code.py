"""Reads from bytecode which globals the code of a class names, and what it seems to change.

These are guesses. `held_globals.py` uses them so that a wrong one gives an error or a note.
"""

from __future__ import annotations

from collections.abc import Iterator
from dis import Instruction, stack_effect
from functools import cached_property, lru_cache
from itertools import pairwise
from types import FunctionType
from typing import Any

from happysim.content.snapshots.identity_use import TRUSTED, is_trusted, package_of
from happysim.sandbox.cpython import instructions, nested_code
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode

# `__new__` is not among them, because it may return an object that exists already.
_CONSTRUCTORS = ("__init__", "__post_init__", "__attrs_post_init__")
_LOADS_NAME = ("LOAD_ATTR", "LOAD_METHOD", "LOAD_GLOBAL", "LOAD_DEREF")
_WRITING_METHODS = frozenset(
    {
        "add",
        "append",
        "appendleft",
        "clear",
        "difference_update",
        "discard",
        "extend",
        "insert",
        "intersection_update",
        "pop",
        "remove",
        "setdefault",
        "symmetric_difference_update",
        "update",
    }
)


class _WithoutConstructors(ReachableCode):
    def _of_function(self, function: FunctionType) -> list[object]:
        return [] if function.__name__ in _CONSTRUCTORS else super()._of_function(function)


class NamedCode:
    """The user's `functions` that a class or a function reaches, and the `values` they name."""

    def __init__(self, definition: Any, with_constructors: bool) -> None:
        roots = [definition]
        self._bases = []
        if isinstance(definition, type):
            self._bases = [base for base in definition.__mro__ if package_of(base) not in TRUSTED]
            members = [member for base in self._bases for member in vars(base).values()]
            roots = [member for member in members if hasattr(type(member), "__get__")]
        roots = [root for root in roots if not is_trusted(root)]
        follow = ReachableCode if with_constructors else _WithoutConstructors
        reached = sandboxed(None, follow, roots, self._bases)
        self.functions = [function for function in reached.functions if not is_trusted(function)]
        self.values = reached.values

    @cached_property
    def assigns_itself(self) -> bool:
        """Whether a method of the class assigns any attribute."""
        names = {base.__name__ for base in self._bases}
        return any(
            next(_assignments(function), None)
            for function in self.functions
            if not names.isdisjoint(function.__code__.co_qualname.split("."))
        )

    @cached_property
    def assigned_of_others(self) -> frozenset[str]:
        """The attributes that are assigned other than by `self.name = ...`."""
        assignments = (found for function in self.functions for found in _assignments(function))
        return frozenset(name for holder, name in assignments if not _loads_self(holder))

    @cached_property
    def written(self) -> frozenset[str]:
        """The globals and attributes whose containers are changed in place."""
        codes = (code for function in self.functions for code in nested_code(function.__code__))
        return frozenset(name for code in codes for name in _written_in([*instructions(code)]))


named_code = lru_cache(maxsize=4096)(NamedCode)


def _assignments(function: FunctionType) -> Iterator[tuple[Instruction, str]]:
    """Yield the instruction before each assignment to an attribute, and the attribute's name."""
    for code in nested_code(function.__code__):
        for step, following in pairwise(instructions(code)):
            if following.opname in ("STORE_ATTR", "DELETE_ATTR"):
                yield step, following.argval


def _loads_self(step: Instruction) -> bool:
    # From Python 3.13 on, one instruction may load two variables.
    names = step.argval if type(step.argval) is tuple else (step.argval,)
    return "LOAD_" in step.opname and names[-1:] == ("self",)


def _written_in(steps: list[Instruction]) -> Iterator[str]:
    """Yield `name` for each `name.append(...)` and the like, and for each `name[key] = ...`."""
    for index, step in enumerate(steps):
        if step.opname == "STORE_SUBSCR":
            container = _before_operand(steps[:index])
        elif step.opname in ("LOAD_ATTR", "LOAD_METHOD") and step.argval in _WRITING_METHODS:
            container = steps[index - 1]
        else:
            continue
        if container is not None and container.opname in _LOADS_NAME:
            yield container.argval


def _before_operand(steps: list[Instruction]) -> Instruction | None:
    """Return the instruction before the expression with which `steps` end."""
    depth = 0
    for step in steps[::-1]:
        if depth == 1:
            return step
        depth += stack_effect(step.opcode, step.arg)
    return None
