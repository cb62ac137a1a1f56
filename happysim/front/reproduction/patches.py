"""Finds the top-level statements with which the user's files patch libraries, and copies them.

A script cannot import a file that imports happysim, so it repeats such statements itself.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from happysim.content.reachability import reachable_from
from happysim.front.reproduction import syntax
from happysim.front.reproduction.expressions import Expressions
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.trace.file.format import TraceError

_COMPOUND = (ast.If, ast.For, ast.While, ast.Try, ast.With)
_SETTERS = ("setattr", "delattr", "vars")
_HAPPYSIM = (Owner.ENGINE, Owner.PROTOCOL)


class Patch(NamedTuple):
    """A top-level `statement` of `module`. `earlier` names the modules imported before it.

    If a script can import `module` itself, that is the last of those, and the statement is `pass`.
    """

    module: ModuleType
    statement: ast.stmt
    earlier: tuple[str, ...]

    def __str__(self) -> str:
        return f"{Path(self.module.__file__ or '').name}, line {self.statement.lineno}"


class Patches:
    """The patches in the modules named `homes` and in those that they import, in import order.

    `found` has those that a script can hold, and `left_out` the others. `imported` names the
    modules that the script can import, also in order.
    """

    def __init__(self, homes: Iterable[str]) -> None:
        self.found: list[Patch] = []
        self.left_out: list[Patch] = []
        self.imported: list[str] = []
        self._seen: set[str] = set()
        for name in homes:
            self._visit(name)

    def _visit(self, name: str) -> None:
        module = sys.modules.get(name)
        if name in self._seen or not isinstance(module, ModuleType) or _is_of_happysim(module):
            return
        self._seen.add(name)
        if not syntax.needs_happysim(module, set()):
            self.imported.append(name)
            if self._is_setup(module):
                self.found.append(Patch(module, ast.Pass(), tuple(self.imported)))
            return
        self._visit(name.rpartition(".")[0])
        for statement in syntax.tree_of(getattr(module, "__file__", None) or "").body:
            if _is_patch(statement, module):
                self._add(Patch(module, statement, tuple(self.imported)))
            elif not _is_main_guard(statement):
                for each in syntax.imports_in(statement, module.__package__ or ""):
                    self._visit(each)

    @staticmethod
    def _is_setup(module: ModuleType) -> bool:
        """Return whether `module` is a file of the user's that patches a library when imported."""
        file = getattr(module, "__file__", None) or ""
        is_own = file.endswith(".py") and owner_of_file(file) is Owner.USER
        return is_own and any(_is_patch(each, module) for each in syntax.tree_of(file).body)

    def _add(self, patch: Patch) -> None:
        try:
            Expressions({}, lambda _: None).statement(patch.statement, patch.module)
        except TraceError:
            self.left_out.append(patch)
        else:
            self.found.append(patch)

    def write(self, expressions: Expressions) -> list[tuple[Patch, ast.Module]]:
        """Return each patch with its code, whose names are those of `expressions`."""
        return [(it, expressions.statement(it.statement, it.module)) for it in self.found]


def preamble(
    expressions: Expressions, copies: list[tuple[Patch, ast.Module]], imported: list[str]
) -> list[str]:
    """Return the imports and definitions of a script, with the `copies` of patches among them.

    A patch follows the libraries that were imported before it and the names that it uses, and
    precedes all other imports. `imported` names all modules that the user's files import.
    """
    definitions, parts = expressions.definitions(), list[str]()
    reads = {name: syntax.names_in(tree) for name, tree in definitions.items()}
    done: set[str] = set()

    def add(names: Iterable[str]) -> None:
        new = [each for each in dict.fromkeys(names) if each not in done]
        done.update(new)
        lines = {name: line for line, name in expressions.imports.items()}
        imports = (
            lines[each] if lines[each].endswith(f" {each}") else f"{lines[each]} as {each}"
            for each in new
            if each in lines
        )
        parts.append("\n".join(imports))
        parts.extend(ast.unparse(tree) for name, tree in definitions.items() if name in new)

    def is_ready(name: str, patch: Patch) -> bool:
        """Return whether the script can bind `name` without an import that follows `patch`."""
        if name in definitions:
            return all(is_ready(it, patch) for it in _at_once(definitions[name]) if it != name)
        module = expressions.homes.get(name, "")
        around = [each for each in imported if f"{module}.".startswith(f"{each}.")]
        return _is_standard(module) or not around or max(around, key=len) in patch.earlier

    for patch, code in copies:
        # `import os.path` is needed for `os.path`, and a library may act when it is imported.
        earlier = [sys.modules[it] for it in patch.earlier if "." in it or not _is_standard(it)]
        used = reachable_from(syntax.names_in(code), reads)
        needed = [it for it in sorted(used) if is_ready(it, patch)]
        add([*map(expressions.of, earlier), *needed, *_at_once(code)])
        parts.append("" if isinstance(patch.statement, ast.Pass) else ast.unparse(code))
    add([*(name for _, name in sorted(expressions.imports.items())), *definitions])
    return [*filter(None, parts)]


def _at_once(tree: ast.AST) -> Iterator[str]:
    """Yield the names that are read when `tree` is executed, and not only in its functions."""
    for node in syntax.evaluated_at_once(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load):
            yield node.id


def _is_standard(module: str) -> bool:
    return module.partition(".")[0] in sys.stdlib_module_names


def _is_main_guard(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.If) and "__name__" in syntax.names_in(statement.test)


def _is_patch(statement: ast.stmt, module: ModuleType) -> bool:
    """Return whether `statement` assigns to a part of a module or a class, or is a bare call."""
    if isinstance(statement, _COMPOUND):
        inner = (it for it in ast.walk(statement) if isinstance(it, ast.stmt))
        simple = (it for it in inner if not isinstance(it, _COMPOUND))
        return not _is_main_guard(statement) and any(_is_patch(it, module) for it in simple)
    if isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Call):
        changed: list[Any] = [statement.value]
    else:
        targets = getattr(statement, "targets", None) or [getattr(statement, "target", None)]
        parts = (part for each in targets for part in getattr(each, "elts", [each]))
        changed = [each for each in parts if isinstance(each, ast.Attribute | ast.Subscript)]
    return any(_is_shared(each, module) for each in changed)


def _is_shared(node: ast.expr, module: ModuleType) -> bool:
    """Return whether the expression `node` starts at code, or at a global of a library.

    The user's own data is not patched, because a script has a copy of its last value.
    """
    if ast.unparse(node).startswith(("sys.path.", "sys.path[")):
        return False  # Those folders are of one machine.
    while isinstance(node, ast.Attribute | ast.Subscript | ast.Call):
        node = node.func if isinstance(node, ast.Call) else node.value
    name = getattr(node, "id", "")
    if name not in vars(module):
        return name in _SETTERS
    value = vars(module)[name]
    if isinstance(value, ModuleType) or callable(value):
        return not _is_of_happysim(value)
    imports = (
        it for it in syntax.tree_of(module.__file__ or "").body if isinstance(it, ast.ImportFrom)
    )
    return any(
        name in syntax.bound_by([each])
        and not each.level
        and not syntax.needs_happysim(sys.modules.get(each.module or ""), set())
        for each in imports
    )


def _is_of_happysim(value: Any) -> bool:
    is_module = isinstance(value, ModuleType)
    home = value if is_module else sys.modules.get(getattr(value, "__module__", ""))
    return owner_of_file(getattr(home, "__file__", None) or "") in _HAPPYSIM
