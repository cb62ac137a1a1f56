"""`happysim mutate` reports the mutants of a protocol that no property kills."""

from __future__ import annotations

import multiprocessing
import sys
import time

import pytest

from happysim.cluster import forked_workers
from happysim.front.commands.mutate import forking
from happysim.front.commands.mutate.forking import Job, run_forked
from happysim.front.commands.mutate.selection import wanted_mutants
from happysim.sandbox.forking import can_fork
from properties.support.sizes import sized
from tests.support.project import Project

PROTOCOL = """from happysim import Node, action

class Lamp(Node):
    state: str = "off"
    log: str = ""

    @action
    def switch(self, host):
        self.state = "on"
        self.log = "switched"

    def reset(self):
        self.state = "off"
"""
PROPERTIES = """from happysim import World, always, bounded, must_break, reachable, simulated
from lamp import Lamp

def room():
    return World.of(Lamp("a"))

shines = reachable(room)(lambda world: world["a"].state == "on")
"""


@pytest.fixture(autouse=True)
def _forks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fork under xdist too in the small sample, because a new interpreter takes a second."""
    monkeypatch.setattr(forking, "can_fork", sized(forked_workers.can_fork, forking.can_fork))


@pytest.fixture
def lamp(project: Project) -> Project:
    project.write("lamp.py", PROTOCOL)
    project.write("properties/room.py", PROPERTIES)
    return project


@pytest.mark.slow
@pytest.mark.parametrize("workers", ["1", "3"][sized(1, 0) :: sized(2, 1)])
def test_mutants_are_reported_in_source_order(lamp: Project, workers: str) -> None:
    before = lamp.files()
    said = lamp.run("mutate", "lamp.py", "--show", "--workers", workers)
    assert said.out.splitlines()[:-1] == [
        "lamp.py:9: killed: Lamp.switch: self.state = 'on' -> nothing",
        "    shines: Broken (none of the 2 states satisfies it)",
        "lamp.py:10: survived: Lamp.switch: self.log = 'switched' -> nothing",
        "lamp.py:13: not covered: Lamp.reset: self.state = 'off' -> nothing",
        "",
        "mutants: 3; 1 killed, 1 survived, 1 not covered, 0 inconclusive",
    ]
    assert (said.code, lamp.files()) == (1, before)


@pytest.mark.slow
def test_it_passes_once_all_mutants_are_killed_or_excluded(lamp: Project) -> None:
    lamp.edit("lamp.py", ('self.state = "off"', 'self.state = "off"  # pragma: no mutate'))
    lamp.edit("properties/room.py", ('== "on"', '== "on" and world["a"].log != ""'))
    assert lamp.run("mutate", "lamp.py").code == 0


@pytest.mark.slow
def test_no_mutant_is_left_as_bytecode(lamp: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    monkeypatch.setattr(forking, "can_fork", can_fork)
    assert "mutants: 2 of 3;" in lamp.run("mutate", "lamp.py", "--sample", "2").out
    assert not list(lamp.root.rglob("lamp*.pyc"))


@pytest.mark.slow
def test_simulations_kill_mutants_too(lamp: Project) -> None:
    lamp.edit("properties/room.py", ("def room", "@bounded(by=simulated(1, 4, until=3))\ndef room"))
    assert "1 killed, 1 survived, 1 not covered" in lamp.run("mutate", "lamp.py").out


@pytest.mark.slow
def test_a_mutant_with_an_endless_search_is_inconclusive(project: Project) -> None:
    project.count("p.py", "small = always(counting)(lambda world: world['a'].n <= 3)\n")
    out = project.run("mutate", "p.py", "--show").out
    assert (
        "inconclusive: Counter.go: self.n += 1 -> self.n -= 1\n    small: Unknown (the state budget"
        in out
    )
    assert "world[" not in out, "the property beside the protocol is not to be changed"


def test_only_code_that_the_nodes_use_is_mutated() -> None:
    source = "A = True\nB = False\ndef f(): return not A\ndef g(): return not B\nclass N: x = f\n"
    names = [each.name for each in wanted_mutants(source, {"N"})]
    assert names == ["module: True -> False", "f: not A -> A"]


@pytest.mark.parametrize(
    ("file", "change", "wanted"),
    [
        ("nope.py", ("", ""), "nope.py: No such file"),
        ("properties", ("", ""), "name one Python file"),
        ("bad.py", ("", ""), "bad.py: is not valid Python"),
        ("other.py", ("", ""), "none of these properties imports other.py"),
        ("properties/room.py", ("", ""), "nothing to mutate"),
        ("lamp.py", ('"on"', '"red"'), "without mutation, shines: Broken"),
        ("lamp.py", ("import Lamp", "import Lump"), "cannot be imported"),
        ("lamp.py", ('Lamp("a")', "1 / 0"), "ZeroDivisionError"),
    ][:: sized(3, 1)],
)
def test_bad_input_is_named(lamp: Project, file: str, change: tuple[str, str], wanted: str) -> None:
    lamp.write("bad.py", "def")
    lamp.write("other.py", "x = 1")
    lamp.edit("properties/room.py", change)
    said = lamp.run("mutate", file)
    assert (said.code, wanted in said.err, "Traceback" in said.err) == (2, True, False), said


def test_interrupted_trials_leave_no_process() -> None:
    before = multiprocessing.active_children()
    ending = run_forked(iter([Job(n, time.sleep, (n,), 100) for n in (0, 1000)]), 2)
    assert next(ending).job.key == 0
    ending.close()
    assert set(multiprocessing.active_children()) <= set(before)
