"""Symmetry reduction is used only if each step commutes with each swap of two symmetric nodes."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    ScenarioError,
    World,
    action,
    explore,
    message,
    on,
    ordered,
    unordered,
)


@message
class About:
    name: str = ""


class Worker(Node):
    @on(About)
    def hear(self, host, sender, about):
        pass


def world_with(body, **options):
    """Return two symmetric workers, and a node `boss` that runs `body` once."""

    class Boss(Worker):
        is_done: bool = False
        chosen: str = ""

        @action(when=lambda self: not self.is_done)
        def go(self, host):
            self.is_done = True
            body(self, host)

    nodes = Boss("boss"), Worker("w1"), Worker("w2"), Worker("log")
    return World.of(*nodes, symmetric=("w1", "w2"), **options)


def names_workers_to(target):
    def body(boss, host):
        for worker in host.peers[:2]:
            host.send(target, About(worker))

    return body


def rejection(world):
    with pytest.raises(ScenarioError) as raised:
        explore(world)
    return str(raised.value).splitlines()


@pytest.mark.parametrize("target", ["log", "boss"])
def test_the_order_of_sends_to_one_node_counts_only_on_an_ordered_network(target):
    assert explore(world_with(names_workers_to(target), network=unordered())).complete
    first, second = f"{target} About(name='w1')", f"{target} About(name='w2')"
    assert rejection(world_with(names_workers_to(target), network=ordered()))[:4] == [
        "w1 and w2 are declared symmetric, but Boss treats them differently:",
        "  in the state boss = ((status)=up, is_done=False, chosen='', timers=[])",
        "  there is the step `act boss go`;",
        f"  with w1 and w2 swapped boss should send {second}, {first}, but sends {first}, {second}",
    ]


def test_a_broadcast_and_a_crash_are_symmetric_on_an_ordered_network():
    def greets(boss, host):
        host.broadcast(About())

    assert explore(world_with(greets, network=ordered(), faults=Faults(crashes=1))).complete


def test_a_choice_among_symmetric_nodes_must_offer_all_of_them():
    def chooses_among(count):
        def body(boss, host):
            boss.chosen = host.choose(host.peers[:count])

        return world_with(body)

    report = explore(chooses_among(2))
    assert (report.worlds, report.in_full) == (2, 3)
    difference = "  with w1 and w2 swapped boss.chosen should become 'w2', but is 'w1'"
    assert rejection(chooses_among(1))[3] == difference


def test_a_choice_that_raises_for_one_node_is_not_symmetric():
    def body(boss, host):
        boss.chosen = host.choose(host.peers[:2])
        assert boss.chosen != "w2"

    assert rejection(world_with(body))[2] == "  there is the step `act boss go choosing 'w1'`;"
