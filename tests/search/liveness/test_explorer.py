"""Both explorers count the same work, so that a budget ends at the same state on each kernel."""

import pytest

from benchmarks.planted.endless_retries import Asker, Echo
from happysim import Faults, World, eventually, ordered, unordered
from happysim.networks import tcp
from happysim.search.liveness.explorer import NativeExplorer, PlainExplorer, new_graph
from happysim.search.liveness.product_space import ProductSpace


def listed_moves(kind, network):
    faults = Faults(crashes=1, partitions=1)
    world = World.of(Asker("a"), Echo("b"), network=network(), faults=faults)
    prop = eventually(world)(lambda world: False)
    with world.tables.using_up(True):
        graph = new_graph()
        space = ProductSpace(prop, world.tables, None, history=False, graph=graph)
        explorer = kind(space, graph)
        explorer.start(space.first(world))
        for _ in range(5):
            explorer.expand(graph.worlds, 10_000)
    return explorer.listed_moves


@pytest.mark.parametrize("network", [unordered, ordered, tcp])
def test_both_explorers_list_the_same_number_of_moves(network, kernel):
    if kernel == "reference":
        pytest.skip("it compares the native explorer")
    assert listed_moves(NativeExplorer, network) == listed_moves(PlainExplorer, network) > 0
