"""Finds the strings that a property compares with, and that seem to misspell one of the nodes'.

A string is suspect if the scenario's code has it only in comparisons outside the nodes, while the
nodes have a nearly equal one. A visited state that has the string clears it.
"""

from __future__ import annotations

import ast
import enum
import re
import sys
from collections.abc import Iterable, Iterator
from functools import lru_cache
from types import FunctionType
from typing import Any

from happysim.model.node import Node
from happysim.sandbox.cpython import closure_of, names_in, nested_code
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.source_files import syntax_of
from happysim.search.vacuity.absent_classes import classes_in
from happysim.search.vacuity.sources import definition_of, is_users, value_of
from happysim.spec.property import Property
from happysim.spec.property_marks import PARTS
from happysim.step.local_step import NodeState
from happysim.worlds.world import World

# Without digits, because "node1" and "node11" are both meant.
_WORD = re.compile(r"[A-Za-z][A-Za-z_ -]+[A-Za-z]")
# Shorter words are often one edit apart, as "write" and "wrote" are.
_EDITED_LENGTH_MIN = 6
# Another consonant tends to give another word, as in "reading" and "leading".
_CONFUSED = (frozenset("aeiou"), frozenset("_- "))
# Code that calls one of these has strings that its source does not show.
_RESPELLING = frozenset({"capitalize", "casefold", "lower", "swapcase", "title", "upper"})


def misspelled_texts(prop: Property, starts: list[World]) -> Iterator[tuple[str, str]]:
    """Yield each suspect string of `prop`, with the string of the nodes that it resembles."""
    predicates = _predicates(prop)
    compared = {text for function in predicates for text in _compared_by(function)}
    suspects = set(filter(_WORD.fullmatch, compared))
    if not suspects:
        return
    classes = classes_in(starts)
    bases = [base for kind in classes for base in kind.__mro__ if base not in Node.__mro__]
    members = [member for base in bases for member in vars(base).values()]
    scenario = prop.scenario
    code = ReachableCode([scenario.function, scenario.arguments, *members, *_initial(starts)])
    known = set(_texts_in(code.values))
    for function in code.functions:
        known.update(_texts_in(inner.co_consts for inner in nested_code(function.__code__)))
    suspects -= known
    if not suspects:
        return
    has_adapter = any(_owner(kind) is Owner.ENGINE for kind in bases)
    if has_adapter or Owner.LIBRARY in map(_owner, (*bases, *code.values)):
        return  # Code that is not read here may make any string.
    functions = [*predicates, *code.functions]
    files = {_file(value) for value in (*functions, *bases)}
    changes_case = any(_RESPELLING & names_in(function.__code__) for function in functions)
    for text in sorted(suspects):
        alike = [word for word in known if _is_one_slip(text, word)]
        if not changes_case:
            alike += [word for word in known if word.lower() == text.lower()]
        if not alike or compared.intersection(alike):  # It may accept both spellings.
            continue
        if not any(_may_make(file, text) for file in files) and not _is_in_a_state(text, starts):
            yield text, min(alike)


def _is_in_a_state(text: str, starts: list[World]) -> bool:
    return text in _texts_in(states.values for states in starts[0].tables.states)


def _predicates(prop: Property) -> list[FunctionType]:
    """Return the user's functions that `prop` calls, those given to a standard invariant too."""
    return list(filter(is_users, ReachableCode(roots_of(prop)).functions))


def roots_of(prop: Property) -> list[Any]:
    """Return the callables of `prop`, and those that it has given to a standard invariant."""
    roots = [prop.function, prop.liveness.when, *(p.function for p in PARTS.of(prop.function))]
    for root in roots:
        if type(root) is not FunctionType or is_users(root):
            continue
        for value in closure_of(root).values():
            if type(value) is FunctionType and value not in roots:
                roots.append(value)
            elif hasattr(type(value), "given_accessors"):
                roots.append(value.given_accessors)
    return roots


def _compared_by(function: FunctionType) -> Iterator[str]:
    definition = definition_of(function.__code__, function.__code__.co_filename)
    if definition is None:
        return
    body = definition.body if isinstance(definition.body, list) else [definition.body]
    for operand in (operand for statement in body for operand in _operands(statement)):
        if isinstance(operand, ast.Constant):
            yield from _texts_in([operand.value])
        else:
            yield from _texts_in([value_of(operand, function)])


@lru_cache(maxsize=1024)
def _operands(tree: ast.AST) -> tuple[ast.expr, ...]:
    """Return the expressions in `tree` that are compared, alone or as items of a collection."""
    found: list[ast.expr] = []
    for node in ast.walk(tree):
        match node:
            case ast.Compare(left, _, others):
                found += [left, *others]
            case ast.MatchValue(value) | ast.Call(ast.Attribute(attr="count"), [value]):
                found.append(value)
    for operand in found:
        found += getattr(operand, "elts", ())
    return tuple(found)


def _texts_in(values: Iterable[object]) -> Iterator[str]:
    """Yield the strings among `values`, and in their collections and enums."""
    waiting = list(values)
    seen: set[int] = set()
    for value in waiting:
        if id(value) in seen:
            continue
        seen.add(id(value))
        if type(value) is str:
            yield value
        elif isinstance(value, enum.Enum):
            waiting.append(value.value)
        elif isinstance(value, tuple | list | set | frozenset | dict | enum.EnumType):
            waiting += value


def _initial(starts: list[World]) -> Iterator[object]:
    """Yield the name and the first fields of each node, which the scenario may have computed."""
    tables = starts[0].tables
    for process, states in zip(tables.processes, tables.states, strict=False):
        yield process.name
        yield from (state.fields for state in states.values[:1] if isinstance(state, NodeState))


def _file(value: object) -> str:
    """Return the file that defines a function, a class, or the class of any other `value`."""
    if type(value) is FunctionType:
        return value.__code__.co_filename
    kind = value if isinstance(value, type) else type(value)
    return getattr(sys.modules.get(kind.__module__), "__file__", None) or ""


def _owner(value: object) -> Owner:
    return owner_of_file(_file(value))


def _may_make(file: str, text: str) -> bool:
    syntax = syntax_of(file)
    return syntax is not None and text in _made_in(syntax.tree)


@lru_cache(maxsize=32)
def _made_in(tree: ast.AST) -> frozenset[str]:
    """Return the strings of a module that are not only compared with, and the names of its classes.

    Names count because of `type(message).__name__` and an enum member's `name`.
    """
    compared: set[ast.AST] = set(_operands(tree))
    names = [node for node in ast.walk(tree) if isinstance(node, ast.Name)]
    read = [name for name in names if isinstance(name.ctx, ast.Load)]
    only_compared = {name.id for name in read} - {name.id for name in read if name not in compared}
    made: set[str] = set()
    for node in ast.walk(tree):  # It yields an assignment before its value.
        match node:
            case ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
                made.add(name)
                if name in only_compared and node.col_offset == 0:
                    compared.update(ast.walk(node))
            case ast.Constant(str(text)) if node not in compared:
                made.add(text)
            case ast.ClassDef(name) | ast.alias(name) | ast.Attribute(attr=name):
                made.add(name)
            case ast.keyword(str(name)):
                made.add(name)
    return frozenset(made)


def _is_one_slip(text: str, word: str) -> bool:
    """Return whether two different strings differ by one letter, or by the order of two."""
    short, long = sorted((text, word), key=len)
    if len(long) < _EDITED_LENGTH_MIN or not _WORD.fullmatch(word):
        return False
    if short in long:
        return False  # A prefix or a suffix gives another word, as in "locked" and "blocked".
    at = next(index for index, letter in enumerate(short) if letter != long[index])
    if len(short) < len(long):
        return short[at:] == long[at + 1 :]
    if short[at + 1 :] == long[at + 1 :]:
        return any({short[at], long[at]} <= letters for letters in _CONFUSED)
    return short[at:] == long[at : at + 2][::-1] + long[at + 2 :]
