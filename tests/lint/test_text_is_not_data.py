"""No code branches on the English text of a reason, a note or an error, so any may be reworded."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lint.sources import parse_parts_with

PACKAGE = Path(__file__).resolve().parents[2] / "happysim"
PROSE = re.compile(r"(.*\.)?(reason|wrong|note|explanation)|str\(\w*error\)")
# Every match of PROSE has one of these words.
WORDS = re.compile(r"\b(reason|wrong|note|explanation)\b|str\(\w*error\)")
MATCHING = {"startswith", "endswith", "partition", "split", "replace", "find", "index"}
MATCHING |= {"rpartition", "rsplit", "removeprefix", "removesuffix"}
# z3 gives its reason for `unknown` only as text, and SQLite has no code for a table that exists.
# Python says only in its message which function has rejected its arguments.
FOREIGN = {"step/usage/exceptions.py", "smt/solver.py", "front/commands/try_app/database_setup.py"}


def nodes_near_prose(source: str) -> Iterator[ast.AST]:
    """Yield the nodes of `source`, skipping the statements that have none of the words."""
    marked = {at for at, line in enumerate(source.split("\n"), 1) if WORDS.search(line)}
    waiting: list[ast.AST] = [parse_parts_with(WORDS, source)] if marked else []
    while waiting:
        node = waiting.pop()
        if isinstance(node, ast.stmt):
            first = min(each.lineno for each in (node, *getattr(node, "decorator_list", ())))
            if marked.isdisjoint(range(first, (node.end_lineno or first) + 1)):
                continue
        yield node
        waiting += ast.iter_child_nodes(node)


def text_matches(source: str) -> list[int]:
    """Return the lines that search in prose, or compare it with a literal."""
    lines = []
    for node in nodes_near_prose(source):
        match node:
            case ast.Call(func=ast.Attribute(value=text, attr=method), args=[sought, *_]):
                is_match = method in MATCHING and not _is_newline(sought)
            case ast.Compare(left=sought, ops=[ast.In() | ast.NotIn()], comparators=[text]):
                # `wrong` is also the name of a tuple of calls.
                is_match = not ast.unparse(text).endswith("wrong") and not _is_newline(sought)
            case ast.Compare(left=text, comparators=[ast.Constant(value=str(literal))]):
                is_match = bool(literal)
            case _:
                continue
        if is_match and PROSE.fullmatch(ast.unparse(text)):
            lines.append(node.lineno)
    return lines


def _is_newline(node: ast.expr) -> bool:
    return isinstance(node, ast.Constant) and node.value == "\n"


def test_the_package_matches_no_prose() -> None:
    found = [
        f"{name}:{line}"
        for path in sorted(PACKAGE.rglob("*.py"))
        if (name := path.relative_to(PACKAGE).as_posix()) not in FOREIGN
        for line in text_matches(path.read_text(encoding="utf-8"))
    ]
    assert not found, "carry the fact as a field, as `RaisedReason` and `Note` do"


@pytest.mark.parametrize(
    "source",
    [
        '" raised Stuck: " in reason',
        'broken.reason.split(" raised ")',
        'str(error).startswith("line ")',
        'verdict.reason == "interrupted"',
    ],
)
def test_the_scan_finds_such_a_match(source: str) -> None:
    assert text_matches(source) == [1]
