"""Each wide workload of the shipped suites catches a bug that only such a workload shows."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import pytest

from happysim import (
    CRDTStore,
    Faults,
    LockServer,
    MultiLeaderNode,
    MultiPaxosNode,
    RaftNode,
    check,
    durable,
    suites,
)
from happysim.model.map_operations import Put
from happysim.protocols.chain import ChainServer
from happysim.protocols.lock import LockBusy, LockTable, TryLock
from happysim.protocols.lock.grant import Grant
from happysim.protocols.multi_paxos import Entry
from happysim.protocols.primary_backup import PrimaryBackupServer
from happysim.suites import Suite
from tests.support.tables import slow_case

# -- locks -----------------------------------------------------------------------------------------


@dataclass(frozen=True)
class ReleasesAllLocksOfAClient(LockTable):
    def without(self, state, held, hold):
        state, answers = super().without(state, held, hold)
        for other in state.held:
            if other.session == held.session and other.lock != held.lock:
                state, more = self.free(state, other.lock)
                answers += more
        return state, answers


@dataclass(frozen=True)
class FreesOnlyForWaiters(LockTable):
    """Leaves a released lock to expire, unless a client is queued for it."""

    def without(self, state, held, hold):
        if held.holds == (hold,) and not state.queue(held.lock):
            return state.with_held(held.lock, replace(held, holds=(), aged=())), ()
        return super().without(state, held, hold)


@dataclass(frozen=True)
class CountsReleases(LockTable):
    """Ends the latest acquisition, if the released one has already ended."""

    def without(self, state, held, hold):
        return super().without(state, held, hold if hold in held.holds else held.holds[-1])


@dataclass(frozen=True)
class IsBusyIfAnyLockIs(LockTable):
    def serve(self, state, command, operation):
        if isinstance(command, TryLock) and any(e.session != operation.client for e in state.held):
            return state, ((operation, LockBusy(command.lock)),)
        return super().serve(state, command, operation)


class RenewsAllLocksOfAClient(LockServer):
    def renew(self, host, sender, request):
        super().renew(host, sender, request)
        for lock, lease in self.leases.items():
            if lease.holder == sender and lock != request.lock:
                lease.aged.clear()


class CountsTokensInMemory(RaftNode):
    """Keeps on disk how far it has counted the grants, but not the count."""

    counted_to: int = durable(0)
    tokens: int = 0

    def answer(self, host, index, operation, result):
        if isinstance(result, Grant):
            self.tokens += index > self.counted_to
            self.counted_to = max(index, self.counted_to)
            result = replace(result, token=self.tokens)
        super().answer(host, index, operation, result)


# -- replicated state machines ---------------------------------------------------------------------


class FillsOneGap(MultiPaxosNode):
    """As a new leader, proposes no no-op right after another."""

    def propose(self, host, slot, entry):
        no_op = Entry(self.ballot)
        if not (entry == no_op and slot > 1 and self.at(slot - 1) == no_op):
            super().propose(host, slot, entry)


class ReadsPromisesUpToAHole(MultiPaxosNode):
    def take_promise(self, host, sender, promise):
        entries = promise.entries
        if sender != self.name:
            entries = tuple(e for at, e in enumerate(entries) if e[0] == entries[0][0] + at)
        super().take_promise(host, sender, replace(promise, entries=entries))


class TakesEqualCommandsForRetries(MultiPaxosNode):
    """Answers a client's next command from its session, if that equals its previous one."""

    def serve(self, host, client, request):
        own = [e for e in self.log[: self.chosen] if e.operation and e.operation.client == client]
        if own and own[-1].command == request.command:
            request = replace(request, serial=own[-1].serial)
        super().serve(host, client, request)


def forget_none(sessions: dict[str, Any], client: str, result_of: Callable[[Any], Any]) -> None:
    """Take a cached None for a missing result, so that the client's retry is applied again."""
    if client in sessions and result_of(sessions[client]) is None:
        del sessions[client]


class RaftForgetsNone(RaftNode):
    def serve(self, host, client, request):
        forget_none(self.sessions, client, lambda session: session[1])
        super().serve(host, client, request)


class ChainForgetsNone(ChainServer):
    def put_in_order(self, host, asked, command):
        forget_none(self.sessions, asked.client, lambda session: session.result)
        super().put_in_order(host, asked, command)


class PrimaryForgetsNone(PrimaryBackupServer):
    def take(self, host, asked, command):
        forget_none(self.sessions, asked.client, lambda session: session.result)
        super().take(host, asked, command)


# -- stores ----------------------------------------------------------------------------------------


class SkipsFalsyPuts(CRDTStore):
    def _apply(self, update):
        return None if isinstance(update, Put) and not update.value else super()._apply(update)


class DeletesForEmptyValues(MultiLeaderNode):
    def put(self, host, sender, request):
        self.write(host, request.key, request.value, request.context, not request.value)


BUGS = [
    (suites.lock, ReleasesAllLocksOfAClient, "locks_are_independent[two_locks_held]"),
    slow_case(suites.lock, FreesOnlyForWaiters, "free_after_last_release[two_locks_held]"),
    (suites.lock, RenewsAllLocksOfAClient, "locks_are_independent[two_locks_held]"),
    slow_case(suites.lock, IsBusyIfAnyLockIs, "responses_match_holders[several_locks]"),
    (suites.multi_paxos, FillsOneGap, "leaders_fill_gaps[open_slots]"),
    slow_case(suites.multi_paxos, ReadsPromisesUpToAHole, "leader_has_unlearned_slots[open_slots]"),
    slow_case(suites.multi_paxos, TakesEqualCommandsForRetries, "linearizable[equal_commands]"),
    slow_case(suites.raft, RaftForgetsNone, "linearizable[equal_commands]"),
    slow_case(suites.chain, ChainForgetsNone, "linearizable[equal_commands]"),
    slow_case(suites.primary_backup, PrimaryForgetsNone, "linearizable[equal_commands]"),
    (suites.crdt_store, SkipsFalsyPuts, "updates_take_effect[3_stores_falsy_values]"),
    slow_case(suites.multi_leader, DeletesForEmptyValues, "no_lost_updates[chosen_requests]"),
    (suites.lock, CountsReleases, "stale_release_is_ignored[two_locks_held]"),
]


@pytest.mark.parametrize(("make", "kind", "member"), BUGS)
def test_a_workload_catches_its_bug(make: Callable[..., Suite], kind: type, member: str) -> None:
    # A thorough search has many times the runs that it needs, and ends at the violation.
    assert check(make(kind, effort="thorough")[member]).broken


def failover(*kinds: type, **faults: Any) -> Any:
    suite = suites.lock(*kinds, servers=3, clients=2, faults=Faults(**faults))
    return suite["fencing_monotonic[failover]"]


@pytest.mark.slow
def test_tokens_increase_in_every_failover() -> None:
    verdict = check(failover(crashes=1, partitions=1))
    assert verdict.holds
    assert "vacuous" not in str(verdict)


@pytest.mark.slow
def test_the_failover_catches_a_token_count_that_a_crash_resets() -> None:
    verdict = check(failover(CountsTokensInMemory, crashes=1))
    assert verdict.broken
    assert any(each.is_crash for each in verdict.schedule)


def test_there_is_no_failover_if_no_server_may_crash() -> None:
    for faults in Faults(partitions=1), Faults(crashes=1, crashable=("store",)):
        assert not any("[failover]" in each.name for each in suites.lock(faults=faults))


class RaisesWhenElected(MultiPaxosNode):
    def lead(self, host):
        raise KeyError("leader")


@pytest.mark.slow
def test_an_exception_in_the_first_election_is_a_counterexample_and_not_an_error() -> None:
    verdict = check(suites.multi_paxos(RaisesWhenElected)["leaders_fill_gaps[open_slots]"])
    assert verdict.broken
    assert "KeyError" in str(verdict)
