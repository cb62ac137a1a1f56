"""A pytest plugin for `corpus.py`: picks the sample of a suite, and records each test's result."""

from __future__ import annotations

import faulthandler
import hashlib
import inspect
import ipaddress
import json
import os
import sys
import time
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from benchmarks.implementations.corpus_packages import LEFT_OUT_MARKS, LEFT_OUT_PARAMETERS

TESTS_PER_PACKAGE = 40
# A test that takes longer ends the process, and counts as a crash.
SECONDS_MAX = 150
_STDERR = os.dup(2)
_reports: list[pytest.TestReport] = []


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--corpus-sample", help="write the ids of the sample to this file")
    parser.addoption("--corpus-only", help="run the tests whose ids this file has")
    parser.addoption("--corpus-results", help="append a line for each test to this file")


def pytest_configure(config: pytest.Config) -> None:
    # Under the checker a test has no real network.
    if not config.getoption("every_order", False):
        sys.addaudithook(_stay_on_this_machine)


def _stay_on_this_machine(event: str, args: tuple[Any, ...]) -> None:
    """Fail a test that addresses another host, before anything is sent."""
    if event in ("socket.connect", "socket.sendto") and isinstance(args[1], tuple):
        host = args[1][0]
    elif event in ("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"):
        host = args[0]
    elif event == "socket.getnameinfo":
        host = args[0][0]
    else:
        return
    host = host.decode() if isinstance(host, bytes) else host
    try:
        address = ipaddress.ip_address(host)
        is_local = address.is_loopback or address.is_unspecified
    except ValueError:
        is_local = host in (None, "", "localhost")
    if not is_local:
        raise RuntimeError(f"the corpus stays on this machine, and {host!r} is another")


def _is_decorated_async(item: pytest.Item) -> bool:
    """Read the source, so that the sample does not depend on which tests happysim recognizes."""
    if not isinstance(item, pytest.Function):
        return False
    home = sys.modules[item.cls.__module__] if item.cls else item.module
    return f"async def {item.originalname}(" in inspect.getsource(home)


def _is_candidate(item: pytest.Item) -> bool:
    test = getattr(item, "obj", None)
    test = test.hypothesis.inner_test if hasattr(test, "hypothesis") else test
    parameters = item.name.partition("[")[2].lower()
    return (
        (inspect.iscoroutinefunction(test) or _is_decorated_async(item))
        and LEFT_OUT_MARKS.isdisjoint(mark.name for mark in item.iter_markers())
        and not any(word in parameters for word in LEFT_OUT_PARAMETERS)
    )


def sample_of(ids: list[str]) -> list[str]:
    """Return the ids with the lowest SHA-256: of test functions, and then of each one's cases."""

    def rank(text: str) -> bytes:
        return hashlib.sha256(text.encode()).digest()

    cases: dict[str, str] = {}
    for each in sorted(ids, key=rank):
        cases.setdefault(each.partition("[")[0], each)
    return sorted(cases[name] for name in sorted(cases, key=rank)[:TESTS_PER_PACKAGE])


@pytest.hookimpl(wrapper=True)
def pytest_collection_finish(session: pytest.Session) -> Generator[None, None, None]:
    yield  # anyio's plugin adds tests here.
    if path := session.config.getoption("corpus_sample"):
        ids = [item.nodeid for item in session.items if _is_candidate(item)]
        Path(path).write_text(json.dumps(sample_of(ids)))
    if path := session.config.getoption("corpus_only"):
        wanted = set(json.loads(Path(path).read_text()))
        session.items[:] = [item for item in session.items if item.nodeid in wanted]


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _reports.append(report)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    path = Path(item.config.getoption("corpus_results"))
    _append(path, {"id": item.nodeid, "outcome": "crash", "why": "", "cpu": 0})
    _reports.clear()
    faulthandler.dump_traceback_later(SECONDS_MAX, exit=True, file=_STDERR)
    began = time.process_time()
    result = yield
    cpu = time.process_time() - began
    faulthandler.cancel_dump_traceback_later()
    outcome, why = _outcome(dict(item.user_properties))
    _append(path, {"id": item.nodeid, "outcome": outcome, "why": why, "cpu": cpu})
    return result


def _outcome(said: dict[str, Any]) -> tuple[str, str]:
    kind, why = said.get("every_order"), said.get("every_order_reason", "")
    if failed := [each for each in _reports if each.failed]:
        return "fail", failed[0].longreprtext
    if kind != "unsupported" and (skipped := [each for each in _reports if each.skipped]):
        return "skip", skipped[0].longreprtext
    return kind or "pass", why


def _append(path: Path, result: dict[str, Any]) -> None:
    with path.open("a") as file:
        print(json.dumps(result), file=file)
