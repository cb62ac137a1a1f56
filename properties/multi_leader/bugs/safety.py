"""Buggy variants of multi-leader replication. Each class overrides the method with its one bug."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from happysim import Host, must_break, on
from happysim.invariants import converges
from happysim.protocols.multi_leader import (
    Context,
    Done,
    MultiLeaderNode,
    Record,
    Version,
)
from happysim.protocols.multi_leader.messages import Records
from happysim.protocols.multi_leader.records import NOTHING, joined, union
from properties.multi_leader import safety as multi_leader
from properties.support.sizes import slow

# -- writes ---------------------------------------------------------------------------------------


class ReadsBeforeADelay(MultiLeaderNode):
    """Merges a peer's records in one step and stores them later, losing writes in between."""

    late: dict[str, Record] = {}

    def merge(self, host: Host, sender: str, heard: Records) -> None:
        for key, record in heard:
            self.late[key] = joined(self.records.get(key, NOTHING), record)
        host.set_timer("late")

    @on.timer("late")
    def write_late(self, host: Host) -> None:
        for key, record in self.late.items():
            self.store(key, record)
        self.late = {}
        self.persist(host)


class OverwritesWhatItHasNotRead(MultiLeaderNode):
    """Lets a write replace all versions of its key, even those that its client has not read."""

    def overwrite(self, record: Record, version: Version, context: Context) -> Record:
        return Record(union(record.seen, (version.dot,)), (version,))


class ShowsTheWriteAlone(MultiLeaderNode):
    """Responds to a write with a causal context that covers concurrent versions, but hides them."""

    def answer(self, host: Host, record: Record) -> None:
        newest = max(record.versions, key=lambda each: each.timestamp)
        host.respond(Done((newest.value,), record.seen))


class ForgetsWhatItDeleted(MultiLeaderNode):
    """Keeps no tombstones, so an old copy resurrects a deleted key."""

    def store(self, key: str, record: Record) -> None:
        super().store(key, record)
        if all(version.is_deleted for version in record.versions):
            del self.records[key]

    def write(
        self, host: Host, key: str, value: Any, context: Context | None, is_deleted: bool = False
    ) -> None:
        if is_deleted:
            self.records.pop(key, None)
            self.persist(host)
            host.respond(None)
        else:
            super().write(host, key, value, context)


class WritesInMemory(MultiLeaderNode):
    """Acknowledges and replicates a write before syncing it."""

    def persist(self, host: Host) -> None:
        pass


a_late_write_undoes_another = must_break(
    multi_leader.no_lost_updates.over(multi_leader.two_writes, kind=ReadsBeforeADelay)
)
a_leader_takes_its_own_write_back = must_break(
    multi_leader.monotonic.over(multi_leader.two_writes, kind=ReadsBeforeADelay)
)
an_unread_write_is_lost = must_break(
    multi_leader.only_shown_versions_are_replaced.over(
        multi_leader.a_context_is_old, kind=OverwritesWhatItHasNotRead
    )
)
an_unread_sibling_is_lost = must_break(
    multi_leader.only_shown_versions_are_replaced.over(
        multi_leader.a_client_goes_on, kind=ShowsTheWriteAlone
    )
)
a_deleted_key_comes_back = must_break(
    multi_leader.monotonic.over(multi_leader.a_key_is_deleted, kind=ForgetsWhatItDeleted)
)
a_write_is_lost_in_a_crash = must_break(
    multi_leader.unique_dots.over(multi_leader.a_leader_restarts, kind=WritesInMemory)
)

# -- resolvers ------------------------------------------------------------------------------------


class KeepsItsOwnOfEqualTimestamps(MultiLeaderNode):
    """Breaks timestamp ties in favour of its own write."""

    def store(self, key: str, record: Record) -> None:
        newest = max((each.timestamp for each in record.versions), default=0)
        ties = [each for each in record.versions if each.timestamp == newest]
        own = [each for each in ties if each.dot[0] == self.name] or ties
        super().store(key, Record(record.seen, tuple(own[:1])))


class ForgetsWhenItsWriterRead(MultiLeaderNode):
    """Ignores what a client has read in the timestamp of its write, which may then predate that."""

    def tick(self, host: Host, read: Context) -> None:
        super().tick(host, ())


class AnswersFromThePast(MultiLeaderNode):
    """Serves a read even if the client has seen newer writes than it has."""

    def is_behind(self, record: Record, context: Context) -> bool:
        return False


two_writes_of_one_timestamp_undo_each_other = slow(
    must_break(
        multi_leader.one_write_wins.over(
            multi_leader.two_writes_and_a_loss,
            kind=KeepsItsOwnOfEqualTimestamps,
            resolver="last writer wins",
            drops=0,
        )
    )
)
the_winner_depends_on_the_merge_order = slow(
    must_break(
        multi_leader.commutative.over(
            multi_leader.a_writer_has_read_elsewhere, kind=ForgetsWhenItsWriterRead
        )
    )
)
a_client_does_not_read_its_write = must_break(
    multi_leader.session_guarantees.over(multi_leader.a_client_moves, kind=AnswersFromThePast)
)

# -- anti-entropy ---------------------------------------------------------------------------------


class ComparesKeysOnly(MultiLeaderNode):
    """Hashes only the presence of a record, not its contents."""

    def content(self, record: Record) -> str:
        return "something" if record.seen else "nothing"


class ComparesOnce(MultiLeaderNode):
    """Never runs anti-entropy, and so assumes that every push arrives."""

    def doubt(self, host: Host, peers: Iterable[str]) -> None:
        pass


trees_that_differ_have_one_root = slow(
    must_break(
        converges(multi_leader.two_writes_and_a_loss, value="records", kind=ComparesKeysOnly)
    )
)
one_lost_push_diverges_forever = must_break(
    converges(multi_leader.two_writes_and_a_loss, value="records", kind=ComparesOnce)
)
a_leader_does_not_know_that_another_differs = must_break(
    multi_leader.anti_entropy_continues.over(multi_leader.two_writes_and_a_loss, kind=ComparesOnce)
)


class ForgetsWhoLacksWhat(MultiLeaderNode):
    """Assumes after a restart that its peers have everything on its disk."""

    def on_start(self, host: Host) -> None:
        self.lives += 1
        host.sync()


a_write_is_not_replicated_after_a_restart = must_break(
    converges(multi_leader.a_leader_keeps_news_to_itself, value="records", kind=ForgetsWhoLacksWhat)
)
