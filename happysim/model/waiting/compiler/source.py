"""The syntax tree of a method, and the objects that the global names in it stand for."""

from __future__ import annotations

import ast
import builtins
import sys
from contextlib import suppress
from copy import deepcopy
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.waiting.compiler.definitions import definition_of
from happysim.model.waiting.compiler.scopes import locals_of, name_bound_by, parameters_of
from happysim.model.waiting.compiler.syntax import PREFIX


class Source:
    """The source of an `async def` method.

    Attributes:
        function: The method.
        tree: A copy of its definition, which the passes rewrite.
        owner: The name of the class in which it is written, or "".
        file: The file that has its text.
        self_name: The name of its first parameter.
        host_name: The name of its second parameter.
    """

    def __init__(self, function: FunctionType) -> None:
        definition = definition_of(function)
        self.function = function
        self.tree = deepcopy(definition.tree)
        self.owner = definition.owner
        self.file = definition.file
        self.self_name, self.host_name = (part.arg for part in parameters_of(self.tree)[:2])
        self._locals = frozenset(locals_of(self.tree))
        self._outer = _outer_variables(function, self.tree)

    def where(self, line: int) -> str:
        """Return the start of an error message about `line`."""
        code = self.function.__code__
        return f"{Path(self.file).name}, line {line}, in {code.co_qualname}"

    def error(self, node: Any, text: str) -> ProtocolError:
        """Return an error that says `text` about the code `node`."""
        return ProtocolError(f"{self.where(node.lineno)}: {text}")

    def is_local(self, name: str) -> bool:
        """Return whether `name` is a local of the method, or one that the compiler has added."""
        return name in self._locals or name.startswith(PREFIX)

    def mangled(self, name: str) -> str:
        """Return `name` as Python stores it: `__x` in the class `A` is `_A__x`."""
        prefix = self.owner.lstrip("_")
        if prefix and name.startswith("__") and not name.endswith("__"):
            return f"_{prefix}{name}"
        return name

    def resolve(self, node: ast.AST) -> Any:
        """Return what a global or imported name such as `asyncio.sleep` now is, or None."""
        if isinstance(node, ast.Name):
            return self._outer.get(node.id)
        if isinstance(node, ast.Attribute):
            module = self.resolve(node.value)
            if isinstance(module, ModuleType):
                return vars(module).get(node.attr)
        return None


def _outer_variables(function: FunctionType, tree: ast.AsyncFunctionDef) -> dict[str, Any]:
    """Return the built-ins, globals, closure and imports of `function` that no local hides."""
    found = {**vars(builtins), **function.__globals__}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        found.pop(name, None)
        with suppress(ValueError):  # The cell is still empty.
            found[name] = cell.cell_contents
    parts = [part for child in (tree.args, *tree.body) for part in ast.walk(child)]
    for part in parts:
        found.pop(name_bound_by(part) or "", None)
    for part in parts:
        if isinstance(part, ast.Import | ast.ImportFrom):
            for alias in part.names:
                found[name_bound_by(alias) or ""] = _imported(part, alias)
    return found


def _imported(statement: ast.Import | ast.ImportFrom, alias: ast.alias) -> Any:
    """Return what `alias` imports, or None if that is not loaded yet."""
    if isinstance(statement, ast.Import):
        return sys.modules.get(alias.name if alias.asname else alias.name.partition(".")[0])
    if statement.level:
        return None
    return getattr(sys.modules.get(statement.module or ""), alias.name, None)
