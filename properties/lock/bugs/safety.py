"""Buggy variants of the replicated lock, with one bug each, and the properties that catch them."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import Host, Pause, World, at, bounded, must_break, on, simulated, swarm
from happysim.model.script import Operation
from happysim.protocols import rounds
from happysim.protocols.lock import (
    FencedStore,
    Grant,
    Held,
    LockLost,
    Locks,
    LockTable,
    Renewed,
    RenewLock,
    Waiting,
)
from happysim.protocols.machine import Addressed, Answers
from happysim.protocols.raft import RaftNode
from properties.lock import safety as lock
from properties.support.sizes import slow

# -- expiry, nested holds and fencing ------------------------------------------------------------


class NeverExpires(LockTable):
    """Never issues the `Expire` command that ages leases, so a crashed holder keeps its lock."""

    def round_over(self, state: Locks) -> None:
        return None


class ForgetsOuterHolds(LockTable):
    """Does not count nested acquisitions, so releasing the inner one frees the lock."""

    def without(self, state: Locks, held: Held, hold: int) -> tuple[Locks, Answers]:
        return self.free(state, held.lock)


class ReusesExpiredTokens(LockTable):
    """Derives a token from the locks that are held, so that of an expired lease comes again."""

    def next_token(self, state: Locks) -> int:
        return max((held.token for held in state.held), default=0) + 1


class TrustsStaleWriters(FencedStore):
    """Accepts every write, like a store without fencing."""

    def _is_stale(self, token: int) -> bool:
        return False


class CountsTokensAlone(RaftNode):
    """Counts tokens on the leader instead of in the log, so the next leader starts again at 1."""

    tokens: int = 0

    def answer(self, host: Host, index: int, operation: Operation, result: Any) -> None:
        if self.is_leader and isinstance(result, Grant):
            self.tokens += 1
            result = replace(result, token=self.tokens)
        super().answer(host, index, operation, result)


@bounded(by=swarm(seed=1, runs=2, until=2.0, calm=20.0), unknown_passes=True)
def leases_never_expire_simulated() -> World:
    return lock.simulated_run(table=NeverExpires)


OVERSLEEPS = simulated(seed=1, runs=1, until=20.0, faults=(at(2.0, Pause("c1"), lasting=10.0),))


@bounded(by=OVERSLEEPS, unknown_passes=True)
def stale_writers_are_trusted_simulated() -> World:
    return lock.a_client_oversleeps(store=TrustsStaleWriters)


a_lease_never_expires = must_break(lock.leases_expire.over(lock.two_clients, table=NeverExpires))
a_dead_holder_keeps_its_lock = slow(
    must_break(lock.everyone_gets_the_lock.over(leases_never_expire_simulated))
)
an_inner_release_frees_the_outer_hold = must_break(
    lock.only_time_or_its_holder_takes_a_lock.over(lock.a_nested_hold, table=ForgetsOuterHolds)
)
a_stale_write_is_accepted = must_break(
    lock.the_store_is_written_in_order_of_tokens.over(lock.two_clients, store=TrustsStaleWriters)
)
a_client_that_overslept_writes = slow(
    must_break(
        lock.the_store_is_written_in_order_of_tokens.over(stale_writers_are_trusted_simulated)
    )
)
a_new_leader_repeats_a_token = slow(
    must_break(lock.mutual_exclusion.over(lock.a_new_leader, kind=CountsTokensAlone))
)
tokens_restart_after_a_failover = slow(
    must_break(lock.fencing_monotonic.over(lock.a_new_leader, kind=CountsTokensAlone))
)


# -- leases --------------------------------------------------------------------------------------


class TrustsItsOwnClock(RaftNode):
    """Expires leases by its own clock instead of through the log."""

    @on.timer("round")
    def end_round(self, host: Host) -> None:
        command = rounds.command_at_end(self.machine, self.state, ())
        if command is not None:
            self.state, _ = self.machine.apply(self.state, command)
        rounds.start_round(host, self.machine)


class AgesAtOnce(LockTable):
    """Ends a lease at the first `Expire` instead of the second, even if it has only just begun."""

    def expire(self, state: Locks) -> tuple[Locks, Answers]:
        return super().expire(replace(state, held=tuple(map(_aged, state.held))))


def _aged(held: Held) -> Held:
    return replace(held, aged=held.holds)


class RenewsAllHolds(LockTable):
    """Renews all of a client's nested acquisitions on each acquire, even those it has forgotten."""

    def acquire(self, state: Locks, asking: Waiting) -> tuple[Locks, Answers]:
        held = state.holding(asking.lock)
        if held is not None and held.session == asking.operation.client:
            state = state.with_held(held.lock, replace(held, aged=()))
        return super().acquire(state, asking)


class RenewsThemTogether(LockTable):
    """Renews all nested acquisitions of a lock together, including one whose release was lost."""

    def renew(self, state: Locks, command: RenewLock) -> tuple[Locks, Renewed | LockLost]:
        state, answer = super().renew(state, command)
        held = state.holding(command.lock)
        if held is not None and answer:
            state = state.with_held(held.lock, replace(held, aged=()))
        return state, answer


class CountsOldRounds(LockTable):
    """Applies a stale `Expire` from an earlier leader, which ends leases too early."""

    def is_next(self, state: Locks, rounds: int) -> bool:
        return True


a_lost_release_keeps_the_lock = must_break(
    lock.holds_expire_separately.over(lock.two_clients, table=RenewsAllHolds)
)
a_renewal_keeps_a_released_hold = must_break(
    lock.holds_expire_separately.over(lock.two_clients, table=RenewsThemTogether)
)
servers_differ_by_their_clocks = slow(
    must_break(lock.tables_agree.over(lock.a_new_leader, kind=TrustsItsOwnClock))
)
a_lease_ends_before_its_time = must_break(
    lock.only_time_or_its_holder_takes_a_lock.over(lock.two_clients, table=AgesAtOnce)
)
a_lease_ends_with_an_old_round = slow(
    must_break(
        lock.a_timely_renewal_keeps_the_lock.over(
            lock.an_old_round_is_chosen, table=CountsOldRounds
        )
    )
)


# -- the queue, and stale releases ---------------------------------------------------------------


class LeavesWaitersInTheQueue(LockTable):
    """Leaves a client in the queue after granting it the lock, and so grants it again."""

    def free(self, state: Locks, lock: str) -> tuple[Locks, Answers]:
        freed, answers = super().free(state, lock)
        return replace(freed, waiting=state.waiting), answers


class LastComeFirstServed(LockTable):
    """Grants the lock to the last waiter instead of the first."""

    def free(self, state: Locks, lock: str) -> tuple[Locks, Answers]:
        turned = replace(state, waiting=state.waiting[::-1])
        freed, answers = super().free(turned, lock)
        return replace(freed, waiting=freed.waiting[::-1]), answers


class TakesAnyRelease(LockTable):
    """Ignores the token of a release, so a stale one frees the next holder's lock."""

    def current(self, state: Locks, lock: str, token: int) -> Held | None:
        return state.holding(lock)

    def without(self, state: Locks, held: Held, hold: int) -> tuple[Locks, Answers]:
        return self.free(state, held.lock)


class WaitsForEver(LockTable):
    """Keeps a client in the queue after it has abandoned its request."""

    def given_up(self, state: Locks, asked: Addressed) -> Locks:
        return state


a_waiter_is_granted_twice = must_break(
    lock.waiters_are_blocked.over(lock.two_clients, table=LeavesWaitersInTheQueue)
)
a_late_comer_overtakes = slow(
    must_break(lock.first_come_first_served.over(lock.three_clients, table=LastComeFirstServed))
)
an_old_release_frees_the_next_holders_lock = must_break(
    lock.only_time_or_its_holder_takes_a_lock.over(lock.two_clients, table=TakesAnyRelease)
)
a_client_waits_that_has_gone = must_break(
    lock.waiters_are_blocked.over(lock.a_client_times_out, table=WaitsForEver)
)


class RenewsInWordsAlone(LockTable):
    """Confirms a renewal without renewing the lease."""

    def renew(self, state: Locks, command: RenewLock) -> tuple[Locks, Renewed | LockLost]:
        return state, super().renew(state, command)[1]


a_renewed_lock_is_taken = slow(
    must_break(
        lock.a_renewed_lock_is_not_granted_again.over(lock.a_lock_is_kept, table=RenewsInWordsAlone)
    )
)
