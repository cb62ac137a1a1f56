"""Maps the words for how a call ended to Jepsen's `ok`, `fail` and `info`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from happysim.histories.fields.numbers import plain_letters
from happysim.histories.recording import FAIL, INFO, INVOKE, OK, FileError, mapped, shown

_WORDS = {
    INVOKE: "invoke invoked invocation call called request begin began start started",
    OK: "ok success successful succeeded done return returned response complete completed end",
    FAIL: "fail failed failure aborted rejected",
    INFO: "info unknown timeout timed_out timedout crash crashed error indeterminate",
}
OUTCOMES = {word: outcome for outcome, words in _WORDS.items() for word in words.split()}
# The extra words apply only in a status column, because a user's model may return them as data.
STATUSES = OUTCOMES | {"committed": OK, "rolled_back": FAIL}
YES = frozenset({"true", "yes", "y", "1", "1.0"})
NO = frozenset({"false", "no", "n", "0", "0.0"})
# An error that does not say whether the call took effect.
UNCLEAR = "unclear"
_NO_ERROR = NO | {"", "_", "nil", "null", "none", "n/a", "#n/a", "nan", "()", "[]", "{}", "<nil>"}
_TIMEOUT = re.compile(r"time_?out|timed_?out|deadline")
_ERROR = re.compile(
    r"(?:^|[\W_])(?:err|fail|refused|reject|abort|unavailable|denied|reset|cancel|conflict|"
    r"no_quorum|not_leader|broken|closed|lost)|error|exception"
)


def word_of(cell: Any) -> str:
    """Return a cell in lower case, with underscores between its words."""
    text = "" if cell is None else plain_letters(str(cell))
    return text.strip(" .:!").lower().replace(" ", "_").replace("-", "_")


def outcomes_of(cells: Sequence[Any], lines: Sequence[int], blank: str | None = None) -> list[str]:
    """Map status `cells` to invoke, ok, fail or info. Raises `FileError` for an unknown word.

    An empty cell maps to `blank`, or is an error if that is None.
    """
    known = STATUSES if blank is None else STATUSES | {"": blank}
    made = mapped(lambda cell: known.get(word_of(cell)), cells)
    if None in made:
        row = made.index(None)
        raise FileError.at(
            lines[row],
            f"{shown(cells[row])} does not say how a call ended; "
            "write invoke, ok, fail (it had no effect) or info (it may have had one), or an "
            "HTTP or gRPC status",
        )
    return made


def outcome_of_error(cell: Any) -> str | None:
    """Return the outcome that a cell of an `error` column implies, or None if it shows no error.

    That is `INFO` (indeterminate), `FAIL` (no effect), or `UNCLEAR` if it could be either.
    """
    word = word_of(cell)
    if word in _NO_ERROR or OUTCOMES.get(word) == OK:
        return None
    if _TIMEOUT.search(word):
        return INFO
    return OUTCOMES[word] if OUTCOMES.get(word) in (FAIL, INFO) and word != "error" else UNCLEAR


def outcome_of_flag(cell: Any) -> str | None:
    """Return the outcome (ok, fail, info, unclear) for a cell of an `ok` column; None if empty."""
    word = word_of(cell)
    if word in YES or STATUSES.get(word) == OK or re.fullmatch(r"2\d\d", word):
        return OK
    return UNCLEAR if word in NO else outcome_of_error(cell)


def outcome_of_result(text: str) -> str | None:
    """Return the outcome that a call's result, such as "timeout", names; None if it is data."""
    word = word_of(text)
    if OUTCOMES.get(word, INVOKE) != INVOKE:
        return OUTCOMES[word]
    return outcome_of_error(text) if _TIMEOUT.search(word) or _ERROR.search(word) else None
