"""Static analysis of a test module: which global names it imports, and which its code uses."""

from __future__ import annotations

import ast
import dis
import inspect
import re
import warnings
from collections.abc import Container, Iterator
from dataclasses import dataclass
from types import CodeType

from happysim.content.reachability import reachable_from

# The end of a string that names a global: "lock.py::safe" or "tests.lock:safe".
_NAMED = re.compile(r":(\w+)(?:\[.*\])?$")
_AS_SCRIPT = "__name__ == '__main__'"
# A prefix for each name that an instruction loads, to distinguish attributes from globals.
_LOADS = {"LOAD_GLOBAL": "", "LOAD_NAME": "", "LOAD_ATTR": ".", "LOAD_METHOD": "."}


@dataclass(frozen=True)
class ModuleNames:
    """The names that a module binds by `import`, and those that its own code uses."""

    imported: frozenset[str]
    used: frozenset[str]

    def uses(self, name: str, in_class: bool = False) -> bool:
        """Return whether the module uses `name`; with `in_class`, also as an attribute.

        A module that inspects its own globals counts as using every name.
        """
        if "globals" in self.used or {".modules", "__name__"} <= self.used:
            return True
        return name in self.used or (in_class and f".{name}" in self.used)


def names_of(source: str, properties: Container[str]) -> ModuleNames:
    """Return the names that the module `source` imports and uses.

    `properties` are the names of the module's properties. Functions, classes and statements that
    bind nothing use the names that they read. A property or a variable uses them only if it is used
    itself: `big = small.over(...)` alone is not a use of `small`. `must_break(small)` is, because
    it says that `small` is broken on purpose.
    """
    imported: set[str] = set()
    reads: dict[str, set[str]] = {}
    waiting = ["pytestmark"]
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # Importing the module has already shown them.
        tree = ast.parse(source)
        if "globals" in source or "modules" in source:  # The visit costs more than the parsing.
            tree = _WithoutGenerated().visit(tree)
        for statement in _statements(tree.body):
            if isinstance(statement, ast.Import | ast.ImportFrom):
                imported.update(each.asname or each.name for each in statement.names)
                continue
            bound, read = _bound_by(statement, properties), _read_by(statement)
            imported -= bound
            for name in bound:
                reads.setdefault(name, set()).update(read)
            waiting += _expected_to_break(statement) if bound else read
    return ModuleNames(frozenset(imported), frozenset(reachable_from(waiting, reads)))


class _WithoutGenerated(ast.NodeTransformer):
    """Drops the statements that define globals by a computed name: `globals()[name] = ...`."""

    def visit_Assign(self, node: ast.Assign) -> ast.stmt:
        return self._unless(node, ast.unparse(node.targets[0]).startswith("globals()["))

    def visit_Expr(self, node: ast.Expr) -> ast.stmt:
        starts = ("globals().update(", "setattr(sys.modules[__name__],")
        return self._unless(node, ast.unparse(node).startswith(starts))

    def _unless(self, node: ast.stmt, is_dropped: bool) -> ast.stmt:
        return ast.copy_location(ast.Pass(), node) if is_dropped else node


def _statements(body: list[ast.stmt]) -> Iterator[ast.stmt]:
    """Yield the simple statements and the functions of a block, at any depth outside functions."""
    for statement in body:
        if isinstance(statement, ast.If) and ast.unparse(statement.test) == _AS_SCRIPT:
            continue  # pytest does not run it.
        if isinstance(statement, ast.ClassDef | ast.If | ast.Try):
            if isinstance(statement, ast.ClassDef) and _is_monitor(statement):
                yield statement
                continue
            rest = [each for each in ast.iter_child_nodes(statement) if isinstance(each, ast.expr)]
            yield from (ast.copy_location(ast.Expr(each), each) for each in rest)
            for holder in (statement, *getattr(statement, "handlers", ())):
                for block in ("body", "orelse", "finalbody"):
                    yield from _statements(getattr(holder, block, []))
        else:
            yield statement


def _is_monitor(statement: ast.ClassDef) -> bool:
    called = (each.func for each in statement.decorator_list if isinstance(each, ast.Call))
    return any(_last_name(each) == "monitor" for each in called)


def _last_name(node: ast.expr) -> str:
    return node.attr if isinstance(node, ast.Attribute) else getattr(node, "id", "")


def _bound_by(statement: ast.stmt, properties: Container[str]) -> set[str]:
    """Return the variables and properties that a statement defines."""
    if isinstance(statement, ast.FunctionDef | ast.ClassDef):
        return {statement.name} if statement.name in properties else set()
    if isinstance(statement, ast.Assign | ast.AnnAssign):
        targets = statement.targets if isinstance(statement, ast.Assign) else [statement.target]
        nodes = (node for target in targets for node in ast.walk(target))
        return {node.id for node in nodes if isinstance(node, ast.Name)}
    return set()


def _expected_to_break(statement: ast.stmt) -> list[str]:
    calls = (each for each in ast.walk(statement) if isinstance(each, ast.Call))
    given = (each for call in calls if _last_name(call.func) == "must_break" for each in call.args)
    return [each.id for each in given if isinstance(each, ast.Name)]


def _read_by(statement: ast.stmt) -> set[str]:
    """Return the globals and attributes that a statement reads, or names in a string.

    The compiler distinguishes globals from local variables of the same name.
    """
    code = compile(ast.Module([statement], []), "<module>", "exec", dont_inherit=True, optimize=0)
    texts = (each.value for each in ast.walk(statement) if isinstance(each, ast.Constant))
    named = (_NAMED.search(each) for each in texts if isinstance(each, str))
    return {*_loaded(code), *(match[1] for match in named if match)}


def attributes_read_by(kind: type) -> set[str]:
    """Return the attributes that the methods of a class read, inherited ones included."""
    members = (each for base in kind.__mro__[:-1] for each in vars(base).values())
    functions = (
        inspect.unwrap(getattr(each, "fget", each)) for each in members if _is_method(each)
    )
    codes = (getattr(each, "__code__", None) for each in functions)
    return {name[1:] for code in codes if code for name in _loaded(code) if name[0] == "."}


def _is_method(member: object) -> bool:
    return callable(member) or isinstance(member, property | classmethod)


def _loaded(code: CodeType) -> Iterator[str]:
    for step in dis.get_instructions(code):
        if step.opname in _LOADS:
            yield _LOADS[step.opname] + step.argval
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield from _loaded(each)
