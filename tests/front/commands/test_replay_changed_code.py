"""A saved trace passes only if its bug is gone, and a pass says what it rests on."""

from __future__ import annotations

import re
from itertools import product
from pathlib import Path

import pytest

from happysim import Broken, check, swarm
from happysim import replay as following
from happysim.search import state_limits
from happysim.search.state_limits import StateLimits
from happysim.trace.bug_search import Effort
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from properties.support.sizes import sized
from tests.support.project import COUNTER, Project, fresh_imports
from tests.support.saved_failures import COMBINATION_LOCK, FAILURES
from tests.support.tables import slow_case

EVIDENCE = re.compile(r"the schedule was .*followed.*; searched \d.* near it.*: (not )?exhaustive")


def saved(project: Project, source: str, *options: str) -> str:
    project.write("system.py", source)
    said = project.run("check", "system.py", "--save", "traces", *options)
    assert said.code == 1, said
    (path,) = Path("traces").glob("*/*.trace")
    return str(path)


def replayed(project: Project, path: str, effort: Effort) -> Replayed:
    with fresh_imports(project.root):
        return replay(read(Path(path)), project.root, effort)


@pytest.mark.slow
@pytest.mark.parametrize("name", sized(["paid twice, timed"], [*FAILURES]))
def test_a_trace_fails_after_each_refactoring_and_passes_after_the_fix(
    project: Project, name: str
) -> None:
    source, refactorings, options = FAILURES[name]
    path = saved(project, source, *options)
    assert read(Path(path)).is_timed == ("," in name)
    codes = {}
    for refactoring, edits in refactorings.items():
        project.write("system.py", source)
        project.edit("system.py", *edits)
        codes[refactoring] = project.run("replay", path).code
    assert codes == dict.fromkeys(refactorings, 1)
    project.write("system.py", source.replace("FIXED = False", "FIXED = True"))
    # A trace that was renamed is checked for damage, and must pass all the same.
    fixed = project.run("replay", str(Path(path).rename("kept.trace")))
    assert fixed.code == 0, fixed
    assert EVIDENCE.search(fixed.flat), fixed.out


# -- the search near the schedule ------------------------------------------------------------------


@pytest.fixture
def combination(project: Project, monkeypatch: pytest.MonkeyPatch) -> str:
    """The trace of a bug that no search of the scenario finds."""
    monkeypatch.setattr(state_limits, "OF_NODES", StateLimits(nearby=2_000, scenario=500))
    project.write("system.py", COMBINATION_LOCK)
    with project.imported("system.py") as module:
        assert check(module.correct, max_worlds=500).unknown
        verdict = check(module.correct, by=following(module.SCHEDULE))
        assert isinstance(verdict, Broken)
        return str(save(trace_of(verdict), Path("traces")))


@pytest.mark.slow
@pytest.mark.parametrize("refactoring", sized(["rename"], [*FAILURES["lost update"].refactorings]))
def test_the_schedule_guides_the_search_to_a_bug_that_is_too_deep_for_the_scenario_s(
    project: Project, combination: str, refactoring: str
) -> None:
    project.edit("system.py", *FAILURES["lost update"].refactorings[refactoring])
    assert replayed(project, combination, Effort.NEARBY).broken


@pytest.mark.slow
def test_a_pass_in_a_large_scenario_gives_the_same_counts_each_time(
    project: Project, combination: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    limits = state_limits.OF_NODES._replace(nearby=sized(300, 2_000))
    monkeypatch.setattr(state_limits, "OF_NODES", limits)
    project.edit("system.py", ("FIXED = False", "FIXED = True"))
    first, again = (project.run("replay", combination) for _ in range(2))
    assert first == again
    assert first.code == 0
    pattern = r"followed exactly; searched [\d,]+ states near it, then [\d,]+ guided runs near it, "
    assert re.search(pattern + "then 500 states of the scenario: not exhaustive", first.flat), (
        first.out
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", ["double booking", "failed assertion", "beside a node"])
def test_the_captions_of_a_program_s_events_do_not_matter(project: Project, name: str) -> None:
    path = saved(project, FAILURES[name].source)
    project.edit(path, ("0.01 s are over, in", "timer of"))
    project.edit("system.py", ("DELAY = 0.01", "DELAY = 0.02"))
    found = replayed(project, path, Effort.NEARBY)
    assert found.broken
    assert len(found.run.schedule) == len(found.trace.steps)


@pytest.mark.usefixtures("short_replays")
def test_a_message_that_gained_a_field_still_matches(project: Project) -> None:
    path = saved(project, FAILURES["paid twice"].source)
    project.edit("system.py", ("# more fields", "serial: int = 7"), ("= False", "= True"))
    said = project.run("replay", path)
    assert said.code == 0
    assert "the schedule was followed with small changes;" in said.flat


PAID, GONE = ["paid twice", "paid twice, timed"], ["Request", "wake", "server"]


@pytest.mark.parametrize(
    ("name", "old"), sized([("paid twice", "Request")], [*product(PAID, GONE)])
)
@pytest.mark.usefixtures("short_replays")
def test_a_name_that_is_gone_is_a_doubt_if_no_violation_is_found(
    project: Project, name: str, old: str
) -> None:
    path = saved(project, FAILURES[name].source)
    project.edit("system.py", (old, "other"), ("FIXED = False", "FIXED = True"))
    said = project.run("replay", path)
    assert said.code == 3
    assert re.search(rf"line \d+: .*{old}.*if that was renamed", said.flat)


@pytest.mark.usefixtures("short_replays")
def test_an_update_keeps_a_trace_whose_fix_has_replaced_a_request(project: Project) -> None:
    path = saved(project, FAILURES["paid twice"].source)
    project.edit("system.py", ("Request", "Order"), ("FIXED = False", "FIXED = True"))
    said = project.run("shrink", "--update", path)
    assert said.code == 0
    assert re.search(r"line \d+: .*Request.*if that was renamed", said.flat)
    assert project.run("replay", "traces").code == 0
    project.edit("system.py", ("FIXED = True", "FIXED = False"))
    assert project.run("replay", "traces").code == 1


# -- a bug that has moved --------------------------------------------------------------------------

LOW = "@always(counting)\ndef low(world):\n    return world['a'].n < 2\n"
MOVED = {
    "a violation": COUNTER + LOW,
    "an exception": COUNTER.replace("+= 1", "+= 1; assert self.n < 2") + LOW.replace("2", "9"),
}


@pytest.mark.parametrize("text", MOVED.values(), ids=MOVED)
def test_a_bug_one_step_beyond_a_schedule_that_is_followed_exactly_fails(
    project: Project, text: str
) -> None:
    path = saved(project, text)
    project.edit("system.py", ("< 2", "< 3"))
    assert not replayed(project, path, Effort.MATCH).broken
    said = project.run("replay", path)
    assert said.code == 1
    assert "is violated in 3 steps, on a schedule near the saved one" in said.out


@pytest.mark.parametrize(
    "name", ["paid twice", slow_case("paid twice, timed"), slow_case("no retry, timed")]
)
def test_a_handler_that_now_raises_before_the_bug_is_not_a_fix(project: Project, name: str) -> None:
    path = saved(project, FAILURES[name].source)
    project.edit("system.py", ("host.send(to, body)", "raise KeyError(to)"))
    said = project.run("replay", path)
    assert said.code == 1
    assert "no_handler_raises is violated" in said.out


@pytest.mark.slow
def test_a_bug_that_moved_to_another_initial_state_is_found_by_the_scenario_s_search(
    project: Project,
) -> None:
    two = "def counting():\n    first = World.of(Counter('a'))\n"
    two += "    return {'0': first, '9': World.of(Counter('a', 9))}\n"
    path = saved(project, COUNTER + two + LOW.replace("< 2", "!= 2"))
    project.edit("system.py", ("!= 2", "!= 9"))
    found = replayed(project, path, Effort.FULL)
    assert (found.broken, found.trace.start, found.start) == (True, "0", "9")
    assert "found by searching the scenario" in project.run("replay", path).out


# -- the name of a timed trace ---------------------------------------------------------------------

VARIANTS = """
from happysim import *

class Bell(Node):
    rang: int = 0

    def on_start(self, host):
        host.set_timer("ring", 1)

    @on.timer("ring")
    def ring(self, host):
        self.rang += 1
        host.set_timer("ring", 1)

class Limit(Node):
    most: int

@bounded(by=simulated(until=5), unknown_passes=True)
def bell(most=9):
    return World.of(Bell("a"), Limit("limit", most))

@always(bell)
def calm(world):
    return world["a"].rang <= world["limit"].most

hasty = calm.over(bell, most=2)
twin = calm.over(bell, most=2)
"""


@pytest.mark.slow
@pytest.mark.parametrize("name", ["hasty", "twin"])
def test_a_timed_trace_is_saved_under_the_property_that_broke(project: Project, name: str) -> None:
    project.write("system.py", VARIANTS)
    path = project.trace(f"system.py::{name}")
    assert project.run("shrink", str(path), "--save", "shrunk").code == 0
    assert project.run("realise", str(path), "--save", "realised").code == 1
    with project.imported("system.py") as module:
        save(trace_of(check(getattr(module, name))), Path("api"))
    for folder in ("traces", "shrunk", "realised", "api"):
        (each,) = Path(folder).glob("*/*.trace")
        assert (each.name.partition("--")[0], read(each).prop) == (name, f"system:{name}")


@pytest.mark.slow
def test_arguments_that_a_swarm_draws_do_not_change_the_name(project: Project) -> None:
    project.write("system.py", VARIANTS)
    with project.imported("system.py") as module:
        for name, most in (("calm", 2), ("hasty", 1)):
            by = swarm(1, runs=5, until=9, arguments={"most": [most]}, workers=1)
            assert trace_of(check(getattr(module, name), by=by)).prop == f"system:{name}"
