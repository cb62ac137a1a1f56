"""Lets keys reuse earlier work, until a fixture or a test function may have patched."""

from __future__ import annotations

from collections.abc import Generator

import pytest

from happysim.search.search_key import SearchKey
from happysim.search.search_key.installed import SHARED_SCANS
from happysim.spec.property import Property

_KEYS: dict[Property, SearchKey] = {}


def share_key(prop: Property, key: SearchKey) -> None:
    """Offer the `key` of the search for `prop` to its traces."""
    if SHARED_SCANS.is_on:
        _KEYS[prop] = key


def shared_key(prop: Property) -> SearchKey | None:
    """Return the key of the search for `prop`, if only properties and traces have run since."""
    return _KEYS.get(prop)


def _clear() -> None:
    SHARED_SCANS.clear()
    _KEYS.clear()


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup() -> None:
    """Scan again after a fixture has begun."""
    _clear()


def pytest_fixture_post_finalizer() -> None:
    """Scan again after a fixture has ended."""
    _clear()


def pytest_unconfigure() -> None:
    """Leave nothing to another session in this process."""
    _clear()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, object]:
    """Share scans among properties and traces. Any other test may patch at any time."""
    SHARED_SCANS.is_on = type(item).__name__ in ("PropertyItem", "TraceItem")
    if not SHARED_SCANS.is_on:
        _clear()
    try:
        return (yield)
    finally:
        SHARED_SCANS.is_on = False
