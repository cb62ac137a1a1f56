"""Maps the words for how a call ended to Jepsen's `ok`, `fail` and `info`."""

from __future__ import annotations

from functools import lru_cache

from happysim.histories.fields.numbers import plain_letters
from happysim.histories.recording import FileError, Record

_WORDS = {
    "invoke": "invoke invoked invocation call called request begin began start started",
    "ok": "ok success successful succeeded done return returned response complete completed end",
    "fail": "fail failed",
    "info": "info unknown timeout timed_out timedout crash crashed error indeterminate",
}
OUTCOMES = {word: outcome for outcome, words in _WORDS.items() for word in words.split()}


def word_of(entry: Record) -> str:
    """The word that an entry has for its kind, in small letters."""
    return _plain(str(entry.fields.get("kind") or ""))


@lru_cache(maxsize=256)
def _plain(text: str) -> str:
    return plain_letters(text).strip(" .:").lower().replace(" ", "_").replace("-", "_")


def is_outcome(kind: object) -> bool:
    """Whether what an entry has as its kind says what became of a call."""
    return _plain(str(kind or "")) in OUTCOMES


def outcome_of(entry: Record) -> str:
    """`invoke`, `ok`, `fail` or `info`. Raises `FileError` for a word that is none of them."""
    word = word_of(entry)
    if word not in OUTCOMES:
        raise FileError.at(
            entry.line,
            f"{entry.fields.get('kind')!r} does not say what became of a call; "
            "write invoke, ok, fail (it did not happen) or info (nobody knows)",
        )
    return OUTCOMES[word]
