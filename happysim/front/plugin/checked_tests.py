"""Decides which of the user's tests are checked over all their schedules.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from types import FunctionType
from typing import Any

import pytest

from happysim.front.plugin.keys import MARK

_checked = pytest.StashKey[bool]()
_fixtures_of_marked = pytest.StashKey[set[str]]()


def is_checked(item: pytest.Item) -> bool:
    """Return whether `item` is a test to check over all its schedules. The result is cached."""
    if _checked not in item.stash:
        item.stash[_checked] = _is_wanted(item) and is_users_test(item)
    return item.stash[_checked]


@contextmanager
def unchecked(item: pytest.Item) -> Iterator[None]:
    """Treat the checked test `item` as an ordinary one, until the block ends."""
    item.stash[_checked] = False
    try:
        yield
    finally:
        item.stash[_checked] = True


def is_used_by_marked_test(fixture: str, current: pytest.Item) -> bool:
    """Return whether a marked test uses the `fixture` that the test `current` is setting up."""
    session = current.session
    if _fixtures_of_marked not in session.stash:
        marked = (item for item in session.items if item.get_closest_marker(MARK))
        names = (name for item in marked for name in getattr(item, "fixturenames", ()))
        session.stash[_fixtures_of_marked] = set(names)
    return fixture in session.stash[_fixtures_of_marked] or bool(current.get_closest_marker(MARK))


def is_users_test(item: pytest.Item) -> bool:
    """Return whether `item` is a test function, and not a property or a trace."""
    return isinstance(item, pytest.Function) and not hasattr(item, "prop")


def _is_wanted(item: pytest.Item) -> bool:
    """Return whether `item` has the mark, or is an async test under `--every-order`."""
    if not isinstance(item, pytest.Function):
        return False
    if item.get_closest_marker(MARK) is not None:
        return True
    return item.config.getoption("every_order") and is_async_test(item)


def is_async_test(item: pytest.Function) -> bool:
    """Return whether the test `item` is an `async def`, even below plain decorators."""
    test: Any = item.obj
    if hypothesis := getattr(test, "hypothesis", None):
        test = getattr(hypothesis.inner_test, "_anyio_original_func", hypothesis.inner_test)
    found = [getattr(test, "__func__", test)]
    for function in found:
        if inspect.iscoroutinefunction(function) and (
            function is found[0] or function.__name__ == item.originalname
        ):
            return True
        inner = [getattr(function, "__wrapped__", None)]
        # Without `functools.wraps`, the test is in the closure of its wrapper.
        for cell in getattr(function, "__closure__", None) or ():
            with suppress(ValueError):  # The cell is empty.
                inner.append(cell.cell_contents)
        found += [each for each in inner if type(each) is FunctionType and each not in found]
    return False
