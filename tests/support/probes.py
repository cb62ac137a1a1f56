"""Compares a written probe on stock Python with the search."""

from __future__ import annotations

import asyncio
import inspect

import pytest


def _failure(error: BaseException) -> str:
    return f"raises {type(error).__name__}"


async def awaited(probe, *arguments) -> str:
    """Return the outcome of a coroutine function, as text."""
    try:
        return repr(await probe(*arguments))
    except Exception as error:
        return _failure(error)


def called(probe, *arguments) -> str:
    """Return the outcome of a plain function, as text."""
    try:
        return repr(probe(*arguments))
    except Exception as error:
        return _failure(error)


def runner_of(probe):
    return awaited if inspect.iscoroutinefunction(probe) else called


def on_stock(probe, *arguments) -> str:
    outcome = runner_of(probe)(probe, *arguments)
    return outcome if isinstance(outcome, str) else asyncio.run(outcome)


def racy(probe):
    """Mark a probe that has more than one outcome."""
    probe.is_racy = True
    return probe


def slow(probe):
    """Mark a probe that is left to the slow tests."""
    probe.marks = [pytest.mark.slow]
    return probe


def as_parameters(probes) -> list:
    return [
        pytest.param(each, id=each.__name__, marks=getattr(each, "marks", ())) for each in probes
    ]


def assert_agrees(probe, stock, found: set) -> None:
    """Check the outcomes that were `found` against those of the function `stock`.

    A probe without a race waits for some time where it has to. On a busy machine that may be too
    short, so its stock run is repeated with `stock(patience)` for more patience.
    """
    if getattr(probe, "is_racy", False):
        assert len(found) > 1
    else:
        assert len(found) == 1, found
    seen = []
    for patience in 1, 10, 100:
        seen.append(stock(patience))
        if seen[-1] in found:
            return
    raise AssertionError(f"stock Python gives {seen}, the search {found}")
