"""The command, `verify` and a replay show a violation beside the exception that came first."""

import pytest

from happysim import always
from happysim.front.verification import verify_alone
from tests.support.raising import below_three, nodes
from tests.support.tables import slow_case

MODEL = """
from happysim import always, bounded, simulated
from tests.support import raising

@bounded(by={by})
def cluster():
    return raising.{world}

@always(cluster)
def low(world):
    return raising.below_three(world)
"""
CASES = {
    "timed": ("nodes(timed=True)", "None"),
    "simulated": ("objects()", "simulated(runs=3, until=8)"),
    "programs": ("programs()", "None"),
    "simulated programs": ("programs()", "simulated(runs=3, until=8)"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_the_command_saves_both_and_each_replays(project, name):
    world, by = CASES[name]
    project.write("model.py", MODEL.format(world=world, by=by))
    said = project.run("check", "model.py", "--workers", "1")
    assert said.code == 1
    assert "no_handler_raises: Broken" in said.out
    assert "low: Broken" in said.out
    paths = sorted(project.root.rglob("*.trace"))
    assert [path.name.partition("--")[0] for path in paths] == ["low", "no_handler_raises"]
    for path, reason in zip(paths, ["b has counted to three", "the slip"], strict=True):
        replayed = project.run("replay", str(path))
        assert replayed.code == 1
        assert "as recorded" in replayed.flat
        assert reason in replayed.flat


OWN_MODEL = """
from happysim import Node, Timing, World, always, on

class Clock(Node):
    count: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        if self.name == "a":
            raise KeyError("the slip")
        self.count += 1
        if self.count < 5:
            host.set_timer("tick", seconds=1)

def clocks():
    return World.of(Clock("a"), Clock("b"), timing=Timing())

@always(clocks)
def low(world):
    return world["b"].count < 3 or "too far"
"""
FIX_OF_SLIP, FIX_OF_COUNT = ('raise KeyError("the slip")', "return"), ("count < 5", "count < 2")


@pytest.mark.parametrize(
    ("fixes", "code"),
    [([FIX_OF_SLIP], 1), slow_case([FIX_OF_SLIP, FIX_OF_COUNT], 0)],
    ids=["slip", "both"],
)
def test_the_trace_through_an_exception_passes_only_once_its_own_bug_is_fixed(project, fixes, code):
    project.write("model.py", OWN_MODEL)
    project.run("check", "model.py", "--workers", "1")
    (path,) = project.root.rglob("low--*.trace")
    assert "exceptions: crash" in path.read_text()
    project.edit("model.py", *fixes)
    assert project.run("replay", str(path)).code == code


@pytest.mark.slow
def test_verify_shows_both(project):
    _, message = verify_alone([always(nodes, timed=True)(below_three)], {})
    assert "below_three: Broken" in message
    assert "no_handler_raises: Broken" in message
