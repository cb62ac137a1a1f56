"""A real browser steps through a scenario in the explorer, and saves traces that are tests."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from happysim.trace.file.storage import read
from tests.front.web.browser import NAMES, TOWN, check_focus_after_unfolding
from tests.support.project import LOCK, Project

pytestmark = pytest.mark.slow
ROOT = Path(__file__).resolve().parents[3]
DIAL = """
from happysim import Node, World, action, always

class Dial(Node):
    n: int = 0

    @action(when=lambda self: self.n < 10)
    def turn(self, host):
        self.n += 1

def dial():
    return World.of(Dial("d"))

@always(dial)
def is_not_negative(world):
    return world["d"].n >= 0

@always(dial)
def is_never_eight(world):
    return world["d"].n != 8 or "it is eight"
"""


@contextmanager
def explorer(folder: Path, target: str) -> Iterator[str]:
    """Run `happysim explore` in `folder`, yield its URL, and end it with Ctrl-C."""
    pytest.importorskip("starlette", reason="the explorer needs starlette")
    pytest.importorskip("uvicorn", reason="the explorer needs uvicorn")
    if sys.platform == "win32":
        pytest.skip("SIGINT cannot be sent to one process on Windows")
    command = [sys.executable, "-m", "happysim", "explore", target]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True
    ) as server:
        try:
            found = re.search(r"http://127\.0\.0\.1:\d+/#\S+", server.stdout.readline())
            assert found is not None
            yield found[0]
        finally:
            server.send_signal(signal.SIGINT)
    assert server.returncode == 0


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the lock of the tutorial."""
    folder = tmp_path_factory.mktemp("served")
    (folder / "properties").mkdir()
    (folder / "properties" / "lock.py").write_text(LOCK, encoding="utf-8")
    return folder


@pytest.fixture(scope="module")
def address(served: Path) -> Iterator[str]:
    """The URL at which `happysim explore` serves that lock."""
    with explorer(served, "properties/lock.py::unfenced") as url:
        yield url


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
    page.go_back()
    page.wait_for_selector("#verdict >> text=violated at step 7")
    page.keyboard.press("s")
    page.wait_for_selector("#said >> text=saved: traces/lock/unfenced--")
    (trace,) = served.glob("traces/lock/*.trace")
    assert read(trace).schedule[6:] == ("deliver c2 -> store Write(token=1)",)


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


@pytest.fixture
def dial(project: Project, page: Any) -> Iterator[Any]:
    """The page, on the initial state of `DIAL`."""
    project.write("dial.py", DIAL)
    with explorer(project.root, "dial.py::dial") as url:
        open_explorer(page, url)
        yield page


def turn(page: Any, times: int) -> None:
    for number in range(1, times + 1):
        page.click("#choices >> text=act d turn")
        page.wait_for_selector(f"#state >> text=State after step {number}")


def save(page: Any) -> str:
    """Save the path, and return what the page says."""
    page.click("#keep")
    page.wait_for_selector("#said >> text=saved: ")
    return page.inner_text("#said")


def check_fails_as_recorded(project: Project, name: str, steps: int) -> None:
    (trace,) = project.root.glob("traces/*/*.trace")
    assert (read(trace).prop.partition(":")[2], len(read(trace).steps)) == (name, steps)
    said = project.run("replay", "traces", "--json")
    (result,) = json.loads(said.out)["results"]
    assert (said.code, result["details"]["as_recorded"]) == (1, True)


def test_the_violated_invariant_is_named_and_saved_although_another_is_selected(
    project: Project, dial: Any
) -> None:
    turn(dial, 8)
    assert dial.input_value("#property") == "is_not_negative"
    assert dial.inner_text("#verdict") == "is_never_eight: violated at step 8: it is eight"
    save(dial)
    check_fails_as_recorded(project, "is_never_eight", 8)


@pytest.mark.parametrize("selected", [4, 0])
def test_the_violation_is_saved_although_an_earlier_step_is_selected(
    project: Project, dial: Any, selected: int
) -> None:
    turn(dial, 8)
    dial.select_option("#property", "is_never_eight")
    dial.click(f".row:has(.number:text-is('{selected}'))")
    dial.wait_for_selector(f".chosen .number:text-is('{selected}')")
    assert save(dial).startswith("is_never_eight, up to step 8, where it is violated\n")
    check_fails_as_recorded(project, "is_never_eight", 8)


def test_a_step_past_the_violation_is_left_out(project: Project, dial: Any) -> None:
    turn(dial, 9)
    dial.select_option("#property", "is_never_eight")
    assert "without the 1 step after that" in save(dial)
    check_fails_as_recorded(project, "is_never_eight", 8)


@pytest.mark.parametrize("steps", [0, 2])
def test_a_path_without_a_violation_is_not_saved(project: Project, dial: Any, steps: int) -> None:
    turn(dial, steps)
    assert save(dial).startswith("not saved: this path violates no property")
    assert not (project.root / "traces").exists()


def test_an_edited_file_asks_for_a_restart_and_nothing_is_saved(
    project: Project, dial: Any
) -> None:
    turn(dial, 8)
    assert dial.is_hidden("#outdated")
    project.write("dial.py", DIAL.replace("self.n += 1", "self.n += 3"))
    dial.reload()
    advice = "dial.py has changed, but this page still runs the old code; "
    advice += "restart `happysim explore`"
    assert dial.wait_for_selector("#outdated").inner_text() == advice
    assert save(dial) == f"not saved: {advice}"
    assert not (project.root / "traces").exists()
    dial.click("#find")
    dial.wait_for_selector("#said >> text=not searched: dial.py has changed")


def test_a_file_with_one_scenario_opens_without_a_name(project: Project, page: Any) -> None:
    project.write("dial.py", DIAL)
    with explorer(project.root, "dial.py") as url:
        open_explorer(page, url)
        names = page.locator("#property option").all_inner_texts()
        assert names == ["is_not_negative", "is_never_eight", "no_handler_raises"]


def test_every_name_of_a_node_can_be_stepped_through_and_saved(project: Project, page: Any) -> None:
    project.write("town.py", TOWN)
    with explorer(project.root, "town.py::town") as url:
        open_explorer(page, url)
        for number, name in enumerate(NAMES, 1):
            assert f"choosing {name!r}" in page.inner_text("#choices")
            assert "\\u" not in page.inner_text("body")
            page.locator("#choices button").filter(has_not_text="'nobody'").click()
            page.wait_for_selector(f"#state >> text=State after step {number}")
            assert page.inner_text("table:has(.new) thead th") == name
            assert page.inner_text(".new") == repr(name)
        page.reload()
        page.wait_for_selector(f"#verdict >> text=violated at step {len(NAMES)}")
        assert page.locator("#names span").all_inner_texts() == NAMES
        assert "\\u" not in page.inner_text("body")
        save(page)
    check_fails_as_recorded(project, "the_last_is_modest", len(NAMES))


@pytest.fixture(scope="module")
def longest_raft_trace() -> Iterator[str]:
    """The URL at which the explorer shows the longest trace of Raft."""
    longest = max(ROOT.glob("traces/raft/*.trace"), key=lambda path: len(read(path).steps))
    with explorer(ROOT, str(longest)) as url:
        yield url


def test_the_last_change_of_a_long_trace_is_on_top_and_has_room(
    longest_raft_trace: str, page: Any
) -> None:
    page.set_viewport_size({"width": 1280, "height": 720})
    page.goto(longest_raft_trace)
    page.wait_for_selector("td.changed")
    assert page.locator("#world td .value").first.get_attribute("class") == "value new"
    pane = page.locator("aside").bounding_box()
    for cell in page.locator("td.changed").all():
        box = cell.bounding_box()
        assert box["width"] > pane["width"] / 2
        assert box["y"] + box["height"] <= 720


def test_the_focus_stays_on_a_fold_that_is_opened(longest_raft_trace: str, page: Any) -> None:
    page.goto("about:blank")
    page.goto(longest_raft_trace)
    check_focus_after_unfolding(page)
