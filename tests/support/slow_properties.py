"""The properties and traces that only `make soak` checks, because they cost the most.

They are listed here because `make check` imports their files without pytest. `make test` keeps the
other scenarios of each protocol, and catches its buggy variants by a search or by a saved trace.
"""

import pytest

# By module, without `properties.`. A scenario's properties share its search, so they go together.
SCENARIOS = {
    "chain.craq": "a_server_joins reads_down_the_chain two_writes",
    "chain.leader_churn": "many_chains",
    "chain.partial_sends": "chain_failure many_chains",
    "chain.regressions": "a_tail_joins_twice",
    "chain.safety": "a_message_is_lost a_server_joins the_head_returns the_only_full_server_fails",
    "chain.simulation": "a_link_is_cut",
    "clients.retries": "a_node_counts_up",
    "crdt.partial_sends": "store_restart",
    "crdt.safety": "a_message_is_lost a_store_restarts by_digests three_increments",
    "election.proofs": "bullies five_voters three_voters",
    "election.safety": "elections_and_a_crash first_days partial_broadcast votes",
    "flexible_paxos.safety": "one_chooses rivals successor successor_with_weights",
    "lock.partial_sends": "lock_at_random lock_server",
    "lock.safety": "a_nested_hold a_new_leader random_faults two_clients",
    "lock.simulation": "lock_under_load",
    "lock.single_server": (
        "a_message_is_lost_and_one_is_copied a_nested_hold anyone_crashes_once "
        "messages_are_duplicated_forever two_locks_and_renewals"
    ),
    "lock.timing": "trusting_clients",
    "multi_leader.safety": (
        "a_leader_restarts a_writer_has_read_elsewhere three_leaders two_keys two_writes_and_a_loss"
    ),
    "multi_paxos.proofs": "five_servers three_writes two_clients two_rounds",
    "multi_paxos.regressions": "a_ballot_is_overtaken",
    "multi_paxos.safety": (
        "cluster_of_one elections_and_a_crash gap in_order leads_twice overtaken partial_broadcast "
        "proposes_twice successor two_slots"
    ),
    "paxos.proofs": "five_nodes four_nodes",
    "paxos.regressions": "two_propose_twice",
    "paxos.safety": (
        "acceptor_crashes one_proposer partial_broadcast second_attempt second_attempt_of_five "
        "two_clients"
    ),
    "phi_accrual.partial_sends": "watchers",
    "primary_backup.leader_churn": "many_views",
    "primary_backup.partial_sends": "failover",
    "primary_backup.regressions": "a_primary_returns",
    "primary_backup.safety": (
        "a_deposed_primary_of_three a_message_is_lost an_old_primary_is_back failover "
        "failover_and_a_crash three_servers"
    ),
    "raft.changes_under_load": "changes_under_load",
    "raft.elections": "a_follower_loses_touch leader_and_follower_lose_touch two_rivals",
    "raft.membership": (
        "a_joint_change_and_snapshots a_late_order one_joins the_leader_leaves two_changes"
    ),
    "raft.partial_sends": "raft_at_random",
    "raft.proofs": "five_candidates five_servers four_terms three_terms three_writes two_clients",
    "raft.reads": "a_new_leader_is_asked",
    "raft.regressions": (
        "a_log_is_overwritten a_raft_server_leads_again a_snapshot_is_late "
        "a_snapshot_meets_a_stale_entry"
    ),
    "raft.safety": (
        "cluster_of_one early_reply elections elections_and_a_crash in_order one_command "
        "random_faults"
    ),
    "raft.simulation": "leases_and_late_news leases_of_a_clock_that_is_behind one_takes_in_another",
    "raft.snapshots": "late_snapshots left_behind",
    "raft.transfer": "late_orders",
    "raft.under_load": "cluster_under_load",
    "swim.safety": (
        "a_member_leaves a_start_while_cut_off back_from_the_dead four_at_the_start "
        "hosts_are_watched one_prober simulated_run soon_after_a_leave the_first_was_away "
        "the_seed_is_gone"
    ),
    "tests.models.bad_disks": "electing",
    "tests.models.byzantine": "the_source_says_two_things the_source_speaks_for_others",
}
# The `must_break` properties, by module. Those of a shipped protocol have a trace in `make test`.
BUGS = {
    "chain.bugs.safety": "a_client_waits_for_an_update_that_is_gone",
    "crdt.bugs.safety": "a_replica_writes_under_the_id_of_another",
    "election.bugs.safety": "elections_without_end",
    "flexible_paxos.bugs": "anothers_ballot",
    "lock.bugs.safety": (
        "a_client_that_overslept_writes a_new_leader_repeats_a_token "
        "tokens_restart_after_a_failover"
    ),
    "multi_leader.bugs.safety": (
        "the_winner_depends_on_the_merge_order trees_that_differ_have_one_root "
        "two_writes_of_one_timestamp_undo_each_other"
    ),
    "multi_paxos.bugs.safety": "overtaken_entry_committed promise_forgotten",
    "paxos.bugs.safety": (
        "accepted_value_lost_in_a_crash accepted_value_overwritten old_configuration_decides "
        "two_halves_decide two_values_of_a_ballot_chosen"
    ),
    "primary_backup.bugs.safety": "an_answer_is_lost_with_a_log_that_had_not_joined",
    "raft.bugs.changes_under_load": "a_snapshot_loses_the_sessions",
    "raft.bugs.membership": (
        "a_committed_change_is_lost a_learner_leads majorities_are_disjoint "
        "the_new_half_goes_on_alone"
    ),
    "raft.bugs.reads": "a_new_leader_misses_a_write",
    "raft.bugs.regressions": "an_old_confirmation_counts",
    "raft.bugs.safety": "anothers_result late_reply_counted old_entry_committed",
    "raft.bugs.snapshots": "confirmed_entries_are_thrown_away",
    "swim.bugs.safety": (
        "a_cut_link_condemns_two healthy_members_stay_dead one_member_misses_the_answer "
        "two_sides_never_meet_again"
    ),
    "tests.models.broken.bad_links": (
        "a_deaf_member_is_supported a_link_is_full_of_copies a_ring_has_no_leader "
        "a_slow_network_has_no_leader a_mute_leader_keeps_leading a_version_falls_back"
    ),
    "tests.models.broken.bad_nodes": "a_slow_node_is_overloaded",
}
# By the name of their property. If that is of a shipped protocol, `make test` finds its bug by a
# search.
TRACES = {
    "a_bridge_votes_on_both_sides",
    "a_lease_ends_with_an_old_round",
    "a_lease_outlasts_its_chain",
    "a_live_tail_answers_from_the_past",
    "a_member_dies_unsuspected",
    "a_mute_leader_keeps_leading",
    "a_read_by_lease_is_stale",
    "a_read_by_lease_misses_a_late_transfer",
    "a_read_by_lease_misses_a_write",
    "a_renewed_lock_is_taken",
    "a_tail_is_taken_out_before_its_lease_ends",
    "a_version_falls_back",
    "both_sides_of_a_partition_lead",
    "no_leader_is_elected_simulated",
    "one_lost_answer_takes_a_server_out",
}


def is_slow(item: pytest.Item) -> bool:
    """Return whether `item` checks one of the `SCENARIOS` or `BUGS`, or is one of the `TRACES`."""
    if item.path.suffix == ".trace":
        return item.path.stem.partition("--")[0] in TRACES
    file = item.nodeid.partition("::")[0]
    if file == "properties/main_invariants.py":
        return True  # `make check` runs it on every push.
    if not hasattr(item, "prop"):
        return False
    module = file.removeprefix("properties/").removesuffix(".py").replace("/", ".")
    if item.prop.must_break:
        return item.name in BUGS.get(module, "").split()
    return item.prop.scenario.name.rpartition(":")[2] in SCENARIOS.get(module, "").split()
