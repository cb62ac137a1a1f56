"""Takes the awaits out of an expression, and puts them before it as `name = await operand`.

Operands that Python evaluates before an await are saved in temporaries, so `self.total + await f()`
reads the total before it waits, as it does under asyncio.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from copy import deepcopy
from typing import Any

from happysim.model.waiting.compiler.scopes import bound_by, nonlocals_in
from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import (
    COMPREHENSIONS,
    Block,
    Temporaries,
    children_in_order,
    defaults_of,
    expression,
    replace_nodes,
    template,
    waits,
)

# For each kind of comprehension: its empty result, and how an item is added.
_BUILDERS = {
    ast.ListComp: ("[]", "RESULT.append(ITEM)"),
    ast.SetComp: ("{*()}", "RESULT.add(ITEM)"),
    ast.DictComp: ("{}", "RESULT.update({KEY: ITEM})"),
}
# These nodes have operands, but are not values. `Interpolation` is new in Python 3.14.
_GROUPS = (ast.keyword, ast.Slice, getattr(ast, "Interpolation", ast.Slice))


class Expressions:
    """Flattens the expressions of the method `source`. `block` flattens statements.

    Each method appends statements to `out`, and returns what remains of the expression.
    """

    def __init__(
        self, source: Source, temporaries: Temporaries, block: Callable[[Block], Block]
    ) -> None:
        self._source = source
        self._temporaries = temporaries
        self._block = block
        self._nonlocals = nonlocals_in(source.tree)

    def flat(self, node: Any, out: Block) -> Any:
        """Return `node` without its awaits."""
        if not waits(node):
            return node
        if isinstance(node, COMPREHENSIONS):
            return self._comprehension(node, out)
        if isinstance(node, ast.Compare) and waits(*node.comparators[1:]):
            return self._chain(node, out)
        if not isinstance(node, ast.Await | ast.NamedExpr | ast.IfExp | ast.BoolOp):
            return self.operation(node, out)
        result = self._temporaries.new(node)
        if isinstance(node, ast.Await):
            node.value = self.flat(node.value, out)
            out += template("RESULT = AWAIT", node, RESULT=result, AWAIT=node)
        elif isinstance(node, ast.NamedExpr):
            parts = {"NAME": node.target, "VALUE": node.value}
            out += self._block(template("RESULT = NAME = VALUE", node, RESULT=result, **parts))
        elif isinstance(node, ast.IfExp):
            source = "if TEST: RESULT = YES\nelse: RESULT = NO"
            parts = {"TEST": node.test, "YES": node.body, "NO": node.orelse}
            out += self._block(template(source, node, RESULT=result, **parts))
        else:
            out += self._block(_short_circuit(node, result))
        return expression("RESULT", node, RESULT=result)

    def operation(self, node: Any, out: Block) -> Any:
        """Return `node`, which evaluates all its operands in order, without its awaits."""
        operands = list(operands_of(node))
        last = max(index for index, operand in enumerate(operands) if waits(operand))
        unpacked = _double_starred(node)
        rebound = bound_by(node)
        flat = {}
        for operand in operands[:last]:
            value = self.flat(operand, out)
            if operand in unpacked:
                value = expression("{**ITEMS}", node, ITEMS=value)
            is_receiver = operand is getattr(getattr(node, "func", None), "value", None)
            if is_receiver and self._is_part_of_host(value):
                continue
            flat[operand] = self.saved(value, out, rebound)
        flat[operands[last]] = self.flat(operands[last], out)
        return replace_nodes(node, flat)

    def saved(self, node: Any, out: Block, rebound: frozenset[str]) -> Any:
        """Evaluate `node` now, unless its value will be the same after an await.

        The names in `rebound` may be assigned meanwhile.
        """
        if isinstance(node, ast.Starred):
            items = self.kept(expression("(*ITEMS,)", node, ITEMS=node.value), out)
            return ast.copy_location(ast.Starred(items, ast.Load()), node)
        if isinstance(node, ast.FormattedValue):
            text = self.kept(ast.copy_location(ast.JoinedStr([node]), node), out)
            return ast.copy_location(ast.FormattedValue(text, -1, None), node)
        if not self._is_stable(node, rebound):
            return self.kept(node, out)
        if isinstance(node, ast.Name):  # If it is unbound, that raises before the await.
            out += template("NAME", node, NAME=node.id)
        return node

    def kept(self, node: ast.expr, out: Block) -> Any:
        """Evaluate `node` now, and return the temporary that holds its value."""
        name = self._temporaries.new(node)
        out += template("NAME = VALUE", node, NAME=name, VALUE=node)
        return expression("NAME", node, NAME=name)

    def _is_stable(self, node: ast.expr, rebound: frozenset[str]) -> bool:
        match node:
            case ast.Constant():
                return True
            case ast.Name(id=name):
                return name not in rebound and name not in self._nonlocals
            case ast.Lambda():
                return not defaults_of(node)
            case ast.Call(func=ast.Name(id="super")):
                return not self._source.is_local("super")
            case ast.Attribute(value=ast.Name(id=name)):  # Handlers may not change globals.
                return not self._source.is_local(name)
            case ast.Attribute(value=ast.Attribute() | ast.Call() as owner):
                return self._is_stable(owner, rebound)
        return False

    def _is_part_of_host(self, node: ast.expr) -> bool:
        """Return whether `node` is like `host.random`. Each step has a host of its own."""
        while isinstance(node, ast.Attribute):
            node = node.value
        return isinstance(node, ast.Name) and node.id == self._source.host_name

    def _chain(self, node: ast.Compare, out: Block) -> Any:
        """Flatten `a < b < c` as `a < (t := b) and t < c`."""
        middle = self._temporaries.new(node.comparators[0])
        first = expression("(MIDDLE := VALUE)", node, MIDDLE=middle, VALUE=node.comparators[0])
        again = expression("MIDDLE", node, MIDDLE=middle)
        left = ast.copy_location(ast.Compare(node.left, node.ops[:1], [first]), node)
        right = ast.copy_location(ast.Compare(again, node.ops[1:], node.comparators[1:]), node)
        return self.flat(expression("LEFT and RIGHT", node, LEFT=left, RIGHT=right), out)

    def _comprehension(self, node: Any, out: Block) -> Any:
        if any(loop.is_async for loop in node.generators):
            raise self._source.error(node, NO_ASYNC_FOR)
        result = self._temporaries.new(node)
        outermost = node.generators[0]
        outermost.iter = self.flat(outermost.iter, out)
        if not waits(node):
            return node
        if isinstance(node, ast.GeneratorExp):
            raise self._source.error(
                node,
                "a generator expression cannot wait; put it in square brackets, as in "
                "`sum([await host.call(...) for ...])`",
            )
        self.rename_variables(node)
        empty, add = _BUILDERS[type(node)]
        # From Python 3.15 on, a comprehension may unpack its items.
        if isinstance(node, ast.DictComp) and node.value is None:
            body = template("RESULT.update({**ITEMS})", node, RESULT=result, ITEMS=node.key)
        elif isinstance(getattr(node, "elt", None), ast.Starred):
            extend = "extend" if isinstance(node, ast.ListComp) else "update"
            body = template(f"RESULT.{extend}(ITEMS)", node, RESULT=result, ITEMS=node.elt.value)
        elif isinstance(node, ast.DictComp):
            body = template(add, node, RESULT=result, KEY=node.key, ITEM=node.value)
        else:
            body = template(add, node, RESULT=result, ITEM=node.elt)
        for loop in reversed(node.generators):
            for test in reversed(loop.ifs):
                body = template("if TEST: BODY", node, TEST=test, BODY=body)
            body = template("for X in ITEMS: BODY", node, X=loop.target, ITEMS=loop.iter, BODY=body)
        out += self._block(template(f"RESULT = {empty}", node, RESULT=result) + body)
        return expression("RESULT", node, RESULT=result)

    def rename_variables(self, comprehension: Any) -> None:
        """Make temporaries of the variables of `comprehension`, which must not leak out of it."""
        loops = comprehension.generators
        outermost = deepcopy(loops[0].iter)
        names = {}
        for part in (part for loop in loops for part in ast.walk(loop.target)):
            if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store):
                names[part.id] = self._temporaries.new(part)
        for part in ast.walk(comprehension):
            if isinstance(part, ast.Name):
                part.id = names.get(part.id, part.id)
            elif isinstance(part, ast.arg):
                part.arg = names.get(part.arg, part.arg)
        loops[0].iter = outermost


NO_ASYNC_FOR = "a node cannot use `async for`; write a `for` or `while` loop, and await in its body"


def operands_of(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the operands of `node` in order of evaluation. For a method, that is its object."""
    for child in children_in_order(node):
        is_method = isinstance(child, ast.Attribute) and child is getattr(node, "func", None)
        if is_method or isinstance(child, _GROUPS):
            yield from operands_of(child)
        elif isinstance(child, ast.expr):
            yield child


def _short_circuit(node: ast.BoolOp, result: str) -> Block:
    """Return statements that put the value of an `and` or an `or` into `result`."""
    test = "RESULT" if isinstance(node.op, ast.And) else "not RESULT"
    *others, last = node.values
    statements = template("RESULT = VALUE", last, RESULT=result, VALUE=last)
    for value in reversed(others):
        source = f"RESULT = VALUE\nif {test}: REST"
        statements = template(source, value, RESULT=result, VALUE=value, REST=statements)
    return statements


def _double_starred(node: ast.AST) -> list[ast.expr]:
    if isinstance(node, ast.Dict):
        return [value for key, value in zip(node.keys, node.values, strict=True) if key is None]
    return [keyword.value for keyword in getattr(node, "keywords", ()) if keyword.arg is None]
