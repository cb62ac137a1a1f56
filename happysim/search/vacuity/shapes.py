"""The shapes of expressions and statements that `guards.py` recognizes, by their syntax alone."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator, Sequence

COLLECTS = frozenset({"add", "append", "extend", "setdefault", "update"})
_CONTAINERS = frozenset({"Counter", "dict", "frozenset", "list", "set", "tuple"})
_PAIRS = frozenset({"combinations", "pairwise", "permutations", "product"})


def nodes_in(block: Sequence[ast.stmt]) -> Iterator[ast.AST]:
    """Yield the statements of `block`, and all their parts."""
    for statement in block:
        yield from ast.walk(statement)


def is_field(value: ast.expr) -> bool:
    """Return whether `value` is a field of a node, or a global that `read` gets from a program."""
    match value:
        case ast.Call(ast.Attribute(attr="read"), [ast.Lambda(body=ast.Name() | ast.Attribute())]):
            return True
    return isinstance(value, ast.Attribute)


def is_simple(test: ast.expr) -> bool:
    """Return whether `test` is a field, or compares one or its elements with constants."""
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return is_simple(operand)
        case ast.Compare(left, [ast.Eq() | ast.NotEq() | ast.Is() | ast.IsNot()], [to]):
            return _is_field_or_element(left) and _is_constant(to)
        case ast.Compare(
            left, [ast.In() | ast.NotIn()], [ast.Tuple(to) | ast.List(to) | ast.Set(to)]
        ):
            return _is_field_or_element(left) and all(map(_is_constant, to))
        case ast.Compare(element, [ast.In() | ast.NotIn()], [items]):
            return _is_constant(element) and is_field(items)
    return is_field(test)


def _is_field_or_element(value: ast.expr) -> bool:
    return is_field(value.value if isinstance(value, ast.Subscript) else value)


def _is_constant(value: ast.expr) -> bool:
    name = getattr(value, "attr", None) or getattr(value, "id", "")
    return isinstance(value, ast.Constant) or str(name).isupper()


def is_negative(test: ast.expr) -> bool:
    """Return whether `test` is simple, and says that something is not the case."""
    match test:
        case ast.Compare(ops=[sign], comparators=[to]):
            is_none = isinstance(to, ast.Constant) and to.value is None
            is_unequal = isinstance(sign, ast.NotEq | ast.IsNot | ast.NotIn)
            return is_simple(test) and is_unequal != is_none
    return isinstance(test, ast.UnaryOp) and is_simple(test)


def is_collection(items: ast.expr) -> bool:
    """Return whether the expression `items` iterates over a field, such as `node.log`."""
    inner = source_of(items)
    return is_collection(inner) if inner else is_field(items)


def source_of(items: ast.expr) -> ast.expr | None:
    """Return the collection whose elements `items` passes on, as `sorted(log)` does with `log`."""
    match items:
        case ast.Call(ast.Attribute(inner, "items" | "keys" | "values"), []):
            return inner
        case ast.Call(
            ast.Name("enumerate" | "sorted" | "reversed" | "list" | "set" | "tuple"), [inner]
        ):
            return inner
    return None


def paired_in(items: ast.expr) -> ast.expr | None:
    """Return the collection of which `items` makes pairs, as `combinations(leaders, 2)` does."""
    match items:
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name), [inner, *_]) if name in _PAIRS:
            return inner
    return None


def indexed_by(test: ast.expr) -> ast.expr | None:
    """Return the collection whose end `test` looks for, as `index < len(log)` does with `log`."""
    match test:
        case ast.Compare(ast.Name(), [ast.Lt()], [ast.Call(ast.Name("len"), [items])]):
            return items
    return None


def is_empty(value: ast.expr | None) -> bool:
    """Return whether `value` is a literal that is false, or makes an empty container."""
    match value:
        case ast.Constant(constant):
            return not constant
        case ast.List([]) | ast.Tuple([]) | ast.Dict([]) | ast.Call(ast.Name("defaultdict"), [_]):
            return True
        case ast.Call(ast.Name(name), [], []):
            return name in _CONTAINERS
    return value is None


def may_always_fail(block: Sequence[ast.stmt], is_check: Callable[[ast.expr], bool]) -> bool:
    """Return whether each way through `block` may end in a failure.

    A last call may be one, as `pytest.fail()` is, unless it follows an assertion, collects a value
    or `is_check`.
    """
    for node in nodes_in(block[:-1]):
        if isinstance(node, ast.Return | ast.Continue | ast.Break) and not _is_failure(node):
            return False
    match block:
        case [*_, ast.If(_, body, orelse)]:
            return may_always_fail(body, is_check) and may_always_fail(orelse, is_check)
        case [*before, ast.Expr(ast.Call(function) as call)]:
            if any(isinstance(statement, ast.Assert) for statement in before):
                return False
            return getattr(function, "attr", "") not in COLLECTS and not is_check(call)
    return bool(block) and _is_failure(block[-1])


def _is_failure(statement: ast.stmt) -> bool:
    match statement:
        case ast.Raise() | ast.Assert(ast.Constant(False)):
            return True
        case ast.Return(ast.Constant(False | str()) | ast.JoinedStr()):
            return True
    return False


def catches_all(handler: ast.ExceptHandler) -> bool:
    """Return whether `handler` would also catch the exception by which a trigger is reported."""
    return handler.type is None or "BaseException" in ast.unparse(handler.type)


def has_flag(call: ast.expr) -> bool:
    """Return whether `call` passes `True` or `False`, by which it may always fail."""
    if not isinstance(call, ast.Call):
        return False
    arguments = [*call.args, *(keyword.value for keyword in call.keywords)]
    return any(type(getattr(argument, "value", None)) is bool for argument in arguments)


def is_count(count: ast.expr) -> bool:
    """Return whether `count` is a call of `len`, `sum` or a method `count`."""
    match count:
        case ast.Call(ast.Name("len" | "sum") | ast.Attribute(attr="count")):
            return True
    return False


def gives_result(node: ast.AST) -> bool:
    """Return whether `node` yields, or returns something that is not empty."""
    if isinstance(node, ast.Return):
        return not is_empty(node.value)
    return isinstance(node, ast.Yield | ast.YieldFrom)


def fills(name: str, node: ast.AST) -> bool:
    """Return whether `node` adds to the variable `name`, or gives it a value that is not empty."""
    match node:
        case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(ast.Name(target), value=value):
            return target == name and not is_empty(value)
        case ast.Assign([part]) | ast.AugAssign(part):
            return _root_of(part) == name
        case ast.Call(ast.Attribute(part, method)) if method in COLLECTS:
            return _root_of(part) == name
    return False


def _root_of(part: ast.expr) -> str | None:
    while isinstance(part, ast.Subscript):
        part = part.value
    return part.id if isinstance(part, ast.Name) else None


def are_distinct(first: ast.expr, second: ast.expr) -> bool:
    """Return whether the two are `len(items)` and `len(set(items))`, in either order."""
    for size, distinct in ((first, second), (second, first)):
        match size, distinct:
            case ast.Call(ast.Name("len"), [items]), ast.Call(
                ast.Name("len"), [ast.Call() as made]
            ):
                if ast.unparse(made) == f"set({ast.unparse(items)})":
                    return True
    return False


def is_sorted_copy(copy: ast.expr, items: ast.expr) -> bool:
    """Return whether `copy` is `sorted(items)` or `sorted(set(items))`."""
    text = ast.unparse(items)
    return ast.unparse(copy) in (f"sorted({text})", f"sorted(set({text}))")


def excludes_empty(sign: ast.cmpop, limit: object) -> bool:
    """Return whether a comparison with `limit` says that a value is not None, or not 0."""
    if limit is None:
        return isinstance(sign, ast.IsNot)
    if type(limit) is not int:
        return False
    if limit == 0:
        return isinstance(sign, ast.Gt | ast.NotEq)
    return limit > 0 and isinstance(sign, ast.Gt | ast.GtE | ast.Eq)
