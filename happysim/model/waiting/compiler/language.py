"""The part of Python that the compiler knows. It rejects other syntax instead of passing it on.

Built-ins need no list, because a compiled method calls the real ones. The exceptions are those that
read the caller's variables, which are here, and iterators, which are in `loops.py`.
"""

from __future__ import annotations

import ast
from typing import Any

from happysim.model.waiting.compiler.scopes import locals_of
from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import expression, replace_nodes, walk_scope

# The classes of syntax trees up to Python 3.15, by name, because older versions lack some.
_KNOWN = frozenset(
    """
    AnnAssign Assert Assign AsyncFor AsyncFunctionDef AsyncWith AugAssign Break ClassDef Continue
    Delete Expr For FunctionDef Global If Import ImportFrom Match Nonlocal Pass Raise Return Try
    TryStar TypeAlias While With

    Attribute Await BinOp BoolOp Call Compare Constant Dict DictComp FormattedValue GeneratorExp
    IfExp Interpolation JoinedStr Lambda List ListComp Name NamedExpr Set SetComp Slice Starred
    Subscript TemplateStr Tuple UnaryOp

    MatchAs MatchClass MatchMapping MatchOr MatchSequence MatchSingleton MatchStar MatchValue

    Add And BitAnd BitOr BitXor Del Div Eq FloorDiv Gt GtE In Invert Is IsNot Load LShift Lt LtE
    MatMult Mod Mult Not NotEq NotIn Or Pow RShift Store Sub UAdd USub

    alias comprehension ExceptHandler keyword match_case withitem
    """.split()  # noqa: SIM905 - a list would take a hundred lines
)
# The nodes in which the compiler knows what a `*` means.
_WITH_STARS = (ast.Call, ast.ClassDef, ast.List, ast.Set, ast.Tuple)
_WITH_STARRED_ITEM = (ast.GeneratorExp, ast.ListComp, ast.SetComp)


def reject_unknown_syntax(source: Source) -> None:
    """Raise `ProtocolError` if the method uses syntax of a newer Python than the compiler knows."""
    for node in walk_scope(*source.tree.body):
        has_star = any(isinstance(child, ast.Starred) for child in ast.iter_child_nodes(node))
        may_have_star = isinstance(node, (*_WITH_STARS, *_WITH_STARRED_ITEM))
        if type(node).__name__ not in _KNOWN or (has_star and not may_have_star):
            raise source.error(
                node if hasattr(node, "lineno") else source.tree,
                f"a method that waits cannot use this syntax ({type(node).__name__}); move it into "
                "a plain `def` method, and call that",
            )


def show_reads_of_variables(source: Source) -> None:
    """Make `locals()` and its like read every local of the method, so that each await saves all."""
    names = "".join(f"{name}, " for name in locals_of(source.tree))
    for node in reversed(list(walk_scope(*source.tree.body))):
        if _lists_variables(node, source):
            value = expression("_hs.without_temporaries(CALL)", node, CALL=node)
        elif _evaluates_text(node, source):
            value = node
        else:
            continue
        # Python drops the second branch, but `live_locals.py` sees it.
        reading = expression(f"_hs_VALUE if True else ({names})", node, _hs_VALUE=value)
        replace_nodes(source.tree, {node: reading})


def _lists_variables(node: Any, source: Source) -> bool:
    match node:
        case ast.Call(func=function, args=[], keywords=[]):
            return any(source.resolve(function) is reader for reader in (locals, vars, dir))
        case ast.Attribute(attr="f_locals", ctx=ast.Load()):
            return True
    return False


def _evaluates_text(node: Any, source: Source) -> bool:
    match node:
        case ast.Call(func=function, args=[_]):
            return any(source.resolve(function) is reader for reader in (eval, exec))
    return False
