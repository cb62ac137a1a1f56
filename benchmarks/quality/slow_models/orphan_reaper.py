"""A model in one node of a database that rolls back orphaned transactions, with deadlines in ns.

A crash loses the session of a prepared transaction, which keeps its row lock. A sweep runs every
250 ms, gives an orphan a deadline 5 minutes ahead, and rolls it back once that has passed. The
deadline is set once for each restart and the uptime only grows, so the lock is always freed.
"""

from dataclasses import dataclass

import happysim as hs

SWEEP_NS = 250 * 10**6
ABANDON_NS = 5 * 60 * 10**9


@dataclass(frozen=True)
class Orphan:
    xid: int
    deadline_ns: int


class Database(hs.Node):
    last_xid: int = hs.durable(0)
    prepared: int | None = hs.durable(None)
    session: int | None = None
    orphan: Orphan | None = None
    uptime_ns: int = 0

    def on_start(self, host):
        host.set_timer("sweep", seconds=SWEEP_NS / 1e9)

    @hs.action(when=lambda self: self.prepared is None and self.last_xid < 2)
    def prepare(self, host):
        self.last_xid += 1
        self.prepared = self.session = self.last_xid
        host.sync()

    @hs.action(when=lambda self: self.session is not None)
    def commit(self, host):
        self.prepared = self.session = None
        host.sync()

    @hs.on.timer("sweep")
    def sweep(self, host):
        self.uptime_ns += SWEEP_NS
        if self.orphan and self.uptime_ns >= self.orphan.deadline_ns:
            self.prepared = self.orphan = None
            host.sync()
        elif self.prepared != self.session and not self.orphan:
            self.orphan = Orphan(self.prepared, self.uptime_ns + ABANDON_NS)
        host.set_timer("sweep", seconds=SWEEP_NS / 1e9)


@hs.bounded(max_worlds=5_000, unknown_passes=True)
def database():
    return hs.World.of(Database("db"), faults=hs.Faults(crashes=2))


@hs.recovers(database)
def lock_can_be_freed(world):
    return world["db"].prepared is None


@hs.eventually_always(database, fair=hs.eventual_synchrony())
def lock_is_freed(world):
    return world["db"].prepared is None


PROPERTIES = [lock_can_be_freed, lock_is_freed]
