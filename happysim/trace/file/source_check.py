"""Static check that a file defines properties, because importing a file that a trace names runs it.

A file passes if it imports happysim, directly or through the project's modules, and mentions
something that creates properties: `always`, `must_break`, `.over` and so on. It also passes if it
imports the property from such a module. In a folder `properties`, whose files `happysim check` runs
anyway, the import is enough. A script that has nothing to do with properties does not pass.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from pathlib import Path

FOLDER = "properties"
_US = "happysim"
# Every function that returns a property or a decorator that makes one, and the class itself.
_MAKERS = frozenset(
    """Property over assuming always step_always reachable quiescent together must_break
    monitor eventually leads_to recovers every_call_is_answered no_deadlock linearizable
    eventually_always refines log_mapping
    consistent isolated invariants suites""".split()  # noqa: SIM905 - a list would take a line for each
)


def file_of(root: Path, module_name: str) -> Path | None:
    """Return the file of `module_name` below `root`, or None if there is none."""
    place = root.joinpath(*module_name.split("."))
    try:
        return next(filter(Path.is_file, (place / "__init__.py", place.with_suffix(".py"))), None)
    except (OSError, ValueError):  # not a valid file name
        return None


class SourceCheck:
    """Inspects the imports and names of a project's modules, without running them."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._trees: dict[str, ast.Module | None] = {}

    def may_define(self, module_name: str, name: str) -> bool:
        """Return whether `module_name` may define the property `name`, or any other."""
        if FOLDER in module_name.split(".")[:-1]:
            return self.imports_happysim(module_name, set())
        return self._defines(module_name, name, set())

    def imports_happysim(self, module_name: str, seen: set[str]) -> bool:
        """Return whether `module_name` imports happysim, directly or through the project."""
        seen.add(module_name)
        for imported, _ in self._imports(module_name):
            top = imported.partition(".")[0]
            if file_of(self.root, imported) is not None:
                if imported not in seen and self.imports_happysim(imported, seen):
                    return True
            elif top == _US or (top not in sys.stdlib_module_names and top):
                # An installed or missing package may itself import happysim.
                return True
        return False

    def own_imports(self, module_name: str) -> list[str]:
        """Return the top-level modules in `root` that `module_name` imports, directly or not."""
        found = [module_name]
        for each in found:
            imports = self._imports(each, relative=False)
            names = dict.fromkeys(name for name, _ in imports if name not in found)
            found += [name for name in names if name and file_of(self.root, name) is not None]
        return [*dict.fromkeys(each.partition(".")[0] for each in found[1:])]

    def _defines(self, module_name: str, name: str, seen: set[str]) -> bool:
        tree = self._tree(module_name)
        if tree is None or module_name in seen:
            # Let an unreadable file pass, because importing it gives a better error message.
            return tree is None
        seen.add(module_name)
        if self.imports_happysim(module_name, set()) and any(map(_names_a_maker, ast.walk(tree))):
            return True
        given = _given(tree, name)
        return any(
            (each in ("*", name) or each in given) and self._defines(imported, name, seen)
            for imported, each in self._imports(module_name)
            if file_of(self.root, imported) is not None
        )

    def _tree(self, module_name: str) -> ast.Module | None:
        if module_name not in self._trees:
            path = file_of(self.root, module_name)
            try:
                tree = None if path is None else ast.parse(path.read_bytes())
            except (OSError, SyntaxError, ValueError, MemoryError, RecursionError):
                tree = None
            self._trees[module_name] = tree
        return self._trees[module_name]

    def _imports(self, module_name: str, relative: bool = True) -> Iterator[tuple[str, str]]:
        """Yield each module that `module_name` imports, with the name that the import binds.

        Without `relative`, only absolute imports count.
        """
        tree = self._tree(module_name)
        path = file_of(self.root, module_name)
        is_package = path is not None and path.name == "__init__.py"
        package = module_name.split(".")[: None if is_package else -1]
        if tree is None:
            return
        for node in ast.walk(tree):
            if isinstance(node, ast.Import):
                yield from ((each.name, each.asname or each.name) for each in node.names)
            elif isinstance(node, ast.ImportFrom) and (relative or not node.level):
                above = package[: len(package) - node.level + 1] if node.level else []
                home = ".".join([*above, *([node.module] if node.module else [])])
                for each in node.names:
                    yield home, each.asname or each.name
                    yield f"{home}.{each.name}".lstrip("."), each.asname or each.name


def _names_a_maker(node: ast.AST) -> bool:
    names = [getattr(node, "id", ""), getattr(node, "attr", "")]
    if isinstance(node, ast.ImportFrom):
        names += [*(node.module or "").split("."), *(each.name for each in node.names)]
    return not _MAKERS.isdisjoint(names)


def _given(tree: ast.Module, name: str) -> set[str]:
    """Return the names that build the variable `name` in `tree`, as `f` in `name = f(scenario)`."""
    found = set[str]()
    for node in ast.walk(tree):
        if isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None:
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            if any(getattr(each, "id", "") == name for at in targets for each in ast.walk(at)):
                # The arguments of a call say nothing about its result: `check(some_property)`.
                value = node.value.func if isinstance(node.value, ast.Call) else node.value
                found |= {getattr(each, "id", "") for each in ast.walk(value)}
        elif isinstance(node, ast.FunctionDef | ast.ClassDef) and node.name == name:
            made = (each for at in node.decorator_list for each in ast.walk(at))
            found |= {getattr(each, "id", "") for each in made}
    return found - {""}
