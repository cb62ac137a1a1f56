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

from happysim import Host, Node, World, action, check
from happysim.front.web.run_page import save_page
from happysim.search.schedule import follow
from happysim.search.verdict_run import run_of
from happysim.trace.file.storage import read
from tests.front.web.test_explorer import gets_to_three
from tests.front.web.test_run_page import HOSTILE, elected, long_run
from tests.support.project import LOCK, Project
from tests.trace.explanation.test_needs import overtaken

pytestmark = pytest.mark.slow
ROOT = Path(__file__).resolve().parents[3]
# Keep the browser from making any background requests.
QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync"]
# Without these, Chromium spends CPU time on emulating a GPU and on starting processes.
CHEAP = ["--disable-gpu", "--disable-software-rasterizer", "--disable-site-isolation-trials"]
BROWSERS = ("chromium", "chromium-browser", "chrome", "google-chrome")
# Elements whose content is wider than they are, or that reach beyond the window's right edge.
CUT_OFF = """() => [...document.querySelectorAll("td, th, .row, #names span")]
    .filter((each) => each.scrollWidth > each.clientWidth + 1
        || each.getBoundingClientRect().right > innerWidth)
    .map((each) => each.textContent)"""

# The words of the state that are spread over several lines, unless they are very long.
BROKEN_WORDS = """() => {
    const texts = document.createTreeWalker(byId("world"), NodeFilter.SHOW_TEXT), found = [];
    while (texts.nextNode())
        for (const word of texts.currentNode.data.matchAll(/\\b\\w{2,40}\\b/g)) {
            const range = new Range();
            range.setStart(texts.currentNode, word.index);
            range.setEnd(texts.currentNode, word.index + word[0].length);
            const tops = new Set([...range.getClientRects()].map((each) => each.top));
            if (tops.size > 1 && !texts.currentNode.parentNode.matches(".long"))
                found.push(word[0]);
        }
    return found;
}"""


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
        if said.location["url"].rpartition("/")[2] != "look":
            complaints.append(said.text)

    tab.on("pageerror", on_error)
    tab.on("console", on_console)
    tab.set_default_timeout(20_000)
    tab.set_viewport_size({"width": 1000, "height": 600})
    yield tab
    tab.remove_listener("pageerror", on_error)
    tab.remove_listener("console", on_console)
    assert complaints == []


def test_a_page_steps_through_a_run(lock: Project, page: Any) -> None:
    said = lock.run("show", str(lock.trace()), "--html", "run.html")
    assert (said.code, said.out) == (0, "written: run.html; open it in a browser\n")
    page.goto(Path("run.html").resolve().as_uri())
    assert page.inner_text("#reason") == "violated: the store took [2, 1]"
    assert page.locator(".message").count() == 6
    page.keyboard.press("ArrowUp")
    assert page.inner_text("#step") == "6: deliver c2 -> store Write(token=2)"
    row = page.locator("table:has(th:text-is('store')) tr:has(.changed)")
    assert row.locator("th, .new, .was").all_inner_texts() == ["writes", "[2]", "[]"]
    assert page.locator("td.changed").count() == 1
    assert page.is_hidden("#lasso")
    page.check("#changing")
    assert page.is_visible("th:text-is('writes')")
    assert not page.locator("th:text-is('fenced')").is_visible()


def test_a_page_marks_the_steps_that_the_run_needs(page: Any, tmp_path: Path) -> None:
    save_page(overtaken(), tmp_path / "run.html", title="overtaken")
    page.goto((tmp_path / "run.html").as_uri())
    need = "this run needs:\n  Put from client (3) to reach store after Delete from client (2)"
    assert page.inner_text("#needs") == need
    assert page.locator(".row.needed .number").all_inner_texts() == ["2", "3"]
    shadows = "rows => rows.map(row => getComputedStyle(row).boxShadow !== 'none')"
    assert page.locator(".row").evaluate_all(shadows) == [False, False, True, True]


class Wordy(Node):
    words: tuple[str, ...] = ()

    @action(when=lambda self: not self.words)
    def speak(self, host: Host) -> None:
        self.words = (HOSTILE, "x" * 600)


def test_no_row_is_cut_off_and_values_stay_text(tmp_path: Path, page: Any) -> None:
    names = [f"node_with_a_long_name_{number}" for number in range(12)]
    world = World.of(*map(Wordy, names))
    save_page(follow(world, world.choices()[-2:]), tmp_path / "run.html", title="wordy")
    page.goto((tmp_path / "run.html").as_uri())
    for width, height in (1000, 600), (620, 300):
        page.set_viewport_size({"width": width, "height": height})
        page.evaluate("() => new Promise(requestAnimationFrame)")
        assert page.evaluate(CUT_OFF) == []
        assert page.locator("thead th").all_inner_texts() == names * 2
        assert page.evaluate(BROKEN_WORDS) == []
        assert page.inner_text(".new") == repr((HOSTILE, "x" * 600))
    assert page.title() == "wordy"


def test_a_long_run_opens_folded_and_its_faults_are_a_click_away(tmp_path: Path, page: Any) -> None:
    verdict = long_run()
    save_page(verdict, tmp_path / "run.html", title="")
    page.goto((tmp_path / "run.html").as_uri())
    steps = page.locator(".row .number")
    assert (shown := steps.count()) <= 31
    assert page.locator("tbody th").all_inner_texts()[:3] == ["has_promised", "is_late", "beats"]
    page.select_option("#jump", index=1)
    assert page.inner_text("#step") == "41, at 4.05 s: crash t"
    hidden = int(page.inner_text(".fold >> nth=0").split()[1])
    page.click(".fold >> nth=0")
    assert steps.count() == shown + hidden
    page.check("#whole")
    assert steps.count() == len(verdict.schedule) + 1
    page.uncheck("#whole")
    page.goto(f"{(tmp_path / 'run.html').as_uri()}#60")
    page.wait_for_selector(".row.chosen .number >> text=60")
    assert steps.count() == shown + 1


def test_a_changed_element_is_named_in_the_state(tmp_path: Path, page: Any) -> None:
    save_page(elected(), tmp_path / "run.html", title="elected")
    page.goto((tmp_path / "run.html").as_uri())
    assert page.inner_text(".edit") == "primary[2]: False → True"


def test_the_cycle_of_a_lasso_is_marked(tmp_path: Path, page: Any) -> None:
    save_page(run_of(check(gets_to_three)), tmp_path / "run.html", title="")
    page.goto((tmp_path / "run.html").as_uri())
    assert page.locator(".repeats .number").all_inner_texts() == ["2", "3"]
    assert page.inner_text("#lasso") == "Cycle: steps 2 to 3 repeat forever."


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


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the lock of the tutorial."""
    folder = tmp_path_factory.mktemp("served")
    (folder / "properties").mkdir()
    (folder / "properties" / "lock.py").write_text(LOCK, encoding="utf-8")
    return folder


@pytest.fixture(scope="module")
def address(served: Path) -> Iterator[str]:
    """The URL at which `happysim explore` serves that lock, until Ctrl-C."""
    pytest.importorskip("starlette", reason="the explorer needs starlette")
    pytest.importorskip("uvicorn", reason="the explorer needs uvicorn")
    if sys.platform == "win32":
        pytest.skip("SIGINT cannot be sent to one process on Windows")
    command = [sys.executable, "-m", "happysim", "explore", "properties/lock.py::unfenced"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(
        command, cwd=served, env=environment, stdout=subprocess.PIPE, text=True
    ) as server:
        assert server.stdout is not None
        found = re.search(r"http://127\.0\.0\.1:\d+/#\S+", server.stdout.readline())
        assert found is not None
        yield found[0]
        server.send_signal(signal.SIGINT)
    assert server.returncode == 0


def open_explorer(page: Any, address: str) -> None:
    """Go to the initial state. If the tab shows the explorer already, only its URL changes."""
    page.goto(address)
    page.wait_for_url(f"{address}&at=0")


def test_the_explorer_goes_to_a_violation_and_back_and_saves_the_path(
    address: str, served: Path, page: Any
) -> None:
    open_explorer(page, address)
    page.click("#choices >> text=deliver c2 -> lock Acquire()")
    page.wait_for_selector("#step >> text=1: deliver c2 -> lock Acquire()")
    page.keyboard.press("v")
    page.wait_for_selector("#verdict >> text=violated at step 7: the store took [2, 1]")
    page.keyboard.press("ArrowLeft")
    # Step 7 has this text too, and keys are ignored until step 6 is loaded.
    page.wait_for_selector("#step >> text=6: ")
    page.wait_for_selector("text=violates unfenced: the store took [2, 1]")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    page.wait_for_selector("#step >> text=7: fire lock lease")
    page.keyboard.press("s")
    page.wait_for_selector("#said >> text=saved: traces/lock/unfenced--")
    (trace,) = served.glob("traces/lock/*.trace")
    assert read(trace).schedule[6:] == ("fire lock lease",)


def test_the_url_holds_the_path(address: str, page: Any) -> None:
    first, second = "deliver c2 -> lock Acquire()", "fire lock lease"
    open_explorer(page, address)
    for number, step in enumerate((first, second), 1):
        page.click(f"#choices >> text={step}")
        page.wait_for_selector(f"#step >> text={number}: {step}")
    page.go_back()
    page.wait_for_selector(f"#step >> text=1: {first}")
    assert page.is_disabled("#on")
    page.go_forward()
    page.wait_for_selector(f"#step >> text=2: {second}")
    page.keyboard.press("ArrowLeft")
    page.wait_for_selector(f"#step >> text=1: {first}")
    link = page.url
    open_explorer(page, address)
    page.goto(link)
    page.reload()
    page.wait_for_selector(f"#step >> text=1: {first}")
    assert page.locator(".row").count() == 3


def test_a_bad_url_is_explained(address: str, page: Any) -> None:
    for rest, message in (
        ("&step=<b>fly</b>", "<b>fly</b>"),
        ("&at=x", "at=x is not a number from 0 to 0"),
        ("&start=elsewhere", "elsewhere"),
    ):
        page.goto(address + rest)
        page.wait_for_selector(f"#said >> text={message}")
        assert page.inner_text("#said").startswith("The path in this URL cannot be followed")
        assert page.inner_text("#state") == "Initial state"
    page.goto(f"{address}-stale&at=0")
    page.wait_for_selector("#said >> text=belongs to another server")
