"""Properties written with `assert`: recognizes failed assertions, and when None means True."""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Iterable
from functools import lru_cache
from itertools import pairwise
from types import CodeType
from typing import Any

from happysim.sandbox.cpython import instructions, nested_code
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.source_files import syntax_of


def is_failed_assertion(error: BaseException) -> bool:
    """Return whether `error` comes from `pytest.fail`, or from an assertion outside the engine."""
    if isinstance(error, AssertionError):
        *_, entry = entries_of(error)
        return owner_of_file(entry.tb_frame.f_code.co_filename) is not Owner.ENGINE
    return type(error) is getattr(_of_pytest("fail"), "Exception", None)


def _of_pytest(name: str) -> Any:
    """Return the attribute `name` of pytest, or None if the user's code has not imported pytest."""
    return getattr(sys.modules.get("pytest"), name, None)


def checks_by_asserting(function: Any, classes: Iterable[type]) -> bool:
    """Return whether `function` checks by asserting, and has not just forgotten its `return`.

    It counts if an assertion is written in it or in a helper, which may be a method of `classes`.
    The assertion need not run, because `if leader: assert ...` is vacuous in most states.
    """
    if _ends_with_value(function):
        return False
    reached = ReachableCode([function], classes)
    codes = (code for each in reached.functions for code in nested_code(each.__code__))
    return any(map(_has_assert, codes)) or any(map(_is_assertion_helper, reached.foreign))


def only_asserts(function: Any) -> bool:
    """Return whether `function` can return nothing but None and True."""
    code = _code_of(function)
    return code is not None and _returns_nothing(code)


@lru_cache(maxsize=256)
def _returns_nothing(code: CodeType) -> bool:
    returned = [
        before if each.opname == "RETURN_VALUE" else each
        for before, each in pairwise(instructions(code))
        if each.opname in ("RETURN_VALUE", "RETURN_CONST")
    ]
    constants = "LOAD_CONST", "RETURN_CONST"
    return all(each.opname in constants and each.argval in (None, True) for each in returned)


def _code_of(function: Any) -> CodeType | None:
    called = function.__call__ if isinstance(function, type) else function
    return getattr(inspect.unwrap(called), "__code__", None)


def _has_assert(code: CodeType) -> bool:
    # pytest rewrites `assert` to `raise AssertionError(...)`.
    return "AssertionError" in code.co_names or any(
        each.opname == "LOAD_ASSERTION_ERROR" for each in instructions(code)
    )


def _is_assertion_helper(function: Any) -> bool:
    """Return whether a library's function is one like `pytest.fail` or `assert_array_equal`."""
    is_of_pytest = any(function is _of_pytest(name) for name in ("fail", "raises"))
    return is_of_pytest or str(getattr(function, "__name__", "")).startswith("assert")


def _ends_with_value(function: Any) -> bool:
    """Return whether `function` seems meant to return a result, going by its source.

    It does if it ends by returning an expression, or has a condition whose value it discards.
    """
    code = _code_of(function)
    syntax = code and syntax_of(code.co_filename)
    if code is None or syntax is None:
        return False
    for node in ast.walk(syntax.tree):
        if not isinstance(node, ast.FunctionDef):
            continue
        if code.co_firstlineno == min([node.lineno, *(d.lineno for d in node.decorator_list)]):
            last = node.body[-1]
            returned = last.value if isinstance(last, ast.Return) else None
            if not isinstance(returned, ast.Call | ast.Constant | None):
                return True
            return any(_is_test(each.value) for each in ast.walk(node) if type(each) is ast.Expr)
    return False


def _is_test(node: ast.expr) -> bool:
    match node:
        case ast.Call(func=ast.Name(id="all" | "any" | "bool" | "isinstance")):
            return True
        case ast.BoolOp(values=[*_, last]):
            return _is_test(last)
    return isinstance(node, ast.Compare | ast.UnaryOp | ast.Attribute | ast.Name)
