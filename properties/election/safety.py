"""Leader election: exhaustive searches of small groups, for each strategy.

The invariants are those of `happysim.suites.election`. Any timer may fire at any moment, so every
member may suspect every other. Heartbeats are on only if that keeps the search finite.
"""

from __future__ import annotations

from happysim import (
    Choice,
    Crash,
    Faults,
    Host,
    Kind,
    Network,
    NodeView,
    Partition,
    World,
    always,
    bfs,
    bounded,
    datacenter_network,
    duplicating,
    eventually,
    invariants,
    randomly,
    reachable,
    simulated,
    step_always,
    together,
)
from happysim.model.network import Delivery
from happysim.protocols.election import (
    Heartbeat,
    LeaderElection,
    RandomizedStrategy,
    RingStrategy,
    Strategy,
    Victory,
)
from happysim.suites.protocols.election import invariants as rules
from happysim.suites.protocols.election.invariants import leaders_of, live_members, members_of
from happysim.suites.protocols.election.suite import STRATEGIES, max_term
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import sized, slow
from properties.support.worlds import after_first


def group(
    size: int,
    strategy: str | type[Strategy] = "bully",
    kind: type[LeaderElection] = LeaderElection,
    heartbeats: bool = False,
    faults: Faults | None = None,
    network: Delivery | None = None,
) -> World:
    """Return members n1, n2, ...; `kind` or `strategy` may be a buggy variant."""
    chosen = STRATEGIES[strategy] if isinstance(strategy, str) else strategy
    beat = 0.05 if heartbeats else None
    members = [
        kind(f"n{number}", chosen(), heartbeat_seconds=beat) for number in range(1, size + 1)
    ]
    return World.of(*members, faults=faults, network=network)


# -- a fault-free continuation of any state --------------------------------------------------------


def fault_free_run(world: World, waits: int = 20) -> World:
    """Return the state after a fault-free run from `world`, with timers in their intended order.

    Messages are delivered first, then a strategy's timeout fires, then heartbeats, and the failure
    timeout last. The run ends when all members follow one leader, or after `waits` timeouts.
    """
    for turn in range(waits):
        world = deliver_all(world)
        ending = [member for member in live_members(world) if "campaign" in member.timers]
        if ending:
            world = fire(world, "campaign", [ending[turn % len(ending)]])
            continue
        if not agreed(world):
            world = deliver_all(fire(world, "heartbeat", leaders_of(world)))
        if agreed(world):
            return world
        waiting = [member for member in live_members(world) if not has_leader(world, member)]
        world = fire(world, "leader", [waiting[turn % len(waiting)]])
    return deliver_all(world)


def deliver_all(world: World) -> World:
    """Return the state after all messages in flight have been delivered."""
    while after := after_first(world, lambda choice: choice.kind is Kind.DELIVER):
        world = after
    return world


def fire(world: World, timer: str, members: list[NodeView]) -> World:
    """Return the state after `timer` has fired on each of `members` that has it set."""
    for member in members:
        if timer in member.timers:
            world = world.step(Choice(Kind.FIRE, member.name, "", timer))
    return world


def has_leader(world: World, member: NodeView) -> bool:
    """Return whether `member` is or follows a live leader of its own term."""
    name = member.current_leader
    return (
        name is not None
        and world[name].is_up
        and (world[name].is_leader and world[name].current_term == member.current_term)
    )


def agreed(world: World) -> bool:
    return rules.are_agreed(world) is True


# -- scenarios -------------------------------------------------------------------------------------


@bounded(by=bfs(), within=max_term(4))
def elections(
    strategy: str | type[Strategy] = "bully", kind: type[LeaderElection] = LeaderElection
) -> World:
    """Three members. Messages are lost, delayed, reordered and duplicated."""
    return group(3, strategy, kind, heartbeats=True, network=duplicating())


@slow
@bounded(by=bfs(), within=max_term(3), max_depth=sized(9, None))
def elections_and_a_crash(
    strategy: str | type[Strategy] = "bully", kind: type[LeaderElection] = LeaderElection
) -> World:
    """Three members, of which the highest, n3, may crash, lose unsynced writes and restart."""
    faults = Faults(crashes=1, crashable=("n3",), unsynced_loss=True)
    return group(3, strategy, kind, faults=faults, network=duplicating())


@slow
@bounded(by=bfs(), max_depth=sized(5, 6))
def first_days(
    strategy: str | type[Strategy] = "bully",
    kind: type[LeaderElection] = LeaderElection,
    size: int = 3,
) -> World:
    """The first few steps of `size` members, which may include a crash and a lost message."""
    faults = Faults(crashes=1, drops=1)
    return group(size, strategy, kind, heartbeats=True, faults=faults)


@bounded(by=bfs(reduce=True), within=max_term(3))
def ring(
    strategy: type[Strategy] = RingStrategy, kind: type[LeaderElection] = LeaderElection
) -> World:
    """Three members on a ring. Heartbeats are off, because they only announce the winner again."""
    return group(3, strategy, kind, network=duplicating())


@slow
@bounded(by=bfs(), within=max_term(2))
def votes(kind: type[LeaderElection] = LeaderElection) -> World:
    """Three members that vote. Any of them may be a candidate in any term."""
    return elections("randomized", kind)


class GivesUp(RandomizedStrategy):
    """A user's strategy, in which a candidate that times out leaves the election to others."""

    def expire(self, member: LeaderElection, host: Host) -> None:
        pass


@bounded(by=bfs(), within=max_term(2))
def votes_left_to_others(kind: type[LeaderElection] = LeaderElection) -> World:
    return group(3, GivesUp, kind, network=duplicating())


@bounded(by=bfs(), within=max_term(2), max_depth=sized(10, None))
def votes_and_a_crash(kind: type[LeaderElection] = LeaderElection) -> World:
    """Three members that vote, of which n3 may crash and lose unsynced writes."""
    return elections_and_a_crash("randomized", kind)


partial_broadcast = slow(with_partial_sends(elections_and_a_crash, __name__, "partial_broadcast"))

# Only a majority recovers, so a dead leader may stay down.
QUORUM_RECOVERS = simulated(
    seed=1,
    runs=8,
    until=5,
    faults=[randomly(Crash(down_max=2), every=2), randomly(Partition(), every=4, lasting=1)],
    calm=3,
    core="quorum",
)


@bounded(by=QUORUM_RECOVERS, unknown_passes=True)
def simulated_run(
    strategy: str | type[Strategy] = "randomized", kind: type[LeaderElection] = LeaderElection
) -> World:
    """Five members in virtual time, with crashes and partitions."""
    chosen = STRATEGIES[strategy] if isinstance(strategy, str) else strategy
    network = Network(default=datacenter_network())
    for number in range(1, 6):
        kind(f"n{number}", chosen(), network=network)
    return World.of(network=network)


# -- invariants ------------------------------------------------------------------------------------


single_leader_per_term = invariants.single_leader_per_term(elections)
term_monotonic = invariants.monotonic(elections, "current_term")
leader_agreement = always(elections)(rules.leader_agreement)
leader_changes_with_term = step_always(elections)(rules.leader_changes_with_term)
timers_match_role = always(elections)(rules.timers_match_role)
leader_outranks_followers = always(elections)(rules.leader_outranks_followers)
elected_by_majority = slow(always(votes_and_a_crash)(rules.elected_by_majority))


@step_always(elections_and_a_crash)
def term_is_durable(before: World, after: World) -> bool | str:
    """A member's term does not fall even while it is down, so it is on disk."""
    for member in members_of(before):
        if after[member.name].current_term < member.current_term:
            return f"{member.name} went back from term {member.current_term}"
    return True


@always(elections_and_a_crash)
def a_victory_carries_its_own_term(world: World) -> bool | str:
    """A leader announces only a term that it has entered, and that no other member announces."""
    winners: dict[int, str] = {}
    for sent in world.in_flight:
        if isinstance(sent.message, Victory | Heartbeat):
            term = sent.message.term
            if term > world[sent.source].current_term:
                return f"{sent.source} announces term {term}, and has not been in it"
            if winners.setdefault(term, sent.source) != sent.source:
                return f"{winners[term]} and {sent.source} both announce term {term}"
    return True


@always(first_days)
def a_fault_free_run_elects_a_leader(world: World) -> bool | str:
    """From every state, a run without further faults makes all live members follow one leader."""
    return rules.are_agreed(fault_free_run(world))


@always(first_days)
def a_fault_free_run_elects_the_highest_rank(world: World) -> bool | str:
    """Bully: from every state, a fault-free run elects the live member of the highest rank."""
    return rules.highest_rank_leads(fault_free_run(world))


@eventually(simulated_run)
def most_follow_one_leader(world: World) -> bool | str:
    """A live, connected majority follows one leader."""
    return rules.has_leader_of(world, len(members_of(world)) // 2 + 1)


safety = together(partial_broadcast, leader_agreement, timers_match_role, term_monotonic)
safety_of_the_ring = slow(safety.over(ring))
safety_of_votes = safety.over(votes)
safety_of_votes_left_to_others = timers_match_role.over(votes_left_to_others)
safety_of_votes_through_a_crash = slow(safety.over(votes_and_a_crash))
a_fault_free_run_elects_on_the_ring = a_fault_free_run_elects_a_leader.over(
    first_days, strategy="ring"
)
a_fault_free_run_elects_by_votes = a_fault_free_run_elects_a_leader.over(
    first_days, strategy="randomized"
)


# -- witnesses: the invariants are not vacuous -----------------------------------------------------


@reachable(elections)
def a_leader_is_followed_by_all(world: World) -> bool:
    return agreed(world)


@reachable(elections)
def two_lead_in_two_terms(world: World) -> bool:
    """Two members lead in different terms, each suspecting or unaware of the other."""
    return len(leaders_of(world)) == 2


@reachable(elections_and_a_crash)
def a_dead_leader_is_replaced(world: World) -> bool:
    """The leader n3 is down, and the others follow a new one."""
    return not world["n3"].is_up and world["n3"].current_term > 0 and agreed(world)


@reachable(elections_and_a_crash)
def a_member_comes_back(world: World) -> bool:
    """The member n3 has crashed and restarted, and follows a leader or leads again."""
    return world.faults_left["restarts"] == 0 and world["n3"].current_leader is not None


@reachable(votes)
def a_vote_without_a_winner(world: World) -> bool:
    """Three candidates in one term, each with its own vote."""
    return all(member.voted_for == member.name for member in members_of(world))


@slow
@reachable(ring)
def a_dead_member_is_skipped(world: World) -> bool:
    """n1 sends the election token to the next member n2, gets no ack, and sends it to n3."""
    passed = world["n1"].campaign
    return passed is not None and (passed.candidate, passed.to) == ("n1", "n3")
