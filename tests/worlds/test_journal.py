"""Redoing a journal gives the same numbers, and notices each kind of change in a step."""

from __future__ import annotations

import json
from math import inf

import pytest

from happysim import Faults, Node, Script, World, action, call, on, ordered
from happysim.errors import CheckpointError
from happysim.worlds.tables import journal
from tests.support.nodes import Ping


def served(adds=1, answer=1, passes=1, request=1, **faults):
    class Server(Node):
        count: int = 0

        @on(Ping)
        def serve(self, host, sender, ping):
            if sender == "c":
                self.count += adds
                host.respond(answer)

        @action(when=lambda self: self.count == 1)
        def tell(self, host):
            self.count = 2
            host.send("b", Ping(passes))

    def client():
        yield call("a", Ping(request))

    processes = Server("a"), Server("b"), Script("c", client)
    world = World.of(*processes, faults=Faults(**faults), network=ordered())
    world.tables.journal = []
    return world


def visit(world, depth):
    """Take all runs of `depth` steps, and return the numbers of their states."""
    if not depth:
        return [world.numbers]
    return [numbers for _, after in world.steps() for numbers in visit(after, depth - 1)]


def journal_of(world):
    visit(world, 3)
    entries = [*world.tables.journal]
    return entries, [journal.digest_of(world.tables, entry) for entry in entries]


def test_the_same_code_gets_the_same_journal():
    entries, digests = journal_of(served(crashes=1))
    assert {entry[0] for entry in entries} == {journal.DELIVER, journal.OWN, journal.RECORD}
    assert len(set(digests)) == len(digests)
    # Digests cover whole entries, so older checkpoints need the unused part to stay 0.
    assert {entry[3] for entry in entries if entry[0] != journal.DELIVER} == {0}
    again = served(crashes=1)
    journal.redo(again.tables, entries, digests)
    assert again.tables.journal == entries
    with pytest.raises(CheckpointError, match="already been used by another kind of search"):
        journal.redo(again.tables, entries[::-1], digests[::-1])


@pytest.mark.parametrize(
    ("change", "who"),
    [
        ({"adds": 2}, "a, given Ping(value=1) as call 1,"),
        ({"answer": 2}, "a, given Ping(value=1) as call 1,"),
        ({"passes": 2}, "a"),
        ({"request": 2}, "c"),
    ],
)
def test_a_step_that_has_changed_is_named(change, who):
    with pytest.raises(CheckpointError) as caught:
        journal.redo(served(**change).tables, *journal_of(served()))
    assert type(caught.value) is CheckpointError
    assert str(caught.value).startswith(f"{who} behaves differently than when")


@pytest.mark.parametrize(
    ("entry", "who"),
    [
        ((journal.RECORD, 99, 99, 0), "the history"),
        ((journal.OWN, 3, 0, 0), "a process"),
        ((journal.DELIVER, 1, 0, 99), "b"),
    ],
)
def test_a_step_that_no_longer_exists_is_named(entry, who):
    with pytest.raises(CheckpointError, match=f"^{who} behaves differently"):
        journal.redo(served().tables, [entry], ["digest"])


FAULTS = {"crashes": 1, "drops": inf, "partitions": 1, "cuts": 1}


def test_fault_states_are_restored_from_json_with_their_numbers():
    world, again = served(**FAULTS), served(**FAULTS)
    visit(world, 2)
    data = json.loads(json.dumps(journal.fault_states_as_data(world.tables), allow_nan=False))
    journal.fault_states_from_data(again.tables, data)
    before, after = world.tables.fault_budgets, again.tables.fault_budgets
    assert (after.values, after.paid) == (before.values, before.paid)
    assert after.known_moves == before.known_moves
    for key, wrong, text in (
        ("paid", [[*data["paid"][0][:2], 99]], "faults"),
        ("moves", [[0, []]], "partitions"),
    ):
        with pytest.raises(CheckpointError, match=f"^the {text} of the scenario differ"):
            journal.fault_states_from_data(served(**FAULTS).tables, {**data, key: wrong})
    with pytest.raises(CheckpointError, match=r"^the faults of the scenario differ"):
        journal.fault_states_from_data(served(**FAULTS | {"crashes": 2}).tables, data)
