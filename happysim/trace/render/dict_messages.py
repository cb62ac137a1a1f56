"""Names a message whose class says little: a dict, a JSON object, or one class for all calls."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Sequence
from functools import lru_cache

from happysim.model.message_class import unwrapped
from happysim.model.tcp.text import split_connection

# The keys whose value says what a message is, the surest first.
_TAG_KEYS = (
    re.compile(r"type|kind", re.IGNORECASE),
    re.compile(r".*(type|kind)", re.IGNORECASE),
    re.compile(r"t|tag|op|operation|action|method|rpc|event|cmd", re.IGNORECASE),
)
# The same for the fields of a message with a class.
_TAG_FIELDS = (*_TAG_KEYS, re.compile(r"command|call|request|name"))
_DICT = re.compile(r"""(b?['"])?\{""")


@lru_cache(1024)
def dict_name(text: str) -> str | None:
    """Return the tag of the message `text`, or else its whole value. None if it is not a dict.

    Unlike `message_class`, this never takes another field for the tag, such as a key or a node.
    """
    value = unwrapped(split_connection(text)[0])
    if not _DICT.match(value):
        return None
    return _tag_in(_fields_of(value), _TAG_KEYS) or value


@lru_cache(1024)
def tag_of(text: str) -> str | None:
    """Return what kind of call the message `text` is, as `put` for `Call(method='put')`."""
    value = unwrapped(split_connection(text)[0])
    return None if _DICT.match(value) else _tag_in(_fields_of(value), _TAG_FIELDS)


def _tag_in(fields: dict[str, str], tag_keys: Sequence[re.Pattern[str]]) -> str | None:
    for tag_key in tag_keys:
        for key, tag in fields.items():
            if tag_key.fullmatch(key) and tag.replace(".", "_").isidentifier():
                return tag
    return None


def short_dict_name(text: str) -> str | None:
    """Like `dict_name`, for a note that has no room for a value."""
    name = dict_name(text)
    return "a dict" if name is not None and _DICT.match(name) else name


def _fields_of(value: str) -> dict[str, str]:
    """Return the texts of the outermost fields of the message `value`, without quotes."""
    try:
        tree = ast.parse(value, mode="eval").body
        if isinstance(tree, ast.Constant) and isinstance(tree.value, str | bytes):
            items = json.loads(tree.value).items()
            return {key: field for key, field in items if isinstance(field, str)}
    except (SyntaxError, ValueError, RecursionError):  # It is neither Python nor JSON.
        return {}
    if isinstance(tree, ast.Call):
        return {field.arg: _text_of(_head_of(field.value)) for field in tree.keywords if field.arg}
    if not isinstance(tree, ast.Dict):
        return {}
    pairs = zip(tree.keys, tree.values, strict=True)
    return {_text_of(key): _text_of(field) for key, field in pairs if key is not None}


def _head_of(tree: ast.expr) -> ast.expr:
    """Return the first item of a tuple, which names a call with its arguments, or else `tree`."""
    return tree.elts[0] if isinstance(tree, ast.Tuple) and tree.elts else tree


def _text_of(tree: ast.expr) -> str:
    if isinstance(tree, ast.Constant) and isinstance(tree.value, str):
        return tree.value
    return ast.unparse(tree) if isinstance(tree, ast.Attribute) else ""
