"""The portfolio's measure of an exhaustive search depends on neither the kernel nor the caches."""

from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from happysim import Faults, Node, World, action, always
from happysim.kernel.switch import VARIABLE
from happysim.search.exhaustive.search import Exhaustive
from happysim.search.runs.meter import Meter
from happysim.spec.scenario import Bounds
from properties.raft.bugs import safety as raft
from properties.support.sizes import sized
from tests.kernel.test_kernels_agree import drawn
from tests.oracles.test_naive_agrees import cases
from tests.search.guided.protocols import dials, gossip
from tests.support.kernels import needs_native, one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel


class Pair(Node):
    left: int = 0
    right: int = 0

    @action
    def add(self, host):
        self.left += host.choose((1, 2))

    @action(when=lambda self: self.right < self.left)
    def follow(self, host):
        self.right += 1


def measured(prop, pauses, **bounds):
    search = Exhaustive(prop.scenario, [prop], Bounds(history=True, **bounds), None, "exact", False)
    meter = search.meter = Meter(len(search.tables.names))
    found = []
    with search.start(search.plan()) as started:
        for expanded in pauses:
            explored = started.advance(expanded)
            counts = explored.expanded, explored.worlds, search.checker.evaluations
            found.append((meter.calls, meter.field_calls, *counts))
        started.finish()
    return found


def test_each_local_step_counts_once_even_if_it_is_cached():
    # The first 15 states are those of up to two turns of four dials, each at 0, 1 or 2.
    prop = always(dials)(lambda world: True)
    assert [measured(prop, [15])[0][0] for _ in range(2)] == [4 * 3, 4 * 3]


@needs_native
@pytest.mark.parametrize(
    "prop",
    [
        slow_case(raft.vote_lost_in_a_crash),
        always(gossip, crashes=1, partitions=1)(lambda world: world["a"].seen >= 0),
        always(World.of(Pair("p")))(lambda world: world["p"].left >= 0),
        always(World.of(Pair("p"), faults=Faults(crashes=1)))(lambda world: True),
        slow_case(
            always(World.of(*map(Pair, "abc"), symmetric=list("abc")))(
                lambda world: sum(each.left for each in world.nodes(Pair)) >= 0
            )
        ),
    ],
    ids=["raft", "faults", "by field", "one node", "symmetry"],
)
def test_both_kernels_have_the_same_counts_at_each_pause(monkeypatch, prop):
    pauses = [1, 2, 7, 40, 333]
    native = measured(prop, pauses)
    monkeypatch.setenv(VARIABLE, "reference")
    assert measured(prop, pauses) == native


@needs_native
def test_both_kernels_have_the_same_counts_in_random_protocols():
    @drawn(sized(10, 40))
    @given(cases(), st.booleans(), st.sampled_from([None, 4]))
    def compare(case, uses_up, max_depth):
        measure = partial(measured, uses_up=uses_up, max_depth=max_depth)
        prop, pauses = always(case.scenario)(lambda world: True), [1, 3, 10, 100]
        native = measure(prop, pauses)
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(VARIABLE, "reference")
            assert measure(prop, pauses) == native

    compare()
