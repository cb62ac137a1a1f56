"""A real browser steps through the page of a run, and through a scenario in the explorer."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.project import Project

ROOT = Path(__file__).resolve().parents[3]
# Nothing is fetched, and nobody is told that a browser has started.
QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync"]


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    program = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "chrome"))), "")
    if not program:
        pytest.skip("no browser: install Chromium, so that it is on the PATH")
    reason = "a browser is driven by playwright, which is not installed"
    playwright = pytest.importorskip("playwright.sync_api", reason=reason)
    with playwright.sync_playwright() as driver:
        started = driver.chromium.launch(executable_path=program, args=QUIET)
        yield started
        started.close()


@pytest.fixture
def page(browser: Any) -> Iterator[Any]:
    """An empty page; what it complains of fails the test."""
    opened = browser.new_page()
    complaints: list[str] = []
    opened.on("pageerror", lambda error: complaints.append(str(error)))
    opened.on("console", lambda said: complaints.append(said.text))
    opened.set_default_timeout(20_000)
    yield opened
    opened.close()
    assert complaints == []


def test_a_page_steps_through_a_run(lock: Project, page: Any) -> None:
    said = lock.run("show", str(lock.trace()), "--html", "run.html")
    assert (said.code, said.out) == (0, "written: run.html; open it in a browser\n")
    page.goto(Path("run.html").resolve().as_uri())
    assert page.inner_text("#reason") == "broken: the store took [2, 1]"
    assert page.locator(".message").count() == 6
    page.keyboard.press("ArrowUp")
    assert page.inner_text("#step") == "6: deliver c2 -> store Write(token=2)"
    assert page.inner_text(".new") == "store.writes = [2]"
    assert page.inner_text(".was").endswith("[]")


def test_a_page_shows_what_is_wrong_in_a_history(project: Project, page: Any) -> None:
    rows = "a,write,1,1,2,\na,write,2,3,4,\nb,read,,5,6,1\n"
    project.write("calls.csv", f"client,op,value,start,end,result\n{rows}")
    assert project.run("history", "check", "calls.csv", "--html", "calls.html").code == 1
    page.goto(Path("calls.html").resolve().as_uri())
    assert page.inner_text("#verdict") == "not linearizable: 3 calls in 2 lanes"
    page.click("li.wrong")
    assert page.inner_text("#chosen") == "b: read → 1, line 4, 5 to 6"
    page.keyboard.press("0")
    page.click("#scale")
    assert page.inner_text("#scale") == "as time passed"


@pytest.fixture
def address(lock: Project) -> Iterator[str]:
    """Where `happysim explore` serves the lock of the tutorial, until Ctrl-C."""
    pytest.importorskip("starlette", reason="the explorer needs starlette")
    pytest.importorskip("uvicorn", reason="the explorer needs uvicorn")
    command = [sys.executable, "-m", "happysim", "explore", "properties/lock.py::unfenced"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        found = re.search(r"http://127\.0\.0\.1:\d+/#\S+", server.stdout.readline())
        assert found is not None
        yield found[0]
        server.send_signal(signal.SIGINT)
    assert server.returncode == 0


def test_the_explorer_goes_to_a_violation_and_back_and_keeps_the_path(
    address: str, lock: Project, page: Any
) -> None:
    page.goto(address)
    page.click("text=deliver c2 -> lock Acquire()")
    page.wait_for_selector("#step >> text=1: deliver c2 -> lock Acquire()")
    page.keyboard.press("v")
    page.wait_for_selector("#verdict >> text=broken at step 7: the store took [2, 1]")
    page.keyboard.press("ArrowLeft")
    page.wait_for_selector("text=breaks unfenced: the store took [2, 1]")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    page.wait_for_selector("#step >> text=7: fire lock lease")
    page.keyboard.press("s")
    page.wait_for_selector("#said >> text=saved: traces/lock/unfenced--")
    (trace,) = lock.root.glob("traces/lock/*.trace")
    assert lock.run("replay", str(trace)).code == 0
