"""`tcp()` against an independent model of sockets, and its engines against each other."""

from functools import cache

import pytest

from benchmarks.quality.sockets.tcp_protocols import (
    Plain,
    all_worlds,
    class_of,
    logs_of,
    random_world,
)
from benchmarks.quality.sockets.tcp_sockets import reached
from happysim import Faults, bfs, explore, ordered
from properties.support.sizes import sized
from tests.support.kernels import one_kernel

SEEDS = range(sized(12, 60))


@cache
def walked(seed):
    """Return the number of states that worlds reach, their logs, and those of the ends."""
    worlds = all_worlds(random_world(seed))
    ends = {logs_of(world) for world in worlds if world.is_quiescent}
    return len(worlds), {logs_of(world) for world in worlds}, ends


def count_states(world):
    return explore(world, by=bfs()).worlds


@one_kernel
def test_tcp_reaches_the_states_and_the_ends_of_sockets_with_queues():
    for seed in SEEDS:
        _, states, ends = walked(seed)
        assert (states, ends) == reached(seed), seed


@pytest.mark.slow
def test_a_kernel_visits_the_states_that_worlds_reach():
    for seed in range(sized(6, 30)):
        count, _, _ = walked(seed)
        assert count_states(random_world(seed)) == count, seed


@one_kernel
def test_without_faults_tcp_has_the_states_of_ordered():
    for seed in SEEDS:
        if class_of(seed) is Plain:
            on_tcp = random_world(seed, faults=Faults())
            on_ordered = random_world(seed, faults=Faults(), network=ordered())
            assert set(all_worlds(on_tcp)) == set(all_worlds(on_ordered)), seed
