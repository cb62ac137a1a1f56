"""A trace grows with its steps and their changes, and not with the size of its states."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import Faults, Node, World, action, always, durable
from happysim.search.schedule import follow
from happysim.trace.divergence.comparison import compare
from happysim.trace.file import changed_fields
from happysim.trace.file.changed_fields import abbreviated
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import record


class Journal(Node):
    log: list[int] = durable([])
    syncs: bool = True

    @action
    def append(self, host):
        self.log += range(1000 + len(self.log), 1010 + len(self.log))
        if self.syncs:
            host.sync()


def journal(**faults):
    node = Journal("a", syncs="unsynced_loss" not in faults)
    return World.of(node, faults=Faults(crashes=1, **faults))


def appends(steps, **faults):
    return follow(journal(**faults), ["act a append"] * steps)


def text_of(run):
    return dumps(record(run, prop="a:b", scenario="a:c", found="shortest"))


@pytest.mark.parametrize("faults", [{}, {"restores": 1}, {"unsynced_loss": True}, {"stales": 1}])
def test_twice_the_appends_take_at_most_twice_the_space(faults):
    assert len(text_of(appends(24, **faults))) <= 2 * len(text_of(appends(12, **faults)))


def test_each_change_stays_with_its_neighbors():
    before = list(range(200))
    after = [*before[:100], -1, *before[101:], -2]
    assert abbreviated(str(before), str(after)) == (
        "[0, 1, <unchanged>, 98, 99, -1, 101, 102, <unchanged>, 197, 198, 199, -2]"
    )
    assert abbreviated("[1, 2]", "[1, 2, 3]") == "[1, 2, 3]"
    assert len(abbreviated(repr("x" * 10_000), repr("x" * 10_001))) < 250


@pytest.mark.parametrize("is_abbreviated", [True, False])
def test_a_replay_blames_a_long_field_only_if_it_differs(monkeypatch, is_abbreviated):
    run = appends(8)
    with monkeypatch.context() as patch:
        if not is_abbreviated:  # Earlier releases wrote such traces.
            patch.setattr(changed_fields, "_UNCHANGED_MAX", 1000)
        text = text_of(run)

    def drift(text):
        trace = loads(text)
        trace = replace(trace, steps=(*trace.steps[:-1], replace(trace.steps[-1], digest="0" * 8)))
        return compare(trace, always(journal)(lambda world: True), run.worlds[0], run).drift

    assert "a.log" not in drift(text)
    assert "a.log is now [1000, 1001, <unchanged>, " in drift(text.replace("1079]", "0]"))
