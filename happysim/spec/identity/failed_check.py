"""`FailedCheck`, and the reason of a violation that carries one."""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

from happysim.content.describe import digest

# The hex digits of a digest. It only has to differ from the others in one property.
DIGITS = 4


class FailedCheck(NamedTuple):
    """The identity of a violation, as observed in the user's code.

    Attributes:
        sites: The digest of the `return` or `assert` that failed, and then those of its callers.
        phrases: The literal texts of the code that occur in the message.
        wording: The message without its values, if it was written by code that was not observed.
        nearby: The digests of all sites and phrases in the functions that ran.
    """

    sites: tuple[str, ...]
    phrases: tuple[str, ...]
    wording: str
    nearby: tuple[str, ...]

    @property
    def kind(self) -> str:
        """A text that is equal for two failures of one check."""
        place = f"check {' in '.join(self.sites)}"
        return "; ".join(filter(None, (*self.phrases, self.wording, place)))

    @property
    def digests(self) -> tuple[str, ...]:
        """The digests that a trace saves: of the sites, and then of the phrases."""
        return *self.sites, *map(short_digest, self.phrases)


class CheckedReason(str):
    """The message of a violation, with its `check`. It is empty if a property returned False."""

    check: FailedCheck


@lru_cache(maxsize=4096)
def short_digest(text: str) -> str:
    """Return the digest of a site or a phrase with the canonical form `text`."""
    return digest(ascii(text))[:DIGITS]


def check_in(reason: str | None) -> FailedCheck | None:
    """Return the check that has failed with `reason`, if that was observed."""
    return reason.check if isinstance(reason, CheckedReason) else None


def with_check(message: str, check: FailedCheck | None) -> str:
    """Return `message` as a reason that carries `check`, if there is one."""
    if check is None:
        return message
    reason = CheckedReason(str.__str__(message))  # `str()` of an enum's member is its name.
    reason.check = check
    return reason


def reason_or_empty(wrong: str | None) -> str:
    """Return `wrong`, or "" for None. `wrong or ""` would drop the check of an empty reason."""
    return "" if wrong is None else wrong


def reason_of_part(name: str, reason: str) -> str:
    """Return the reason of `together`, whose part `name` has failed with `reason`."""
    check = check_in(reason)
    if check is not None:
        check = check._replace(phrases=(name, *check.phrases))
    return with_check(f"{name}: {reason}" if reason else name, check)
