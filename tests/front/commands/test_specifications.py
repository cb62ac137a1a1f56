"""The commands on abstract specifications: saved traces, warnings and hints."""

from __future__ import annotations

import pytest

from tests.support.project import Project
from tests.support.tables import slow_case

SENDER = """
from happysim import Node, World, action, eventually

class Sender(Node):
    sent: set[int] = set()

    @action
    def send(self, host):
        self.sent.add(host.choose([1, 2]))

def sender():
    return World.of(Sender("s"))

@eventually(sender)
def all_sent(world):
    return world["s"].sent == {1, 2}
"""
# Recorded by a release in which a step without effect counted as taking its action.
LASSO = """happysim trace 2
property: stutter:all_sent
scenario: stutter:sender
reason: liveness violated; step 2 can repeat for ever
found: 1-minimal
cycle: 1

world c75b0030 defaults 9b3991ca5b8d532b
act s send choosing 1 @ c7ee8f5e
    s.sent = {1}
act s send choosing 1 @ c7ee8f5e
end
"""


def test_a_saved_lasso_that_rests_on_a_stuttering_step_passes(project: Project) -> None:
    project.write("stutter.py", SENDER)
    said = project.run("replay", str(project.write("old.trace", LASSO)))
    assert said.code == 0
    assert "`act s send choosing 1` changes nothing" in " ".join(said.out.split())


def test_a_saved_trace_keeps_the_values(project: Project) -> None:
    source = SENDER.replace("@action", "@action(over={'b', 'a'})").replace("host)", "host, to)")
    source = source.replace("host.choose([1, 2])", "to").replace("eventually", "always")
    project.write("p.py", source.replace("== {1, 2}", "!= {'a', 'b'}"))
    assert project.run("check", "p.py", "--save", "traces").code == 1
    (path,) = project.root.glob("traces/p/*.trace")
    assert "act s send('a') @" in path.read_text()
    assert "as recorded" in project.run("replay", str(path)).out


CLOCKS = """
from happysim import Node, World, action, bounded, eventually_always, simulated
from happysim.specifications import refines

class Hours(Node):
    hour: int = 0

    @action
    def tick(self, host):
        self.hour = (self.hour + 1) % 3

class Minutes(Node):
    minutes: int = 0

    @action
    def tick(self, host):
        self.minutes = (self.minutes + 1) % 6

def clock():
    return World.of(Minutes("m"))

@bounded(by=simulated(until=1, calm=10, workers=1), unknown_passes=True)
def timed_clock():
    return clock()
"""
REFINES = """
@refines(clock, lambda: World.of(Hours("h")))
def prop(world):
    return Hours("h", world["m"].minutes // 2 + (BUG))
"""
STAYS = """
@eventually_always(SCENARIO)
def prop(world):
    return world["m"].minutes != (BUG)
"""


@pytest.mark.parametrize(
    ("source", "bug", "fix", "said"),
    [
        (REFINES, "world['m'].minutes == 2", "0", "tick: h.hour = 1"),
        slow_case(REFINES, "1", "0", "does not map to an initial state"),
        slow_case(STAYS.replace("SCENARIO", "clock"), "4", "9", "false after step 4"),
        slow_case(STAYS.replace("SCENARIO", "timed_clock"), "4", "9", "second half"),
    ],
    ids=["step", "initial state", "lasso", "simulation"],
)
def test_a_failure_is_saved_and_replays_until_it_is_fixed(
    project: Project, source: str, bug: str, fix: str, said: str
) -> None:
    project.write("p.py", CLOCKS + source.replace("BUG", bug))
    checked = project.run("check", "p.py", "--save", "traces")
    assert checked.code == 1, checked.err
    assert said in " ".join(checked.out.split())
    (path,) = project.root.glob("traces/p/*.trace")
    replayed = project.run("replay", str(path))
    assert (replayed.code, "as recorded" in replayed.out) == (1, True)
    project.write("p.py", CLOCKS + source.replace("BUG", fix))
    # A search of states sees that the goal is then true in each of them.
    is_vacuous = "eventually_always(clock)" in source
    assert project.run("replay", str(path)).code == (3 if is_vacuous else 0)
