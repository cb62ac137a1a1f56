"""Buggy variants of primary-backup. Each class overrides the method that contains its one bug."""

from __future__ import annotations

from typing import Any

from happysim import Host, World, bounded, must_break
from happysim.protocols.primary_backup import (
    Confirm,
    Entry,
    PrimaryBackupServer,
    Replicate,
    Session,
    Settled,
    Snapshot,
    ViewService,
)
from properties.primary_backup import safety as primary_backup
from properties.primary_backup import simulation as primary_backup_simulation
from properties.primary_backup.safety import (
    X1,
    X2,
    a_deposed_primary_of_three,
    a_log_that_has_not_joined,
    a_message_is_lost,
    a_server_comes_back,
    a_server_restarts,
    a_short_log,
    an_old_primary_is_back,
    client,
    epochs,
    failover,
    servers_and_service,
    succeed,
    suspect,
    three_servers,
    two_clients,
)
from properties.support.sizes import slow

# -- replica consistency --------------------------------------------------------------------------


class AppliesInOrderOfArrival(PrimaryBackupServer):
    """Applies entries in order of arrival."""

    def next_of(self, request: Replicate) -> tuple[Entry, ...]:
        return tuple(entry for entry in request.entries if entry not in self.log)


class SendsWhatIsLeftOfItsLog(PrimaryBackupServer):
    """Sends the rest of its log, with a gap, to a backup that needs a snapshot."""

    def holds(self, place: Any) -> bool:
        return place[0] <= self.epoch


class TakesLateSnapshots(PrimaryBackupServer):
    """Installs a late snapshot, which undoes the entries confirmed since."""

    def is_late(self, snapshot: Snapshot) -> bool:
        return False


a_backup_applies_out_of_order = must_break(
    primary_backup.state_matches_log.over(two_clients, kind=AppliesInOrderOfArrival)
)
two_copies_differ = must_break(
    primary_backup.log_matching.over(two_clients, kind=AppliesInOrderOfArrival)
)
a_backup_skips_entries = must_break(
    primary_backup.log_matching.over(a_short_log, kind=SendsWhatIsLeftOfItsLog)
)
a_confirmed_entry_is_taken_back = must_break(
    primary_backup.replication_quorum.over(a_short_log, kind=TakesLateSnapshots, mode="sync")
)

# -- durability of acknowledged commands ----------------------------------------------------------


class AnswersAtOnce(PrimaryBackupServer):
    """Acknowledges a write without waiting for any backup, whatever the mode."""

    def is_on_enough(self, number: int) -> bool:
        return True


class AnswersCopiesAtOnce(PrimaryBackupServer):
    """Responds to a duplicated request before any backup has the command."""

    def may_answer(self, session: Session) -> bool:
        return True


class AnswersBeforeItIsOnDisk(PrimaryBackupServer):
    """Confirms and replicates entries before syncing them."""

    def persist(self, host: Host) -> None:
        pass


a_sync_write_is_on_no_backup = must_break(
    primary_backup.replication_quorum.over(two_clients, kind=AnswersAtOnce)
)
a_copied_request_is_answered_too_early = slow(
    must_break(primary_backup.linearizable.over(failover, kind=AnswersCopiesAtOnce))
)
a_confirmed_entry_is_lost_in_a_crash = must_break(
    primary_backup.replication_quorum.over(
        a_server_restarts, kind=AnswersBeforeItIsOnDisk, network="duplicating"
    )
)

# -- convergence ----------------------------------------------------------------------------------


class SendsOnce(PrimaryBackupServer):
    """Never retransmits."""

    def keep_resending(self, host: Host) -> None:
        pass


one_lost_message_diverges_forever = must_break(
    primary_backup.converges.over(a_message_is_lost, kind=SendsOnce, mode="async")
)
one_lost_message_hangs_the_client = must_break(
    primary_backup.retransmission.over(a_message_is_lost, kind=SendsOnce, mode="sync")
)

# -- views ----------------------------------------------------------------------------------------


class ObeysDeposedPrimaries(PrimaryBackupServer):
    """Ignores epochs, and so still confirms entries from a deposed primary."""

    def is_stale(self, host: Host, primary: str, epoch: int) -> bool:
        return False


class ServesBeforeItsViewIsSettled(PrimaryBackupServer):
    """Responds before enough backups have its log, so the next view may lack its commands."""

    def may_serve(self) -> bool:
        return True


class CountsLogsThatHaveNotJoined(PrimaryBackupServer):
    """Counts a backup that has the entry but has not joined the current epoch."""

    def is_counted(self, confirm: Confirm) -> bool:
        return True


class TakesAnySealForEnough(ViewService):
    """Starts a new view once any one member of the last serving view has left its old epoch.

    Not every replication mode guarantees that this member has all acknowledged commands.
    """

    def is_enough(self) -> bool:
        return any(server in self.sealed for server in self.settled.members)


class TakesTheFirstToAnswer(ViewService):
    """Picks the first candidate as the primary, however old its log is."""

    def next_primary(self, candidates: list[str]) -> str:
        return candidates[0]


class TakesTheNewestEntry(ViewService):
    """Ranks logs by their last entry, which may come from a deposed primary."""

    def next_primary(self, candidates: list[str]) -> str:
        return max(candidates, key=lambda server: self.sealed[server].last)


class SettlesByOldNews(ViewService):
    """Lets the current view serve clients on a `Settled` (backups caught up) from any epoch."""

    def settle(self, host: Host, primary: str, news: Settled) -> None:
        super().settle(host, primary, Settled(self.view.epoch))


@bounded(within=epochs(3))
def views_are_not_settled() -> World:
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", X2))]
    world = servers_and_service(2, *clients, kind=ServesBeforeItsViewIsSettled)
    return succeed(suspect(world), "n2")


a_deposed_primary_still_answers = must_break(
    primary_backup.durability.over(
        a_deposed_primary_of_three, kind=ObeysDeposedPrimaries, mode="semi-sync"
    )
)
an_unsettled_view_answers = slow(must_break(primary_backup.durability.over(views_are_not_settled)))
a_view_of_too_few_forgets_an_answer = must_break(
    primary_backup.durability.over(three_servers, service=TakesAnySealForEnough, mode="semi-sync")
)
an_old_log_leads = must_break(
    primary_backup.durability.over(three_servers, service=TakesTheFirstToAnswer, mode="semi-sync")
)
an_answer_is_lost_to_a_newer_entry = slow(
    must_break(primary_backup.durability.over(an_old_primary_is_back, service=TakesTheNewestEntry))
)
an_answer_is_lost_with_a_log_that_had_not_joined = slow(
    must_break(
        primary_backup.durability.over(a_log_that_has_not_joined, kind=CountsLogsThatHaveNotJoined)
    )
)
an_answer_is_lost_to_a_view_that_was_not_settled = slow(
    must_break(primary_backup.durability.over(a_server_comes_back, service=SettlesByOldNews))
)


class NeverComplains(PrimaryBackupServer):
    """Never reports an unreachable backup, which the view service can still reach."""

    def lose_patience(self, host: Host, backup: str) -> None:
        pass


one_cut_link_stops_the_service = must_break(
    primary_backup_simulation.progress_with_a_cut_link.over(
        primary_backup_simulation.a_link_is_cut, kind=NeverComplains
    )
)
