"""Gives a search one large chunk of CPython's stack of frames.

CPython keeps frames in chunks of 16 KiB. It maps a new one when a call does not fit, and unmaps it
when that call returns. If a hot loop happens to straddle such a boundary, each of its calls costs
two system calls and a page fault. That depends on the depth of the caller, so the same search can
take half as long again under pytest as in the command.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

_T = TypeVar("_T")
# In words. A chunk's size is a power of two, so a frame of this size leaves as much again free.
_FRAME_WORDS = 2**15


def with_stack_room(function: Callable[..., _T], *arguments: Any) -> _T:
    """Return `function(*arguments)`, whose calls find room in the chunk that this frame opens."""
    return function(*arguments)


with_stack_room.__code__ = with_stack_room.__code__.replace(co_stacksize=_FRAME_WORDS)
