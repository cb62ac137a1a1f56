"""Selects the mutants to run: those in a file's protocol, not in the checks beside it.

A *check* is a top-level statement that defines a scenario, a property, a suite or a test. In a file
with checks, the protocol is the code under test and all that it refers to.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from itertools import chain, zip_longest

from happysim.front.commands.mutate.mutants import Mutant, mutants, shuffled
from happysim.front.commands.mutate.protocol_bugs import Bug, ProtocolBug, bug_of, protocol_bugs
from happysim.front.commands.mutate.syntax import (
    Function,
    calls_in,
    last_name,
    lines_of,
    names_in,
    written_fields,
)

PRAGMA = "pragma: no mutate"
# The keywords of suites that take code under test. The others take workloads and accessors.
_TESTED_KEYWORDS = frozenset(
    {"factory", "kind", "merge", "apply", "acquire", "release", "worker", "target"}
)
_LOGGING = frozenset({"debug", "info", "warning", "error", "exception"})
# One in so many mutants of a sample comes from the general operators, while others are left.
_GENERAL_SHARE = 5


def wanted_mutants(
    source: str, subjects: Collection[str] | None, checks: Collection[str] = ()
) -> list[Mutant]:
    """Return the mutants of the protocol in `source`, in source order.

    `subjects` are the names of code that is known to be under test, such as node classes; None
    means the whole file. `checks` are the names of its scenarios, properties and suites.
    """
    tree = ast.parse(source)
    by_edit = {mutant.edit: mutant for mutant in mutants(source, assignments=True)}
    for bug in protocol_bugs(source):
        # A general mutant keeps its name, which has a number if it is repeated.
        repeat = bug.repeat if bug.title else by_edit.get(bug.edit, bug).repeat
        by_edit[bug.edit] = replace(bug, repeat=repeat)
    skipped = {at for at, line in enumerate(source.split("\n"), 1) if PRAGMA in line}
    skipped.update(_lines_without_behaviour(tree))
    wiring = {line for call in _connect_calls(tree) for line in lines_of(call)}
    inside = None if subjects is None else _protocol_lines(tree, subjects, checks)
    wanted = []
    for _, mutant in sorted(by_edit.items()):
        if bug_of(mutant) is Bug.FORGOTTEN_FIELD:
            is_protocol = mutant.line in wiring or inside is None or mutant.line in inside
        else:
            is_protocol = mutant.line not in wiring and (inside is None or mutant.line in inside)
        if is_protocol and skipped.isdisjoint(mutant.lines):
            wanted.append(mutant)
    return wanted


def balanced_sample(found: list[Mutant], count: int, seed: int) -> list[Mutant]:
    """Return at most `count` of `found`, in order: mostly protocol bugs, of each kind in turn."""
    by_bug: dict[Bug, list[Mutant]] = defaultdict(list)
    general = []
    for mutant in shuffled(found, seed):
        if isinstance(mutant, ProtocolBug):
            by_bug[mutant.bug].append(mutant)
        else:
            general.append(mutant)
    general.sort(key=_is_trivial)
    turns = zip_longest(*(by_bug[bug] for bug in Bug))
    bugs = [mutant for mutant in chain.from_iterable(turns) if mutant is not None]
    first = count - count // _GENERAL_SHARE
    chosen = set([*bugs[:first], *general, *bugs[first:]][:count])
    return [mutant for mutant in found if mutant in chosen]


def _is_trivial(mutant: Mutant) -> bool:
    """Return whether `mutant` changes a constant or a constructor, which is seldom a real bug."""
    is_constant = mutant.before.isdigit() or mutant.before in ("True", "False")
    return is_constant or mutant.function.endswith("__init__")


def subjects_in(source: str) -> set[str]:
    """Return the names that `source` puts under test: in scenarios, suites and programs."""
    tree = ast.parse(source)
    suites = _suite_functions(tree)
    names: set[str] = set()
    for call in calls_in(tree):
        keywords = [keyword.value for keyword in call.keywords if keyword.arg in _TESTED_KEYWORDS]
        if _is_suite_call(call, suites) or last_name(call) == "connect":
            arguments = [*call.args[:1], *keywords]
        elif last_name(call) == "program":
            arguments = [*call.args[1:], *keywords]
        else:
            continue
        for argument in arguments:
            names.update(last_name(node) for node in ast.walk(argument))
    return names - {""}


def attributes_in_checks(source: str, nodes: Collection[str]) -> set[str]:
    """Return the attributes that `source` may read outside the classes `nodes`, also by name."""
    found: set[str] = set()
    for statement in ast.parse(source).body:
        if _defined(statement).isdisjoint(nodes):
            for node in ast.walk(statement):
                if isinstance(node, ast.Attribute):
                    found.add(node.attr)
                elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                    found.update(node.value.split("."))
    return found


def has_checks(source: str, checks: Collection[str]) -> bool:
    """Return whether `source` has a scenario, a suite, a test, or one of the names `checks`."""
    tree = ast.parse(source)
    return bool(_checks_in(tree, checks))


def _checks_in(tree: ast.Module, names: Collection[str]) -> list[ast.stmt]:
    suites = _suite_functions(tree)
    found = []
    for statement in tree.body:
        defined = _defined(statement)
        is_test = any(name.startswith(("test_", "Test")) for name in defined)
        is_test |= "fixture" in map(last_name, getattr(statement, "decorator_list", ()))
        calls = calls_in(statement)
        builds = any(_is_world_call(call) or _is_suite_call(call, suites) for call in calls)
        if is_test or builds or not defined.isdisjoint(names):
            found.append(statement)
    return found


def _protocol_lines(
    tree: ast.Module, subjects: Collection[str], names_of_checks: Collection[str]
) -> set[int]:
    """Return the lines of the definitions that `subjects` name, and of all that these refer to."""
    checks = _checks_in(tree, names_of_checks)
    scenarios = [check for check in checks if any(map(_is_world_call, calls_in(check)))]
    in_scenarios = {name for scenario in scenarios for name in names_in(scenario)}
    in_checks = {name for check in checks for name in names_in(check)}
    left = [statement for statement in tree.body if statement not in checks]
    for check in checks:
        if isinstance(check, Function):
            left += [inner for inner in check.body if isinstance(inner, ast.ClassDef | Function)]
    used = set(subjects)
    for statement in left:
        # A scenario may put an object into a node, and reach a program's coroutine indirectly.
        if isinstance(statement, ast.ClassDef | ast.AsyncFunctionDef):
            used |= {statement.name} & in_scenarios
    lines: set[int] = set()
    while found := [statement for statement in left if used & _defined(statement)]:
        left = [statement for statement in left if statement not in found]
        for statement in found:
            used |= names_in(statement)
            # A constant that a check reads would change that check too.
            is_variable = isinstance(statement, ast.Assign | ast.AnnAssign)
            if not (is_variable and _defined(statement) & in_checks):
                lines.update(lines_of(statement))
    return lines


def _lines_without_behaviour(tree: ast.Module) -> Iterator[int]:
    """Yield the lines that only log, or that declare or write ghost fields."""
    ghosts = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.AnnAssign) and node.value and last_name(node.value) == "ghost":
            ghosts.add(ast.unparse(node.target))
            yield from lines_of(node)
    for node in ast.walk(tree):
        if isinstance(node, ast.Assign | ast.AugAssign | ast.Expr):
            fields = written_fields(node)
            if (fields and ghosts.issuperset(fields)) or _is_logging(node):
                yield from lines_of(node)


def _is_logging(statement: ast.stmt) -> bool:
    match statement:
        case ast.Expr(value=ast.Call(func=ast.Name(id="print"))):
            return True
        case ast.Expr(value=ast.Call(func=ast.Attribute(value=owner, attr=level))):
            return level in _LOGGING and "log" in last_name(owner).lower()
    return False


def _connect_calls(tree: ast.Module) -> Iterable[ast.Call]:
    """Return the calls of happysim's `connect`, as opposed to that of a socket or a database."""
    spellings = {f"{module}.connect" for module in ("sans_io", "happysim.sans_io")}
    spellings.update(_imported(tree, "happysim.sans_io", "connect"))
    return [call for call in calls_in(tree) if ast.unparse(call.func) in spellings]


def _suite_functions(tree: ast.Module) -> set[str]:
    return set(_imported(tree, "happysim.suites"))


def _imported(tree: ast.Module, module: str, name: str | None = None) -> Iterator[str]:
    """Yield the variables by which `tree` imports `name`, or any name, from `module`."""
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and node.module == module:
            yield from (one.asname or one.name for one in node.names if name in (None, one.name))


def _is_suite_call(call: ast.Call, imported: Collection[str]) -> bool:
    if isinstance(call.func, ast.Attribute):
        return last_name(call.func.value) == "suites"
    return last_name(call) in imported


def _is_world_call(call: ast.Call) -> bool:
    match call.func:
        case ast.Attribute(value=owner, attr="of"):
            return last_name(owner) == "World"
    return False


def _defined(statement: ast.stmt) -> set[str]:
    if isinstance(statement, ast.ClassDef | Function):
        return {statement.name}
    if isinstance(statement, ast.Assign | ast.AnnAssign):
        names = [node for node in ast.walk(statement) if isinstance(node, ast.Name)]
        return {name.id for name in names if isinstance(name.ctx, ast.Store)}
    return set()
