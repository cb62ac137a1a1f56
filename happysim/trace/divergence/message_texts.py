"""Compares messages by their text, which is all that a trace has of them."""

from __future__ import annotations

import re
from collections import Counter
from functools import lru_cache

from happysim.search.schedule import message_class

# A field with its value, if that is simple or empty; any word or number; and a quoted word.
_BINDING, _WORD = re.compile(r"\w+=[\w.'-]*(?:\(\)|\[]|\{})?"), re.compile(r"[\w.]+")
_NAME = re.compile(r"'[\w.-]+'(?!:)")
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
)
# The tag of a library that has one class for all its messages.
_TYPE_FIELD = re.compile(r"Foreign\(\w+\(\w*(?:type|kind)='?([\w.]+)")
# The start of an argument that is a dataclass, tuple or dict.
_RECORD = re.compile(r"\w*[({]")
# The class at the start of a message, with the wrapper or action around it.
_CLASSES = re.compile(r"^\w*(?:\(\w+(?=\())?")
# A trace saves no type for a message, so only this text shows that it wraps a library's object.
_FOREIGN = "Foreign("
_TEXTS_MAX = 4096


@lru_cache(_TEXTS_MAX)
def class_of(text: str) -> str:
    """Return the class of the message `text`, or of the library's message that it wraps."""
    bare = text.removeprefix(_FOREIGN)
    tag = _TYPE_FIELD.match(text) or next(filter(None, (e.match(bare) for e in _TAGS)), None)
    return tag[1] if tag else message_class(bare) or "tuple"


@lru_cache(_TEXTS_MAX)
def class_of_action(text: str) -> str:
    """Return the name of the action `text`, with the class of its argument if that is a record."""
    name, _, arguments = text.partition("(")
    return f"{name}({class_of(arguments)}" if has_record(text) else name


@lru_cache(_TEXTS_MAX)
def has_record(text: str) -> bool:
    """Return whether an argument of the action `text` is a dataclass, tuple or dict."""
    return _RECORD.search(text.partition("(")[2]) is not None


@lru_cache(_TEXTS_MAX)
def values_in(text: str) -> Counter[str]:
    """Return the words of the message `text`, and its fields with their values."""
    fields = _CLASSES.sub("", text, count=1)
    return Counter([*_BINDING.findall(fields), *_WORD.findall(fields)])


def values_lost(saved: str, text: str) -> int:
    """Return how many of the values in the text `saved` are not in `text`."""
    if text == saved:
        return 0
    now = values_in(text)
    return sum(max(0, count - now.get(value, 0)) for value, count in values_in(saved).items())


def is_part(text: str, saved: str) -> bool:
    """Return whether `text` has values, and `saved` has all of them."""
    return bool(values_in(text)) and not values_lost(text, saved)


def keeps_address(saved: str, text: str) -> bool:
    """Return whether the action `text` has the first two strings of `saved`, in their order.

    If a message is an argument, those most often name its sender and receiver.
    """
    names = iter(_names_in(text))
    return all(each in names for each in _names_in(saved)[:2])


@lru_cache(_TEXTS_MAX)
def _names_in(text: str) -> list[str]:
    return _NAME.findall(text)
