"""Reads collections as Python prints them, such as `{1, 2}`, `set()` and `('a',)`."""

from __future__ import annotations

import ast
import re
import warnings
from typing import Any

from happysim.content.input_files import NESTING_MAX
from happysim.histories.fields.edn_types import MapValue, SetValue

_STRING = re.compile(r"""'(?:[^'\\]|\\.)*+'|"(?:[^"\\]|\\.)*+\"""")
_START = re.compile(r"[\[({]|(?:frozen)?set\(")
# Syntax that Python has but JSON and EDN lack. Strings are first reduced to their opening quote.
_PYTHON = re.compile(r"""'|set\(|,\s*\)|True|False|None|\{[^\s,:{}]+[,}]|[\d)]:|\{\(""")


def python_collection(text: str) -> Any:
    """Parse `text` as a Python collection literal; return None if it is not clearly one."""
    if not _START.match(text):
        return None
    bare = _STRING.sub(lambda match: match[0][0], text)
    # Python would join the adjacent strings of an EDN vector.
    if not _PYTHON.search(bare) or re.search(r"""['"]\s*['"]""", bare):
        return None
    try:
        with warnings.catch_warnings(action="ignore"):
            return _value(ast.parse(text, mode="eval").body, NESTING_MAX)
    except (SyntaxError, ValueError, TypeError, RecursionError, MemoryError):
        return None  # the parser raises the last two for deep nesting


def _value(node: ast.expr | None, room: int) -> Any:
    def each(nodes: Any) -> list[Any]:
        return [_value(part, room - 1) for part in nodes]

    if node is None or room < 0:
        raise ValueError
    match node:
        case ast.List(items) | ast.Tuple(items):
            return tuple(each(items))
        case ast.Set(items):
            return SetValue.of(each(items))
        case ast.Dict(keys, values):
            return MapValue.of(each(keys), each(values))
        case ast.Call(ast.Name("set" | "frozenset"), [] | [_] as given, []):
            return SetValue.of([item for part in each(given) for item in part])
    return ast.literal_eval(node)
