"""Kinds of failure: what two counterexamples of one bug usually have in common.

The kind of an exception is its class, its line, and the user's line that led there. That of a
violation is the property's message without its numbers, names and values. A search may skip some
kinds, to find others behind them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import lru_cache
from types import CodeType
from typing import Any, Protocol

from happysim.content.search_variables import search_variable
from happysim.model.raised import raised_in, stacks_of


class Checked(Protocol):
    """What this module needs of a `Property`."""

    name: str
    sort: Any

    @property
    def function(self) -> Any:
        """The user's function."""

    @property
    def is_of_liveness(self) -> bool:
        """Whether it is a liveness property."""


_SKIPS: ContextVar[Callable[[Any, str], bool] | None] = search_variable("skips")
_TEXT = re.compile(r"""(?<!\w)b?(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")""")
_INNERMOST_GROUP = re.compile(r"\w*(?:\([^()\[\]{}]*\)|\[[^()\[\]{}]*\]|\{[^()\[\]{}]*\})")
_VALUE = re.compile(r"-?[\w#.~@/-]*\d[\w#~@/-]*(?:\.\d+)*|\b(?:None|True|False)\b")
_ONE_WORD = re.compile(r"[\w#.~@/:-]+")
_ENUMERATION = re.compile(r"_(?:(?:,| and|, and| or)? ?_)+")
# "1 vote was" and "2 votes were" are of one kind.
_COUNTED_NOUN = re.compile(
    r"(?<=_ )(\w{3,}?)(?:ies|es|s|y|e)?\b(?: (?:is|are|was|were|has|have)\b)?"
)


def kind_of_failure(prop: Checked, reason: str, names: Collection[str]) -> str:
    """Return the kind of the failure of `prop` with `reason`. `names` are those of its nodes."""
    if (raised := raised_in(reason)) is not None and raised.handler:
        what = "deadlock" if raised.is_deadlock else raised.message.partition(":")[0]
        return f"{what} ({raised.where}{_own_caller(reason)})"
    # These messages are ours, and describe the run instead of its cause.
    if prop.sort.is_of_clients or prop.is_of_liveness:
        return ""
    text = _without_inserted_words(reason.partition("\n")[0], prop.function)
    text = _TEXT.sub("_", text)
    while (shorter := _INNERMOST_GROUP.sub("_", text)) != text:
        text = shorter
    text = _VALUE.sub("_", text)
    text = re.sub(r"\w+", lambda word: "_" if word[0] in names else word[0], text)
    return _COUNTED_NOUN.sub(r"\1", _ENUMERATION.sub("_", text))


def _own_caller(reason: str) -> str:
    """Name the user's line that called a library, if that has raised the exception in `reason`."""
    stacks = stacks_of(reason)
    lines = stacks[0].lines if stacks else ()
    own = [line for line in lines if line.is_own]
    if not own or lines[-1].is_own:
        return ""
    return f", from {own[-1].function}, line {own[-1].number}"


def _without_inserted_words(message: str, function: Any) -> str:
    """Replace each single word of `message` that `function` has put between its own phrases."""
    code = getattr(function, "__code__", None)
    if not isinstance(code, CodeType) or (phrases := _phrases_in(code)) is None:
        return message
    # The phrases are at the odd indexes.
    parts = phrases.split(message)
    if len(parts) == 1:
        return message
    for index in range(0, len(parts), 2):
        if _ONE_WORD.fullmatch(parts[index]) and parts[index] not in code.co_consts:
            parts[index] = "_"
    return "".join(parts)


@lru_cache(256)
def _phrases_in(code: CodeType) -> re.Pattern[str] | None:
    """Return a pattern for the constants of `code` that may be parts of an f-string, or None."""
    texts = [constant for constant in code.co_consts if isinstance(constant, str)]
    phrases = [text for text in texts if " " in text and re.search(r"\w\w", text)]
    phrases.sort(key=len, reverse=True)
    return re.compile(f"({'|'.join(map(re.escape, phrases))})") if phrases else None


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
