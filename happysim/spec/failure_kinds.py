"""Kinds of failure: what two counterexamples of one bug usually have in common.

The kind of an exception is its class and its line. That of a violation is the property's message
without its numbers, names and values. A search may skip some kinds, to find others behind them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Protocol

from happysim.model.raised import raised_in


class Checked(Protocol):
    """What this module needs of a `Property`."""

    name: str
    sort: Any

    @property
    def is_of_liveness(self) -> bool:
        """Whether it is a liveness property."""


_SKIPS: ContextVar[Callable[[Any, str], bool] | None] = ContextVar("skips", default=None)
_TEXT = re.compile(r"""(?<!\w)b?(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")""")
_INNERMOST_GROUP = re.compile(r"\w*(?:\([^()\[\]{}]*\)|\[[^()\[\]{}]*\]|\{[^()\[\]{}]*\})")
_VALUE = re.compile(r"-?[\w#.~@/-]*\d[\w#~@/-]*(?:\.\d+)*|\b(?:None|True|False)\b")
_ENUMERATION = re.compile(r"_(?:(?:,| and|, and| or)? ?_)+")
# "1 vote was" and "2 votes were" are of one kind.
_COUNTED_NOUN = re.compile(
    r"(?<=_ )(\w{3,}?)(?:ies|es|s|y|e)?\b(?: (?:is|are|was|were|has|have)\b)?"
)


def kind_of_failure(prop: Checked, reason: str, names: Collection[str]) -> str:
    """Return the kind of the failure of `prop` with `reason`. `names` are those of its nodes."""
    if (raised := raised_in(reason)) is not None and raised.handler:
        what = "deadlock" if raised.is_deadlock else raised.message.partition(":")[0]
        return f"{what} ({raised.where})"
    # These messages are ours, and describe the run instead of its cause.
    if prop.sort.is_of_clients or prop.is_of_liveness:
        return ""
    text = _TEXT.sub("_", reason.partition("\n")[0])
    while (shorter := _INNERMOST_GROUP.sub("_", text)) != text:
        text = shorter
    text = _VALUE.sub("_", text)
    text = re.sub(r"\w+", lambda word: "_" if word[0] in names else word[0], text)
    return _COUNTED_NOUN.sub(r"\1", _ENUMERATION.sub("_", text))


@contextmanager
def skipping(is_unwanted: Callable[[Any, str], bool]) -> Iterator[None]:
    """Let a property pass in this block if its failure `is_unwanted`, given it and the reason."""
    token = _SKIPS.set(is_unwanted)
    try:
        yield
    finally:
        _SKIPS.reset(token)


def is_skipped(prop: Checked, reason: str) -> bool:
    """Return whether the failure of `prop` with `reason` is to be ignored; see `skipping`."""
    is_unwanted = _SKIPS.get()
    return is_unwanted is not None and is_unwanted(prop, reason)
