"""A goal that needs an endless action is a doubt, for the command and for pytest."""

from __future__ import annotations

MODEL = """
from happysim import Node, World, action, eventual_synchrony, leads_to, unfair, weakly_fair

class Lamp(Node):
    is_lit: bool = False

    @action
    def press(self, host):
        self.is_lit = not self.is_lit

def room():
    return World.of(Lamp("lamp"))

@leads_to(room, when=lambda world: True, fair=[eventual_synchrony(), {rule}])
def goes_out(world):
    return not world["lamp"].is_lit
"""
ANSWER = "add unfair('press') to fair= if users may stop, or else weakly_fair('press')"


def test_it_fails_until_the_action_is_named(project, run):
    project.write("properties/p.py", MODEL.format(rule=""))
    said = project.run("check", "properties/p.py")
    assert (said.code, ANSWER in said.flat) == (3, True)
    result = run("-q")
    result.assert_outcomes(failed=1)
    assert ANSWER in " ".join(result.stdout.str().split())
    for rule, code in ("weakly_fair('press')", 0), ("unfair('press')", 1):
        project.write("properties/p.py", MODEL.format(rule=rule))
        assert project.run("check", "properties/p.py").code == code
