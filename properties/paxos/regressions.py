"""Regression scenarios for Paxos: scripted runs with late messages."""

from __future__ import annotations

from typing import Any

from happysim import PaxosNode, World, always, reachable
from happysim.protocols.paxos import Accepted, Promise, Propose
from happysim.suites.names import server_names
from properties.paxos import safety as paxos
from properties.support.scripted_runs import (
    ScriptedRun,
    every_step,
    has_synced,
    ignores,
    keeps,
    play,
    scripted,
    scripted_world,
)
from properties.support.sizes import slow


@slow
@scripted
def two_propose_twice(kind: type[PaxosNode] = PaxosNode) -> ScriptedRun:
    """In round 1 only n1 accepts its value. The value of n2 is chosen, but no node learns it."""
    plot = """
        ask a; n1 > n3; n3 > n1; lose; ask b; n2 > n3; n3 > n2; n2 > n3; lose
        fire n2 retry; n2 > n1; lose
        fire n1 retry; n1 > n3; n3 > n1; lose; fire n2 retry; n2 n3
    """
    return play(
        scripted_world(*map(kind, server_names(3)), a=("n1", Propose(1)), b=("n2", Propose(2))),
        plot,
    )


def answers_another_attempt(node: Any, message: Any) -> bool:
    return isinstance(message, Promise | Accepted) and message.ballot != node.ballot


def later_rounds_keep_the_choice(world: World) -> bool | str:
    later = {each.value for each in world.nodes(PaxosNode) if each.ballot.round > 1}
    return later <= {None, 2} or "the value of n1 is proposed after that of n2 was chosen"


@always(two_propose_twice)
def no_step_misleads_paxos(world: World) -> bool | str:
    synced = has_synced("promised accepted chosen")
    return every_step(
        world,
        ignores(answers_another_attempt),
        synced,
        keeps(paxos.safety, later_rounds_keep_the_choice),
    )


@reachable(two_propose_twice)
def the_second_value_is_learnt(world: World) -> bool:
    return bool(world["n3"].chosen == 2)
