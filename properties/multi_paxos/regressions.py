"""Regression scenarios for Multi-Paxos: scripted runs with late messages."""

from __future__ import annotations

from typing import Any

from happysim import MultiPaxosNode, World, Write, always, bfs, bounded, reachable
from happysim.suites.leader_churn import Text
from happysim.suites.names import server_names
from happysim.suites.protocols.multi_paxos import invariants as rules
from properties.multi_paxos.safety import choose, cluster, elect, leader_completeness
from properties.raft.leases import a_leader_goes_deaf, it_leads_just_while_it_hears
from properties.support.log_clients import client
from properties.support.scripted_runs import (
    ScriptedRun,
    every_step,
    ignores,
    keeps,
    play,
    scripted,
    scripted_world,
    writers,
)
from properties.support.sizes import slow
from properties.support.worlds import ask


@slow
@scripted
def a_ballot_is_overtaken(kind: type[MultiPaxosNode] = MultiPaxosNode) -> ScriptedRun:
    """Only n2 accepts n1's command. n5 gets two others chosen, and n1 proposes them again."""
    plot = """
        fire n1 election; n1 n2 n3; ask a; n1 > n2; lose
        fire n5 election; n3 n4 n5; ask b; ask c; n3 n4 n5; ask d; lose
        fire n5 heartbeat; n5 > n2
        deliver n5 -> n1 Prepare; fire n1 election; n1 n3 n4; fire n1 heartbeat
        deliver n1 -> n5 Prepare(ballot=Ballot(2
        deliver n1 -> n5 Accept(slot=1, entry=Entry(ballot=Ballot(2; n2 n5
    """
    servers = [kind(name, Text()) for name in server_names(5)]
    return play(scripted_world(*servers, **writers(a="n1", b="n5", c="n5", d="n5")), plot)


def is_of_a_lower_ballot(node: Any, message: Any) -> bool:
    return bool(getattr(getattr(message, "entry", message), "ballot", node.ballot) < node.ballot)


@always(a_ballot_is_overtaken)
def no_step_misleads_multi_paxos(world: World) -> bool | str:
    agreement = keeps(rules.learned_is_chosen, rules.state_matches_log, rules.votes_are_promised)
    return every_step(world, ignores(is_of_a_lower_ballot), agreement)


@reachable(a_ballot_is_overtaken)
def entries_of_two_ballots_are_learnt_at_once(world: World) -> bool:
    return [each and each.ballot.name for each in world["n2"].log] == ["n1", "n5"]


a_deaf_leader_steps_down = it_leads_just_while_it_hears.over(
    a_leader_goes_deaf, kind=MultiPaxosNode
)


@bounded(by=bfs(), max_depth=4)
def two_led_one_round(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 and n2 have proposed in round 1, and n2's command was chosen. n1 campaigns again."""
    world = cluster(3, client("c1", ("n1", Write(1))), client("c2", ("n2", Write(2))), kind=kind)
    world = elect(world, "n1", "n3").follow(*ask("c1", "n1"))
    world = choose(elect(world, "n2", "n3").follow(*ask("c2", "n2")), "n2", 1, "n3")
    return elect(world.follow("deliver n2 -> n1 Prepare"), "n1")


@bounded(by=bfs(), max_depth=4)
def campaigns_twice(kind: type[MultiPaxosNode] = MultiPaxosNode) -> World:
    """n1 campaigns a second time. Only n2 had promised its first ballot, which was too few.

    In between, n2 has helped n5, another of the five servers, to get a command chosen.
    """
    world = elect(cluster(5, client("c1", ("n5", Write(1))), kind=kind), "n1", "n2")
    world = elect(world, "n5", "n2", "n4").follow(*ask("c1", "n5"))
    return elect(choose(world, "n5", 1, "n2", "n4"), "n1")


the_higher_ballot_of_a_round_counts = leader_completeness.over(two_led_one_round)
promises_count_for_one_ballot = leader_completeness.over(campaigns_twice)


@reachable(two_led_one_round)
def the_first_leads_again(world: World) -> bool:
    return world["n1"].is_leader
