"""A catalogue of known bugs in these protocols, and the properties that catch each.

happysim list --hazards tests/quality/hazards.py properties tests/models
"""

from __future__ import annotations

from happysim import Hazard
from properties.chain.bugs import craq
from properties.chain.bugs import safety as chain
from properties.crdt.bugs import safety as crdt
from properties.election.bugs import safety as election
from properties.flexible_paxos import bugs as flexible_paxos
from properties.lock.bugs import single_server as lock
from properties.multi_leader.bugs import safety as multi_leader
from properties.multi_paxos.bugs import safety as multi_paxos
from properties.paxos.bugs import safety as paxos
from properties.phi_accrual.bugs import safety as phi_accrual
from properties.primary_backup.bugs import safety as primary_backup
from properties.raft.bugs import safety as raft
from properties.swim.bugs import safety as swim
from tests.models.broken import network

HAZARDS = (
    Hazard(
        1,
        "Raft",
        "an AppendEntries of the same term clears the vote, and a second is cast in that term",
        raft.same_term_double_vote,
    ),
    Hazard(
        2,
        "Raft",
        "a follower acknowledges its whole log, not just the part that matches the leader's",
        raft.stale_tail_counted,
        raft.stale_tail_counted_and_lost,
    ),
    Hazard(3, "Raft", "a reply of an older term is counted", raft.late_reply_counted),
    Hazard(
        4,
        "Raft",
        "waiting clients are tracked by log index, so one gets another command's result",
        raft.anothers_result,
    ),
    Hazard(
        5,
        "Raft",
        "a command given to a follower is neither forwarded, redirected nor refused",
        raft.command_dropped,
    ),
    Hazard(
        6,
        "Raft",
        "a leader that steps down has no election timer",
        raft.no_timer_after_stepping_down,
    ),
    Hazard(
        7,
        "Raft",
        "timers are not set again after a restart; a cluster of one never commits",
        raft.no_timer_after_a_restart,
        raft.one_server_never_commits,
    ),
    Hazard(
        8,
        "Raft",
        "term, vote or log is not on disk before the reply is sent",
        raft.vote_lost_in_a_crash,
        raft.entry_lost_in_a_crash,
    ),
    Hazard(
        9,
        "Raft",
        "an entry of an older term is committed by counting replicas",
        raft.old_entry_committed,
        raft.old_entry_applied,
    ),
    Hazard(
        10,
        "Paxos",
        "a promise beyond the quorum starts phase 2 again with another value",
        paxos.two_values_in_a_ballot,
        paxos.two_values_of_a_ballot_chosen,
    ),
    Hazard(
        11, "Paxos", "a late response completes an abandoned proposal", paxos.nothing_is_decided
    ),
    Hazard(
        12,
        "Paxos",
        "a client gets no response; a single node never decides; a ballot is never retried",
        paxos.client_never_answered,
        paxos.one_node_never_decides,
        paxos.attempt_never_repeated,
    ),
    Hazard(
        13,
        "Paxos, Multi-Paxos",
        "responses are counted instead of distinct responders",
        paxos.one_answer_counted_twice,
        multi_paxos.one_answer_counted_twice,
    ),
    Hazard(
        14,
        "Multi-Paxos, Flexible Paxos",
        "a new leader ignores the accepted entries that promises report",
        multi_paxos.reports_ignored,
        multi_paxos.reports_ignored_and_overwritten,
        flexible_paxos.reports_ignored,
    ),
    Hazard(
        15,
        "Multi-Paxos, Flexible Paxos",
        "a late promise re-elects a deposed node, under its successor's ballot",
        multi_paxos.anothers_ballot,
        flexible_paxos.anothers_ballot,
    ),
    Hazard(
        16,
        "Multi-Paxos, Flexible Paxos",
        "an Accept is stored in the next free slot; a response for one slot counts for another",
        multi_paxos.stored_in_the_wrong_slot,
        multi_paxos.answer_counted_for_another_slot,
        flexible_paxos.stored_in_the_wrong_slot,
        flexible_paxos.answer_counted_for_another_slot,
    ),
    Hazard(
        17,
        "Multi-Paxos, Flexible Paxos",
        "a heartbeat's commit index commits whatever stale entry the follower holds",
        multi_paxos.stale_entry_committed,
        flexible_paxos.stale_entry_committed,
    ),
    Hazard(
        18,
        "Multi-Paxos, Flexible Paxos",
        "responses are counted by slot, ignoring ballot and sender",
        multi_paxos.one_answer_counted_twice,
        flexible_paxos.one_answer_counted_twice,
    ),
    Hazard(
        19,
        "Multi-Paxos",
        "the leader deposes itself, replicates nothing, or is never replaced",
        multi_paxos.leader_deposes_itself,
        multi_paxos.command_never_replicated,
        multi_paxos.no_follower_campaigns_again,
    ),
    Hazard(
        20,
        "Flexible Paxos",
        "quorums that need not intersect are accepted, or are counted before peers are known",
        flexible_paxos.two_disjoint_quorums,
        flexible_paxos.one_server_acts_as_a_quorum,
    ),
    Hazard(
        21,
        "Leader election",
        "a crashed leader is never replaced, or nobody is ever elected",
        election.a_dead_bully_is_never_replaced,
        election.a_dead_leader_on_the_ring_is_never_replaced,
        election.no_leader_is_ever_elected,
    ),
    Hazard(
        22,
        "Leader election",
        "a victory does not carry the term of its own election",
        election.a_victory_of_another_term,
        election.an_old_victory_replaces_a_newer_leader,
        election.elections_without_end,
    ),
    Hazard(
        23,
        "Lock",
        "the lease never expires: the holder dies and the waiter waits forever",
        lock.a_lock_is_held_without_a_timer,
        lock.a_waiter_starves,
    ),
    Hazard(
        24,
        "Lock",
        "reentrant holds are not counted: the inner release frees the lock",
        lock.an_inner_release_frees_the_outer_hold,
    ),
    Hazard(
        25,
        "Lock",
        "a stale holder's write is accepted; tokens repeat after the service has failed",
        lock.a_stale_write_is_accepted,
        lock.tokens_are_repeated_after_a_restart,
    ),
    Hazard(
        26,
        "SWIM",
        "a suspect is never declared dead; a member never heard of stays alive",
        swim.suspects_are_never_declared_dead,
        swim.a_member_never_heard_of_stays_alive,
    ),
    Hazard(
        27,
        "SWIM",
        "the indirect ping is a plain ping of the delegate",
        swim.an_indirect_probe_is_a_plain_ping,
        swim.a_cut_link_condemns_two,
    ),
    Hazard(
        28,
        "SWIM",
        "incarnations never increase: a partition marks healthy members dead forever",
        swim.a_refutation_does_not_override,
        swim.healthy_members_stay_dead,
    ),
    Hazard(
        29,
        "SWIM",
        "members are suspected without any fault",
        swim.all_are_suspected_without_faults,
    ),
    Hazard(
        30,
        "SWIM",
        "an update is piggybacked on only one message, or is not passed on",
        swim.an_update_is_gossiped_once,
        swim.an_update_is_not_passed_on,
    ),
    Hazard(
        31,
        "Phi accrual",
        "a reordered heartbeat moves last_heard back; one heartbeat is not enough to suspect",
        phi_accrual.last_heard_goes_back,
        phi_accrual.a_live_process_is_suspected,
        phi_accrual.one_heartbeat_is_not_enough,
    ),
    Hazard(
        32,
        "OR-Set",
        "a remove is not part of the state: a later merge brings the element back",
        crdt.a_removed_element_would_come_back,
    ),
    Hazard(33, "OR-Set", "a round trip turns numbers into text", crdt.a_number_comes_back_as_text),
    Hazard(
        34,
        "CRDT store",
        "a key learned by gossip keeps the sender's replica id",
        crdt.a_replica_writes_under_the_id_of_another,
        crdt.three_increments_count_as_two,
    ),
    Hazard(
        35,
        "LWW register",
        "timestamp ties are not broken by replica id",
        crdt.merging_is_not_commutative,
        crdt.registers_never_converge,
    ),
    Hazard(
        36,
        "Primary-backup",
        "the backup applies entries in order of arrival",
        primary_backup.a_backup_applies_out_of_order,
        primary_backup.two_copies_differ,
    ),
    Hazard(
        37,
        "Primary-backup",
        "a write is acknowledged without a response from the backup",
        primary_backup.a_sync_write_is_on_no_backup,
    ),
    Hazard(
        38,
        "Primary-backup",
        "one lost message makes the replicas diverge, or the client hang, forever",
        primary_backup.one_lost_message_diverges_forever,
        primary_backup.one_lost_message_hangs_the_client,
    ),
    Hazard(
        39,
        "Primary-backup",
        "a deposed primary still acknowledges writes",
        primary_backup.a_deposed_primary_still_answers,
    ),
    Hazard(
        40,
        "Chain",
        "reordering on a link makes the servers diverge",
        chain.a_link_reorders_two_updates,
        chain.a_server_diverges_from_its_predecessor,
    ),
    Hazard(
        41,
        "Chain",
        "any node serves reads: the head returns uncommitted data",
        chain.the_head_serves_an_uncommitted_write,
    ),
    Hazard(
        42,
        "CRAQ",
        "keys are marked dirty instead of versions; the clean check races with the read",
        craq.the_first_commit_cleans_two_versions,
        craq.a_read_goes_back_behind_two_writes,
        craq.a_clean_check_comes_too_early,
    ),
    Hazard(
        43,
        "Multi-leader",
        "a read-modify-write race in the merge loses a write",
        multi_leader.a_late_write_undoes_another,
        multi_leader.a_leader_takes_its_own_write_back,
    ),
    Hazard(
        44,
        "Network",
        "the default link never routes; bandwidth does not queue; a message crosses a partition",
        network.nothing_arrives,
        network.messages_do_not_queue,
        network.a_message_crosses_a_partition,
    ),
    Hazard(
        45,
        "Network",
        "the end of one fault ends another",
        network.one_end_heals_another_partition,
    ),
)
