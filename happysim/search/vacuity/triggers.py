"""Antecedent failure: finds the conditions under which an invariant checks anything.

`if node.leads: assert ...` checks nothing unless some node leads, `all(... for e in node.log)`
unless a log has an entry, and `len(leaders) <= 1` unless there is a leader. Such a condition is a
*trigger*. If each check of a function is behind one, a copy of the function is compiled that stops
as soon as one fires.

Only simple conditions on one field count. `if len(leaders) > 1: assert ...` is never entered in a
correct protocol, and is not vacuous for that.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from functools import lru_cache, partial
from types import CellType, CodeType, FunctionType
from typing import Any, Literal, NamedTuple

from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.type_calls import with_redirected_calls
from happysim.search.vacuity.sources import definition_of, is_users
from happysim.spec.witness import Witness
from happysim.worlds.world import World

_How = Literal["true", "false", "nonempty", "nonzero"]
_NEVER = {
    "true": "never true",
    "false": "never false",
    "nonempty": "always empty",
    "nonzero": "always 0",
}
_PROBE = "happysim_probe"
_TEXT_MAX = 60
_COLLECTS = frozenset({"add", "append", "extend", "setdefault", "update"})


class _Trigger(NamedTuple):
    """A guard of an assertion: that the expression `node` is true, false, nonempty or nonzero."""

    node: ast.expr
    how: _How


# The triggers in front of the checks of some code. None if a check is behind no trigger.
_Guards = list[_Trigger] | None


class _Fired(BaseException):
    """Raised in the instrumented copy of a property when a guard holds, to end its evaluation.

    The user's `except Exception` does not catch it.
    """


def trigger_witness(function: object) -> Witness | None:
    """Return a `Witness` that holds if some guard of the checks in `function` is satisfied.

    Return None unless every check is behind such a guard (a *trigger*).
    """
    if not is_users(function) or hasattr(function, "__wrapped__"):
        return None
    own = function.__code__
    probed = _probed(own, own.co_filename)
    if probed is None:
        return None
    code, lack = probed
    if "type" not in function.__globals__:
        code = with_redirected_calls(code)
    cells = dict(zip(own.co_freevars, function.__closure__ or (), strict=True))
    cells[_PROBE] = CellType(_probe)
    closure = tuple(cells[name] for name in code.co_freevars)
    copy = FunctionType(code, function.__globals__, None, function.__defaults__, closure)
    copy.__kwdefaults__ = function.__kwdefaults__
    return Witness(partial(_fires, copy), lack, is_inferred=True)


def step_trigger_witness(function: object) -> Witness | None:
    """Like `trigger_witness`, for the `function` of a step, which gets one state as both its own.

    Return None if anything before a trigger may compare the two states.
    """
    witness = trigger_witness(function)
    if witness is None or not is_users(function):
        return None
    definition = definition_of(function.__code__, function.__code__.co_filename)
    assert definition is not None
    triggers = _of_block(_body(definition)) or []
    end = max((each.node.end_lineno, each.node.end_col_offset) for each in triggers)
    for node in (node for statement in _body(definition) for node in ast.walk(statement)):
        is_earlier = isinstance(node, ast.expr) and (node.lineno, node.col_offset) < end
        if is_earlier and _may_compare(node):
            return None
    fires: Callable[..., bool] = witness.holds
    return witness._replace(holds=lambda world: fires(world, world))


def _may_compare(node: ast.AST) -> bool:
    match node:
        case ast.Call(ast.Attribute(attr="node" | "nodes")):
            return False
        case ast.Call(ast.Name("zip") | ast.Attribute(attr="items" | "keys" | "values")):
            return False
        case ast.Compare():
            return not _is_simple(node)
    return isinstance(node, ast.Call | ast.BinOp | ast.Slice)


def _fires(copy: FunctionType, *worlds: World) -> bool:
    """Return whether a property checks anything in `worlds`, by calling its instrumented `copy`.

    That is so if a condition that guards a check holds, or if the invariant does not pass.
    """
    try:
        said = copy(*worlds)
    except (_Fired, exception_or_panic()):  # The property itself reports its errors.
        return True
    return not (said is True or said is None)


def _probe(value: Any, how: _How) -> Any:
    has_fired = any(True for _ in value) if how == "nonempty" else bool(value) is (how != "false")
    if has_fired:
        raise _Fired
    return value


@lru_cache(maxsize=1024)
def _probed(code: CodeType, file: str) -> tuple[CodeType, str] | None:
    """Compile a copy of `code` that raises `_Fired` as soon as one of its guards is satisfied.

    Return it with the warning's text for the case that none ever is, or None if it has no guards.
    """
    found = definition_of(code, file)
    if found is None or not _of_block(_body(found)):
        return None
    definition = deepcopy(found)
    triggers = _of_block(_body(definition)) or []
    first, how = triggers[0]
    text = ast.unparse(first)
    text = text if len(text) <= _TEXT_MAX else f"{text[: _TEXT_MAX - 3]}..."
    outer: Any = ast.parse(f"def outer({', '.join((_PROBE, *code.co_freevars))}):\n def copy(): 0")
    inner = outer.body[0].body[0]
    inner.args, inner.body = definition.args, [*map(_Probing(triggers).visit, _body(definition))]
    inner.args.defaults, inner.args.kw_defaults = [], [None] * len(inner.args.kwonlyargs)
    made = compile(ast.fix_missing_locations(outer), "<triggers>", "exec", dont_inherit=True)
    for name in ("outer", "copy"):
        made = next(each for each in made.co_consts if getattr(each, "co_name", "") == name)
    return made, f"`{text}` was {_NEVER[how]}"


def _body(definition: ast.FunctionDef | ast.Lambda) -> list[ast.stmt]:
    body = definition.body
    return body if isinstance(body, list) else [ast.Return(body)]


class _Probing(ast.NodeTransformer):
    def __init__(self, triggers: Iterable[_Trigger]) -> None:
        self._hows = dict(triggers)

    def visit(self, node: ast.AST) -> Any:
        if not isinstance(node, ast.expr) or node not in self._hows:
            return self.generic_visit(node)
        return ast.Call(ast.Name(_PROBE, ast.Load()), [node, ast.Constant(self._hows[node])], [])


def _of_block(block: Sequence[ast.stmt]) -> _Guards:
    found: list[_Trigger] = []
    for at, statement in enumerate(block):
        match statement:
            case ast.If(test, [ast.Continue() | ast.Return(None | ast.Constant(True))], []):
                if _is_negative(test) and _has_check(block[at + 1 :]):
                    return [*found, _Trigger(test, "false")]
        guards = _of_statement(statement)
        if guards is None:
            return None
        found += guards
    return found


def _of_statement(statement: ast.stmt) -> _Guards:
    match statement:
        case ast.Return(None | ast.Constant(True | None)) | ast.Expr(ast.Constant()):
            return []
        case ast.Assign() | ast.AnnAssign() | ast.AugAssign() | ast.Pass():
            return []
        case ast.Expr(ast.Call(ast.Attribute(attr=method))) if method in _COLLECTS:
            return []
        case ast.Return(ast.expr() as test) | ast.Assert(test):
            return _of_test(test)
        case ast.If(test, body, []) if _is_simple(_element_of_any(test)) and _has_check(body):
            return [_Trigger(test, "true")]
        case ast.If(test, body, []) if not _has_check(body):
            return [] if _of_block(body) == [] else _of_failure(test)
        case ast.For(iter=items, body=body, orelse=[]):
            is_trigger = _is_collection(items) and _has_check(body)
            return [_Trigger(items, "nonempty")] if is_trigger else _of_block(body)
    return None


def _element_of_any(test: ast.expr) -> ast.expr:
    """Return the condition inside `any(... for ...)`, or else `test` itself."""
    match test:
        case ast.Call(ast.Name("any"), [ast.GeneratorExp(element)]):
            return element
    return test


def _of_test(test: ast.expr) -> _Guards:
    """Return the conditions of which one must hold for `assert test` to check anything.

    For `all(... for e in node.log)`, the log must be nonempty. Return None if none are known.
    """
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return _of_failure(operand)
        case ast.BoolOp(ast.And(), parts):
            guards = [_of_test(each) for each in parts]
            return [each for some in guards for each in some or ()] if all(guards) else None
        case ast.BoolOp(ast.Or(), [first, ast.Constant() | ast.JoinedStr()]):
            return _of_test(first)
        case ast.BoolOp(ast.Or(), [first, then, *_]) if _is_negative(first) and _is_test(then):
            return [_Trigger(first, "false")]
        case ast.Call(ast.Name("all"), [ast.GeneratorExp() | ast.ListComp() as each]):
            return _of_loops(each.elt, each.generators) or _of_test(each.elt)
        case ast.Compare(count, [ast.LtE() | ast.Lt() as sign], [ast.Constant(int(limit))]):
            return _of_count(count, limit - isinstance(sign, ast.Lt))
    return None


def _of_failure(test: ast.expr) -> _Guards:
    """Return the conditions of which one must hold for `assert not test` to check anything.

    Return None if none are known.
    """
    match test:
        case ast.BoolOp(ast.And(), parts) if all(map(_is_simple, parts)):
            return None if _is_negative(parts[0]) else [_Trigger(parts[0], "true")]
        case ast.Call(ast.Name("any"), [ast.GeneratorExp() | ast.ListComp() as each]):
            return _of_loops(each.elt, each.generators) or _of_failure(each.elt)
        case ast.Compare(count, [ast.Gt() | ast.GtE() as sign], [ast.Constant(int(limit))]):
            return _of_count(count, limit - isinstance(sign, ast.GtE))
    return None


def _of_count(count: ast.expr, most: int) -> _Guards:
    """Return the condition for `count <= most` to check anything: that `count` is not 0.

    Return None unless `count` calls `len`, `sum` or `.count`, and `most` is positive.
    """
    match count:
        case ast.Call(ast.Name("len" | "sum") | ast.Attribute(attr="count")) if most > 0:
            return [_Trigger(count, "nonzero")]
    return None


def _of_loops(element: ast.expr, loops: list[ast.comprehension]) -> _Guards:
    if not _is_test(element):
        return None
    for loop in loops:
        if loop.ifs and _is_simple(loop.ifs[0]):
            return [_Trigger(loop.ifs[0], "true")]
        if _is_collection(loop.iter):
            return [_Trigger(loop.iter, "nonempty")]
    return None


def _is_simple(test: ast.expr) -> bool:
    """Return whether `test` is a field, or compares one or its element with a constant."""
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return _is_simple(operand)
        case ast.Compare(
            ast.Attribute() | ast.Subscript(ast.Attribute()),
            [ast.Eq() | ast.NotEq() | ast.Is() | ast.IsNot()],
            [to],
        ):
            name = getattr(to, "attr", None) or getattr(to, "id", "")
            return isinstance(to, ast.Constant) or str(name).isupper()
    return isinstance(test, ast.Attribute)


def _is_negative(test: ast.expr) -> bool:
    """Return whether a simple `test` says that something is not the case."""
    match test:
        case ast.Compare(ops=[sign], comparators=[to]):
            is_none = isinstance(to, ast.Constant) and to.value is None
            return _is_simple(test) and isinstance(sign, ast.NotEq | ast.IsNot) != is_none
    return isinstance(test, ast.UnaryOp) and _is_simple(test)


def _is_collection(items: ast.expr) -> bool:
    """Return whether the expression `items` iterates over a field, such as `node.log`."""
    match items:
        case ast.Call(ast.Attribute(inner, "items" | "keys" | "values"), []):
            return _is_collection(inner)
        case ast.Call(ast.Name("enumerate" | "sorted" | "reversed"), [inner]):
            return _is_collection(inner)
    return isinstance(items, ast.Attribute)


def _is_test(node: ast.expr) -> bool:
    """Return whether `node` is a condition, rather than a constant or a failure message."""
    match node:
        case ast.Call(ast.Name("all" | "any")):
            return True
    return isinstance(node, ast.Compare | ast.UnaryOp | ast.BoolOp | ast.Attribute)


def _has_check(block: Sequence[ast.stmt]) -> bool:
    """Return whether `block` has a check that can pass or fail, rather than always failing."""
    for node in (each for statement in block for each in ast.walk(statement)):
        match node:
            case ast.Assert(test) if not isinstance(test, ast.Constant):
                return True
            case ast.Return(ast.expr() as test) if _is_test(test):
                return not isinstance(test, ast.Attribute)
            case ast.If(body=body) if _of_block(body) is None:
                return True
    return False
