"""The first `on_start` of a node may not leave anything in a global for another node."""

from types import SimpleNamespace

import pytest

from happysim import DeterminismError, Node, World, action, always, check, simulated


def take_number(shared, name):
    if name not in shared.names:
        shared.names.append(name)
    return shared.names.index(name)


def claim_lead(shared, name):
    shared.leader = shared.leader or name
    return shared.leader


def register(shared, name):
    shared.table[name] = True


def fill_table_once(shared, name):
    if not shared.table:
        shared.table.update(limit=3)
    return shared.table["limit"]


def fill_table_at_a(shared, name):
    if name == "a":
        shared.table.update(limit=3)
    return shared.table.get("limit")


def ran_at_most_once(start, names="ab", allows=()):
    """Return a true property of nodes whose `on_start` calls `start`, and the state of that."""
    shared = SimpleNamespace(names=[], leader="", table={})

    class Starter(Node):
        got: object = None
        runs: int = 0

        def on_start(self, host):
            self.got = start(shared, self.name)

        @action(when=lambda self: not self.runs)
        def run(self, host):
            self.runs += 1

    def scenario():
        return World.of(*map(Starter, names), allows=allows)

    return always(scenario)(lambda world: world["a"].runs <= 1), shared


@pytest.mark.parametrize("by", [None, simulated(runs=1)])
@pytest.mark.parametrize("start", [take_number, claim_lead, register, fill_table_at_a])
def test_a_start_that_changes_a_global_for_others_is_rejected(start, by):
    prop, _ = ran_at_most_once(start)
    for _ in range(2):  # The second check finds the change made already.
        with pytest.raises(DeterminismError, match=r"Starter changes .*shared"):
            check(prop, by=by)
        prop.scenario.renew()


def test_a_table_that_each_node_would_fill_alike_leaves_the_proof():
    prop, shared = ran_at_most_once(fill_table_once)
    assert check(prop).exhaustive
    assert shared.table == {"limit": 3}


def test_a_single_node_has_its_globals_to_itself():
    prop, _ = ran_at_most_once(take_number, names="a")
    assert check(prop).exhaustive


@pytest.mark.parametrize("word", ["state", "state:shared"])
def test_an_allowed_change_is_left_as_it_is(word):
    prop, shared = ran_at_most_once(take_number, allows=[word])
    assert check(prop).exhaustive
    assert shared.names == ["a", "b"]


def test_a_start_that_waits_is_watched_too():
    names = []

    class Sleeper(Node):
        async def on_start(self, host):
            if self.name not in names:
                names.append(self.name)
            await host.sleep(1)

    prop = always(lambda: World.of(Sleeper("a"), Sleeper("b")))(lambda world: world["a"].name)
    with pytest.raises(DeterminismError, match="names"):
        check(prop)
