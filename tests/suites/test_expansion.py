"""pytest, `happysim check`, `check` and traces expand a suite into the same properties."""

import json
import re
import sys

import pytest

from happysim import (
    Node,
    PropertyError,
    ScenarioError,
    World,
    action,
    always,
    check,
    suites,
    uniform,
)
from happysim.front.cli import main
from happysim.suites import Case, Suite

MODEL = """
from happysim import Node, World, action, always, uniform
from happysim.invariants import monotonic
from happysim.suites import Case, Suite

class Dial(Node):
    size: int
    at: int = 0

    @action(when=lambda self: self.at < 3)
    def turn(self, host):
        self.at = (self.at + 1) % self.size

def dials(size):
    checks = {
        "grows": lambda scenario: monotonic(scenario, "at"),
        "is_small": lambda scenario: always(scenario)(lambda world: world["a"].at < 9),
    }
    return Suite("dials", [
        Case("1_dial", lambda: World.of(Dial("a", size)), checks),
        Case("sampled", lambda: World.of(Dial("a", size), Dial("b", 9)), checks, uniform(runs=5)),
    ])

good = dials(9)
wraps = dials(3).grows
"""
NAMES = [f"good.{i}[{c}]" for c in ("1_dial", "sampled") for i in ("grows", "is_small")]
BROKEN = ["wraps.grows[1_dial]", "wraps.grows[sampled]"]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    yield tmp_path
    for name in ("dial_suites", "dial_user"):
        sys.modules.pop(name, None)


def results(capsys, *arguments):
    main(["check", *arguments, "--json"])
    found = json.loads(capsys.readouterr().out)["results"]
    return {each["name"]: each["verdict"]["kind"] for each in found}


@pytest.mark.slow
def test_the_command_checks_each_member_and_its_traces_replay(project, capsys):
    (project / "dial_suites.py").write_text(MODEL)
    found = results(capsys, "dial_suites.py", "--save", "saved")
    kinds = ["holds", "holds", "unknown", "unknown", "broken", "broken"]
    assert found == dict(zip([*NAMES, *BROKEN], kinds, strict=True))
    traces = sorted(project.glob("saved/*/*.trace"))
    assert [each.name.partition("--")[0] for each in traces] == BROKEN
    del sys.modules["dial_suites"]
    assert [main(["replay", str(each)]) for each in traces] == [1, 1]
    (project / "dial_suites.py").write_text(MODEL.replace("dials(3)", "dials(4 + 5)"))
    del sys.modules["dial_suites"]
    assert main(["replay", str(traces[0])]) != 1


@pytest.mark.slow
def test_the_command_folds_a_suite_by_invariant_and_scenario(project, capsys):
    (project / "dial_suites.py").write_text(MODEL)
    main(["check", "dial_suites.py::good", "--summary"])
    assert "exhaustive 1 scenario, 4 states sampled 1" in " ".join(capsys.readouterr().out.split())
    assert main(["check", "dial_suites.py"]) == 1
    screen = capsys.readouterr().out.partition("\ndial_suites.py::good\n")[2]
    assert re.sub(r"[\d,]+ steps", "N steps", " ".join(screen.split())).startswith(
        "grows Holds in 1 scenario; sampled, no violation in 1 "
        "is_small Holds in 1 scenario; sampled, no violation in 1 "
        "exhaustive 1 scenario, 4 states sampled 1 scenario, 5 runs, N steps "
        "dial_suites.py::wraps grows Broken in 2 scenarios "
    )
    assert "2 passed, 2 failed, 0 inconclusive; 2 sampled, no violation" in screen
    main(["check", "dial_suites.py::good", "-v"])
    verbose = " ".join(capsys.readouterr().out.split())
    assert "1_dial exhaustive, 4 states sampled sampled, 5 runs" in verbose


@pytest.mark.parametrize(
    ("target", "names"),
    [("good", NAMES), ("good.grows", NAMES[::2]), ("good.grows[sampled]", NAMES[2:3])],
)
def test_a_target_selects_a_suite_an_invariant_or_a_member(project, capsys, target, names):
    (project / "dial_suites.py").write_text(MODEL)
    assert [*results(capsys, f"dial_suites.py::{target}")] == names


def test_an_imported_suite_is_checked_only_where_it_is_made(project, capsys):
    (project / "dial_suites.py").write_text(MODEL)
    (project / "dial_user.py").write_text("from dial_suites import good\nown = good.is_small\n")
    assert [*results(capsys, "dial_user.py")] == ["own.is_small[1_dial]", "own.is_small[sampled]"]


@pytest.mark.slow
def test_the_trace_of_a_handler_that_raises_names_its_own_suite(project, capsys):
    (project / "dial_suites.py").write_text(MODEL.replace("dials(3)", "dials(0)"))
    results(capsys, "dial_suites.py::wraps.grows[1_dial]", "--save", "saved")
    (trace,) = project.glob("saved/*/*.trace")
    assert trace.name.startswith("wraps.no_handler_raises[1_dial]--")
    assert main(["replay", str(trace)]) == 1
    assert "ZeroDivisionError" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize("file", ["test_dials.py", "properties/dials.py"])
def test_pytest_makes_a_test_of_each_member(pytester, file):
    pytester.mkdir("properties")
    marked = "import pytest\nlater = dials(3).marked(pytest.mark.skip)\n"
    (pytester.path / file).write_text(MODEL + marked)
    result = pytester.runpytest("-q")
    result.assert_outcomes(passed=4, failed=2, skipped=4)
    assert all(f"FAILED {file}::{name}" in result.stdout.str() for name in BROKEN)


def test_marks_spare_the_named_scenarios():
    suite = suites.phi_accrual()
    marked = suite.marked(pytest.mark.slow, except_in="any_arrivals")
    spared = [each.name for each in marked if not each.pytestmark]
    assert spared == [each.name for each in suite if each.name.endswith("[any_arrivals]")]
    assert 0 < len(spared) < len(marked) == len(suite)
    with pytest.raises(PropertyError, match=r"no scenario 'any'; it has .*any_arrivals"):
        suite.marked(pytest.mark.slow, except_in=["any"])


class Lamp(Node):
    is_on: bool = False

    @action
    def switch(self, host):
        self.is_on = not self.is_on


def lamps(*cases):
    checks = {
        "is_bool": lambda scenario: always(scenario)(lambda world: world["a"].is_on in (0, 1)),
        "is_off": lambda scenario: always(scenario)(lambda world: not world["a"].is_on),
    }
    return Suite("lamps", [Case(n, lambda: World.of(Lamp("a")), checks, by) for n, by in cases])


def test_check_returns_the_worst_verdict():
    suite = lamps(("whole", None), ("sampled", uniform(runs=2)))
    assert check(suite).broken
    assert check(suite).of.name == "is_off[whole]"
    assert check(suite.is_bool).unknown
    assert check(lamps(("whole", None)).without("is_off")).holds


def test_slips_are_errors():
    suite = lamps(("whole", None))
    with pytest.raises(AttributeError, match="no invariant 'is_of'; it has is_bool, is_off"):
        _ = suite.is_of
    with pytest.raises(PropertyError, match=r"it has is_off\[whole\]"):
        suite["is_off"]
    with pytest.raises(PropertyError, match="two properties named"):
        lamps(("whole", None), ("whole", None))
    with pytest.raises(PropertyError, match="would check nothing"):
        suite.without("is_bool", "is_off")
    with pytest.raises(ScenarioError, match="use letters, digits"):
        lamps(("a b", None))
