"""Finds ineffective code in a property or a client script, such as a check that cannot fail."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Collection, Iterator
from functools import lru_cache
from types import FunctionType, ModuleType

from happysim.sandbox.reachable_code import ReachableCode
from happysim.search.vacuity.helpers import Methods, Scope
from happysim.search.vacuity.shapes import nodes_in
from happysim.search.vacuity.sources import (
    Definition,
    definition_of,
    is_users,
    unused_parameters,
    value_of,
)
from happysim.spec.property import Property, Sort

_SEPARATOR = re.compile(r"[.\[]")


def ineffective_checks(prop: Property) -> Iterator[str]:
    """Yield the reasons why a check in the source of `prop` can never fail."""
    for function, definition in _definitions(prop.function):
        yield from _cached_reasons_in(definition)
        yield from _misused_results(Scope.of(function, Methods(())))
        if function is prop.function:  # A helper may turn an assertion into its result.
            yield from _hidden_assertions(definition)


def ignored_later_state(prop: Property) -> str:
    """Return the second parameter of a `step_always` that reads only its first, or else ""."""
    if prop.sort is not Sort.STEP_ALWAYS or not is_users(prop.function):
        return ""
    code = prop.function.__code__
    before, after, *_ = *code.co_varnames[: code.co_argcount], "_", "_"
    unused = unused_parameters(code)
    is_ignored = after in unused and before not in unused and not after.startswith("_")
    return after if is_ignored else ""


@lru_cache(maxsize=1024)
def _cached_reasons_in(definition: Definition) -> tuple[str, ...]:
    return tuple(_reasons_in(definition))


def _reasons_in(definition: Definition) -> Iterator[str]:
    for node in ast.walk(definition):
        match node:
            case ast.Call(ast.Name("all"), [ast.GeneratorExp(each) | ast.ListComp(each)]):
                if _ends_in_message(each):
                    yield (
                        f"in line {node.lineno}, all() takes the message after `or` for true; "
                        "move it behind all(...)"
                    )
            case ast.Assert(
                ast.GeneratorExp() | ast.ListComp(ast.Compare(), [ast.comprehension(ifs=[])])
            ):
                yield f"line {node.lineno} asserts a comprehension without all() around it"
            case ast.Assert(ast.Tuple([_, *_])):
                yield f"line {node.lineno} asserts a tuple; leave out its parentheses"


def _hidden_assertions(definition: Definition) -> Iterator[str]:
    for node in ast.walk(definition):
        if isinstance(node, ast.Try) and any(map(_hides_assertions, node.handlers)):
            lines = [part.lineno for part in nodes_in(node.body) if isinstance(part, ast.Assert)]
            if lines:
                yield f"`except` hides a failure of line {lines[0]}; catch a narrower class"


def _hides_assertions(handler: ast.ExceptHandler) -> bool:
    """Return whether `handler` catches every `Exception`, and only passes."""
    if handler.type is not None and ast.unparse(handler.type) not in ("Exception", "BaseException"):
        return False
    match handler.body:
        case [ast.Pass() | ast.Continue() | ast.Return(ast.Constant(True))]:
            return True
    return False


def _misused_results(scope: Scope) -> Iterator[str]:
    """Yield the calls in `scope` whose result is always true, or is a test that is dropped."""
    for node in nodes_in(scope.body):
        match node:
            case ast.Assert(ast.Call() as call):
                match [helper.result for helper in scope.callees(call)]:
                    case [ast.Tuple([_, *_])]:
                        yield f"line {node.lineno} asserts a tuple; assert one of its parts"
                    case [
                        ast.GeneratorExp()
                        | ast.ListComp(ast.Compare(), [ast.comprehension(ifs=[])])
                    ]:
                        yield f"line {node.lineno} asserts a comprehension without all() around it"
            case ast.Expr(ast.Call(called) as call):
                if any(map(_only_tests, scope.callees(call))):
                    name = ast.unparse(called)
                    yield f"line {node.lineno} drops the result of {name}(); assert it"


def _only_tests(helper: Scope) -> bool:
    """Return whether `helper` returns a test, and can do nothing else."""
    *before, _ = helper.body
    if any(not isinstance(getattr(statement, "value", None), ast.Constant) for statement in before):
        return False
    for node in nodes_in(helper.body):
        match node:
            case ast.Call(ast.Name("all" | "any" | "len" | "sum") | ast.Attribute(attr="nodes")):
                pass
            case ast.Call():
                return False
    return isinstance(helper.result, ast.Compare | ast.Call)


def _ends_in_message(test: ast.expr) -> bool:
    match test:
        case ast.BoolOp(ast.Or(), [*_, ast.JoinedStr()]):
            return True
        case ast.BoolOp(ast.Or(), [*_, ast.Constant(str(text))]):
            return bool(text)
    return False


def dropped_generators(script: object) -> Iterator[str]:
    """Yield the generator functions that `script` or its helpers call without `yield from`."""
    for function, definition in _definitions(script):
        for node in ast.walk(definition):
            match node:
                case ast.Expr(ast.Call(called)):
                    if inspect.isgeneratorfunction(value_of(called, function)):
                        yield f"{ast.unparse(called)}() in line {node.lineno}"


def unchanging_globals(prop: Property, changed: Collection[str]) -> list[str]:
    """Return the globals that `prop` reads directly, of those that programs have `changed`.

    A program changes its own copy, so such a read always gives the initial value. `changed` has
    dotted paths such as `stock` or `app.state.sold`, and `module.counter` for a global that was
    reassigned.
    """
    function = prop.function
    if not (changed and is_users(function)):
        return []
    definition = definition_of(function.__code__, function.__code__.co_filename)
    module = function.__module__.rpartition(".")[2]
    paths = {each.replace("'.", ".").rstrip("'").removeprefix(f"{module}.") for each in changed}
    if not definition:
        return []
    return sorted(
        {
            text
            for node in _direct_reads(definition)
            if _is_global(text := ast.unparse(node), function)
            if any(_overlap(text, value_of(node, function), path) for path in paths)
        }
    )


def _is_global(text: str, function: FunctionType) -> bool:
    code, name = function.__code__, text.partition(".")[0]
    is_local = name in (*code.co_varnames, *code.co_cellvars, *code.co_freevars)
    return name in function.__globals__ and not is_local


def _overlap(read: str, value: object, path: str) -> bool:
    """Return whether a change to the global at the dotted `path` affects the expression `read`.

    `value` is the value of `read`. A module or a callable is not affected by a change inside it.
    """
    is_data = not (callable(value) or isinstance(value, ModuleType))
    one, other = _SEPARATOR.split(read), _SEPARATOR.split(path)
    return one[: len(other)] == other or (is_data and other[: len(one)] == one)


def _direct_reads(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the dotted names under `node`, except in inner functions and `.read(...)` calls."""
    for child in ast.iter_child_nodes(node):
        if isinstance(node, ast.FunctionDef) and child not in node.body:
            continue
        match child:
            case ast.Call(ast.Attribute(attr="read")) | ast.FunctionDef() | ast.Lambda():
                pass
            case ast.Name() | ast.Attribute() if _is_dotted(child):
                yield child
            case _:
                yield from _direct_reads(child)


def _is_dotted(node: ast.expr) -> bool:
    return _is_dotted(node.value) if isinstance(node, ast.Attribute) else isinstance(node, ast.Name)


def _definitions(root: object) -> Iterator[tuple[FunctionType, Definition]]:
    for function in filter(is_users, ReachableCode([root]).functions):
        if found := definition_of(function.__code__, function.__code__.co_filename):
            yield function, found
