"""Each bug in primary-backup, chain and multi-leader replication is caught in a stated length."""

from __future__ import annotations

import pytest

from happysim import Property
from properties.chain.bugs import craq
from properties.chain.bugs import safety as chain
from properties.multi_leader.bugs import safety as multi_leader
from properties.primary_backup.bugs import safety as primary_backup
from properties.support.sizes import sized
from tests.quality.bugs import ADD_LENGTH, ANY_LENGTH, cases, counterexample, listed, name_of, steps

# Deliveries and timers of the counterexample, from where its scenario begins.
STEPS = {
    primary_backup.a_backup_applies_out_of_order: 3,
    primary_backup.two_copies_differ: 3,
    primary_backup.a_backup_skips_entries: 4,
    primary_backup.a_confirmed_entry_is_taken_back: 10,
    primary_backup.a_sync_write_is_on_no_backup: 1,
    primary_backup.a_copied_request_is_answered_too_early: 10,
    primary_backup.a_confirmed_entry_is_lost_in_a_crash: 3,
    primary_backup.one_lost_message_diverges_forever: 5,
    primary_backup.one_lost_message_hangs_the_client: 1,
    primary_backup.a_deposed_primary_still_answers: 2,
    primary_backup.an_unsettled_view_answers: 7,
    primary_backup.a_view_of_too_few_forgets_an_answer: 3,
    primary_backup.an_old_log_leads: 5,
    primary_backup.an_answer_is_lost_to_a_newer_entry: 5,
    primary_backup.an_answer_is_lost_with_a_log_that_had_not_joined: 5,
    primary_backup.an_answer_is_lost_to_a_view_that_was_not_settled: 4,
    primary_backup.one_cut_link_stops_the_service: ANY_LENGTH,
    chain.a_link_reorders_two_updates: 4,
    chain.a_server_diverges_from_its_predecessor: 3,
    chain.a_crash_puts_a_server_behind_its_successor: 2,
    chain.the_head_serves_an_uncommitted_write: 5,
    chain.a_new_tail_answers_from_nothing: 4,
    chain.a_restarted_tail_answers_from_the_past: 5,
    chain.the_middle_servers_updates_are_lost: 1,
    chain.one_lost_message_stops_the_chain: 2,
    chain.a_client_waits_for_an_update_that_is_gone: 7,
    chain.lost_news_stops_the_chain: ANY_LENGTH,
    chain.an_answered_update_is_on_no_server: 3,
    chain.a_live_tail_answers_from_the_past: 400,
    chain.a_lease_of_a_newer_chain_is_trusted: 230,
    chain.a_tail_is_taken_out_before_its_lease_ends: 320,
    chain.one_lost_answer_takes_a_server_out: 400,
    chain.one_cut_link_stops_the_chain: ANY_LENGTH,
    craq.the_first_commit_cleans_two_versions: 2,
    craq.a_read_goes_back_behind_two_writes: 7,
    craq.a_version_of_all_keys_is_overlooked: 5,
    craq.a_clean_check_comes_too_early: 7,
    craq.a_dirty_version_is_answered: 6,
    craq.a_middle_server_speaks_for_the_tail: 10,
    craq.a_lost_question_hangs_a_read: 3,
    craq.a_removed_server_serves_an_uncommitted_write: 6,
    craq.a_removed_server_serves_a_stale_read: 191,
    multi_leader.a_late_write_undoes_another: 4,
    multi_leader.a_leader_takes_its_own_write_back: 4,
    multi_leader.an_unread_write_is_lost: 4,
    multi_leader.an_unread_sibling_is_lost: 4,
    multi_leader.a_deleted_key_comes_back: 3,
    multi_leader.a_write_is_lost_in_a_crash: 2,
    multi_leader.two_writes_of_one_timestamp_undo_each_other: 14,
    multi_leader.the_winner_depends_on_the_merge_order: 2,
    multi_leader.a_client_does_not_read_its_write: 4,
    multi_leader.trees_that_differ_have_one_root: 8,
    multi_leader.one_lost_push_diverges_forever: 5,
    multi_leader.a_leader_does_not_know_that_another_differs: 1,
    multi_leader.a_write_is_not_replicated_after_a_restart: 1,
}


def test_every_bug_has_a_length() -> None:
    assert listed(primary_backup, chain, craq, multi_leader) == list(STEPS), ADD_LENGTH


@pytest.mark.parametrize(
    "bug", sized([craq.a_clean_check_comes_too_early], cases(STEPS)), ids=name_of
)
def test_the_bug_is_caught_and_shrinks(bug: Property) -> None:
    found = steps(counterexample(bug))
    assert len(found) <= STEPS[bug], found
