"""Names a message that is a dict or a JSON object, and so has no class."""

from __future__ import annotations

import ast
import json
import re
from functools import lru_cache

from happysim.model.message_class import unwrapped
from happysim.model.tcp.text import split_connection

# The keys whose value says what a message is, the surest first.
_TAG_KEYS = (
    re.compile(r"type|kind", re.IGNORECASE),
    re.compile(r".*(type|kind)", re.IGNORECASE),
    re.compile(r"t|tag|op|operation|action|method|rpc|event|cmd", re.IGNORECASE),
)
_DICT = re.compile(r"""(b?['"])?\{""")


@lru_cache(1024)
def dict_name(text: str) -> str | None:
    """Return the tag of the message `text`, or else its whole value. None if it is not a dict.

    Unlike `message_class`, this never takes another field for the tag, such as a key or a node.
    """
    value = unwrapped(split_connection(text)[0])
    if not _DICT.match(value):
        return None
    fields = _fields_of(value)
    for tag_key in _TAG_KEYS:
        for key, tag in fields.items():
            if tag_key.fullmatch(key) and tag.replace(".", "_").isidentifier():
                return tag
    return value


def short_dict_name(text: str) -> str | None:
    """Like `dict_name`, for a note that has no room for a value."""
    name = dict_name(text)
    return "a dict" if name is not None and _DICT.match(name) else name


def _fields_of(value: str) -> dict[str, str]:
    """Return the texts of the outermost fields of the dict `value`, without quotes."""
    try:
        tree = ast.parse(value, mode="eval").body
        if isinstance(tree, ast.Constant) and isinstance(tree.value, str | bytes):
            items = json.loads(tree.value).items()
            return {key: field for key, field in items if isinstance(field, str)}
    except (SyntaxError, ValueError, RecursionError):  # It is neither Python nor JSON.
        return {}
    if not isinstance(tree, ast.Dict):
        return {}
    pairs = zip(tree.keys, tree.values, strict=True)
    return {_text_of(key): _text_of(field) for key, field in pairs if key is not None}


def _text_of(tree: ast.expr) -> str:
    if isinstance(tree, ast.Constant) and isinstance(tree.value, str):
        return tree.value
    return ast.unparse(tree) if isinstance(tree, ast.Attribute) else ""
