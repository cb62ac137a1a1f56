"""Finds the source of functions and classes as syntax trees, and replaces their free names."""

from __future__ import annotations

import ast
import copy
import inspect
import keyword
import sys
from collections.abc import Callable, Iterator
from copy import deepcopy
from functools import lru_cache
from importlib.util import resolve_name
from types import CodeType, ModuleType
from typing import Any

from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.source_files import Function, definitions_of, first_line, source_of
from happysim.trace.file.format import TraceError

_COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)
# `dataclass` acts on annotations with these names.
_MARKERS = {"ClassVar", "InitVar", "KW_ONLY"}


def cannot_express(problem: str) -> TraceError:
    """Return the error for a run that a script cannot reproduce, because of `problem`."""
    return TraceError(f"--format python cannot express this run: {problem}")


def is_name(text: object) -> bool:
    """Return whether `text` can be written as a name in source code, as it is."""
    is_word = type(text) is str and text.isidentifier() and text.isascii()
    return is_word and not keyword.iskeyword(str(text))


def dotted(owner: str, *names: str) -> str:
    """Return the expression for the attribute of `owner` at the path `names`."""
    for name in names:
        owner = f"{owner}.{name}" if is_name(name) else f"getattr({owner}, {str.__repr__(name)})"
    return owner


def parsed(expression: str) -> ast.expr:
    """Return the syntax tree of `expression`."""
    return ast.parse(expression, mode="eval").body


def tree_of(file: str) -> ast.Module:
    """Return a new syntax tree of `file`, which is empty if it has no source."""
    return ast.parse(source_of(file))


def needs_happysim(module: ModuleType | None, seen: set[str]) -> bool:
    """Return whether importing `module` imports happysim, or is impossible for a script.

    The modules that are named in `seen` are skipped.
    """
    name, file = getattr(module, "__name__", "__main__"), getattr(module, "__file__", None) or ""
    if name.partition(".")[0] in ("happysim", "__main__") or not all(map(is_name, name.split("."))):
        return True
    if name in seen or not file.endswith(".py") or owner_of_file(file) is Owner.PYTHON:
        return False
    seen.add(name)
    package = getattr(module, "__package__", "")
    imported = (name.rpartition(".")[0], *_imports_of(source_of(file), package))
    is_library = owner_of_file(file) is Owner.LIBRARY
    return any(
        each.partition(".")[0] == "happysim"
        or (not is_library and each in sys.modules and needs_happysim(sys.modules[each], seen))
        for each in imported
    )


@lru_cache(maxsize=1024)  # Each name in copied code asks about all the files of its library.
def _imports_of(source: str, package: str) -> tuple[str, ...]:
    return tuple(imports_in(ast.parse(source), package))


def imports_in(tree: ast.AST, package: str) -> Iterator[str]:
    """Yield the names that `tree`, which is code of `package`, imports outside its functions."""
    for node in evaluated_at_once(tree):
        if isinstance(node, ast.Import):
            yield from (each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom) and (package or not node.level):
            base = resolve_name("." * node.level + (node.module or ""), package)
            yield from (base, *(f"{base}.{each.name}" for each in node.names))


def evaluated_at_once(node: ast.AST) -> Iterator[ast.AST]:
    """Yield `node` and its descendants, except the bodies of functions."""
    yield node
    is_function = isinstance(node, Function)
    children = [node.args, *getattr(node, "decorator_list", ())] if is_function else None  # type: ignore[attr-defined]
    for child in children or ast.iter_child_nodes(node):
        yield from evaluated_at_once(child)


def function_source(code: CodeType) -> Function | None:
    """Return the definition that `code` was compiled from, if its source is available."""
    places = [(line, column) for line, _, column, end in code.co_positions() if column or end]
    found = [
        node
        for node in definitions_of(code)
        if not isinstance(node, ast.Lambda) or all(holds(node.body, at) for at in places)
    ]
    return copy.deepcopy(found[-1]) if found else None


def holds(node: ast.expr | ast.stmt, place: Any) -> bool:
    """Return whether `place`, a line and a column, is inside `node`."""
    return bool((node.lineno, node.col_offset) <= place <= (node.end_lineno, node.end_col_offset))


def class_source(kind: type) -> ast.ClassDef | None:
    """Return the definition of the class `kind`, if its source is available."""
    try:
        file, (_, line) = inspect.getsourcefile(kind), inspect.getsourcelines(kind)
    except (OSError, TypeError):
        return None
    classes = (node for node in ast.walk(tree_of(file or "")) if isinstance(node, ast.ClassDef))
    return next((it for it in classes if first_line(it) == line), None)


def names_in(tree: ast.AST) -> list[str]:
    """Return each use of a name in `tree`."""
    return [node.id for node in ast.walk(tree) if isinstance(node, ast.Name)]


def replaced(tree: Any, resolve: Callable[[str, tuple[str, ...]], tuple[str, int] | None]) -> Any:
    """Return a copy of `tree` without annotations, and with other expressions for its free names.

    `resolve(name, attributes)` gets a free name and the attributes that are read from it in a row.
    It returns an expression and how many of those attributes that includes, or None for no change.
    """
    return _Replacer(resolve).visit(deepcopy(tree))


class _Replacer(ast.NodeTransformer):
    def __init__(self, resolve: Callable[[str, tuple[str, ...]], tuple[str, int] | None]) -> None:
        self._resolve = resolve
        # The names that enclosing functions bind, and those of the class body that is visited.
        self._local: set[str] = set()
        self._members: set[str] = set()

    def visit(self, node: Any) -> Any:
        if isinstance(node, ast.Name | ast.Attribute):
            return self._read(node)
        if isinstance(node, ast.AnnAssign):
            if _MARKERS.isdisjoint(ast.unparse(node.annotation).partition("[")[0].split(".")):
                node.annotation = ast.Constant(ast.unparse(node.annotation))
            elif isinstance(node.annotation, ast.Subscript):
                node.annotation.slice = parsed("object")
        if isinstance(node, Function):
            return self._function(node)
        outer = self._local, self._members
        if isinstance(node, ast.ClassDef):
            body, node.body = node.body, []
            self.generic_visit(node)
            for each in body:  # A statement reads the globals for names that no earlier one binds.
                node.body.append(self.visit(each))
                self._members = self._members | bound_by([each])
        elif isinstance(node, _COMPREHENSIONS):
            self._local = self._local | bound_by([each.target for each in node.generators])
            self.generic_visit(node)
        else:
            self.generic_visit(node)
        self._local, self._members = outer
        return node

    def _function(self, node: Any) -> Any:
        parameters = [each for each in ast.walk(node.args) if isinstance(each, ast.arg)]
        for each in parameters:
            each.annotation = None
        body, node.body, node.returns = node.body, [], None
        self.generic_visit(node)
        statements, outer = body if isinstance(body, list) else [body], (self._local, self._members)
        for each in statements:
            for outside in (it for it in ast.walk(each) if isinstance(it, ast.Global)):
                raise cannot_express(f"{node.name} assigns the global `{outside.names[0]}`")
        self._local = self._local | bound_by(statements) | {each.arg for each in parameters}
        self._members = set()
        node.body = [*map(self.visit, body)] if isinstance(body, list) else self.visit(body)
        self._local, self._members = outer
        return node

    def _read(self, node: Any) -> Any:
        chain = [node]
        while isinstance(chain[0], ast.Attribute):
            chain.insert(0, chain[0].value)
        root, bound = chain[0], self._local | self._members
        if not isinstance(root, ast.Name):
            chain[1].value = self.visit(root)
            return node
        is_free = root.id not in bound and isinstance(root.ctx, ast.Load)
        found = self._resolve(root.id, tuple(it.attr for it in chain[1:])) if is_free else None
        if found is None:
            return node
        new, count = parsed(found[0]), found[1]
        for hidden in sorted(bound.intersection(names_in(new))):
            raise NameCaptured(hidden)
        if count == len(chain) - 1:
            return new
        chain[count + 1].value = new
        return node


class NameCaptured(TraceError):
    """A local variable hides a name of the expression that was to replace a free name."""

    def __init__(self, name: str) -> None:
        problem = f"a local variable `{name}` hides a name of the script; rename that variable"
        super().__init__(str(cannot_express(problem)))


def bound_by(statements: list[Any]) -> set[str]:
    """Return the names that `statements` bind in their own scope."""
    found, waiting = set[str](), list(statements)
    while waiting:
        node = waiting.pop()
        if isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load):
            found.add(node.id)
        elif isinstance(node, ast.alias):
            found.add(node.asname or node.name.partition(".")[0])
        elif isinstance(name := getattr(node, "name", None) or getattr(node, "rest", None), str):
            found.add(name)
        if isinstance(node, ast.comprehension):
            waiting += [node.iter, *node.ifs]
        elif not isinstance(node, Function | ast.ClassDef):
            waiting += ast.iter_child_nodes(node)
    return found
