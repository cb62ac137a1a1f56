"""The messages of leader election.

**Source**, **Assumes**, **Deviates**: see `member.py`.
"""

from __future__ import annotations

from typing import Any

from happysim.model.message import message


@message
class Victory:
    """The sender has won the election of `term`."""

    term: int


@message
class Heartbeat:
    """The sender is alive, and leads `term`."""

    term: int


@message
class Campaign:
    """A message of the election in `term`.

    The strategy defines `step`, which is an immutable value such as a frozen dataclass.
    """

    term: int
    step: Any
