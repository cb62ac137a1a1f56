"""Notes on a verdict that have to be part of its text."""

from collections.abc import Iterable


class Unexplored(str):
    """Says that a search has left out behaviour which the code can have."""


class Unhandled(Unexplored):
    """Says that an exception ended a task or a callback, and was only logged."""


class Sampled(str):
    """Says that a random draw had too many outcomes to try them all."""


def joined(gaps: Iterable[str]) -> str:
    """Join the nonempty `gaps`. The result is `Sampled` if all of them are."""
    found = sorted(filter(None, gaps))
    text = "; ".join(found)
    return Sampled(text) if found and all(type(each) is Sampled for each in found) else text
