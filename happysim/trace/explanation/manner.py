"""`Manner`: the choices that a plan leaves open, each of which gives another nearest run."""

from __future__ import annotations

from typing import NamedTuple


class Manner(NamedTuple):
    """Which of the nearest runs for a plan is made.

    Attributes:
        is_eager: Whether a timer or an action that the original never offers comes at once, and
            not in the continuation.
        seed: If it is not 0, the processes are interleaved at random.
        is_loose: Whether a message also stands for one of its class that another step has sent.
        is_by_value: Whether a message stands for an equal one that another step has sent, rather
            than for a different one of its own step. If two equal requests swap places, what they
            cause then stays in place.
        is_delaying: Whether a new message, such as the answer to a request that the original never
            delivers, waits for the continuation.
    """

    is_eager: bool = False
    seed: int = 0
    is_loose: bool = False
    is_by_value: bool = False
    is_delaying: bool = False
