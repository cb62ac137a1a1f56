"""The invariants of leader election, both general and specific to one strategy."""

from __future__ import annotations

from typing import Any

from happysim.protocols.election import LeaderElection, seniority
from happysim.worlds.past import Past
from happysim.worlds.world import World

# Pairs of a term and a member's name.
_ByTerm = tuple[tuple[int, str], ...]


def members_of(world: World) -> tuple[Any, ...]:
    """Return all `LeaderElection` nodes, up or down."""
    return world.nodes(LeaderElection)


def live_members(world: World) -> list[Any]:
    """Return the members that are up."""
    return [member for member in members_of(world) if member.is_up]


def leaders_of(world: World) -> list[Any]:
    """Return the members that believe that they lead."""
    return [member for member in members_of(world) if member.is_leader]


def _by_term(field: str) -> Past[_ByTerm]:
    """Return a history variable: the (term, value of `field`) pairs that each member has had."""

    def with_name(known: _ByTerm, member: Any) -> _ByTerm:
        now = member.current_term, getattr(member, field)
        return known if now[1] is None or now in known else (*known, now)

    return Past((), with_name, of=LeaderElection, name=field)


_FOLLOWED, _VOTED = _by_term("current_leader"), _by_term("voted_for")


@_FOLLOWED.reader
def leader_agreement(world: World) -> bool | str:
    """Members never follow different leaders in one term, nor one that is in an earlier term."""
    first: dict[int, tuple[str, str]] = {}
    for member in members_of(world):
        for term, leader in _FOLLOWED.of(world, member):
            witness, other = first.setdefault(term, (member.name, leader))
            if other != leader:
                return f"in term {term}, {witness} followed {other} and {member.name} {leader}"
            if world[leader].current_term < term:
                return f"{member.name} followed {leader} in term {term}, which it has not reached"
    return True


def leader_changes_with_term(before: World, after: World) -> bool | str:
    """A member switches from one leader to another only in a higher term."""
    for member in members_of(before):
        now = after[member.name]
        old, new = member.current_leader, now.current_leader
        if None not in (old, new) and old != new and now.current_term <= member.current_term:
            return f"{member.name} left {old} of term {member.current_term} for {new}"
    return True


def timers_match_role(world: World) -> bool | str:
    """A live leader sends heartbeats. Every other live member has one timer for an election."""
    for member in live_members(world):
        timers, leads = member.timers, member.is_leader
        beats = leads and member.heartbeat_seconds is not None
        if len({"leader", "campaign"} & {*timers}) == leads or ("heartbeat" in timers) != beats:
            role = "leads" if leads else "does not lead"
            return f"{member.name} {role}, and has the timers {list(timers)}"
        if {"leader", "campaign"} <= {*timers}:
            return f"{member.name} waits for a leader and for its own election at once"
    return True


def are_agreed(world: World) -> bool | str:
    """All live members follow one live leader, in its term."""
    return has_leader_of(world, len(live_members(world)))


def has_leader_of(world: World, followers: int) -> bool | str:
    """Check that a live leader has at least `followers` followers in its term, counting itself.

    Returns True, or else a description of whom each live member follows.
    """
    live = live_members(world)
    views = [(each.current_leader, each.current_term) for each in live]
    if any(views.count((e.name, e.current_term)) >= followers for e in live if e.is_leader):
        return True
    said = (f"{e.name} follows {e.current_leader} in term {e.current_term}" for e in live)
    return ", ".join(said) or "all members are down"


def leader_stability(before: World, after: World) -> bool | str:
    """With bounded delays, a leader that all live members follow stays until a member crashes."""
    if are_agreed(before) is not True or len(live_members(after)) != len(live_members(before)):
        return True
    views = are_agreed(after)
    return views is True or f"a healthy leader was deposed: {views}"


def highest_rank_leads(world: World) -> bool | str:
    """Bully and ring: the live member of the highest rank leads all the others."""
    highest = max((member.name for member in live_members(world)), key=seniority)
    return are_agreed(world) if world[highest].is_leader else f"{highest} does not lead"


def leader_outranks_followers(world: World) -> bool | str:
    """Bully: a member starts an election instead of following a leader of a lower rank."""
    for member in members_of(world):
        leader = member.current_leader
        if leader is not None and seniority(leader) < seniority(member.name):
            return f"{member.name} follows {leader}, which has a lower rank"
    return True


@_VOTED.reader
def single_vote_per_term(world: World) -> bool | str:
    """Voting: a member never votes for two candidates in one term, even after a crash."""
    for member in members_of(world):
        first: dict[int, str] = {}
        for term, candidate in _VOTED.of(world, member):
            if first.setdefault(term, candidate) != candidate:
                return f"{member.name} voted for {first[term]} and {candidate} in term {term}"
    return True


@_VOTED.reader
def elected_by_majority(world: World) -> bool | str:
    """Voting: a leader has the votes of a majority in its own term."""
    members = members_of(world)
    for leader in leaders_of(world):
        vote = leader.current_term, leader.name
        voters = [each.name for each in members if vote in _VOTED.of(world, each)]
        if 2 * len(voters) <= len(members):
            return f"{leader.name} leads term {vote[0]} with the votes of {voters}"
    return True
