"""A broken model fails through every entry point, policy and option, from source and installed."""

from __future__ import annotations

from itertools import cycle

import pytest

from happysim import check
from happysim.front.plugin.options import SETTINGS
from happysim.front.policy_options import _PARAMETERS
from happysim.spec.policy import POLICIES
from tests.support.project import Project, fresh_imports

# A voter that forgets its vote in a crash elects two leaders.
NODES = """
from happysim import Node, message, on

@message
class Ask: ...

@message
class Vote: ...

class Voter(Node):
    voted: bool = False

    @on(Ask)
    def ask(self, host, sender, request):
        if not self.voted:
            self.voted = True
            host.send(sender, Vote())

class Candidate(Node):
    patience: int
    leads: bool = False

    def on_start(self, host):
        host.set_timer("run", seconds=self.patience)

    @on.timer("run")
    def run(self, host):
        host.send("voter", Ask())

    @on(Vote)
    def win(self, host, sender, vote):
        self.leads = True
"""
CLAIMS = """
from happysim import Faults, World, always, at, bounded, simulated
from happysim.faults import Crash
from ballot.nodes import Candidate, Voter

def nodes():
    return Voter("voter"), Candidate("a", 1), Candidate("b", 5)

def searched():
    return World.of(*nodes(), faults=Faults(crashes=1))

@bounded(by=simulated(until=9, faults=[at(2, Crash("voter"), lasting=1)]), unknown_passes=True)
def timed():
    return World.of(*nodes())

@always(searched)
def one_leader(world):
    return sum(each.leads for each in world.nodes(Candidate)) <= 1

in_time = one_leader.over(timed)
"""
NAMES = ("one_leader", "in_time")
BUILT_IN = (
    "portfolio",
    "bfs",
    "dfs",
    "state_sets",
    "smt",
    "induction",
    "uniform",
    "pct",
    "delays",
    "simulated",
    "swarm",
    "guided",
)
VALUES = {
    "seed": "2", "runs": "5", "steps": "3", "depth": "1", "until": "8", "calm": "1", "workers": "2",
    "memory": "fingerprint", "reduce": "", "disk": "worlds", "checkpoint": "state",
    "max_depth": "20", "max_worlds": "2", "seconds": "30", "memory_mib": "9000", "budget": "9",
}  # fmt: skip
# Each policy gets one in so many options.
STRIDE = 4
FLAGS = ("--strict", "--coverage", "--show")
LAYOUTS = ("src", "site-packages")


def in_alternating_layouts(name, values):
    """Parametrize over `values`, with the layouts taking turns."""
    cases = [*zip(cycle(LAYOUTS), values)]
    return pytest.mark.parametrize(("ballot", name), cases, indirect=["ballot"])


@pytest.fixture(params=LAYOUTS)
def ballot(request, pytester, capsys, monkeypatch):
    """A project whose nodes are in a source folder, or installed."""
    project = Project(pytester.path, capsys)
    project.write(f"{request.param}/ballot/__init__.py", "")
    project.write(f"{request.param}/ballot/nodes.py", NODES)
    project.write("properties/claims.py", CLAIMS)
    project.write("tests/test_claims.py", CLAIMS)
    pytester.makeini(f"[pytest]\npythonpath = {request.param}\n")
    monkeypatch.syspath_prepend(pytester.path / request.param)
    monkeypatch.delenv("CI", raising=False)
    return project


def pytest_in(pytester, *options):
    """Run pytest without the traces of earlier runs, which it would try first."""
    saved = f"--happysim-save=saved{len([*pytester.path.iterdir()])}"
    with fresh_imports(pytester.path), pytest.MonkeyPatch.context() as patch:
        if "-n1" not in options:  # Looking for the installed plugins takes longer than these runs.
            patch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
            patch.setenv("PYTEST_PLUGINS", "happysim.front.pytest_plugin")
        return pytester.runpytest_inprocess("-p", "no:cacheprovider", saved, *options)


def test_the_matrix_has_every_policy_and_option():
    ours = {name for name, make in POLICIES.items() if make.__module__.startswith("happysim.")}
    assert ours == set(BUILT_IN)
    # These need a cluster or a file of an earlier search, and have tests of their own.
    assert {*_PARAMETERS, *SETTINGS} - {"by", "executor", "every", "resume"} == set(VALUES)


@pytest.mark.slow
def test_the_library(ballot):
    with ballot.imported("properties/claims.py") as claims:
        assert check(claims.one_leader).broken
        assert check(claims.in_time).broken
        for name in BUILT_IN:
            make = POLICIES[name]
            by = make(1) if name in ("uniform", "pct", "delays") else make()
            assert not check(claims.one_leader, by=by).holds, name


@pytest.mark.slow
@in_alternating_layouts("by", ["", *BUILT_IN])
def test_the_command(ballot, by):
    options = [[f"--{name.replace('_', '-')}", *value.split()] for name, value in VALUES.items()]
    options += [[flag] for flag in FLAGS]
    if by == "guided":  # It uses all of its time on a scenario without a budget of crashes.
        options[options.index(["--seconds", "30"])] = ["--seconds", "0.5"]
    for name in NAMES:
        for words in [[], *options[len(by) % STRIDE :: STRIDE]]:
            chosen = ["--by", by] if by else []
            said = ballot.run("check", f"properties/claims.py::{name}", *chosen, *words)
            assert said.code != 0, (name, words, said.out)
            assert said.code != 2 or (words and "needs --by" in said.err), (
                name,
                words,
                said.err,
            )


@pytest.mark.slow
@in_alternating_layouts("place", ["properties", "tests"])
def test_pytest(ballot, pytester, place):
    given = [f"happysim_{name}={value or 1}" for name, value in VALUES.items() if name in SETTINGS]
    given += [f"happysim_by={by}" for by in BUILT_IN]
    for setting in ["python_files=test_*.py", *given[len(place) % STRIDE :: STRIDE]]:
        pytest_in(pytester, place, "-o", setting).assert_outcomes(failed=2)


@pytest.mark.slow
def test_xdist(ballot, pytester):
    pytest.importorskip("xdist")
    pytest_in(pytester, "-n1", "-o", "happysim_runs=3").assert_outcomes(failed=4)


@pytest.mark.slow
@in_alternating_layouts("place", ["tests", "properties"])
def test_replay(ballot, pytester, place):
    pytest_in(pytester, place, "--happysim-save=traces").assert_outcomes(failed=2)
    traces = sorted(ballot.root.glob("traces/**/*.trace"))
    assert [ballot.run("replay", str(each)).code for each in traces] == [1, 1]
    pytest_in(pytester, "traces").assert_outcomes(failed=2)
