"""Splits a condition into the checks that it joins, such as `a` and `b` in `a and b`."""

from __future__ import annotations

import ast
import builtins
from itertools import pairwise
from typing import NamedTuple


class Operand(NamedTuple):
    """A part of a condition, which makes its check fail if its truth is `fails_if`."""

    node: ast.expr
    fails_if: bool

    def is_result_of(self, function: str) -> bool:
        """Return whether it fails because its last call, that of `function`, has given False."""
        if self.fails_if:
            return False
        match self.node:
            case ast.Attribute(attr=name):
                return name == function
            # Only a generator stops at the item that is false.
            case ast.Call(func=ast.Name(id="all"), args=[ast.GeneratorExp(elt=item)]):
                return Operand(item, False).is_result_of(function)
            case ast.Call(func=called):
                return not hasattr(builtins, getattr(called, "id", ""))
        return False


def operands_of(node: ast.expr, fails_if: bool) -> list[Operand]:
    """Return the checks in the condition `node`, which fails if its truth is `fails_if`."""
    joiner = "any" if fails_if else "all"
    parts: list[ast.expr] = []
    match node:
        case ast.UnaryOp(op=ast.Not()):
            return operands_of(node.operand, not fails_if)
        case ast.BoolOp() if isinstance(node.op, ast.Or) == fails_if:
            parts = node.values
        case ast.BoolOp():  # An implication, such as `is_down or check`.
            parts = node.values[-1:]
        case ast.Compare(ops=[_, _, *_]) if not fails_if:
            parts = _comparisons_in(node)
        case ast.Call(ast.Name(id=name), [ast.List(items) | ast.Tuple(items)]) if name == joiner:
            if not any(isinstance(item, ast.Starred) for item in items):
                parts = items
        case ast.Call(ast.Name(id=name), [ast.GeneratorExp() as loop]) if name == joiner:
            return [_over(loop, operand) for operand in operands_of(loop.elt, fails_if)]
    operands = [operand for part in parts for operand in operands_of(part, fails_if)]
    return operands or [Operand(node, fails_if)]


def _comparisons_in(chain: ast.Compare) -> list[ast.expr]:
    """Return `a < b` and `b < c` for the `chain` `a < b < c`."""
    pairs = pairwise([chain.left, *chain.comparators])
    return [
        ast.copy_location(ast.Compare(left, [operator], [right]), chain)
        for operator, (left, right) in zip(chain.ops, pairs, strict=True)
    ]


def _over(loop: ast.GeneratorExp, operand: Operand) -> Operand:
    """Return the check that `operand` fails for no item of `loop`."""
    joiner = ast.Name("any" if operand.fails_if else "all", ast.Load())
    call = ast.Call(joiner, [ast.GeneratorExp(operand.node, loop.generators)], [])
    return Operand(ast.fix_missing_locations(ast.copy_location(call, loop)), operand.fails_if)
