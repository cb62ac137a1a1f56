"""The class of a message, read from its text, which is all that a step or a trace has of it."""

from __future__ import annotations

import re
from functools import lru_cache

# A field of a dict that is not its tag: an address, or a value that is neither a string nor nested.
_ADDRESS = r"""(?:src|source|sender|from|de?st|target|to)["']: ?["'][^"']*["']"""
_UNTAGGED = rf"""["'](?:{_ADDRESS}|\w+["']: ?[\w.-]+), ?"""
# What stands for the class of a message, by priority.
_TAGS = (
    # In a dict or JSON object: a field that is named for it, or else the first string.
    re.compile(r"""b?'?\{.*?(?:type|kind)["']: ?["']?([\w.]+)""", re.IGNORECASE),
    re.compile(rf"""b?'?\{{(?:{_UNTAGGED})*["']\w+["']: ?["'](\w+)"""),
    # The first item of a tuple or list.
    re.compile(r"[(\[]'(\w+)'"),
    # The word at the start of a string, as in a text protocol.
    re.compile(r"b?'([A-Za-z_]+)\b"),
)
# The tag of a library that has one class for all its messages.
_TYPE_FIELD = re.compile(r"Foreign\(\w+\(\w*(?:type|kind)='?([\w.]+)")
# The start of a value that is raw data, whose first word would differ from message to message.
_RAW = re.compile(r"""b?["']|[-\d]""")
# A trace saves no type for a message, so only this text shows that it wraps a library's object.
_FOREIGN = "Foreign("
_WRAPPED = re.compile(r"^((?:\w+ \S+ -> \S+ )?(?:answer )?)Foreign\((.*)\)", re.DOTALL)

_ESCAPE, _WORD = re.compile(r"\\x..|\\."), re.compile(r"\b[A-Za-z_]{3,}\b")

# A request of a suite's client. The diagram shows its sender and its number already.
_OPERATION = re.compile(r"Submit\(\w+=ClientOperation\(kind='(\w+)'.*?key=(.*?)(, value=None)?\)\)")


@lru_cache(4096)
def message_class(text: str) -> str:
    """Return the class by which messages like `text` are grouped and matched.

    For a foreign message, that is the class or the tag of the library's object. For the text of a
    timer or an action, it is the name.
    """
    bare = text.removeprefix(_FOREIGN)
    if tag := _TYPE_FIELD.match(text) or next(filter(None, (e.match(bare) for e in _TAGS)), None):
        return tag[1]
    if bare.startswith(("(", "[")):
        return "tuple"
    return declared_class(text if _RAW.match(bare) else bare).removesuffix(")")


@lru_cache(4096)
def shape_of(text: str) -> str:
    """Return the words in the `text` of a program's packet or event, without numbers and bytes."""
    return " ".join(_WORD.findall(_ESCAPE.sub(" ", text)))


def unwrapped(text: str) -> str:
    """Return the `text` of a message, or of a step that delivers it, without our wrappers.

    `Foreign(...)` is dropped, and a suite's `Submit` becomes a call such as `read('x')`.
    """
    return _OPERATION.sub(r"\1(\2)", _WRAPPED.sub(r"\1\2", text))


def declared_class(text: str) -> str:
    """Return the class that a handler declares for the message `text`; `answer` for a response."""
    return text.partition("(")[0].partition(" ")[0]
