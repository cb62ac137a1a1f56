"""Clients that release a lock before they hold all of them, and the resulting anomalies."""

from __future__ import annotations

from happysim import Host, must_break
from tests.models import two_phase_locking
from tests.models.two_phase_locking import Client, Unlock


class UnlocksWhatItRead(Client):
    """Releases a read lock right after the read, as under read committed."""

    def _after(self, host: Host, kind: str, key: str) -> None:
        if kind == "r":
            del self.held[key]
            host.send(key, Unlock(key))


class AppendsAtOnce(Client):
    """Makes each append visible before the next one."""

    def _after(self, host: Host, kind: str, key: str) -> None:
        if kind == "append":
            del self.held[key]
            host.send(key, Unlock(key, self.appended[key]))


two_transactions_skew_their_writes = must_break(
    two_phase_locking.skew_is_ruled_out.over(
        two_phase_locking.reads_and_writes, client=UnlocksWhatItRead
    )
)
half_of_a_transaction_is_read = must_break(
    two_phase_locking.readers_see_all_or_nothing.over(
        two_phase_locking.a_reader_of_both, client=AppendsAtOnce
    )
)
