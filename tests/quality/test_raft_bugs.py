"""Each buggy Raft is caught within seconds, by a counterexample of a stated length."""

from __future__ import annotations

import pytest

from happysim import Choice, Kind, Property, World
from properties.raft import safety as right
from properties.raft.bugs import elections as raft_elections
from properties.raft.bugs import membership as raft_membership
from properties.raft.bugs import reads as raft_reads
from properties.raft.bugs import safety as raft
from properties.raft.bugs import snapshots as raft_snapshots
from properties.raft.bugs import transfer as raft_transfer
from properties.support.sizes import sized
from tests.quality.bugs import (
    ADD_LENGTH,
    assert_keeps,
    counterexample,
    listed,
    name_of,
    steps,
)

# Deliveries between servers and their timers, from the initial state to the violation. Client
# messages and crashes do not count.
STEPS = {
    raft.same_term_double_vote: 7,  # two candidates; one wins, and its voter votes again
    raft.stale_tail_counted: 8,  # two elections of three steps, a request and its reply
    raft.stale_tail_counted_and_lost: 11,  # and a third election
    raft.late_reply_counted: 26,  # four elections among five servers
    raft.anothers_result: 10,  # as in stale_tail_counted, and the follower learns what is committed
    raft.command_dropped: 0,
    raft.no_timer_after_stepping_down: 5,
    raft.no_timer_after_a_restart: 1,
    raft.one_server_never_commits: 1,
    raft.vote_lost_in_a_crash: 6,  # two candidates get the same vote
    raft.entry_lost_in_a_crash: 5,  # an election, a request and its reply
    raft.old_entry_committed: 18,  # figure 8: four elections, and a rejection
    raft.old_entry_applied: 22,
    raft.an_old_match_index_counts: 20,
    # An election by pre-vote of five steps, and n3 times out twice.
    raft_elections.pre_vote_begins_a_term: 9,
    raft_elections.a_leader_that_works_is_deposed: 11,  # n1 itself grants n3 a pre-vote
    raft_elections.another_is_elected_beside_a_leader_that_works: 7,
    # n1 is elected. n2 and n3 time out, and n2 hears from n1 again and learns n3's term.
    raft_elections.a_vote_against_a_leader_that_is_heard: 15,
    raft_snapshots.a_command_is_applied_twice: 2,  # the server leads, and leads again
    raft_snapshots.confirmed_entries_are_thrown_away: 8,
    raft_snapshots.an_older_snapshot_is_taken: 9,
    raft_snapshots.a_snapshot_has_a_change_that_is_not_committed: 6,
    raft_membership.majorities_are_disjoint: 19,  # three elections, of 4 and 5 servers
    raft_membership.a_committed_change_is_lost: 19,
    raft_membership.an_old_majority_elects_a_leader: 12,
    raft_membership.two_clusters_decide: 8,  # two elections, and a no-op between
    raft_membership.a_removed_server_deposes_the_leader: 10,
    raft_membership.a_change_is_never_answered: 16,  # two elections
    # Two elections, two no-ops, a change by the second leader, and a request to the first.
    raft_membership.a_change_is_answered_that_another_took_back: 14,
    raft_membership.the_old_half_elects_another: 12,
    raft_membership.the_new_half_goes_on_alone: 14,
    raft_membership.a_learner_leads: 16,  # two elections of 4 and 5 steps, and two changes
    raft_membership.clients_are_sent_to_a_silent_leader: 12,
    raft_membership.a_snapshot_says_that_there_are_no_members: 4,
    raft_transfer.two_successors_lead: 9,  # n2 by TimeoutNow, n3 by the votes of n1 and n3
    raft_reads.a_deposed_leader_answers: 11,
    raft_reads.an_old_answer_confirms_a_read: 12,
    raft_reads.a_new_leader_misses_a_write: 10,
}
MODULES = (raft, raft_elections, raft_snapshots, raft_membership, raft_transfer, raft_reads)
# Invariants that a variant must not violate, so that it is caught for its own bug.
KEPT = {
    raft.same_term_double_vote: (right.terms_monotonic, right.election_timer_is_set),
    raft.stale_tail_counted: (
        right.single_leader_per_term,
        right.log_matching,
        right.one_vote_a_term,
    ),
    raft.late_reply_counted: (
        right.single_leader_per_term,
        right.log_matching,
        right.one_vote_a_term,
    ),
    raft.anothers_result: (
        right.single_leader_per_term,
        right.leader_completeness,
        right.log_matching,
    ),
    raft.command_dropped: right.THEOREMS,
    raft.no_timer_after_stepping_down: (right.single_leader_per_term, right.one_vote_a_term),
    raft.no_timer_after_a_restart: (right.single_leader_per_term, right.one_vote_a_term),
    raft.one_server_never_commits: right.THEOREMS,
    raft_membership.a_change_is_never_answered: (
        right.single_leader_per_term,
        right.log_matching,
    ),
    raft.vote_lost_in_a_crash: (right.log_matching, right.leader_append_only),
    raft.old_entry_committed: (
        right.single_leader_per_term,
        right.log_matching,
        right.one_vote_a_term,
    ),
}


def begun_with(prop: Property, monkeypatch: pytest.MonkeyPatch) -> list[Choice]:
    """Return the choices of the scripted prefix of the scenario of `prop`."""
    taken: list[Choice] = []
    step = World.step

    def noted(world: World, choice: Choice) -> World:
        taken.append(choice)
        return step(world, choice)

    with monkeypatch.context() as patched:
        patched.setattr(World, "step", noted)
        prop.scenario.function(**dict(prop.scenario.arguments))
    return taken


def is_between_servers(step: Choice) -> bool:
    """Return whether `step` is a timer or a message between servers."""
    return step.kind is Kind.FIRE or (step.source.startswith("n") and step.node.startswith("n"))


def test_every_bug_has_a_length() -> None:
    assert listed(*MODULES) == list(STEPS), ADD_LENGTH


@pytest.mark.parametrize(
    "bug",
    sized(
        [raft.same_term_double_vote, raft_membership.a_change_is_answered_that_another_took_back],
        STEPS,
    ),
    ids=name_of,
)
def test_the_bug_is_caught_and_shrinks(bug: Property, monkeypatch: pytest.MonkeyPatch) -> None:
    schedule = [*begun_with(bug, monkeypatch), *counterexample(bug)]
    found = [choice for choice in steps(schedule) if is_between_servers(choice)]
    assert len(found) <= STEPS[bug], found


@pytest.mark.slow
@pytest.mark.parametrize("bug", [*KEPT][:: sized(12, 1)], ids=name_of)
def test_the_variant_has_no_other_bug(bug: Property) -> None:
    assert_keeps(bug, KEPT[bug])
