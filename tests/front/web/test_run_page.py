"""The HTML page of a run holds the whole run, and only as data."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest

from happysim import Host, Node, World, action, message, on, program
from happysim.front.web.run_page import page, page_data
from happysim.search.schedule import Run, follow
from tests.support.project import Project

# This would end the script and start another if it were parsed as HTML.
HOSTILE = "</script><script>document.title = 'mine'</script><!--"


@message
class Said:
    text: str


class Speaker(Node):
    def on_start(self, host: Host) -> None:
        host.send("hearer", Said(HOSTILE))


class Hearer(Node):
    heard: str = ""

    @on(Said)
    def hear(self, host: Host, sender: str, said: Said) -> None:
        self.heard = said.text


class Drawer(Node):
    drawn: int = 0

    def on_start(self, host: Host) -> None:
        self.drawn = host.choose([1, 2])


@pytest.fixture
def run() -> Run:
    world = World.of(Speaker("speaker"), Hearer("hearer"))
    (choice,) = world.choices()
    return follow(world, [choice])


def data_of(written: str) -> Any:
    """Return the data that the page `written` passes to its script."""
    (line,) = re.findall(r"(?m)^const run = (.*);$", written)
    return json.loads(line)


def test_a_page_holds_every_world_of_the_run(run: Run) -> None:
    data = data_of(page(run, title="one word"))
    worlds = [[data["lines"][line] for line in world] for world in data["worlds"]]
    assert worlds == [[*world.lines()[:-1], "faults left: none"] for world in run.worlds]
    assert [step["choice"] for step in data["steps"]] == [str(run.schedule[0])]


def test_each_value_is_listed_under_its_node_and_field(run: Run) -> None:
    data = data_of(page(run, title=""))
    cells = [data["cells"][line] for line in data["worlds"][-1]]
    assert ["hearer", "heard", repr(HOSTILE)] in cells
    assert [None, "faults left", "none"] in cells
    assert data["classes"] == [["speaker", "Speaker"], ["hearer", "Hearer"]]


async def idle() -> None:
    pass


def test_each_of_several_programs_has_its_own_column() -> None:
    world = World.of(program("ann", idle), program("bob-2", idle))
    data = data_of(page(follow(world, world.choices()[:1]), title=""))
    assert data["columns"] == ["ann", "bob-2"]
    assert {"ann", "bob-2"} <= {node for node, field, _ in data["cells"] if field == "tasks"}


def test_a_page_says_what_a_handler_chose() -> None:
    drawing = World.of(Drawer("d"))
    data = data_of(page(follow(drawing, ["start d choosing 2"]), title=""))
    assert (data["steps"][0]["event"], data["steps"][0]["chose"]) == ("start", "choosing 2")


def test_texts_of_a_run_are_data_and_never_markup(run: Run) -> None:
    written = page(run, title=HOSTILE)
    assert data_of(written)["title"] == HOSTILE
    assert written.lower().count("<script") == written.lower().count("</script") == 1


def test_an_unwritable_page_is_reported(lock: Project) -> None:
    said = lock.run("show", str(lock.trace()), "--html", "nowhere/run.html")
    assert said.code == 2
    assert "nowhere/run.html cannot be written: No such file or directory" in said.err


class Cluster(Node):
    primary: list[bool] = [False] * 9

    @action
    def elect(self, host: Host) -> None:
        self.primary[2] = True


def elected() -> Run:
    return follow(World.of(Cluster("c")), ["act c elect"])


def test_a_page_names_the_element_that_has_changed() -> None:
    (step,) = page_data(elected(), "", "broken")["steps"]
    assert step["notes"] == "primary[2]: False → True"
    assert step["edits"] == [("c", "primary", step["notes"])]
