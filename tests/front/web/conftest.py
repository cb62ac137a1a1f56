"""A real browser for the tests of the pages."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from typing import Any

import pytest

# Keep the browser from making any background requests.
QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync"]
# Without these, Chromium spends CPU time on emulating a GPU and on starting processes.
CHEAP = ["--disable-gpu", "--disable-software-rasterizer", "--disable-site-isolation-trials"]
BROWSERS = ("chromium", "chromium-browser", "chrome", "google-chrome")


@pytest.fixture(scope="module")
def tab() -> Iterator[Any]:
    """One tab for all tests, because each new one costs about a second of CPU time."""
    program = next(filter(None, map(shutil.which, BROWSERS)), "")
    if not program:
        pytest.skip("no browser: install Chromium, so that it is on the PATH")
    reason = "a browser is driven by playwright, which is not installed"
    playwright = pytest.importorskip("playwright.sync_api", reason=reason)
    with playwright.sync_playwright() as driver:
        started = driver.chromium.launch(executable_path=program, args=[*QUIET, *CHEAP])
        yield started.new_page()
        started.close()


@pytest.fixture
def page(tab: Any) -> Iterator[Any]:
    """The tab. An exception or a console message in it fails the test."""
    complaints: list[str] = []

    def on_error(error: Any) -> None:
        complaints.append(str(error))

    def on_console(said: Any) -> None:
        # Chromium logs each error response. The page displays those, and tests check its text.
        if said.location["url"].rpartition("/")[2] not in ("look", "find", "keep"):
            complaints.append(said.text)

    tab.on("pageerror", on_error)
    tab.on("console", on_console)
    tab.set_default_timeout(20_000)
    tab.set_viewport_size({"width": 1000, "height": 600})
    yield tab
    tab.remove_listener("pageerror", on_error)
    tab.remove_listener("console", on_console)
    assert complaints == []
