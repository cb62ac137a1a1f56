"""A suite's simulated counterexample loses needless clients, or yields to a shorter run."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import check, explore, suites
from happysim.search.validation import forbidden_step
from happysim.spec.property import Sort
from happysim.spec.suite import idle_in, optional_clients, with_idle
from happysim.trace.minimize import shrink_and_prove
from happysim.trace.shared_search import scenario_key
from happysim.trace.timed import other_runs
from tests.support.project import Project

TALLY = """
from happysim import *
from happysim.suites import Case, Suite
from happysim.suites.idle_clients import silenced

@message
class Add:
    amount: int

class Tally(Node):
    total: int = 0

    @on(Add)
    def add(self, host, sender, request):
        self.total += request.amount
        host.respond(True)

def adds(amount, wait):
    yield sleep(wait)
    while True:
        yield call("n", Add(amount), timeout=0.2)
        yield sleep(0.1)

def busy(idle=()):
    clients = [Script("noise", adds, 0, 0.0), Script("cause", adds, 1, 0.5)]
    return World.of(Tally("n"), *silenced(idle, clients))

def fixed():
    return busy()

def drawn(idle=0.0):
    return World.of(Tally("n"), Script("noise", adds, 0, 0.0), Script("cause", adds, 1, idle))

def stays_zero(scenario):
    return always(scenario)(lambda world: world["n"].total == 0)

def case(make, by):
    return Case(make.__name__, make, {"zero": stays_zero}, by)

once = simulated(until=3, workers=1)
waits = swarm(runs=4, until=12, menu=(), workers=1, arguments={"idle": (9.0, 9.0, 0.0)})
mine = Suite("tally", [case(busy, once), case(fixed, once), case(drawn, waits)])
"""


@pytest.fixture
def mine():
    names = {"__name__": __name__}
    exec(TALLY, names)
    return names["mine"]


def test_a_client_is_silenced_only_if_its_scenario_allows_that(mine):
    busy, fixed = (shrink_and_prove(check(mine[f"zero[{each}]"])) for each in ("busy", "fixed"))
    assert idle_in(busy.of.scenario) == ("noise",)
    assert [each.kind.name for each in busy.schedule] == ["FIRE", "INVOKE", "DELIVER"]
    assert forbidden_step(busy) is None
    assert len(fixed.schedule) > 15
    assert scenario_key(busy.of) == scenario_key(mine["zero[busy]"])


@pytest.mark.slow
def test_a_trace_with_idle_clients_replays_and_passes_after_a_fix(pytester, capsys):
    project = Project(pytester.path, capsys)
    project.write("tally.py", TALLY)
    assert project.run("check", "tally.py::mine.zero[busy]", "--save", "saved").code == 1
    assert "broken" in project.run("replay", "saved").out
    # The bug now needs the client that the trace silences.
    project.write("tally.py", TALLY.replace("+= request.amount", "+= not request.amount"))
    assert project.run("replay", "saved").code == 1
    project.write("tally.py", TALLY.replace("+= request.amount", "+= 0"))
    assert project.run("replay", "saved").code == 0


def test_a_run_with_other_arguments_replaces_a_long_one(mine):
    """The argument is a number, so it does not name clients."""
    found = check(mine["zero[drawn]"])
    shrunk = shrink_and_prove(found)
    assert (found.of.scenario.arguments, len(found.schedule) > 60) == ((("idle", 9.0),), True)
    assert (shrunk.of.scenario.arguments, len(shrunk.schedule) < 8) == ((("idle", 0.0),), True)
    assert forbidden_step(shrunk) is None


def test_the_first_run_is_kept_if_it_shrinks_further(mine, monkeypatch):
    first, other = (check(mine[f"zero[{each}]"]) for each in ("busy", "fixed"))
    monkeypatch.setattr(other_runs, "failing_sooner", lambda *_: other)
    monkeypatch.setattr(other_runs, "SHORT_ENOUGH", 10)
    assert len(shrink_and_prove(first).schedule) == 3


@pytest.mark.slow
@pytest.mark.parametrize("suite", ["raft", "chain", "primary_backup", "lock"])
def test_correct_protocols_are_safe_with_idle_clients(suite):
    groups = {}
    for prop in getattr(suites, suite)():
        if prop.sort in (Sort.ALWAYS, Sort.STEP_ALWAYS, Sort.MONITOR):
            groups.setdefault(prop.scenario, []).append(prop)
    clients = {scenario: optional_clients(scenario) for scenario in groups}
    assert any(clients.values())
    for scenario, names in clients.items():
        for idle in (names, names[::2], names[1::2]) if names else ():
            quiet = with_idle(scenario, tuple(idle))
            asked = [replace(each, scenario=quiet) for each in groups[scenario]]
            report = explore(quiet, *asked, by=replace(scenario.bounds.by, runs=6))
            assert not [each for each in report.verdicts.values() if each.broken]
