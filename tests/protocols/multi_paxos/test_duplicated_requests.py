"""What `NotLeader` says about a request that the network has duplicated."""

from __future__ import annotations

from happysim import Write
from happysim.protocols.multi_paxos import NotLeader
from properties.multi_paxos.safety import choose, elect, n1_stays_leader, two_slots
from properties.support.log_clients import ask


def test_known_limit_one_copy_of_a_request_is_rejected_and_another_takes_effect() -> None:
    world = ask(two_slots(), "c1").follow("deliver n1 -> n2 Accept(slot=1")
    world = elect(world, "n2", "n3").follow("deliver n2 -> n1 Prepare")
    assert not n1_stays_leader(world)
    world = world.follow("deliver c1 -> n1 ClientRequest", "deliver n1 -> c1 answer")
    world = choose(world, "n2", 1, "n3")
    (call,) = world.history.of("c1")
    assert isinstance(call.result, NotLeader)
    assert (world["n2"].chosen, world["n2"].log[0].command) == (1, Write(1))
