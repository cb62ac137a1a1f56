"""Buggy variants of the simulated network, with one bug each."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim import Link, Partition, World, bounded, constant, must_break, simulated
from tests.models.network import (
    a_partition_lasts_until_its_own_end,
    during_its_way,
    everything_eventually_arrives,
    messages_queue_for_bandwidth,
    nothing_crosses_a_partition,
    pair,
    two_that_overlap,
)


class LetsThrough(Partition):
    """Blocks new messages, but lets those already in flight cross."""

    def begin(self, simulation: Any) -> Any:
        end = super().begin(simulation)
        for route in simulation.routes():
            route.epoch = 0
        return end


@bounded(by=simulated(until=10, faults=during_its_way(LetsThrough(["sender"], ["receiver"]))))  # type: ignore[arg-type]
def a_partition_that_lets_through() -> World:
    return pair(Link(constant(0.5)))


a_message_crosses_a_partition = must_break(
    nothing_crosses_a_partition.over(a_partition_that_lets_through)
)


class HealsAll(Partition):
    """Heals every other partition too when it ends."""

    def begin(self, simulation: Any) -> Any:
        super().begin(simulation)

        def end() -> None:
            for route in simulation.routes():
                while route.cuts:
                    route.mend()

        return end


@bounded(
    by=simulated(
        until=10,
        faults=two_that_overlap(  # type: ignore[arg-type]
            HealsAll(["sender"], ["receiver"]), Partition(["receiver"], ["sender"])
        ),
    )
)
def an_end_that_ends_all() -> World:
    return pair(Link(constant(0.01)))


one_end_heals_another_partition = must_break(
    a_partition_lasts_until_its_own_end.over(an_end_that_ends_all)
)


@dataclass(frozen=True)
class Bottomless(Link):
    """Never queues a message, however much was sent before it."""

    @property
    def occupied_ns(self) -> int:
        return 0


@bounded(by=simulated(until=20))
def a_link_without_a_queue() -> World:
    link = Bottomless(constant(0.25), bandwidth_bytes_per_s=1000, message_bytes=1000)
    return pair(link, burst=5)


messages_do_not_queue = must_break(messages_queue_for_bandwidth.over(a_link_without_a_queue))


@bounded(by=simulated(until=1, calm=10))
def no_link_routes() -> World:
    return pair(None)


nothing_arrives = must_break(everything_eventually_arrives.over(no_link_routes))
