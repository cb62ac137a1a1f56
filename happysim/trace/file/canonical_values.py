"""Validates the text of values in a trace against the canonical form that `describe` writes.

`Get( )` and `Value(number=007)` look like messages, but no message has that text.
"""

from __future__ import annotations

import ast
import re

from happysim.model.choice import QUOTED

_ANSWER = re.compile(r"answer (?P<value>.+) to call (?P<call>\d+)")
# The answer to a node's call; see `model/waiting/text.py`.
_RESULT = re.compile(
    r"(?P<name>\w+\.(?:returns|raises))\((?P<value>.+)\)(?P<call> to call \d+(?: of \S+)?)"
)
_DEEP = 50
_CALL = re.compile(r"(?P<message>.*?)(?P<call> as call \d+(?: of \S+~\d+)?)?")
# Python's parser takes up to a kilobyte for each character that is not in a string.
SYNTAX_MAX = 100_000
_STRING = re.compile(QUOTED)


def is_too_large(text: str) -> bool:
    """Return whether parsing the value `text` would take too much memory."""
    if len(text) <= SYNTAX_MAX:
        return False
    in_strings = sum(len(string[0]) - 2 for string in _STRING.finditer(text))
    return len(text) - in_strings > SYNTAX_MAX


def message_as_described(text: str) -> str:
    """Return the canonical form of `text`, a message or a response, or "" if it is invalid."""
    answer = _ANSWER.fullmatch(text)
    if answer:
        value = as_described(answer["value"])
        return value and f"answer {value} to call {answer['call']}"
    if result := _RESULT.fullmatch(text):
        value = as_described(result["value"])
        return value and f"{result['name']}({value}){result['call']}"
    match = _CALL.fullmatch(text)
    assert match is not None
    value = as_described(match["message"])
    return value and value + (match["call"] or "")


def as_described(text: str) -> str:
    """Return `text`, a value in Python syntax, as a trace spells it; "" if it is not a value."""
    if is_too_large(text):
        return text
    try:
        return _described(ast.parse(text.strip(), mode="eval").body)
    except (SyntaxError, ValueError):
        # Python cannot parse more than 200 nested brackets.
        return text if text.count("(") + text.count("[") + text.count("{") > _DEEP else ""
    except (MemoryError, RecursionError):
        return text


def _described(node: ast.expr) -> str:
    """Return the expression `node` as a trace spells it. Raises `ValueError` if no trace can."""
    match node:
        case ast.Constant(value=value):
            made = ascii(value)
        case ast.Name(id=name):  # the factory of a defaultdict, or inf or nan
            made = name
        case ast.Attribute(value=ast.Name(id=kind), attr=name):
            made = f"{kind}.{name}"
        case ast.UnaryOp(op=ast.USub(), operand=ast.Constant() | ast.Name() as number):
            made = f"-{_described(number)}"
        case ast.Tuple(elts=[item]):
            made = f"({_described(item)},)"
        case ast.Tuple(elts=items):
            made = f"({_listed(items)})"
        case ast.List(elts=items):
            made = f"[{_listed(items)}]"
        case ast.Set(elts=items):
            # In canonical order, as `freeze` sorts them.
            made = f"{{{', '.join(sorted(map(_described, items)))}}}"
        case ast.Dict(keys=keys, values=values):
            made = f"{{{', '.join(map(_pair, keys, values))}}}"
        case ast.Call(func=ast.Name(id=kind), args=items, keywords=named):
            fields = [f"{each.arg}={_described(each.value)}" for each in named if each.arg]
            made = f"{kind}({', '.join([*map(_described, items), *fields])})"
        case _:
            raise ValueError
    return made


def _listed(items: list[ast.expr]) -> str:
    return ", ".join(map(_described, items))


def _pair(key: ast.expr | None, value: ast.expr) -> str:
    if key is None:
        raise ValueError
    return f"{_described(key)}: {_described(value)}"
