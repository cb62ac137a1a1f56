"""The command and pytest replay a property's saved traces before they search."""

from __future__ import annotations

import json
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from happysim.front import saved_violations
from happysim.front.cli import main
from happysim.model.note import doubt, unexplored
from happysim.sandbox import cap, watchdog
from happysim.spec.budget import Budget, cap_seconds_of, default_seconds
from happysim.trace import pass_doubts
from happysim.trace.bug_search import BugSearch, Effort
from tests.support.project import fresh_imports

# A search of depth 2 misses the bug, and passes.
SAFE = """
from happysim import Node, World, action, always, bounded

class Safe(Node):
    dialled: tuple = ()

    @action(when=lambda self: len(self.dialled) < 3)
    def dial(self, host):
        self.dialled += (host.choose(range(2)),)
        $CHECK

@bounded(max_depth=$DEPTH)
def safe():
    return World.of(Safe("safe"))

@always(safe)
def stays_shut(world):
    return world["safe"].dialled != $CODE

@always(safe)
def is_short(world):
    return len(world["safe"].dialled) <= 3
"""


def _model(depth, code="(1, 0, 1)", check="pass"):
    return SAFE.replace("$DEPTH", str(depth)).replace("$CODE", code).replace("$CHECK", check)


@pytest.fixture(params=["command", "pytest"])
def front(request, pytester, capsys):
    """Check a model in one front end. Return the number of properties that pass, and the text."""

    def by_command():
        with fresh_imports(pytester.path):
            code = main(["check", "model.py", "--json", "--workers=1"])
        printed = capsys.readouterr()
        passed = [each["status"] for each in json.loads(printed.out)["results"]].count("passed")
        assert (code == 0) == (passed == 2)
        return passed, printed.err

    def by_pytest():
        result = pytester.runpytest("model.py", "-o", "happysim_workers=1")
        return result.parseoutcomes().get("passed", 0), result.stdout.str()

    def run(model):
        pytester.makepyfile(model=model)
        passed, text = by_command() if request.param == "command" else by_pytest()
        return passed, " ".join(text.split())

    return run


def _slow_down(monkeypatch, effort):
    """Let each replay with this `effort` go on until it is stopped."""
    result = BugSearch.result

    def endless(search):
        while search.effort is effort:
            time.sleep(0.01)
        return result(search)

    monkeypatch.setattr(BugSearch, "result", endless)


@pytest.mark.parametrize("folder", [".happysim", "traces"])
def test_a_smaller_search_does_not_pass_while_a_saved_run_fails(front, folder):
    assert front(_model(2))[0] == 2
    assert front(_model(5))[0] == 1
    (path,) = Path(".happysim").rglob("*.trace")
    Path(folder).mkdir(exist_ok=True)
    path.rename(f"{folder}/bug.trace")
    passed, text = front(_model(2))
    assert passed == 1
    assert f"found by replaying {folder}/bug.trace, without a new search" in text
    assert front(_model(2, code="None"))[0] == 2


@pytest.mark.parametrize("folder", [".happysim", "traces"])
def test_a_bug_that_has_only_moved_is_found_near_its_saved_run(front, folder):
    front(_model(5))
    Path(".happysim").rename(folder)
    passed, text = front(_model(2, code="(1, 0, 0)"))
    assert passed == 1
    assert f"found near the saved run in {folder}/model/stays_shut--" in text


def test_a_saved_exception_fails_all_properties_and_is_drawn_once(front):
    raising = {"code": "None", "check": "assert self.dialled != (1, 0, 1)"}
    assert front(_model(5, **raising))[0] == 0
    passed, text = front(_model(2, **raising))
    assert passed == 0
    assert text.count("broken: Safe.dial on safe raised") == 1


def test_an_unfinished_replay_is_inconclusive(front, monkeypatch):
    front(_model(5))
    _slow_down(monkeypatch, Effort.STEPS)
    monkeypatch.setattr(saved_violations, "_STEPS_SECONDS_MIN", 0.05)
    monkeypatch.setattr(saved_violations, "_seconds_of", lambda search: 0.05)
    passed, text = front(_model(2))
    assert passed == 1
    assert "its saved run may still fail" in text
    assert "`happysim replay .happysim/model/stays_shut--" in text


def test_only_the_search_near_a_run_that_passes_is_given_up_early(front, monkeypatch):
    front(_model(5))
    _slow_down(monkeypatch, Effort.NEARBY)
    monkeypatch.setattr(saved_violations, "_NEARBY_SECONDS", 0.05)
    assert front(_model(2))[0] == 1
    assert front(_model(2, code="None"))[0] == 2


@pytest.mark.slow
@pytest.mark.parametrize("replay_caps", [0.4, 0.95])
def test_replays_and_the_search_share_one_and_a_half_caps(front, monkeypatch, replay_caps):
    front(_model(5))
    clock = SimpleNamespace(now=0.0)
    times = SimpleNamespace(process_time=lambda: clock.now, perf_counter=lambda: 0.0)
    monkeypatch.setattr(cap, "time", times)
    whole = cap_seconds_of(default_seconds())
    result = BugSearch.result
    decide = Budget.decide

    def slow_replay(search):
        if search.effort is Effort.STEPS:
            clock.now = max(clock.now, replay_caps * whole)
        else:
            clock.now += 0.99 * watchdog._HERE.watch.cap.left
        return result(search)

    def slow_search(budget, *arguments):
        clock.now += whole / 32
        budget._next_reading = 0
        return decide(budget, *arguments)

    monkeypatch.setattr(BugSearch, "result", slow_replay)
    monkeypatch.setattr(Budget, "decide", slow_search)
    endless = _model(None, code="None").replace("< 3", "< 40").replace("<= 3", "<= 40")
    passed, _ = front(endless)
    assert passed == 2
    # The rest is for saving, shrinking and drawing.
    assert whole < clock.now < 1.35 * whole


def test_a_doubt_near_a_saved_run_is_one_of_the_check_and_of_the_replay(front, monkeypatch, capsys):
    front(_model(5))
    Path(".happysim").rename("traces")
    planted = doubt(unexplored("a step is approximate"), waiver="vacuous:planted")
    monkeypatch.setattr(pass_doubts, "assumed_in", lambda tables, kind: [planted])

    def replayed():
        with fresh_imports(Path.cwd()):
            code = main(["replay", "traces"])
        capsys.readouterr()
        return code

    fixed = _model(2, code="None")
    passed, text = front(fixed)
    assert passed == 1
    assert 'pass allows=["vacuous:planted"]' in text
    assert replayed() == 3
    assert front(fixed.replace('Safe("safe")', 'Safe("safe"), allows=["vacuous:planted"]'))[0] == 2
    assert replayed() == 0


VARIANTS = """
from happysim import Node, World, action, always

class Counter(Node):
    limit: int
    count: int = 0

    @action(when=lambda self: self.count < self.limit)
    def add(self, host):
        self.count += 1
        assert self.count <= 2

def variant(limit):
    def counter():
        return World.of(Counter("c", limit))
    return always(counter)(lambda world: world["c"].count < 5)

first = variant($FIRST)
second = variant($SECOND)
"""


@pytest.mark.parametrize("limits", ["32", "23"])
def test_an_exception_fails_no_other_closure_of_its_scenario(front, limits, pytester):
    model = VARIANTS.replace("$FIRST", limits[0]).replace("$SECOND", limits[1])
    for _ in range(2):
        assert front(model)[0] == 1
    (trace,) = pytester.path.rglob("*.trace")
    with fresh_imports(pytester.path):
        assert main(["replay", str(trace)]) == 1
