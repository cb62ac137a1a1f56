"""Buggy variants of leader election, with one bug each, and the properties that catch them."""

from __future__ import annotations

from happysim import Host, World, bfs, bounded, must_break
from happysim.protocols.election import (
    BullyStrategy,
    Campaign,
    LeaderElection,
    RandomizedStrategy,
    RingStrategy,
    Victory,
)
from happysim.suites.protocols.election.suite import max_term
from properties.election import safety as right
from properties.election.safety import first_days, group, simulated_run, votes_left_to_others
from properties.support.sizes import slow
from properties.support.variants import until_caught

# -- bugs in the member ---------------------------------------------------------------------------


class TrustsItsLeader(LeaderElection):
    """Has no failure detection, so it waits for its leader forever."""

    def follow(self, host: Host, leader: str) -> None:
        super().follow(host, leader)
        host.cancel_timer("leader")


a_dead_bully_is_never_missed = must_break(
    right.timers_match_role.over(right.elections_and_a_crash, kind=TrustsItsLeader)
)
a_dead_leader_on_the_ring_is_never_missed = must_break(
    right.timers_match_role.over(right.elections_and_a_crash, strategy="ring", kind=TrustsItsLeader)
)


class LeavesItToItsStrategy(LeaderElection):
    """Sets no fallback timer in an election, so it blocks if its election strategy does nothing."""

    def stay_awake(self, host: Host) -> None:
        pass


a_passive_candidate_has_no_timer = must_break(
    right.timers_match_role.over(votes_left_to_others, kind=LeavesItToItsStrategy)
)


@until_caught
@bounded(by=right.QUORUM_RECOVERS)
def members_that_trust_their_leader_simulated() -> World:
    return simulated_run("bully", TrustsItsLeader)


@until_caught
@bounded(by=right.QUORUM_RECOVERS)
def a_ring_that_trusts_its_leader_simulated() -> World:
    return simulated_run("ring", TrustsItsLeader)


a_dead_bully_is_never_replaced = must_break(
    right.most_follow_one_leader.over(members_that_trust_their_leader_simulated)
)
a_dead_leader_on_the_ring_is_never_replaced = must_break(
    right.most_follow_one_leader.over(a_ring_that_trusts_its_leader_simulated)
)


class KeepsItsVote(LeaderElection):
    """Keeps its vote across terms, so no member is elected once each has voted for itself."""

    def enter(self, host: Host, term: int) -> None:
        kept = self.voted_for
        super().enter(host, term)
        self.voted_for = kept


no_leader_is_ever_elected = slow(
    must_break(
        right.a_fault_free_run_elects_a_leader.over(
            first_days, strategy="randomized", kind=KeepsItsVote
        )
    )
)


@until_caught
@bounded(by=right.QUORUM_RECOVERS)
def members_that_keep_their_vote_simulated() -> World:
    return simulated_run("randomized", KeepsItsVote)


no_leader_is_elected_simulated = slow(
    must_break(right.most_follow_one_leader.over(members_that_keep_their_vote_simulated))
)


class TakesAnyVictory(LeaderElection):
    """Accepts a winner's announcement of any term, so a late one replaces a later term's leader."""

    def is_stale(self, term: int) -> bool:
        return False


an_old_victory_replaces_a_newer_leader = must_break(
    right.leader_changes_with_term.over(right.ring, kind=TakesAnyVictory)
)


class AnnouncesTheNextTerm(LeaderElection):
    """Announces the term after its own, so its heartbeats are immediately stale."""

    def announce(self, host: Host) -> None:
        host.broadcast(Victory(self.current_term + 1), to=self.others(host))


a_victory_of_another_term = must_break(
    right.a_victory_carries_its_own_term.over(right.elections, kind=AnnouncesTheNextTerm)
)
elections_without_end = slow(
    must_break(
        right.a_fault_free_run_elects_a_leader.over(
            first_days, strategy="ring", kind=AnnouncesTheNextTerm
        )
    )
)


class ForgetsItsTerm(LeaderElection):
    """Keeps its term in memory only, and so starts again at 1 after a crash."""

    current_term: int = 0


a_term_is_forgotten = must_break(
    right.term_is_durable.over(right.elections_and_a_crash, kind=ForgetsItsTerm)
)


class VotesBeforeItIsOnDisk(LeaderElection):
    """Sends terms and votes before syncing them."""

    def persist(self, host: Host) -> None:
        pass


a_vote_is_lost_in_a_crash = slow(
    must_break(
        right.single_leader_per_term.over(right.votes_and_a_crash, kind=VotesBeforeItIsOnDisk)
    )
)

# -- bugs in the strategies -----------------------------------------------------------------------


class CountsTermsUp(BullyStrategy):
    """Simply increments the term, so two members that suspect each other win the same one."""

    def next_term(self, member: LeaderElection, host: Host) -> int:
        return member.current_term + 1


class NeverTakesOver(BullyStrategy):
    """Follows a lower-ranked leader after it recovers."""

    def accepts(self, member: LeaderElection, leader: str) -> bool:
        return True


class IsContentWithHalf(RandomizedStrategy):
    """Accepts half of the votes as a majority, so both halves can elect a leader."""

    def is_majority(self, votes: int, members: int) -> bool:
        return 2 * votes >= members


class CountsOldVotes(RandomizedStrategy):
    """Counts votes from older terms."""

    def heed(self, member: LeaderElection, host: Host, sender: str, campaign: Campaign) -> None:
        now = Campaign(max(campaign.term, member.current_term), campaign.step)
        super().heed(member, host, sender, now)


class WaitsForTheDead(RingStrategy):
    """Never skips a dead member of the ring, so the election token stops there."""

    def expire(self, member: LeaderElection, host: Host) -> None:
        pass


@bounded(by=bfs(), within=max_term(1))
def voters_content_with_half() -> World:
    return group(4, IsContentWithHalf)


two_bullies_win_one_term = must_break(
    right.single_leader_per_term.over(right.elections, strategy=CountsTermsUp)
)
a_senior_follows_a_junior = must_break(
    right.leader_outranks_followers.over(right.elections, strategy=NeverTakesOver)
)
two_halves_elect_two_leaders = must_break(
    right.single_leader_per_term.over(voters_content_with_half)
)
an_old_vote_elects_a_second_leader = slow(
    must_break(right.single_leader_per_term.over(right.elections, strategy=CountsOldVotes))
)
a_token_waits_at_a_dead_member = must_break(
    right.a_fault_free_run_elects_a_leader.over(right.first_days, strategy=WaitsForTheDead)
)
