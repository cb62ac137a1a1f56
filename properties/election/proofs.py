"""Leader election: the invariants of `safety.py`, proved by `state_sets()` for larger groups.

Leaders send heartbeats, and messages are lost, reordered and duplicated. A crash may hit any member
and lose its unsynced writes. docs/verification.md has the sizes and their cost.
"""

from __future__ import annotations

from happysim import Faults, World, always, bounded, duplicating, reachable, together
from happysim.proofs import state_sets
from happysim.protocols.election import (
    BullyStrategy,
    LeaderElection,
    RandomizedStrategy,
    RingStrategy,
    Strategy,
)
from happysim.suites.protocols.election import invariants as rules
from happysim.suites.protocols.election.suite import max_term
from properties.election import safety as election
from properties.support.sizes import sized, slow

CRASH = Faults(crashes=1, unsynced_loss=True)


def group(size: int, strategy: type[Strategy], kind: type[LeaderElection]) -> World:
    """Return `size` members that send heartbeats over a duplicating network."""
    network = duplicating()
    return election.group(size, strategy, kind, heartbeats=True, faults=CRASH, network=network)


# -- scenarios ------------------------------------------------------------------------------------


@slow
@bounded(by=state_sets(), within=max_term(5))
def bullies(
    strategy: type[Strategy] = BullyStrategy, kind: type[LeaderElection] = LeaderElection
) -> World:
    """Five members, each of which has one term that it can win."""
    return group(sized(3, 5), strategy, kind)


@bounded(by=state_sets(), within=max_term(sized(3, 5)))
def ring(
    strategy: type[Strategy] = RingStrategy, kind: type[LeaderElection] = LeaderElection
) -> World:
    """Four members on a ring."""
    return group(sized(3, 4), strategy, kind)


@slow
@bounded(by=state_sets(), within=max_term(sized(2, 3)))
def three_voters(
    strategy: type[Strategy] = RandomizedStrategy, kind: type[LeaderElection] = LeaderElection
) -> World:
    """Three members that vote."""
    return group(3, strategy, kind)


@slow
@bounded(by=state_sets(), within=max_term(2))
def five_voters(
    strategy: type[Strategy] = RandomizedStrategy, kind: type[LeaderElection] = LeaderElection
) -> World:
    """Five members that vote."""
    return group(5, strategy, kind)


# -- invariants -----------------------------------------------------------------------------------

safety = together(
    bullies, election.single_leader_per_term, election.leader_agreement, election.timers_match_role
)
term_is_durable = election.term_is_durable.over(bullies)
leader_changes_with_term = election.leader_changes_with_term.over(bullies)
leader_outranks_followers = election.leader_outranks_followers.over(bullies)

# `leader_agreement` is left out. A member may win after a send and crash before its sync, so its
# history of leaders is uncertain, and that property would pass only with a warning.
safety_of_the_ring = together(ring, election.single_leader_per_term, election.timers_match_role)
term_is_durable_on_the_ring = term_is_durable.over(ring)
leader_changes_with_term_on_the_ring = leader_changes_with_term.over(ring)

safety_of_three_voters = safety.over(three_voters)
term_is_durable_with_votes = term_is_durable.over(three_voters)
single_vote_per_term = always(three_voters)(rules.single_vote_per_term)
elected_by_majority = always(three_voters)(rules.elected_by_majority)

safety_of_five_voters = safety.over(five_voters)


# -- witnesses: the invariants are not vacuous ----------------------------------------------------


@reachable(bullies)
def a_crashed_leader_is_replaced(world: World) -> bool:
    """One member still follows a leader that is down, and another leads a later term."""
    return any(
        member.current_leader is not None
        and not world[member.current_leader].is_up
        and leader.current_term > member.current_term
        for leader in rules.leaders_of(world)
        for member in rules.live_members(world)
    )


a_crashed_leader_of_the_ring_is_replaced = a_crashed_leader_is_replaced.over(ring)
a_crashed_leader_is_replaced_by_votes = a_crashed_leader_is_replaced.over(three_voters)
two_of_five_lead_in_two_terms = election.two_lead_in_two_terms.over(five_voters)
