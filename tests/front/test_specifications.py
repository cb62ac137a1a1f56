"""The commands on abstract specifications: saved traces, warnings and hints."""

from __future__ import annotations

from tests.support.project import Project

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
