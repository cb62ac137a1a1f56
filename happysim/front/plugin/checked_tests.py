"""Decides which of the user's tests are checked over all their schedules.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

import inspect
from contextlib import suppress
from types import FunctionType
from typing import Any

import pytest

from happysim.front.plugin.keys import MARK

_checked = pytest.StashKey[bool]()


def is_checked(item: pytest.Item) -> bool:
    """Return whether `item` is a test to check over all its schedules. The result is cached."""
    if _checked not in item.stash:
        item.stash[_checked] = _is_wanted(item) and is_users_test(item)
    return item.stash[_checked]


def is_users_test(item: pytest.Item) -> bool:
    """Return whether `item` is a test function, and not a property or a trace."""
    return isinstance(item, pytest.Function) and not hasattr(item, "prop")


def _is_wanted(item: pytest.Item) -> bool:
    """Return whether `item` has the mark, or is an async test under `--every-order`."""
    if not isinstance(item, pytest.Function):
        return False
    if item.get_closest_marker(MARK) is not None:
        return True
    return item.config.getoption("every_order") and _is_async(item.obj, item.originalname)


def _is_async(test: Any, name: str) -> bool:
    """Return whether `test` is an `async def name`, even below plain decorators."""
    if hypothesis := getattr(test, "hypothesis", None):
        test = getattr(hypothesis.inner_test, "_anyio_original_func", hypothesis.inner_test)
    found = [getattr(test, "__func__", test)]
    for function in found:
        if inspect.iscoroutinefunction(function) and (
            function is found[0] or function.__name__ == name
        ):
            return True
        inner = [getattr(function, "__wrapped__", None)]
        # Without `functools.wraps`, the test is in the closure of its wrapper.
        for cell in getattr(function, "__closure__", None) or ():
            with suppress(ValueError):  # The cell is empty.
                inner.append(cell.cell_contents)
        found += [each for each in inner if type(each) is FunctionType and each not in found]
    return False
