"""`run_to_hang` gives the steps to a handler that never returns, as a trace that replays."""

import pytest

from happysim import guided, show, shrink, simulated
from happysim.search.stages.hangs import run_to_hang
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import save
from tests.support.tables import slow_case

MODEL = """
from happysim import Node, World, action, always, message, on

@message
class Poke: ...

class Dial(Node):
    count: int = 0

    @action
    def poke(self, host):
        host.send(self.name, Poke())

    @on(Poke)
    def up(self, host, sender, poke):
        self.count += 1
        if (self.name, self.count) == ("b", 7):
            raise KeyError("another bug")
        while (self.name, self.count) == ("a", 3):
            try:
                pass
            except Exception:
                pass

def dials():
    return World.of(Dial("a"), Dial("b"))

@always(dials)
def positive(world):
    return world["a"].count >= 0
"""


@pytest.mark.parametrize(
    "by",
    [slow_case(guided(runs=50, workers=1)), simulated(runs=5, until=20, workers=1)],
    ids=["guided", "sim"],
)
def test_the_run_to_a_hang_is_shrunk_drawn_and_replayed_until_it_is_fixed(project, by):
    project.write("model.py", MODEL)
    with project.imported("model.py") as model:
        prop = model.positive
        found = shrink(run_to_hang(prop.scenario, prop, by=by, call_seconds=0.05), quick=True)
        assert [choice.node for choice in found.schedule] == ["a"] * 6
        assert "Dial.up on a raised CallTooLong" in show(found, width=200)
        path = save(trace_of(found), project.root / "traces")
    said = project.run("replay", str(path))
    assert said.code == 1
    assert "CallTooLong" in said.flat

    text = path.read_text()
    path.write_text(text.replace("0.05 s\n", "0 s\n", 1))
    assert "`call limit` must be a positive time" in project.run("replay", str(path)).err
    path.write_text(text)

    project.edit("model.py", ('("a", 3)', '("a", -1)'), ('("b", 7)', '("b", -1)'))
    assert project.run("replay", str(path)).code == 0


def test_without_a_hang_there_is_no_run(project):
    project.write("model.py", MODEL.replace('("a", 3)', '("a", -1)'))
    with project.imported("model.py") as model:
        assert run_to_hang(model.positive.scenario, model.positive, by=guided(runs=20)) is None
