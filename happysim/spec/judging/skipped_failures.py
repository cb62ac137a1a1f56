"""Lets a search skip some failures of a property, to find others behind them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from happysim.content.search_variables import search_variable
from happysim.spec.judging.judged import Judged

_SKIPS: ContextVar[Callable[[Any, str], bool] | None] = search_variable("skips")


@contextmanager
def skipping(is_unwanted: Callable[[Any, str], bool]) -> Iterator[None]:
    """Let a property pass in this block if its failure `is_unwanted`, given it and the reason."""
    token = _SKIPS.set(is_unwanted)
    try:
        yield
    finally:
        _SKIPS.reset(token)


def is_skipping() -> bool:
    """Return whether some failures may be skipped now."""
    return _SKIPS.get() is not None


def is_skipped(prop: Judged, reason: str) -> bool:
    """Return whether the failure of `prop` with `reason` is to be ignored; see `skipping`."""
    is_unwanted = _SKIPS.get()
    return is_unwanted is not None and is_unwanted(prop, reason)
