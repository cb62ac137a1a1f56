"""Raft's elections with pre-vote and check-quorum: no server disrupts a working leader.

Section numbers refer to Ongaro, *Consensus: bridging theory and practice*, 2014: 4.2.3 and 6.2
(check-quorum) and 9.6 (pre-vote).
"""

from __future__ import annotations

from happysim import (
    World,
    always,
    bfs,
    bounded,
    duplicating,
    reachable,
    step_always,
)
from happysim.protocols.raft import RaftNode, Role
from happysim.suites.protocols.raft import elect, max_term
from properties.raft.safety import (
    cluster,
    election_timer_is_set,
    one_vote_a_term,
    servers_of,
    single_leader_per_term,
)
from properties.support.sizes import slow

CAREFUL = {"pre_vote": True, "check_quorum": True}


@slow
@bounded(by=bfs(), within=max_term(1, "n1", "n2"))
def two_rivals(kind: type[RaftNode] = RaftNode) -> World:
    """n1 and n2 may campaign for term 1 any number of times, with pre-vote."""
    return cluster(3, kind=kind, network=duplicating(), pre_vote=True)


@slow
@bounded(by=bfs(), within=max_term(2))
def leader_and_follower_lose_touch(kind: type[RaftNode] = RaftNode) -> World:
    """Any leader may fail its quorum check, and step down."""
    return cluster(3, kind=kind, network=duplicating(), check_quorum=True)


def n1_works(world: World) -> bool:
    """Assumption: n1 leads, and n2 hears from it."""
    return leads(world, "n1") and bool(world["n2"].hears_leader)


def leads(world: World, name: str) -> bool:
    return world[name].role is Role.LEADER


@bounded(by=bfs(), within=max_term(3), assuming=n1_works)
def one_server_is_deaf(kind: type[RaftNode] = RaftNode, pre_vote: bool = True) -> World:
    """n1 leads and n2 hears from it. n3 does not and campaigns, over a network that duplicates."""
    options = CAREFUL | {"pre_vote": pre_vote}
    world = cluster(3, kind=kind, network=duplicating(), **options)
    world = elect(world, "n1", "n2").follow("deliver n1 -> n2 AppendEntries")
    return world.follow("fire n3 election")


def n1_leads(world: World) -> bool:
    return leads(world, "n1")


@slow
@bounded(by=bfs(), within=max_term(2), assuming=n1_leads)
def a_follower_loses_touch(kind: type[RaftNode] = RaftNode) -> World:
    """n2 and n3 have timed out on the leader n1, and n2 has granted n3 a pre-vote."""
    world = cluster(3, kind=kind, network=duplicating(), **CAREFUL)
    world = elect(world, "n1", "n2")
    world = world.follow(*(f"deliver n1 -> {name} AppendEntries" for name in ("n2", "n3")))
    return world.follow("fire n2 election", "fire n3 election", "deliver n3 -> n2 PreVote(term=2")


@step_always(a_follower_loses_touch)
def followers_of_a_live_leader_do_not_vote(before: World, after: World) -> bool | str:
    """Section 6.4.1: a follower of a live leader votes for no other. Leases depend on this."""
    for server in servers_of(before):
        now = after[server.name]
        hears = server.hears_leader and now.hears_leader
        if hears and now.voted_for not in (None, server.voted_for, server.leader):
            return f"{server.name} votes for {now.voted_for}, though it hears a leader"
    return True


@always(one_server_is_deaf)
def no_term_begins_while_a_leader_works(world: World) -> bool | str:
    """Section 9.6: an isolated server does not make the others change terms."""
    term = world["n1"].current_term
    for server in servers_of(world):
        if server.current_term > term:
            return f"{server.name} is in term {server.current_term}; n1 leads {term}, and works"
    return True


@always(one_server_is_deaf, pre_vote=False)
def followers_ignore_a_disruptive_candidate(world: World) -> bool | str:
    """Section 4.2.3: without pre-vote n3 moves to term 2, but the others do not follow."""
    if not world["n2"].hears_leader:
        return True
    if world["n2"].current_term > 1:
        return "n2 followed n3 into another term, though it hears n1"
    return not leads(world, "n3")


single_leader_per_term_of_rivals = single_leader_per_term.over(two_rivals)
one_vote_a_term_of_rivals = one_vote_a_term.over(two_rivals)
election_timer_is_set_with_pre_vote = election_timer_is_set.over(two_rivals)
single_leader_per_term_out_of_touch = single_leader_per_term.over(leader_and_follower_lose_touch)
election_timer_is_set_with_check_quorum = election_timer_is_set.over(leader_and_follower_lose_touch)


@reachable(leader_and_follower_lose_touch)
def a_leader_without_a_quorum_steps_down(world: World) -> bool:
    return world["n1"].voted_for == "n1" and not leads(world, "n1") and world["n2"].hears_leader


@reachable(one_server_is_deaf)
def the_deaf_server_gives_up_its_pre_vote(world: World) -> bool:
    return world["n3"].role is Role.FOLLOWER and world["n3"].leader == "n1"


@reachable(one_server_is_deaf, pre_vote=False)
def the_deaf_server_campaigns_without_effect(world: World) -> bool:
    return world["n3"].current_term == 2 and n1_works(world)


@reachable(a_follower_loses_touch)
def a_follower_hears_a_leader_and_of_a_newer_term(world: World) -> bool:
    return world["n2"].hears_leader and world["n2"].current_term == 2
