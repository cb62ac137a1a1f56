"""Saved traces under pytest fail while their bug is there, also after a refactoring."""

from __future__ import annotations

import textwrap
from pathlib import Path
from typing import Any

import pytest

from happysim.trace import bug_search
from properties.support.sizes import sized
from tests.front.plugin.conftest import Runner
from tests.support.project import Project
from tests.support.saved_failures import FAILURES
from tests.support.staged_commit import FIX, OTHER_SCENARIO, SCHEDULE, saved_trace

CHECK = "properties", "--happysim-save", "traces"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "refactoring"),
    [
        ("double booking", "change a sleep"),
        *sized([], [("beside a node", "rename")]),
        ("paid twice, timed", "add a field"),
        ("no retry", "add a hop"),
    ],
)
def test_the_trace_and_the_last_failure_find_a_refactored_bug_without_a_new_search(
    project: Project,
    run: Runner,
    searches: list[Any],
    name: str,
    refactoring: str,
    request: pytest.FixtureRequest,
) -> None:
    project.write("properties/system.py", FAILURES[name].source)
    run(*CHECK).assert_outcomes(failed=1)
    project.edit("properties/system.py", *FAILURES[name].refactorings[refactoring])
    result = run("traces")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*on a schedule near the saved one*", "replay: happysim replay *"])
    run(*CHECK).assert_outcomes(failed=1)
    assert len(searches) == 1
    project.edit("properties/system.py", ("FIXED = False", "FIXED = True"))
    request.getfixturevalue("short_replays")
    result = run("traces", "-rP")
    assert result.ret == 0
    result.stdout.fnmatch_lines(["the schedule was *; searched * near it*exhaustive*"])


@pytest.mark.slow
def test_traces_of_one_property_share_the_search_of_its_scenario(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
) -> None:
    made, search = [], bug_search.search_worlds

    def counted(*arguments: Any) -> Any:
        made.append(arguments)
        return search(*arguments)

    monkeypatch.setattr(bug_search, "search_worlds", counted)
    project.write("properties/system.py", FAILURES["paid twice"].source)
    run(*CHECK).assert_outcomes(failed=1)
    (path,) = Path("traces").glob("*/*.trace")
    project.write("traces/copy.trace", path.read_text())
    project.edit("properties/system.py", ("FIXED = False", "FIXED = True"))
    run("traces").assert_outcomes(passed=2)
    assert len(made) == 1


@pytest.mark.slow
def test_a_timed_trace_is_saved_under_the_property_that_broke(
    project: Project, run: Runner
) -> None:
    source = FAILURES["paid twice, timed"].source
    project.write("properties/system.py", f"{source}\nagain = correct.over(system)\n")
    run(*CHECK, "-k", "again").assert_outcomes(failed=1, deselected=1)
    (path,) = Path("traces").glob("*/again--*.trace")
    assert "property: properties.system:again\n" in path.read_text()


# -- cheap passes, warnings and collection ---------------------------------------------------------

STORE = "properties/store.py"
BOUNDED = (
    "def cluster",
    "from happysim import bounded\n@bounded(max_worlds=50, unknown_passes=True)\ndef cluster",
)


@pytest.fixture
def explored(monkeypatch: pytest.MonkeyPatch, short_replays: None) -> list[list[str]]:
    """The names of the properties in each search that replays make of a whole scenario."""
    made, search = [], bug_search.search_worlds

    def counted(properties: Any, *rest: Any) -> Any:
        made.append(sorted(each.name for each in properties))
        return search(properties, *rest)

    monkeypatch.setattr(bug_search, "search_worlds", counted)
    return made


@pytest.mark.slow
def test_traces_of_one_scenario_share_one_search_and_one_budget(
    project: Project, run: Runner, explored: list[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    path = saved_trace(project, STORE)
    for number in range(9):
        text = path.read_text().replace(":nothing_is_lost", ":again")
        project.write(
            f"traces/{number}.trace",
            text.replace(SCHEDULE[0], f"{SCHEDULE[0]} @ ?\n" * number + SCHEDULE[0]),
        )
    project.edit(STORE, FIX)
    project.write(STORE, Path(STORE).read_text() + "again = nothing_is_lost.over(cluster)\n")
    # The work that a search is given includes what it has spent already.
    work, search = {}, bug_search.PlanSearch.run
    monkeypatch.setattr(bug_search.PlanSearch, "run", lambda *a: work.update([a]) or search(*a))
    run("traces").assert_outcomes(passed=10)
    assert explored == [["again", "nothing_is_lost"]]
    assert sum(work.values()) == 1.5 * bug_search.PLAN_WORK


@pytest.mark.slow
@pytest.mark.usefixtures("short_replays")
def test_a_violation_in_the_shared_search_fails_only_the_traces_of_its_property(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = saved_trace(project, STORE)
    project.write("traces/other.trace", path.read_text().replace(":nothing_is_lost", ":short"))
    short = "@always(cluster)\ndef short(world):\n    return world['c'].epoch < 2\n"
    project.edit(STORE, FIX, ("@always(cluster)\n", f"{short}@always(cluster)\n"))
    for search in (bug_search.PlanSearch, bug_search.NearbySearch):
        monkeypatch.setattr(search, "run", lambda *_: None)
    monkeypatch.setattr(bug_search.PlanSearch, "_tail", lambda _, at, __: at)
    result = run("traces")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["short is violated in 2 steps, * by searching the scenario"])


@pytest.mark.slow
@pytest.mark.parametrize("has_fixture", [False, True])
def test_a_trace_uses_the_search_of_its_property_unless_a_fixture_may_have_patched_it(
    project: Project, run: Runner, explored: list[Any], has_fixture: bool
) -> None:
    saved_trace(project, STORE)
    project.edit(STORE, FIX, BOUNDED)
    fixture = "import pytest\n@pytest.fixture(autouse=True)\ndef patch(): ...\n"
    project.write("properties/conftest.py", fixture * has_fixture)
    run("traces", "properties").assert_outcomes(passed=2)
    assert len(explored) == has_fixture


@pytest.mark.slow
@pytest.mark.usefixtures("short_replays")
def test_a_partial_replay_fails_only_in_a_changed_scenario(project: Project, run: Runner) -> None:
    saved_trace(project, STORE)
    project.edit(STORE, FIX)
    run("traces").assert_outcomes(passed=1, warnings=0)
    project.edit(STORE, OTHER_SCENARIO)
    result = run("traces")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(
        ["doubt: the replay could follow only 5 of 6 *", "*accept: 5 steps*"]
    )


@pytest.mark.usefixtures("short_replays")
@pytest.mark.slow
def test_the_flag_answers_a_doubt_and_leaves_a_failure(project: Project, run: Runner) -> None:
    path = saved_trace(project, STORE)
    before = path.read_text()
    run("traces", "--happysim-update").assert_outcomes(failed=1)
    assert path.read_text() == before
    project.edit(STORE, FIX, OTHER_SCENARIO)
    result = run("traces", "--happysim-update")
    result.assert_outcomes(passed=1, warnings=0)
    result.stdout.fnmatch_lines(["*.trace: accepted that it follows 5 of 6 steps*"])
    run("traces").assert_outcomes(passed=1)


@pytest.mark.slow
def test_a_file_with_the_header_anywhere_is_replayed_or_is_an_error(
    project: Project, run: Runner
) -> None:
    path = saved_trace(project, STORE)
    text = path.read_text()
    path.unlink()
    replayed = {
        "indented": textwrap.indent(text, "    ").encode(),
        "tabs": textwrap.indent(text, "\t").encode("utf-16"),
        "comments": ("# a remark\n" * 120_000 + text).encode(),
    }
    rejected = {
        "prose": f"Found on Monday:\n```\n{text}```\n".encode(),
        "quoted": textwrap.indent(text, "> ").encode(),
        "commented": textwrap.indent(text, "# ").encode(),
        "binary": b"\xff\x00\x80" + text.encode(),
    }
    foreign = {"strace": b'open("/lib/happysim/trace/file.py")\n', "zip": bytes(range(256))}
    for name, content in (replayed | rejected | foreign).items():
        Path(f"traces/{name}.trace").write_bytes(content)
    result = run("traces")
    result.assert_outcomes(failed=len(replayed) + len(rejected))
    assert result.stdout.str().count("\nreplay: happysim replay traces/") == len(replayed)
    result.stdout.fnmatch_lines(["*prose.trace, line 3: a trace must begin with *"])


BANK = """
from happysim import Faults, Node, World, always, durable, message, on

@message
class Deposit:
    id: int

class Bank(Node):
    booked: list[int] = durable([])
    seen: set[int] = set()

    @on(Deposit)
    def deposit(self, host, sender, request):
        if request.id not in self.seen:
            self.seen.add(request.id)
            self.booked.append(request.id)

class Client(Node):
    def on_start(self, host):
        for id in range(3):
            host.send("bank", Deposit(id))

def deposits():
    return World.of(Bank("bank"), Client("client"), faults=Faults(crashes=1, duplicates=1))

@always(deposits)
def booked_once(world):
    booked = world["bank"].booked
    return len(booked) == len(set(booked))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("targets", "searches_near"), [("traces", True), ("bank.py traces", False)]
)
def test_a_proof_by_the_propertys_own_test_spares_the_search_near_its_trace(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch, targets, searches_near
) -> None:
    pytester.makepyfile(bank=BANK)
    pytester.runpytest("bank.py", "--happysim-save=traces").assert_outcomes(failed=1)
    pytester.makepyfile(bank=BANK.replace("= set()", "= durable(set())"))
    calls, run = [], bug_search.PlanSearch.run
    monkeypatch.setattr(bug_search.PlanSearch, "run", lambda *each: calls.append(1) or run(*each))
    pytester.runpytest(*targets.split()).assert_outcomes(passed=len(targets.split()))
    assert bool(calls) is searches_near


def test_a_trace_is_not_edited_after_its_property_is_proved(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
) -> None:
    project.count("properties/p.py", "small = always(counting)(lambda world: world['a'].n < 3)")
    run(*CHECK).assert_outcomes(failed=1)
    project.edit("properties/p.py", ("self.n < 3", "self.n < 1 + 1"))
    edited = []
    monkeypatch.setattr(bug_search.PlanSearch, "run", lambda search, work: edited.append(work))
    result = run("-rP")
    result.assert_outcomes(passed=2, warnings=0)
    result.stdout.fnmatch_lines(["*followed for 2 of 3 steps*: exhaustive"])
    assert not edited
