"""Rewrites a `match` of a field against constants as the `if` that it stands for."""

from __future__ import annotations

import ast
from copy import deepcopy
from functools import lru_cache

from happysim.search.vacuity.shapes import nodes_in


@lru_cache(maxsize=1024)  # Triggers are found by identity, so each call must give the same nodes.
def without_matches(definition: ast.FunctionDef) -> list[ast.stmt]:
    """Return the statements of `definition`, with an `if` for each such `match`."""
    if not any(isinstance(node, ast.Match) for node in nodes_in(definition.body)):
        return definition.body
    rewritten: ast.FunctionDef = _AsIf().visit(deepcopy(definition))
    return ast.fix_missing_locations(rewritten).body


class _AsIf(ast.NodeTransformer):
    def visit_Match(self, node: ast.Match) -> ast.stmt | list[ast.stmt]:
        self.generic_visit(node)
        if not isinstance(node.subject, ast.Attribute):
            return node
        rest: list[ast.stmt] = []
        for case in reversed(node.cases):
            match case:
                case ast.match_case(ast.MatchAs(None, None), None, body):
                    rest = body
                case ast.match_case(pattern, None, body) if test := _test(node.subject, pattern):
                    choice = ast.If(ast.copy_location(test, pattern), body, rest)
                    rest = [ast.copy_location(choice, pattern)]
                case _:
                    return node
        return rest


def _test(subject: ast.expr, pattern: ast.pattern) -> ast.expr | None:
    """Return the condition under which `subject` matches `pattern`, if that has only constants."""
    subject = deepcopy(subject)
    match pattern:
        case ast.MatchValue(value):
            return ast.Compare(subject, [ast.Eq()], [value])
        case ast.MatchSingleton(constant):
            return ast.Compare(subject, [ast.Is()], [ast.Constant(constant)])
        case ast.MatchOr(patterns):
            values = [part.value for part in patterns if isinstance(part, ast.MatchValue)]
            if len(values) == len(patterns):
                return ast.Compare(subject, [ast.In()], [ast.Tuple(values, ast.Load())])
    return None
