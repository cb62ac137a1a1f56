"""The one reader of the user's source files: their text, their lines and their syntax trees.

A file is read again if it has changed, so it may differ from the code that was imported; only
`source_at` knows the earlier text. The text comes from `linecache`, which also has the cells of
notebooks and the files that a worker was sent. Trees are shared between callers, so copy one
before you change it.
"""

from __future__ import annotations

import ast
import linecache  # noqa: TID251 - this is its one reader
import warnings
from functools import lru_cache
from importlib.util import decode_source
from types import CodeType, FrameType
from typing import Any, NamedTuple

from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.loaded_sources import loaded_source

Function = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda
# The globals of a module, whose loader is asked for a source that is not in a file.
_Globals = dict[str, Any] | None


class Syntax(NamedTuple):
    """A source file: its lines in UTF-8, in which columns are counted, and its syntax tree."""

    lines: list[bytes]
    tree: ast.Module

    def text(self, node: ast.expr) -> str:
        """Return the source of `node` on one line."""
        lines = self.lines[node.lineno - 1 : node.end_lineno]
        lines[-1] = lines[-1][: node.end_col_offset]
        lines[0] = lines[0][node.col_offset :]
        return " ".join(each.decode().strip() for each in lines)


def source_of(file: str, home: _Globals = None, *, refreshes: bool = True) -> str:
    """Return the text of `file`, or "". Unless it `refreshes`, that may be an earlier text."""
    return "".join(sandboxed(None, _lines_of, file, home, refreshes))


def source_at(frame: FrameType) -> str:
    """Return the text of the file that `frame` runs, as it was when a check first saw it loaded."""
    text: str = sandboxed(None, _loaded_text, frame.f_code.co_filename, frame.f_globals)
    return text


def source_line(file: str, number: int, home: _Globals = None) -> str:
    """Return the line `number` of `file`, counted from 1, or "" if there is none."""
    lines: list[str] = sandboxed(None, _lines_of, file, home, True)
    return lines[number - 1] if 1 <= number <= len(lines) else ""


def syntax_of(file: str) -> Syntax | None:
    """Return the parsed `file`, or None if its source is not available."""
    return parsed(source_of(file))


@lru_cache(maxsize=32)
def parsed(source: str) -> Syntax | None:
    """Return the parsed module `source`, or None if it is empty or is not Python."""
    if not source:
        return None
    try:
        with warnings.catch_warnings(action="ignore"):  # Its import has shown them already.
            return Syntax(source.encode().splitlines(), ast.parse(source))
    except (SyntaxError, ValueError):  # The file was edited after it was imported.
        return None


@lru_cache(maxsize=32)
def nodes_in(source: str) -> tuple[ast.AST, ...]:
    """Return all syntax nodes of the module `source`, outermost first."""
    syntax = parsed(source)
    return () if syntax is None else tuple(ast.walk(syntax.tree))


def definitions_of(code: CodeType, home: _Globals = None) -> list[Function]:
    """Return the functions with the name and first line of `code`. A line may have many lambdas."""
    functions = _functions_in(source_of(code.co_filename, home))
    return functions.get((code.co_name, code.co_firstlineno), [])


def first_line(node: Function | ast.ClassDef) -> int:
    """Return the line of the first decorator of `node`, or else its own."""
    return int(min(part.lineno for part in (node, *getattr(node, "decorator_list", ()))))


@lru_cache(maxsize=32)
def _functions_in(source: str) -> dict[tuple[str, int], list[Function]]:
    found: dict[tuple[str, int], list[Function]] = {}
    for node in nodes_in(source):
        if isinstance(node, Function):
            name = "<lambda>" if isinstance(node, ast.Lambda) else node.name
            found.setdefault((name, first_line(node)), []).append(node)
    return found


def _lines_of(file: str, home: _Globals, refreshes: bool) -> list[str]:
    if refreshes:
        linecache.checkcache(file)
    return linecache.getlines(file, home)


def _loaded_text(file: str, home: dict[str, Any]) -> str:
    # A worker's copy of a file has no time of modification. Its disk may have another text.
    is_copy = linecache.cache.get(file, ())[1:2] == (None,)
    loaded = None if is_copy else loaded_source(home)
    if loaded is not None and loaded.path == file and (text := _decoded(loaded.text)):
        return text
    return "".join(_lines_of(file, home, refreshes=True))


@lru_cache(maxsize=32)
def _decoded(source: bytes) -> str:
    try:
        return decode_source(source)
    except (SyntaxError, UnicodeError):  # The file was edited before the first check.
        return ""
