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
# The prefixes of the functions that pytest calls.
_OF_PYTEST = ("test", "pytest_", "setup")
_OWN_GLOBALS = ("globals()", "sys.modules[__name__]")
_AS_SCRIPT = "__name__ == '__main__'"
# A prefix for each name that an instruction loads, to distinguish attributes from globals.
_LOADS = {"LOAD_GLOBAL": "", "LOAD_NAME": "", "LOAD_ATTR": ".", "LOAD_METHOD": "."}


@dataclass(frozen=True)
class ModuleNames:
    """The names that a module binds by `import`, and those that its own code uses.

    If its tests look up globals by a computed name, it `may_use_all`.
    """

    imported: frozenset[str]
    used: frozenset[str]
    may_use_all: bool

    def uses(self, name: str, in_class: bool = False) -> bool:
        """Return whether the module uses `name`; with `in_class`, also as an attribute."""
        if self.may_use_all:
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
    # What tests read, and what the functions and variables read through which they get further.
    of_tests = ["pytestmark"]
    of_helpers: dict[str, set[str]] = {}
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # Importing the module has already shown them.
        tree = ast.parse(source)
        if "globals" in source or "modules" in source:  # The visit costs more than the parsing.
            tree = _WithoutPlainUses().visit(tree)
        for statement in _statements(tree.body):
            if isinstance(statement, ast.Import | ast.ImportFrom):
                imported.update(each.asname or each.name for each in statement.names)
                continue
            bound, read = _bound_by(statement, properties), _read_by(statement)
            imported -= bound
            for name in bound:
                reads.setdefault(name, set()).update(read)
            waiting += _expected_to_break(statement) if bound else read
            if not bound and _is_run_by_pytest(statement):
                of_tests += read
            for name in _helpers_bound_by(statement, properties):
                of_helpers.setdefault(name, set()).update(read)
    reached = reachable_from(of_tests, of_helpers)
    may_use_all = "globals" in reached or {".modules", "__name__"} <= reached
    return ModuleNames(frozenset(imported), frozenset(reachable_from(waiting, reads)), may_use_all)


def _is_run_by_pytest(statement: ast.stmt) -> bool:
    """Return whether `statement` runs on import, or defines a test, a hook or a fixture."""
    if not isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
        return True
    decorators = " ".join(map(ast.unparse, statement.decorator_list))
    return statement.name.lower().startswith(_OF_PYTEST) or "fixture" in decorators


def _helpers_bound_by(statement: ast.stmt, properties: Container[str]) -> list[str]:
    """Return the names under which code reads what `statement` defines, unless it is a property."""
    if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
        names = {statement.name}
    else:
        names = _bound_by(statement, properties)
    return [prefix + name for name in names if name not in properties for prefix in ("", ".")]


class _WithoutPlainUses(ast.NodeTransformer):
    """Drops the uses of `globals()` that only set a variable, or that read one by a fixed name."""

    def visit_Subscript(self, node: ast.Subscript) -> ast.AST:
        match node:
            case ast.Subscript(ast.Call(ast.Name("globals")), ast.Constant(str(name)), ast.Load()):
                return ast.copy_location(ast.Name(name, ast.Load()), node)
        return self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> ast.AST:
        is_patch = _last_name(node.func) in ("setitem", "setattr")
        if is_patch and node.args and ast.unparse(node.args[0]) in _OWN_GLOBALS:
            del node.args[0]
        return self.generic_visit(node)

    def visit_Assign(self, node: ast.Assign) -> ast.AST:
        return self._unless(node, ast.unparse(node.targets[0]).startswith("globals()["))

    def visit_Expr(self, node: ast.Expr) -> ast.AST:
        starts = ("globals().update(", "setattr(sys.modules[__name__],")
        return self._unless(node, ast.unparse(node).startswith(starts))

    def _unless(self, node: ast.stmt, is_dropped: bool) -> ast.AST:
        return ast.copy_location(ast.Pass(), node) if is_dropped else self.generic_visit(node)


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
