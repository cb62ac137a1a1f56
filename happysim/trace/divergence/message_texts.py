"""Compares messages by their text, which is all that a trace has of them."""

from __future__ import annotations

import re
from collections import Counter
from functools import lru_cache

from happysim.model.message_class import message_class

# A field with its value, if that is simple or empty; any word or number; and a quoted word.
_BINDING, _WORD = re.compile(r"\b\w+=[\w.'-]*(?:\(\)|\[]|\{})?"), re.compile(r"[\w.]+")
_NAME = re.compile(r"'[\w.-]+'(?!:)")
# The bracket of an argument that is a dataclass, tuple or dict.
_RECORD = re.compile(r"[({]")
# The class at the start of a message, with the wrapper or action around it.
_CLASSES = re.compile(r"^\w*(?:\(\w+(?=\())?")
_TEXTS_MAX = 4096


@lru_cache(_TEXTS_MAX)
def class_of_action(text: str) -> str:
    """Return the name of the action `text`, with the class of its argument if that is a record."""
    name, _, arguments = text.partition("(")
    return f"{name}({message_class(arguments)}" if has_record(text) else name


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
