"""Buggy variants of Raft's snapshots."""

from __future__ import annotations

from dataclasses import replace

from happysim import Host, must_break
from happysim.protocols.raft import RaftNode, Snapshot
from properties.raft.safety import commit_index_monotonic, committed_entries_are_on_a_majority
from properties.raft.snapshots import (
    a_change_is_under_way,
    a_command_is_applied_once,
    late_snapshots,
    one_server_and_a_crash,
    snapshots_of_one_index_are_equal,
)
from properties.support.sizes import slow


class ForgetsWhatItAnswered(RaftNode):
    """Omits the client sessions from a snapshot."""

    def make_snapshot(self, host: Host) -> Snapshot:
        return replace(super().make_snapshot(host), sessions=())


a_command_is_applied_twice = must_break(
    a_command_is_applied_once.over(one_server_and_a_crash, kind=ForgetsWhatItAnswered)
)


class ThrowsAwayItsLog(RaftNode):
    """Discards its whole log on a snapshot, including later entries that it has acknowledged."""

    def keeps_suffix(self, snapshot: Snapshot) -> bool:
        return False


confirmed_entries_are_thrown_away = slow(
    must_break(committed_entries_are_on_a_majority.over(late_snapshots, kind=ThrowsAwayItsLog))
)


class TakesAnySnapshot(RaftNode):
    """Installs a late snapshot, which rolls its state back."""

    def is_new(self, snapshot: Snapshot) -> bool:
        return True


an_older_snapshot_is_taken = slow(
    must_break(commit_index_monotonic.over(late_snapshots, kind=TakesAnySnapshot, commands="abcd"))
)


class KnowsMembersTooEarly(RaftNode):
    """Puts the latest configuration in a snapshot, even if it is not committed."""

    def make_snapshot(self, host: Host) -> Snapshot:
        return replace(super().make_snapshot(host), configuration=self.configuration)


a_snapshot_has_a_change_that_is_not_committed = must_break(
    snapshots_of_one_index_are_equal.over(a_change_is_under_way, kind=KnowsMembersTooEarly)
)
