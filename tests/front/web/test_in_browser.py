"""A real browser steps through the page of a run, and through a scenario in the explorer."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import Host, Node, World, action, check
from happysim.front.web.run_page import save_page
from happysim.search.schedule import follow
from happysim.search.verdict_run import run_of
from tests.front.web.browser import NAMES, TOWN, check_focus_after_unfolding
from tests.front.web.test_explorer import gets_to_three
from tests.front.web.test_run_page import HOSTILE, elected, long_run
from tests.support.project import Project
from tests.trace.explanation.test_needs import overtaken

pytestmark = pytest.mark.slow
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
        assert page.locator("thead th").all_inner_texts() == [names[-1], *names]
        assert page.evaluate(BROKEN_WORDS) == []
        assert page.inner_text(".new") == repr((HOSTILE, "x" * 600))
    assert page.title() == "wordy"


def test_a_long_run_opens_folded_and_its_faults_are_a_click_away(tmp_path: Path, page: Any) -> None:
    verdict = long_run()
    save_page(verdict, tmp_path / "run.html", title="")
    page.goto((tmp_path / "run.html").as_uri())
    steps = page.locator(".row .number")
    assert (shown := steps.count()) <= 31
    assert page.locator("tbody th").all_inner_texts()[:3] == ["beats", "is_late", "has_promised"]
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


def test_the_focus_stays_on_a_fold_that_is_opened(tmp_path: Path, page: Any) -> None:
    save_page(long_run(), tmp_path / "run.html", title="")
    page.goto((tmp_path / "run.html").as_uri())
    check_focus_after_unfolding(page)


def test_letters_stay_letters_in_a_page(project: Project, page: Any) -> None:
    project.write("town.py", TOWN)
    assert project.run("check", "town.py", "--save", "traces").code == 1
    (trace,) = project.root.glob("traces/*/*.trace")
    assert project.run("show", str(trace), "--html", "run.html").code == 0
    page.goto(Path("run.html").resolve().as_uri())
    assert page.inner_text(".new") == "'Москва'"
    assert page.locator("#names span").all_inner_texts() == NAMES
    assert "\\u" not in page.inner_text("body")
    assert page.evaluate(CUT_OFF) == []
