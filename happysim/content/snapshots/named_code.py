"""Reads from bytecode which globals the code of a class names, and what it seems to change.

These are guesses. `held_globals.py` uses them so that a wrong one gives an error or a note.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dis import Instruction, stack_effect
from functools import cached_property, lru_cache
from itertools import chain, pairwise
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from happysim.content.snapshots.identity_use import TRUSTED, is_trusted, package_of
from happysim.sandbox.cpython import instructions, names_in, nested_code
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.source_files import nodes_in, source_of

# `__new__` is not among them, because it may return an object that exists already.
_CONSTRUCTORS = ("__init__", "__post_init__", "__attrs_post_init__")
_LOADS_NAME = ("LOAD_ATTR", "LOAD_METHOD", "LOAD_GLOBAL", "LOAD_DEREF")
_ASSIGNS = ("STORE_ATTR", "DELETE_ATTR")
_WRITING_FUNCTIONS = ("heappop", "heappush", "insort", "setattr")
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
        "popitem",
        "popleft",
        "remove",
        "reverse",
        "setdefault",
        "sort",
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
        """Whether a method of the class assigns an attribute of `self`, or caches one."""
        members = (member for base in self._bases for member in vars(base).values())
        if any(issubclass(type(member), cached_property) for member in members):
            return True
        names = {base.__name__ for base in self._bases}
        return any(
            _changes_in(function.__code__).assigns_self
            for function in self.functions
            if not names.isdisjoint(function.__code__.co_qualname.split("."))
        )

    @cached_property
    def _changes(self) -> list[_Changes]:
        return [_changes_in(function.__code__) for function in self.functions]

    @cached_property
    def assigned_of_others(self) -> frozenset[str]:
        """The attributes that are assigned other than by `self.name = ...`."""
        return frozenset(name for changes in self._changes for name in changes.assigned_of_others)

    @cached_property
    def rebound(self) -> frozenset[str]:
        """The globals that are assigned."""
        return frozenset(name for changes in self._changes for name in changes.rebound)

    @cached_property
    def written(self) -> frozenset[str]:
        """The globals and attributes whose objects are changed in place."""
        return frozenset(name for changes in self._changes for name in changes.written)


named_code = lru_cache(maxsize=4096)(NamedCode)


def assigned_in(file: str) -> set[str]:
    """Return the attributes that the functions in `file` assign, other than those of `self`.

    This reads the source, because a field adopts its object before the later handlers exist.
    """
    nodes = nodes_in(source_of(file))
    functions = [node for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    bodies = (ast.walk(function) for function in functions if function.name not in _CONSTRUCTORS)
    return {
        node.attr
        for node in chain.from_iterable(bodies)
        if isinstance(node, ast.Attribute) and not isinstance(node.ctx, ast.Load)
        if getattr(node.value, "id", "") != "self"
    }


class _Changes(NamedTuple):
    """What one function changes; see `NamedCode`."""

    assigns_self: bool
    assigned_of_others: set[str]
    rebound: set[str]
    written: set[str]


# The classes of one library reach mostly the same functions.
@lru_cache(maxsize=8192)
def _changes_in(function: CodeType) -> _Changes:
    assigns_self = "setattr" in names_in(function)
    assigned_of_others = set()
    rebound: set[str] = set()
    written: set[str] = set()
    for code in nested_code(function):
        steps = [*instructions(code)]
        written.update(_written_in(steps))
        rebound.update(step.argval for step in steps if step.opname == "STORE_GLOBAL")
        for owner, name, is_augmented in _assignments_in(steps):
            if not _loads_self(owner):
                assigned_of_others.add(name)
                continue
            assigns_self = True
            if is_augmented:  # as by `self.votes |= others`
                written.add(name)
    return _Changes(assigns_self, assigned_of_others, rebound, written)


def _assignments_in(steps: list[Instruction]) -> Iterator[tuple[Instruction, str, bool]]:
    """Yield the step that loads the owner of each assigned attribute, and that attribute.

    The third item is whether the assignment is augmented. It then copies the owner to read the old
    value, and swaps it with the new one.
    """
    for index, (before, step) in enumerate(pairwise(steps)):
        if step.opname in _ASSIGNS and before.opname != "SWAP":
            yield before, step.argval, False
        elif step.opname == "LOAD_ATTR" and before.opname == "COPY":
            yield steps[index - 1], step.argval, True


def _loads_self(step: Instruction) -> bool:
    # From Python 3.13 on, one instruction may load two variables.
    names = step.argval if type(step.argval) is tuple else (step.argval,)
    return "LOAD_" in step.opname and names[-1:] == ("self",)


def _written_in(steps: list[Instruction]) -> Iterator[str]:
    """Yield `name` for each `name.append(...)`, `name[key] = ...`, `name.x = ...` and the like."""
    for index, step in enumerate(steps):
        is_method = step.opname in ("LOAD_ATTR", "LOAD_METHOD") and step.argval in _WRITING_METHODS
        # `name[key] += ...` copies both operands, to read the old value.
        is_augmented = step.opname == "COPY" and steps[index + 1].opname == "COPY"
        if is_augmented or step.opname in ("STORE_SUBSCR", "DELETE_SUBSCR"):
            end = _start_of_operand(steps, index)
        elif is_method or step.opname in _ASSIGNS:
            end = index
        elif step.opname in _LOADS_NAME and step.argval in _WRITING_FUNCTIONS:
            end = _end_of_argument(steps, index + 1)
        else:
            continue
        while end and steps[end - 1].opname == "BINARY_SUBSCR":
            end = _start_of_operand(steps, end - 1)
        if end and steps[end - 1].opname in _LOADS_NAME:
            yield steps[end - 1].argval


def _start_of_operand(steps: list[Instruction], end: int) -> int:
    """Return the index at which the expression before the index `end` starts, or else 0."""
    depth = 0
    while end and depth != 1:
        end -= 1
        depth += stack_effect(steps[end].opcode, steps[end].arg)
    return end


def _end_of_argument(steps: list[Instruction], start: int) -> int:
    """Return the index after the dotted name that is loaded from the index `start` on."""
    end = start + (2 if steps[start].opname == "PUSH_NULL" else 1)
    while end < len(steps) and steps[end].opname == "LOAD_ATTR":
        end += 1
    return end
