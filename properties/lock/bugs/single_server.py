"""Buggy lock servers and stores, with one bug each, and the properties that catch them."""

from __future__ import annotations

from happysim import Host, must_break, on
from happysim.protocols.lock import Acquire, FencedStore, Lease, LockServer
from properties.lock import single_server as lock


class NeverExpires(LockServer):
    """Sets no lease timer, so a crashed holder keeps its lock."""

    def _start_round(self, host: Host) -> None:
        pass


class ForgetsOuterHolds(LockServer):
    """Does not count nested acquisitions, so releasing the inner one frees the lock."""

    def _let_go(self, lease: Lease, hold: int) -> bool:
        return True


class TakesAnyRelease(LockServer):
    """Ignores the token of a release, so a stale one frees the next holder's lock."""

    def _lease(self, client: str, lock: str, token: int) -> Lease | None:
        return self.leases.get(lock)


class RenewsAllHolds(LockServer):
    """Renews all of a client's nested acquisitions on each acquire, even those it has forgotten."""

    @on(Acquire)
    def acquire(self, host: Host, sender: str, request: Acquire) -> None:
        lease = self.leases.get(request.lock)
        if lease is not None and lease.holder == sender:
            lease.aged.clear()
        super().acquire(host, sender, request)


class RepeatsTokens(LockServer):
    """Keeps the token counter in memory only."""

    token: int = 0


class GrantsBeforeSync(LockServer):
    """Sends a token before syncing it."""

    def _next_token(self, host: Host) -> int:
        self.token += 1
        return self.token


class HandsTheLeaseOn(LockServer):
    """Gives the next holder only the rest of the previous lease."""

    def _grant_next(self, host: Host, lock: str) -> None:
        super()._grant_next(host, lock)
        if lock in self.leases:
            self.leases[lock].aged = set(self.leases[lock].holds)


class TrustsStaleWriters(FencedStore):
    """Accepts every write, like a store without fencing."""

    def _is_stale(self, token: int) -> bool:
        return False


class ForgetsTheNewestToken(FencedStore):
    """Keeps the highest token in memory only, so it accepts any writer after a restart."""

    token: int = 0


a_lock_is_held_without_a_timer = must_break(
    lock.a_held_lock_always_has_its_timer.over(lock.a_worker_dies, server=NeverExpires)
)
a_waiter_starves = must_break(
    lock.every_lock_is_eventually_free.over(lock.a_worker_dies, server=NeverExpires)
)
an_inner_release_frees_the_outer_hold = must_break(
    lock.only_time_takes_a_lock_from_its_holder.over(lock.a_nested_hold, server=ForgetsOuterHolds)
)
an_old_release_frees_the_next_holders_lock = must_break(
    lock.only_time_takes_a_lock_from_its_holder.over(lock.two_workers, server=TakesAnyRelease)
)
a_released_hold_is_renewed_forever = must_break(
    lock.a_request_renews_one_hold.over(lock.a_nested_hold_comes_again, server=RenewsAllHolds)
)
a_waiter_gets_a_partial_lease = must_break(
    lock.a_grant_has_a_whole_round.over(lock.two_workers, server=HandsTheLeaseOn)
)
a_stale_write_is_accepted = must_break(
    lock.the_store_is_written_in_order_of_tokens.over(lock.two_workers, store=TrustsStaleWriters)
)
the_newest_token_is_forgotten = must_break(
    lock.the_store_is_written_in_order_of_tokens.over(
        lock.anyone_crashes_once, store=ForgetsTheNewestToken
    )
)
two_clients_hold_under_one_token = must_break(
    lock.no_two_clients_hold_under_one_token.over(lock.the_server_restarts, server=RepeatsTokens)
)
tokens_are_repeated_after_a_restart = must_break(
    lock.fencing_monotonic.over(lock.the_server_restarts, server=RepeatsTokens)
)
an_unsynced_token_is_lost = must_break(
    lock.fencing_monotonic.over(lock.the_server_restarts, server=GrantsBeforeSync)
)
