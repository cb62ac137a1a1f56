"""Errors that leave a query about local states undecided."""

from __future__ import annotations


class NotCoveredError(Exception):
    """The property reads a part of the world that is not a local state of a node."""


class TooLargeError(Exception):
    """A size or time limit was reached. The message says how far the work got."""
