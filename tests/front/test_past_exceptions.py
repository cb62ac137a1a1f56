"""The command, `verify` and a replay show a violation beside the exception that came first."""

import pytest

from happysim import always
from happysim.testing import verify
from tests.support.raising import below_three, nodes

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


def test_verify_shows_both(project):
    prop = always(nodes, timed=True)(below_three)
    with pytest.raises(AssertionError, match="b has counted to three") as failure:
        verify(prop)
    assert "no_handler_raises" in str(failure.value)
