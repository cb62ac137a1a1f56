"""Writes values as Python expressions, with the imports and definitions that those need.

No `repr` of the user's is ever called, and no text of theirs is written outside a string literal.
A class or function is imported, unless its module needs happysim: then its source is copied.
"""

from __future__ import annotations

import ast
import builtins
import enum
import inspect
import logging
import math
import re
import sys
import types
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, is_dataclass
from functools import partial
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any

from happysim.content.overriding import overriding
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.stable_set import StableFrozenSet, StableSet, listed_in_order
from happysim.errors import HappysimError
from happysim.front.reproduction import syntax
from happysim.front.reproduction.syntax import cannot_express, dotted, is_name
from happysim.model.adoption import connected_calls
from happysim.model.adoption.adopted import Adopted, Saved
from happysim.model.host import Host
from happysim.model.message import message
from happysim.model.node import Node
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import attributes_of, base_in_c, closure_of
from happysim.sandbox.intercept import _Interceptor
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.source_files import Function

_CALLBACKS = (
    connected_calls.send,
    connected_calls.broadcast,
    connected_calls.sync,
    connected_calls.disconnect,
)
_CODE = (type, FunctionType, BuiltinFunctionType, ModuleType, _Interceptor)
_SETS: dict[type, str] = {
    set: "set",
    StableSet: "set",
    frozenset: "frozenset",
    StableFrozenSet: "frozenset",
}
_MOVE = "pass plain data, or define it in a module that does not import happysim"


class Expressions:
    """The expressions of one script. `helpers` has the source of its helpers, by name.

    `known(value)` returns an expression for a value that the script has already, or None.
    """

    def __init__(self, helpers: Mapping[str, str], known: Callable[[Any], str | None]) -> None:
        self._helpers, self._known, self._taken = helpers, known, {*helpers, *vars(builtins)}
        self.imports: dict[str, str] = {}
        self.modules: list[ModuleType] = []
        # The module that each imported name comes from.
        self.homes: dict[str, str] = {}
        # The globals of libraries that a patch may replace, while it is being copied.
        self._patched: set[Any] | None = None
        self._definitions: dict[str, ast.stmt] = {}
        # By address, with the value, so that the address is not reused.
        self._named: dict[int, tuple[str, Any]] = {}
        self._inside: list[Any] = []

    def fresh(self, wanted: str) -> str:
        """Reserve and return an unused variable name that resembles `wanted`."""
        base = re.sub("[^A-Za-z0-9_]+", "_", wanted).removeprefix("__")
        base = base if is_name(base) else f"_{base}"
        names = (base, *(f"{base}_{number}" for number in range(2, len(self._taken) + 3)))
        name = next(each for each in names if each not in self._taken)
        self._taken.add(name)
        return name

    def definitions(self) -> dict[str, ast.stmt]:
        """Return the copied definitions by name, each after those that it needs at once."""
        found: dict[str, ast.stmt] = {}
        visited: set[str] = set()

        def visit(name: str) -> None:
            if name in self._definitions and name not in visited:
                visited.add(name)
                for node in syntax.evaluated_at_once(self._definitions[name]):
                    visit(getattr(node, "id", ""))
                found[name] = ast.fix_missing_locations(self._definitions[name])

        for name in self._definitions:
            visit(name)
        return found

    def statement(self, tree: ast.stmt, module: ModuleType) -> ast.Module:
        """Return a copy of the top-level statement `tree` of `module`, which may patch a library.

        A statement that binds names is put in a function, so that it hides none of the script's.
        """
        code: Any = ast.Module([tree], [])
        if syntax.bound_by([tree]):
            name = self.fresh("patch")
            code = ast.parse(f"def {name}(): pass")
            code.body[0].body = [tree]
        nodes = [*ast.walk(tree)]
        constants = {it.value for it in nodes if isinstance(it, ast.Constant)}
        attributes = {it.attr for it in nodes if isinstance(it, ast.Attribute)}
        with overriding(self, "_patched", constants | attributes):
            copy: ast.Module = syntax.replaced(code, partial(self._resolved, {}, vars(module)))
        if syntax.bound_by([tree]):
            copy.body += ast.parse(f"{name}()").body
        return ast.fix_missing_locations(copy)

    def argument(self, value: Any) -> str:
        """Return an expression for `value`, which uses the script's own results if it can."""
        return self._known(value) or self.of(value)

    def of(self, value: Any) -> str:
        """Return an expression that builds `value`. Raises `TraceError` if there is none."""
        kind = type(value)
        if kind in (str, bytes, int, bool, type(None)) or (kind is float and math.isfinite(value)):
            return repr(value)
        if kind in (float, complex):
            return f"{kind.__name__}({str(value)!r})"
        if id(value) in self._named:
            return self._named[id(value)][0]
        if issubclass(kind, _CODE):
            return self._code(value)
        if any(value is each for each in self._inside):
            raise cannot_express(
                f"a {kind.__name__} refers to itself; create it inside the object, as with "
                "adopt(Class, *arguments)"
            )
        self._inside.append(value)
        try:
            return self._container(value) or self._global(value) or self._instance(value)
        finally:
            self._inside.pop()

    def _listed(self, values: Iterable[Any]) -> str:
        return ", ".join(map(self.of, values))

    def _container(self, value: Any) -> str:
        kind = type(value)
        if kind is list:
            return f"[{self._listed(value)}]"
        if kind is tuple:
            return f"({self._listed(value)}{',' if len(value) == 1 else ''})"
        if kind is dict:
            return "{" + ", ".join(f"{self.of(k)}: {self.of(v)}" for k, v in value.items()) + "}"
        if kind in _SETS:
            return f"{_SETS[kind]}([{self._listed(listed_in_order(value))}])"
        return ""

    def _global(self, value: Any) -> str:
        """Import `value` if it is a global of a library, such as a sentinel. Else return ""."""
        for module in filter(None, (sys.modules.get(type(value).__module__), *self.modules)):
            names = [name for name, each in vars(module).items() if each is value and is_name(name)]
            names = [name for name in names if name not in (self._patched or ())]
            if names and module is not builtins and not syntax.needs_happysim(module, set()):
                return self._imported(module, names[0])
        return ""

    def _instance(self, value: Any) -> str:
        kind: Any = type(value)
        if issubclass(kind, Node | Host | Adopted):
            raise cannot_express(
                f"a call uses the {value.__class__.__name__} itself; pass plain data instead"
            )
        if isinstance(value, enum.Enum):
            is_named = is_name(value.name) and value.name in kind.__members__
            name = self.of(kind)
            return f"{name}.{value.name}" if is_named else f"{name}({self.of(value.value)})"
        if isinstance(value, logging.Logger):
            return f"{self.of(logging)}.getLogger({self.of(value.name)})"
        if kind is MethodType:
            return dotted(self.of(value.__self__), value.__name__)
        if kind is partial:
            return self._call(self.of(partial), [value.func, *value.args], value.keywords)
        if isinstance(value, tuple) and hasattr(kind, "_fields"):
            fields = dict(zip(kind._fields, value, strict=True))
            return self._constructed(value, fields) or f"{self.of(kind)}._make({self.of([*value])})"
        if base_in_c(kind) is not object:
            return self._reduced(value)
        held = {name: it for name, it in attributes_of(value).items() if not _is_sync_hook(it)}
        made = self._constructed(value, held)
        return made or f"build(object.__new__({self.of(kind)}), {self.of(held)})"

    def _constructed(self, value: Any, held: Mapping[str, Any]) -> str:
        """Return a call of `value`'s class with its attributes `held`, if that gives an equal."""
        kind: Any = type(value)
        try:
            names = signature(kind).parameters
            given = {it: held[at] for it in names for at in (f"_{it}", it) if at in held}
            made = Saved.made_by(partial(kind, **Snapshot.of(given).copy())).snapshot
        except exception_or_panic():
            # It is only a guess that the parameters are named like the attributes.
            return ""
        is_equal = made.tree == Snapshot.of(value, is_own=True).tree
        return self._call(self.of(kind), [], given) if is_equal else ""

    def _reduced(self, value: Any) -> str:
        try:
            maker, arguments, state, items, pairs = (*value.__reduce_ex__(2), None, None, None)[:5]
            held, items, pairs = dict(state or {}), [*(items or ())], [*(pairs or ())]
        except (TypeError, ValueError):
            raise cannot_express(
                f"a {type(value).__name__} cannot be written as source code; create it inside the "
                "object, or pass plain data"
            ) from None
        made = self._call(self.of(maker), arguments, {})
        if state or items or pairs:
            return f"build({made}, {self._listed([held, items, pairs])})"
        return made

    def _call(self, function: str, arguments: Iterable[Any], keywords: Mapping[str, Any]) -> str:
        named = {name: self.of(each) for name, each in keywords.items()}
        return call_text(function, [*map(self.of, arguments)], named)

    # -- classes and functions ---------------------------------------------------------------------

    def _code(self, value: Any) -> str:
        if value is message:
            return f"{self.of(dataclass)}(frozen=True)"
        if any(value is each for each in _CALLBACKS):
            return str(value.__name__)
        if isinstance(value, ModuleType):
            return self._module(value)
        owner = getattr(value, "__self__", None)
        if owner is not None and not isinstance(owner, ModuleType):
            return dotted(self.of(owner), value.__name__)
        module = sys.modules.get(value.__module__)
        for path in (value.__qualname__.split("."), [value.__name__]):
            if all(map(is_name, path)) and _find(module, path) is value:
                if module is builtins:
                    return ".".join(path)
                if module is not None and not syntax.needs_happysim(module, set()):
                    return dotted(self._imported(module, path[0]), *path[1:])
                if len(path) > 1 and isinstance(outer := _find(module, path[:1]), type):
                    return dotted(self.of(outer), *path[1:])
        return self._class(value) if isinstance(value, type) else self._function(value)

    def _module(self, value: ModuleType) -> str:
        if syntax.needs_happysim(value, set()):
            raise cannot_express(f"a call uses the module {value.__name__}; {_MOVE}")
        if self._patched is not None and value.__spec__ is None:  # It is a stub.
            made = self._call(self._imported(types, "ModuleType"), [value.__name__], {})
            return self._assigned(value, value.__name__, made)
        return self._imported(value, "")

    def _imported(self, module: ModuleType, member: str) -> str:
        """Import `module`, or its `member` if that is not empty, and return the name."""
        home, _, name = f"{module.__name__}.{member}".strip(".").rpartition(".")
        line = f"from {home} import {name}" if home else f"import {name}"
        if self._helpers.get(name) == line:
            return name
        if line not in self.imports:
            self.imports[line] = self.fresh(name)
            self.homes[self.imports[line]] = module.__name__
            self.modules.append(module)
        return self.imports[line]

    def _class(self, kind: type) -> str:
        if issubclass(kind, Node | Host):
            raise cannot_express(f"a call uses the class {kind.__name__}; {_MOVE}")
        tree, home = syntax.class_source(kind), sys.modules.get(kind.__module__)
        is_data = is_dataclass(kind) or issubclass(kind, enum.Enum | tuple | BaseException)
        if tree is None or not (is_data or _is_copied(getattr(home, "__file__", ""))):
            return self._without_source(kind)
        methods = [inspect.unwrap(it) for it in vars(kind).values() if type(it) is FunctionType]
        cells = {name: it for method in methods for name, it in closure_of(method).items()}
        cells |= {base.__name__: base for base in kind.__bases__ if "<" in base.__qualname__}
        name = self._name(kind)
        self._define(name, syntax.replaced(tree, partial(self._resolved, cells, vars(home))))
        return name

    def _without_source(self, kind: Any) -> str:
        """Define the class `kind` by the call that made it, as for a `namedtuple`."""
        if kind.__bases__ == (tuple,) and hasattr(kind, "_fields"):
            maker, members = self._imported(sys.modules["collections"], "namedtuple"), kind._fields
        elif issubclass(kind, enum.Enum):
            members = {name: each.value for name, each in kind.__members__.items()}
            maker = self.of(kind.__base__)
        elif kind.__module__.startswith("happysim."):
            raise cannot_express(
                f"a call uses happysim's own class {kind.__name__}, as the suites for CRDTs do; "
                "use `happysim replay`, or another format"
            )
        else:
            raise cannot_express(f"the class {kind.__name__} cannot be copied; {_MOVE}")
        return self._assigned(kind, kind.__name__, self._call(maker, [kind.__name__, members], {}))

    def _function(self, value: Any) -> str:
        function = inspect.unwrap(value)
        tree = self._source(function)
        resolve = partial(self._resolved, closure_of(function), function.__globals__)
        if isinstance(tree, ast.Lambda):
            return f"({ast.unparse(self._with_defaults(function, tree, resolve))})"
        name = self._name(value)
        self._define(name, self._with_defaults(function, tree, resolve))
        return name

    def _source(self, function: Any) -> Function:
        code = getattr(function, "__code__", None)
        tree = syntax.function_source(code) if code and _is_copied(code.co_filename) else None
        if tree is None:
            name = getattr(function, "__name__", "")
            raise cannot_express(f"the function {name} cannot be copied; {_MOVE}")
        return tree

    def _with_defaults(self, function: Any, tree: Any, resolve: Any) -> Any:
        """Return `tree` with its names resolved, and with the defaults that `function` has."""
        tree.args.defaults, tree.args.kw_defaults = [], [None] * len(tree.args.kwonlyargs)
        tree, named = syntax.replaced(tree, resolve), function.__kwdefaults__ or {}
        tree.args.defaults = [syntax.parsed(self.of(it)) for it in function.__defaults__ or ()]
        tree.args.kw_defaults = [
            syntax.parsed(self.of(named[each.arg])) if each.arg in named else None
            for each in tree.args.kwonlyargs
        ]
        return tree

    def _resolved(
        self, cells: Mapping[str, Any], home: Mapping[str, Any], name: str, path: tuple[str, ...]
    ) -> tuple[str, int] | None:
        """Return the expression for the free `name` of code with these closure `cells` and globals.

        It includes the first of the attributes `path` if `name` is something that needs happysim.
        """
        if name not in cells and name not in home:
            return None
        value, count = cells[name] if name in cells else home[name], 0
        while count < len(path) and _is_skipped(value):
            value, count = getattr(value, path[count]), count + 1
        is_code = issubclass(type(value), _CODE)
        if name in cells or is_code or id(value) in self._named or _is_hashed_by_value(value):
            return self.of(value) if is_code else self.argument(value), count
        return self._global(value) or self._assigned(value, name, self.of(value)), count

    def _name(self, value: Any, wanted: str = "") -> str:
        self._named[id(value)] = self.fresh(wanted or value.__name__), value
        return self._named[id(value)][0]

    def _define(self, name: str, tree: Any) -> None:
        tree.name = name
        self._definitions[name] = tree

    def _assigned(self, value: Any, wanted: str, expression: str) -> str:
        name = self._name(value, wanted)
        self._definitions[name] = ast.parse(f"{name} = {expression}").body[0]
        return name

    def call(self, function: Any, arguments: list[str], keywords: dict[str, str]) -> str:
        """Return a call of `function` with these expressions. A short function is inlined."""
        with suppress(syntax.NameCaptured):
            if inlined := self._inlined(function, arguments, keywords):
                return inlined
        return call_text(self.of(function), arguments, keywords)

    def _inlined(self, function: Any, arguments: list[str], keywords: dict[str, str]) -> str:
        if type(function) is not FunctionType or function.__name__ != "<lambda>":
            return ""
        body: Any = self._source(function).body
        declared = signature(function)
        given = declared.bind(*arguments, **keywords).arguments
        scopes = (ast.Lambda, ast.comprehension, ast.NamedExpr, ast.Yield)
        is_flat = not any(isinstance(it, scopes) for it in ast.walk(body))
        uses = syntax.names_in(body)
        if len(given) != len(declared.parameters) or not all(
            type(each) is str
            and (
                isinstance(syntax.parsed(each), ast.Name | ast.Constant)
                or uses.count(name) <= is_flat
            )
            for name, each in given.items()
        ):
            return ""
        outer = partial(self._resolved, closure_of(function), function.__globals__)
        body = syntax.replaced(
            body, lambda it, at: (given[it], 0) if it in given else outer(it, at)
        )
        return ast.unparse(_WithoutNone().visit(body))


class _WithoutNone(ast.NodeTransformer):
    """Simplifies `None or x`, which `saved or x` becomes at the first start."""

    def visit_BoolOp(self, node: ast.BoolOp) -> Any:
        first, *rest = node.values
        is_none = isinstance(first, ast.Constant) and first.value is None
        is_needless = is_none and isinstance(node.op, ast.Or) and len(rest) == 1
        return self.visit(rest[0]) if is_needless else self.generic_visit(node)


def call_text(function: str, arguments: list[str], keywords: Mapping[str, str]) -> str:
    """Return the call of the expression `function` with these expressions."""
    named = (
        f"{name}={each}" if is_name(name) else f"**{{{str.__repr__(name)}: {each}}}"
        for name, each in keywords.items()
    )
    return f"{function}({', '.join([*arguments, *named])})"


def _find(module: Any, path: list[str]) -> Any:
    for name in path:
        module = getattr(module, name, None)
    return module


def _is_copied(file: str) -> bool:
    """Return whether a script may hold a copy of the code in `file`."""
    return owner_of_file(file) not in (Owner.ENGINE, Owner.PYTHON)


def _is_skipped(value: Any) -> bool:
    """Return whether a script cannot have `value` itself, but may have one of its attributes."""
    if isinstance(value, ModuleType):
        return syntax.needs_happysim(value, set())
    return issubclass(value if isinstance(value, type) else type(value), Node | Host)


def _is_hashed_by_value(value: Any) -> bool:
    with suppress(TypeError, HappysimError):
        hash(value)
        kind: Any = type(value)
        return value is None or kind.__hash__ is not object.__hash__
    return False


def _is_sync_hook(value: Any) -> bool:
    return type(value) is partial and value.func is connected_calls.synced
