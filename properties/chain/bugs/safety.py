"""Buggy variants of chain replication. Each class overrides the method with its one bug."""

from __future__ import annotations

from happysim import Host, World, must_break
from happysim.protocols.chain import (
    ChainMaster,
    ChainServer,
    Entry,
    Failed,
    Forward,
    Lease,
    Query,
    Session,
)
from happysim.protocols.links import Unreachable
from properties.chain import safety as chain
from properties.chain import simulation as chain_simulation
from properties.support.sizes import slow

# -- the invariant --------------------------------------------------------------------------------


class AppliesInOrderOfArrival(ChainServer):
    """Applies updates in order of arrival instead of by number."""

    def next_of(self, request: Forward) -> tuple[Entry, ...]:
        return tuple(entry for entry in request.entries if entry not in self.sent)


class PassesOnWhatACrashCanTake(ChainServer):
    """Forwards or acknowledges an update before syncing it."""

    def persist(self, host: Host) -> None:
        pass


a_link_reorders_two_updates = must_break(
    chain.inprocess_requests.over(chain.two_servers, kind=AppliesInOrderOfArrival)
)
a_server_diverges_from_its_predecessor = must_break(
    chain.update_propagation.over(chain.two_servers, kind=AppliesInOrderOfArrival)
)
a_crash_puts_a_server_behind_its_successor = must_break(
    chain.update_propagation.over(chain.a_server_restarts, kind=PassesOnWhatACrashCanTake)
)

# -- queries --------------------------------------------------------------------------------------


class AnyoneAnswers(ChainServer):
    """Serves queries at any server, from its latest state."""

    def query(self, host: Host, client: str, request: Query) -> None:
        host.respond(self.machine.apply(self.state, request.command)[1])


class AnswersBeforeItHasJoined(ChainServer):
    """Serves as the new tail before it has received the state."""

    @property
    def is_full(self) -> bool:
        return self.name in self.chain.servers


class TrustsItsDisk(ChainServer):
    """Trusts its stored chain after a restart, although it may have been removed."""

    def trusts_its_disk(self) -> bool:
        return True


def anyone_answers() -> World:
    clients = [
        chain.client("c1", ("n1", chain.X1)),
        chain.client("c2", ("n1", chain.READ), ("n2", chain.READ)),
    ]
    return chain.chain_of(2, *clients, kind=AnyoneAnswers)


the_head_serves_an_uncommitted_write = must_break(chain.linearizable.over(anyone_answers))
a_new_tail_answers_from_nothing = must_break(
    chain.linearizable.over(chain.a_server_joins, kind=AnswersBeforeItHasJoined)
)
a_restarted_tail_answers_from_the_past = must_break(
    chain.linearizable.over(chain.a_tail_returns, kind=TrustsItsDisk)
)

# -- failures -------------------------------------------------------------------------------------


class TakesItsSuccessorToHaveAll(ChainServer):
    """Assumes that a new successor is up to date, so updates in the failed server are lost."""

    def link(self, host: Host) -> None:
        self.acked = self.last
        host.cancel_timer("resend")


class SendsOnce(ChainServer):
    """Never retransmits."""

    def resend(self, host: Host) -> None:
        pass


class DropsUpdatesInSilence(ChainServer):
    """Does not notify the clients whose updates it discards when it rejoins."""

    def refuse_undone(self, host: Host, kept: dict[str, Session]) -> None:
        pass


class AnswersWithoutALease(ChainServer):
    """Serves queries without a lease, even after it has been removed."""

    def has_lease(self, host: Host) -> bool:
        return True


class PingsOnce(ChainMaster):
    """Pings once per round, so one lost response removes a server."""

    def ping(self, host: Host) -> None:
        pass


class TakesAnyLease(ChainServer):
    """Accepts a lease for a newer chain that it has not seen."""

    def take_lease(self, host: Host, master: str, lease: Lease) -> None:
        super().take_lease(host, master, Lease(self.chain.epoch, lease.until))


class NeverComplains(ChainServer):
    """Never reports an unreachable successor, which the master can still reach."""

    def lose_patience(self, host: Host) -> None:
        pass


class TellsOnlyNews(ChainMaster):
    """Ignores a repeated failure report instead of rebroadcasting the chain."""

    def take_report(self, host: Host, sender: str, report: Failed) -> None:
        if report.server in self.chain.servers:
            super().take_report(host, sender, report)


class DoesNotWaitForLeases(ChainMaster):
    """Removes a server immediately, while its lease still lets it serve queries."""

    def hear_complaint(self, host: Host, sender: str, complaint: Unreachable) -> None:
        super().hear_complaint(host, sender, complaint)
        self.take_out(host, *self.refused)


class LeavesNobodyWithTheState(ChainMaster):
    """Removes even the last server that has the full state."""

    def is_safe(self, server: str) -> bool:
        return True


the_middle_servers_updates_are_lost = must_break(
    chain.retransmission.over(chain.the_middle_fails, kind=TakesItsSuccessorToHaveAll)
)
one_lost_message_stops_the_chain = must_break(
    chain.retransmission.over(chain.a_message_is_lost, kind=SendsOnce)
)
a_client_waits_for_an_update_that_is_gone = slow(
    must_break(chain.no_update_is_dropped.over(chain.the_head_returns, kind=DropsUpdatesInSilence))
)
lost_news_stops_the_chain = slow(
    must_break(
        chain_simulation.progress_with_lost_news.over(
            chain_simulation.news_is_lost, master=TellsOnlyNews
        )
    )
)
an_answered_update_is_on_no_server = must_break(
    chain.durability.over(chain.the_only_full_server_fails, master=LeavesNobodyWithTheState)
)
a_live_tail_answers_from_the_past = slow(
    must_break(
        chain_simulation.an_old_tail_is_silent.over(
            chain_simulation.the_tail_is_cut_off, kind=AnswersWithoutALease
        )
    )
)
a_lease_of_a_newer_chain_is_trusted = slow(
    must_break(
        chain_simulation.a_tail_that_returns_is_silent.over(
            chain_simulation.the_tail_returns_unknowingly, kind=TakesAnyLease
        )
    )
)
a_tail_is_taken_out_before_its_lease_ends = slow(
    must_break(
        chain_simulation.a_tail_behind_a_cut_is_silent.over(
            chain_simulation.the_tail_is_asked_behind_a_cut, master=DoesNotWaitForLeases
        )
    )
)
one_lost_answer_takes_a_server_out = slow(
    must_break(
        chain_simulation.one_lost_message_removes_no_server.over(
            chain_simulation.one_ping_is_lost, master=PingsOnce
        )
    )
)
one_cut_link_stops_the_chain = must_break(
    chain_simulation.progress_with_a_cut_link.over(
        chain_simulation.a_link_is_cut, kind=NeverComplains
    )
)
