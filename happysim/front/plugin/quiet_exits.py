"""A hook that keeps the import of a test module from ending the session with exit code 0."""

from __future__ import annotations

from collections.abc import Generator

import pytest

from happysim.errors import ProtocolError
from happysim.front.discovery.source_files import mentions_happysim
from happysim.sandbox.intercept import guarding_exits


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """Turn such an exit into an error of the module, if it uses happysim."""
    if not (isinstance(collector, pytest.Module) and mentions_happysim(collector.path)):
        return (yield)
    try:
        with guarding_exits():
            return (yield)
    except ProtocolError as error:
        return pytest.CollectReport(collector.nodeid, "failed", str(error), [])
