"""A crash loses unsynced writes in any order, except that those to one field stay in order."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, World, action, always, bfs, check, durable, guided, on, simulated
from happysim.errors import ScenarioError
from happysim.faults import Crash, LoseUnsynced, at, randomly
from happysim.model.choice import Choice
from happysim.model.disk import LOSSES_MAX
from happysim.proofs import state_sets


class Store(Node):
    syncs: str = ""
    data: str = durable("")
    is_committed: bool = durable(False)

    @action(when=lambda self: not self.data)
    def write(self, host):
        self.data = "x"
        if "data" in self.syncs:
            host.sync()

    @action(when=lambda self: bool(self.data) and not self.is_committed)
    def commit(self, host):
        self.is_committed = True
        if "mark" in self.syncs:
            host.sync()


def store(syncs="", loss=True):
    return World.of(Store("s", syncs), faults=Faults(crashes=1, unsynced_loss=loss))


def mark_has_data(world):
    return bool(world["s"].data) or not world["s"].is_committed


@pytest.mark.parametrize("by", [None, bfs(), guided(), state_sets()], ids=str)
@pytest.mark.parametrize(
    ("syncs", "last"),
    [
        ("", "crash s losing writes to data"),
        ("mark", "act s commit crashing at sync 1 losing writes to data"),
    ],
)
def test_a_commit_mark_outlasts_its_data(by, syncs, last):
    verdict = check(always(store, syncs=syncs)(mark_has_data), by=by)
    assert str(verdict.schedule[-1]) == last
    assert Choice.parse(last) == verdict.schedule[-1]


@pytest.mark.parametrize("arguments", [{"syncs": "data"}, {"loss": "in order"}])
def test_a_barrier_or_a_single_log_keeps_the_data(arguments):
    verdict = check(always(store, **arguments)(mark_has_data))
    assert verdict.holds
    assert "order" not in " ".join(verdict.notes)


def test_only_one_word_names_an_order():
    with pytest.raises(ScenarioError, match='write True, False or "in order"'):
        Faults(crashes=1, unsynced_loss="ordered")


class Pair(Node):
    x: int = durable(0)
    y: int = durable(0)

    @action(over=lambda self: [(x, y) for x in range(3) for y in range(3)])
    def put(self, host, values):
        self.x, self.y = values


def disks_after(*writes):
    """Return the disk after each crash that can follow `writes`, by the text of its fault."""
    world = World.of(Pair("p"), faults=Faults(crashes=1, unsynced_loss=True))
    world = world.after(*(f"act p put({values})" for values in writes))
    crashes = [(choice, after["p"]) for choice, after in world.steps() if choice.is_crash]
    return {choice.what: (node.x, node.y) for choice, node in crashes}


def test_a_write_is_atomic_and_follows_the_earlier_ones_to_its_fields():
    assert set(disks_after((1, 1), (2, 1)).values()) == {(0, 0), (1, 1), (2, 1)}
    assert disks_after((1, 0), (2, 0), (2, 1)) == {
        "": (2, 1),
        "losing 1": (2, 0),
        "losing 2": (1, 0),
        "losing 3": (0, 0),
        "losing writes to x": (1, 1),
        "losing writes to x (2 back)": (0, 1),
    }


def test_a_field_that_returns_to_a_value_neither_hides_nor_splits_a_write():
    assert (0, 1) in disks_after((1, 0), (1, 1), (1, 0)).values()
    assert (0, 1) not in disks_after((1, 1), (1, 0), (1, 1)).values()


class Switches(Node):
    x: bool = durable(False)
    y: bool = durable(False)

    @action
    def flip_x(self, host):
        self.x = not self.x

    @action
    def flip_y(self, host):
        self.y = not self.y


def test_endless_writes_of_few_values_have_few_states():
    world = World.of(Switches("s"), faults=Faults(crashes=1, unsynced_loss=True))
    assert check(always(world)(lambda now: True), by=bfs(), max_worlds=500).holds


class Counters(Node):
    x: int = durable(0)
    y: int = durable(0)

    @action(when=lambda self: self.y**2 < LOSSES_MAX)
    def count(self, host):
        if self.x == self.y:
            self.x += 1
        else:
            self.y += 1


def test_too_many_losses_prevent_a_proof():
    world = World.of(Counters("c"), faults=Faults(crashes=1, restarts=0, unsynced_loss=True))
    verdict = check(always(world)(lambda now: True), by=bfs())
    assert verdict.unknown
    assert f"more than {LOSSES_MAX} ways" in verdict.reason


class Ticking(Node):
    syncs: bool = False
    data: int = durable(0)
    mark: int = durable(0)

    def on_start(self, host):
        host.set_timer("write", seconds=0.1)

    @on.timer("write")
    def write(self, host):
        self.on_start(host)
        if self.mark == self.data:
            self.data += 1
            return
        self.mark = self.data
        if self.syncs:
            host.sync()


@pytest.mark.parametrize("syncs", [False, True])
@pytest.mark.parametrize("loss", [True, "in order"])
def test_a_simulation_reorders_writes_too(syncs, loss):
    def ticking():
        return World.of(Ticking("t", syncs), faults=Faults(crashes=1, unsynced_loss=loss))

    crashes = randomly(Crash(), every=0.5, lasting=0.1)
    by = simulated(until=60, faults=[crashes, at(0, LoseUnsynced("t"))])
    verdict = check(always(ticking)(lambda now: now["t"].mark <= now["t"].data), by=by)
    assert verdict.broken == (loss is True)
    if verdict.broken:
        assert "losing writes to data" in str(verdict.schedule[-1])
