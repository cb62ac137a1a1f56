"""Each duty of the gate, crossed with each engine and each front end, by a planted problem."""

import json
import re
import sys
from itertools import product
from typing import NamedTuple

import pytest

from happysim import HappysimError, Margin, PropertyError, check, margin, prove
from happysim.errors import HandlerDiffers
from happysim.front.cli import main
from happysim.front.verification import members_of, verify_alone
from happysim.model.note import doubt, unexplored
from happysim.spec.memoization.statelessness_check import StatelessnessCheck
from happysim.worlds.tables.local_steps import LocalSteps
from properties.support.sizes import sized
from tests.lint.test_one_gate import files_with
from tests.support.tables import with_all_pairs

MODEL = """
from happysim import *

SEEN = set()


class Counter(Node):
    count: int = 0

    def on_start(self, host):
        host.set_timer("add", seconds=1)

    @on.timer("add")
    def add(self, host):
        self.count += 1
        {in_handler}


@bounded({bounds})
def counters():
    return World.of(Counter("a"), Counter("b"), {world})


@{decorator}(counters)
def claim(world):
    return world["a"].count {comparison}
"""
CRDT = """
from happysim.suites import state_crdt

SEEN = set()


class Greatest:
    def __init__(self, name):
        self.count = 0

    def add(self):
        self.count += 1
        {in_handler}

    def merge(self, other):
        self.count = max(self.count, other.count)

    def value(self):
        return self.count


claim = state_crdt(Greatest, updates=[Greatest.add], replicas=2, operations=2)
"""


class Engine(NamedTuple):
    """The `file` that tells the gate what was covered, and how a model selects that engine."""

    file: str
    by: str = "None"
    world: str = ""
    decorator: str = "always"
    comparison: str = "<= 1"
    source: str = MODEL


ENGINES = {
    "bfs": Engine("search/exhaustive/verdict.py", "bfs()"),
    "sets": Engine("search/state_sets/prover.py", "state_sets()"),
    "zones": Engine("search/timing/searches.py", world="timing=Timing(drift=0.1),"),
    "liveness": Engine("search/liveness/graph_search.py", decorator="eventually", comparison="> 0"),
    "smt": Engine("smt/runs/smt_prover.py", "smt(search=False)"),
    "induction": Engine("smt/induction.py", "induction()"),
    "crdt": Engine("suites/crdts/strategy.py", source=CRDT),
}
# These have no front end but their own function. With a pause, a margin is left to the zones.
FUNCTIONS = {
    "prove": Engine("smt/runs/smt_prover.py"),
    "margin by z3": Engine("smt/margin.py"),
    "margin by zones": Engine(
        "smt/timed/zone_margin.py", world="timing=Timing(), faults=Faults(pauses=1, pause_max=1),"
    ),
}


class Problem(NamedTuple):
    """What is planted in the model, and the words that the result must then have."""

    words: str
    in_handler: str = "pass"
    within: str = "None"


PROBLEMS = {
    "none": Problem(""),
    "global": Problem("SEEN", in_handler="SEEN.add(self.count)"),
    "stateful property": Problem("planted state"),
    "no start": Problem("no initial state", within="lambda world: world['a'].count > 5"),
    "exception": Problem("ZeroDivisionError|handler", in_handler="self.count //= 0"),
    "other steps": Problem("planted difference"),
    "untried values": Problem("planted gap"),
    "doubt": Problem(r"planted doubt(.|\n)*vacuous:planted"),
    "accepted doubt": Problem(""),
}
# The suite writes the properties, the bound and the world.
NOT_PLANTED = {
    ("crdt", "stateful property"),
    ("crdt", "no start"),
    ("crdt", "accepted doubt"),
}


def plant_in_engine(problem, monkeypatch):
    """Plant what no small model shows in every engine, but only where that has done work."""

    def confirm_steps(tables):
        if tables.misses:
            raise HandlerDiffers("planted difference")

    def gap(tables):
        return "planted gap" if tables.misses else ""

    def assumptions(tables):
        note = doubt(unexplored("planted doubt"), waiver="vacuous:planted")
        return (note,) if tables.misses else ()

    def ask_at_end(check):
        if check._recorded:
            raise PropertyError("planted state")

    if problem == "stateful property":
        monkeypatch.setattr(StatelessnessCheck, "ask_at_end", ask_at_end)
    elif problem == "other steps":
        monkeypatch.setattr(LocalSteps, "confirm_steps", confirm_steps)
    elif problem == "untried values":
        monkeypatch.setattr(LocalSteps, "gap", property(gap))
    elif problem in ("doubt", "accepted doubt"):
        monkeypatch.setattr(LocalSteps, "assumptions", property(assumptions))


@pytest.fixture
def model(pytester, monkeypatch):
    def write(engine, problem):
        planted = PROBLEMS[problem]
        world = engine.world
        if problem == "accepted doubt":
            world += " allows=['vacuous:planted']"
        source = engine.source.format(
            in_handler=planted.in_handler,
            bounds=f"by={engine.by}, within={planted.within}",
            world=world,
            decorator=engine.decorator,
            comparison=engine.comparison,
        )
        pytester.makepyfile(test_planted=source)
        pytester.syspathinsert()
        plant_in_engine(problem, monkeypatch)

    yield write
    sys.modules.pop("test_planted", None)


def claim():
    return __import__("test_planted").claim


# Each front end returns whether it has passed the model as proved, and what it has said.


def by_check(pytester, capfd):
    verdict = check(claim())
    return verdict.holds, str(verdict)


def by_verify(pytester, capfd):
    verified = verify_alone(members_of(claim()), {})
    is_proved = not verified.failure and all(verdict.holds for verdict in verified.verdicts)
    return is_proved, verified.failure or str(verified.verdicts)


def by_command(pytester, capfd):
    code = main(["check", "test_planted.py", "--workers=1", "--strict"])
    return code == 0, "".join(capfd.readouterr())


def by_json(pytester, capfd):
    main(["check", "test_planted.py", "--workers=1", "--json"])
    text = capfd.readouterr().out
    verdicts = [result["verdict"] for result in json.loads(text)["results"]]
    kinds = {verdict["kind"] if verdict else "error" for verdict in verdicts}
    return kinds == {"holds"}, text


def by_pytest(pytester, capfd):
    result = pytester.runpytest_inprocess("--happysim-strict")
    return result.ret == 0, result.stdout.str()


def by_prove(pytester, capfd):
    verdict = prove(claim(), search=False)
    return verdict.holds, str(verdict)


def by_margin(pytester, capfd):
    found = margin(claim(), "drift")
    return isinstance(found, Margin) and found.value is None, str(found)


FRONT_ENDS = [by_check, by_verify, by_command, by_json, by_pytest]


def expect(problem, front_end, pytester, capfd):
    try:
        is_proved, text = front_end(pytester, capfd)
    except HappysimError as error:
        is_proved, text = False, str(error)
    words = PROBLEMS[problem].words
    assert is_proved == (not words), text
    assert re.search(words, " ".join(text.split())), text


ROWS = [row for row in product(ENGINES, PROBLEMS, FRONT_ENDS) if row[:2] not in NOT_PLANTED]


@pytest.mark.parametrize(("engine", "problem", "front_end"), sized(with_all_pairs(ROWS), ROWS))
def test_no_engine_or_front_end_passes_a_planted_problem(
    engine, problem, front_end, model, pytester, capfd
):
    model(ENGINES[engine], problem)
    expect(problem, front_end, pytester, capfd)


@pytest.mark.parametrize(
    ("function", "problem"),
    [(name, each) for name in FUNCTIONS for each in PROBLEMS if (name, each) not in NOT_PLANTED],
)
def test_neither_prove_nor_margin_passes_a_planted_problem(
    function, problem, model, pytester, capfd
):
    model(FUNCTIONS[function], problem)
    expect(problem, by_prove if function == "prove" else by_margin, pytester, capfd)


def test_each_engine_has_a_column():
    engines = files_with(r"(?<!def )\b(gate\.Covered|covered_by_solver)\(") - {"smt/verdicts.py"}
    assert engines == {engine.file for engine in (*ENGINES.values(), *FUNCTIONS.values())}
