"""The HTML page of a run holds the whole run, and only as data."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest

from happysim import (
    Crash,
    Host,
    Node,
    World,
    action,
    always,
    at,
    check,
    durable,
    message,
    on,
    program,
    show,
    simulated,
)
from happysim.front.web.run_page import page, page_data
from happysim.invariants import single_leader_per_term
from happysim.sans_io import connect
from happysim.search.schedule import Run, follow
from happysim.worlds.world_lines import Fact
from tests.support.project import Project
from tests.trace.render.test_cluster_steps import voters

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
    worlds = [[str(Fact(*data["cells"][at])) for at in world] for world in data["worlds"]]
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
    assert "nowhere/run.html cannot be written: there is no folder" in said.err


class Cluster(Node):
    primary: list[bool] = [False] * 9

    @action
    def elect(self, host: Host) -> None:
        self.primary[2] = True


def elected() -> Run:
    return follow(World.of(Cluster("c")), ["act c elect"])


class Ticker(Node):
    """Beats ten times a second. A restart makes it forget its promise."""

    beats: int = 0
    has_promised: bool = True
    was_started: bool = durable(False)
    is_late: bool = False

    def on_start(self, host: Host) -> None:
        self.has_promised, self.was_started = not self.was_started, True
        host.set_timer("beat", seconds=0.1)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        self.beats += 1
        self.is_late = host.now_seconds > 9.9
        host.set_timer("beat", seconds=0.1)


def ticking() -> World:
    return World.of(Ticker("t"))


@always(ticking)
def keeps_its_promise(world: World) -> bool:
    return bool(not world["t"].is_up or world["t"].has_promised or not world["t"].is_late)


def long_run() -> Any:
    """Return a counterexample of about 100 beats, with a crash in its middle."""
    plan = simulated(until=11, runs=1, faults=[at(4.05, Crash("t"), lasting=0.1)])
    return check(keeps_its_promise, by=plan)


def test_the_page_of_a_long_run_folds_the_steps_that_the_terminal_leaves_out() -> None:
    verdict = long_run()
    data = data_of(page(verdict, title=""))
    folded = {n for first, last, _ in data["report"]["folds"] for n in range(first, last + 1)}
    rows = re.findall(r"(?m)^[x*! ] +(\d+) ", show(verdict, width=120).replace("×", "x"))  # noqa: RUF001
    assert {*range(len(data["steps"]) + 1)} - folded == {*map(int, rows)}
    assert len(folded) > 60
    faults = [number for number, step in enumerate(data["steps"], 1) if step["fault"]]
    assert (faults, folded & {*faults}) == ([41, 42], set())
    assert data["steps"][40]["time"] == 4.05
    assert data["report"]["fields"] == ["has_promised", "is_late"]


def test_a_connected_object_has_a_cell_for_each_attribute() -> None:
    class Voter:
        def __init__(self, name: str, peers: Any, send: Any) -> None:
            self.term, self.votes = 0, [name]

        def tick(self) -> None:
            self.term += 1

        def receive(self, sender: str, message: Any) -> None: ...

    world = World.of(connect(Voter, receive="receive", timeouts=["tick"])("a"))
    data = page_data(follow(world, ["fire a tick"]), "", "broken")
    cells = {data["cells"][at] for at in data["worlds"][-1]}
    assert {("a", "impl.term", "1"), ("a", "impl.votes", "['a']")} <= cells


@pytest.mark.slow
def test_the_values_that_a_property_reads_are_the_fields_of_programs() -> None:
    prop = single_leader_per_term(voters, term="app.term", leads="app.leads")
    data = data_of(page(check(prop, by=simulated(until=8, runs=1)), title=""))
    assert data["read"] == ["app.leads", "app.term"]
    assert ["b", "app.leads", "True"] in [data["cells"][at] for at in data["worlds"][-1]]
    assert "vote() to a times out" in data["steps"][-1]["event"]


def test_a_page_names_the_element_that_has_changed() -> None:
    (step,) = page_data(elected(), "", "broken")["steps"]
    assert step["notes"] == "primary[2]: False → True"
    assert step["edits"] == [("c", "primary", step["notes"])]
