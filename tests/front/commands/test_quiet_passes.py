"""The trace of a fixed bug passes, unless a changed scenario may hide the bug."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from happysim import check, shrink, simulated
from happysim.spec.search_size import SearchSize, Unit
from happysim.trace import bug_search, whole_scenario_search
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read
from happysim.trace.whole_scenario_search import CALLS_MAX
from properties.support.sizes import sized
from tests.support.json_output import document_of
from tests.support.project import Project
from tests.support.saved_failures import FAILURES
from tests.support.tables import slow_case

pytestmark = pytest.mark.usefixtures("short_replays")

# Its states never end, so no search is exhaustive.
SOURCE = """
from happysim import *

BUYERS = 2

@message
class Buy: ...

class Shop(Node):
    stock: int = 1
    days: int = 0

    def on_start(self, host):
        host.set_timer("day", seconds=1)

    @on.timer("day")
    def day(self, host):
        self.days += 1
        host.set_timer("day", seconds=1)

    @on(Buy)
    def sell(self, host, sender, request):
        self.stock -= 1

class Buyer(Node):
    wanted: int

    def on_start(self, host):
        for _ in range(self.wanted):
            host.send("shop", Buy())

@bounded(unknown_passes=True)
def market():
    buyers = [Buyer(f"b{number}", wanted=1) for number in range(BUYERS)]
    return World.of(Shop("shop"), *buyers, faults=Faults(drops=1))

@always(market)
def in_stock(world):
    return world["shop"].stock >= 0
"""
FIX = "self.stock -= 1", "self.stock = max(0, self.stock - 1)"
STORE = """
from happysim import Faults, Node, durable, message, on, suites

@message
class Access:
    value: str | None

class Store(Node):
    value: str | None = durable(None)

    @on(Access)
    def serve(self, host, sender, request):
        if self.name != "n1":
            return host.respond("not here")
        self.value = request.value or self.value
        # sync
        host.respond(self.value)

store = suites.linearizable_store(
    Store,
    request=lambda operation: Access(operation.value if operation.kind == "write" else None),
    no_effect=lambda response: response == "not here",
    faults=Faults(crashes=1, unsynced_loss=True),
)
"""
STRATEGIES = {
    "portfolio()": Unit.LEVELS,
    "bfs()": Unit.LEVELS,
    "dfs(), max_depth=6": Unit.STATES,
    "uniform(runs=50, steps=20)": Unit.RUNS,
    "guided(runs=200)": Unit.RUNS,
    "simulated(runs=3, until=3)": Unit.RUNS,
}


def saved(project: Project, *changes: tuple[str, str], options: tuple[str, ...] = ()) -> Path:
    project.write("shop.py", SOURCE)
    project.edit("shop.py", *changes)
    assert project.run("check", "shop.py", "--save", "traces", *options).code == 1
    (path,) = Path("traces").glob("*/*.trace")
    return path


def by(strategy: str) -> tuple[str, str]:
    return "unknown_passes=True", f"unknown_passes=True, by={strategy}"


def doubt(project: Project, path: Path) -> str:
    said = project.run("replay", str(path), "--json")
    (result,) = document_of(said.out)["results"]
    assert said.code == (3 if result["details"]["warning"] else 0), said.err
    return result["details"]["warning"] or ""


def set_size(path: Path, size: SearchSize | None) -> None:
    path.write_text(dumps(replace(read(path), search_size=size)))


@pytest.mark.slow
@pytest.mark.parametrize(
    "strategy", sized(["bfs()", "dfs(), max_depth=6", "uniform(runs=50, steps=20)"], STRATEGIES)
)
def test_a_fix_passes_quietly_with_each_strategy(project: Project, strategy: str) -> None:
    unit = STRATEGIES[strategy]
    # A simulation without a plan of faults would leave the declared drop as a doubt.
    faults = "Faults()" if strategy.startswith("simulated") else "Faults(drops=1)"
    path = saved(project, by(strategy), ("Faults(drops=1)", faults))
    size = read(path).search_size
    assert size is not None
    assert size.unit is unit
    project.edit("shop.py", FIX)
    assert doubt(project, path) == ""


@pytest.mark.slow
@pytest.mark.parametrize("name", FAILURES)
def test_a_fix_passes_quietly_with_each_kind_of_system_and_property(
    project: Project, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setattr(whole_scenario_search, "CALLS_MAX", CALLS_MAX)
    failure = FAILURES[name]
    project.write("system.py", failure.source)
    assert project.run("check", "system.py", "--save", "traces", *failure.options).code == 1
    project.edit("system.py", ("FIXED = False", "FIXED = True"))
    paths = [*Path("traces").glob("*/*.trace")]
    assert paths
    for path in paths:
        assert read(path).search_size is not None
        assert doubt(project, path) == ""


@pytest.mark.slow
def test_a_fix_passes_quietly_in_a_suite_unless_its_faults_are_gone(project: Project) -> None:
    project.write("store.py", STORE)
    path = project.trace("store.py::store.linearizable[3_nodes_given_faults]")
    project.edit("store.py", ("# sync", "host.sync()"))
    assert doubt(project, path) == ""
    project.edit("store.py", ("host.sync()", "# sync"), ("crashes=1", "crashes=0, drops=1"))
    assert "the scenario has changed (its faults" in doubt(project, path)


def test_a_fix_passes_quietly_under_a_timing(project: Project) -> None:
    path = saved(project, ("faults=Faults(drops=1)", "timing=Timing(latency=(0, 5))"))
    project.edit("shop.py", FIX)
    assert doubt(project, path) == ""


@pytest.mark.slow
@pytest.mark.parametrize("strategy", ["portfolio", "guided", "uniform", "swarm"])
def test_the_size_does_not_depend_on_the_workers(project: Project, strategy: str) -> None:
    texts = set[str]()
    for workers in "12":
        options = "--by", strategy, "--workers", workers
        path = saved(project, (">= 0", '>= 0 or world["shop"].days != 6'), options=options)
        texts.add(path.read_text())
        path.unlink()
    assert len(texts) == 1


@pytest.mark.parametrize("unit", sized([Unit.STATES], Unit))
def test_a_smaller_search_passes_as_a_sample(project: Project, unit: Unit) -> None:
    path = saved(project)
    set_size(path, SearchSize(10**7, unit))
    project.edit("shop.py", FIX)
    said = project.run("replay", str(path))
    assert said.code == 0
    assert re.search(rf"smaller .*, against 10,000,000 {unit.value}s\)", said.flat)


@pytest.mark.slow
def test_a_trace_without_a_size_passes(project: Project) -> None:
    path = saved(project)
    set_size(path, None)
    project.edit("shop.py", FIX)
    assert doubt(project, path) == ""


def test_a_replay_makes_as_many_runs_as_found_the_bug(project: Project) -> None:
    path = saved(project, by("uniform(runs=50, steps=20)"))
    set_size(path, SearchSize(45, Unit.RUNS))
    project.edit("shop.py", FIX)
    said = project.run("replay", str(path)).flat
    assert "45 runs of the scenario" in said
    assert "smaller" not in said


def test_that_larger_search_can_fail_the_trace(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bug_search, "GUIDED_WORK", 0)
    path = saved(project, by("bfs()"))
    project.edit("shop.py", (FIX[0], "self.stock = -1 if self.days == 70 else 0"))
    assert project.run("replay", str(path)).code == 0
    set_size(path, SearchSize(790, Unit.STATES))
    assert project.run("replay", str(path)).code == 1


@pytest.mark.parametrize(
    ("change", "part"),
    [
        slow_case(("drops=1", "drops=0"), "faults"),
        slow_case(("drops=1)", "drops=1), network=ordered()"), "network"),
        slow_case(("BUYERS = 2", "BUYERS = 3"), "number of nodes"),
        slow_case(("wanted=1", "wanted=2"), "function"),
        (("unknown_passes=True", "unknown_passes=True, max_depth=200"), "bounds"),
    ],
)
def test_a_changed_scenario_is_a_doubt_if_a_saved_step_is_gone(project, change, part) -> None:
    path = saved(project)
    project.edit("shop.py", change, ("range(self.wanted)", "range(self.name == 'b0')"))
    assert f"the scenario has changed (its {part}" in doubt(project, path)


def test_a_scenario_that_hides_the_bug_is_no_pass(project: Project) -> None:
    path = saved(project)
    project.edit("shop.py", ('Shop("shop")', 'Shop("shop", stock=5)'))
    assert "the scenario has changed" in doubt(project, path)


def test_renames_comments_and_new_fields_leave_the_scenario_unchanged(project: Project) -> None:
    path = saved(project)
    comment = "def market():\n", 'def market():\n    """Two buyers."""\n    # One shop.\n'
    field = "    days: int = 0\n", "    days: int = 0\n    is_open: bool = True\n"
    project.edit("shop.py", FIX, comment, field, ("buyers", "clients"), ("Shop", "Store"))
    assert doubt(project, path) == ""


@pytest.mark.slow
def test_a_run_is_saved_once_however_it_is_found(project: Project) -> None:
    path = saved(project)
    text = path.read_text()
    set_size(path, SearchSize(7, Unit.RUNS))
    assert read(path).is_as_saved
    assert saved(project) == path
    assert path.read_text() == text.replace("search: 2 levels", "search: 7 runs")


def test_shrinking_keeps_the_size(project: Project) -> None:
    path = saved(project)
    set_size(path, SearchSize(7, Unit.JOBS))
    assert project.run("shrink", str(path), "--save", "shrunk").code == 0
    (shrunk,) = Path("shrunk").glob("*/*.trace")
    assert read(shrunk).search_size == SearchSize(7, Unit.JOBS)


def test_a_simulation_that_is_shrunk_without_its_times_saves_a_readable_trace(
    project: Project,
) -> None:
    project.write("shop.py", SOURCE)
    with project.imported("shop.py") as shop:
        shrunk = shrink(check(shop.in_stock, by=simulated(runs=20, until=3, workers=1)))
        trace = loads(dumps(trace_of(shrunk)))
    assert (trace.is_timed, trace.course) == (False, None)
    assert trace.search_size == shrunk.search_size


def test_a_job_of_a_long_check_saves_its_number(project: Project) -> None:
    path = saved(project, by("uniform(runs=50, steps=20)"), options=("--job", "3", "--seed", "1"))
    assert read(path).search_size == SearchSize(3, Unit.JOBS)


def test_update_takes_a_folder_and_goes_on_after_a_damaged_trace(project: Project) -> None:
    path = saved(project)
    set_size(path, None)
    damaged = project.write("traces/a/conflict.trace", f"<<<<<<< HEAD\n{path.read_text()}")
    project.edit("shop.py", FIX)
    said = project.run("shrink", "--update", "traces")
    assert (said.code, "merge conflict" in said.flat) == (2, True)
    assert said.flat.endswith("1 of 2 traces updated; 1 error")
    damaged.unlink()
    assert project.run("replay", "traces").code == 0
    assert project.run("shrink", "--update", "traces").flat.endswith("0 of 1 trace updated")
    project.edit("shop.py", FIX[::-1])
    assert project.run("replay", "traces").code == 1


def test_update_leaves_the_traces_of_a_folder_that_fail_as_recorded(project: Project) -> None:
    saved(project)
    before = project.files()
    assert project.run("shrink", "--update", "traces").code == 0
    assert project.files() == before


@pytest.mark.slow
def test_every_python_writes_the_same_digests_of_a_scenario(project: Project) -> None:
    # Saved traces have them, so a change would make each of those warn.
    digests = "network 7108, nodes c358, faults eed6, scripts de75, bounds aead, code 3c2a"
    assert f"\nsetup: {digests}, settings 72e9, check e8ac\n" in saved(project).read_text()
