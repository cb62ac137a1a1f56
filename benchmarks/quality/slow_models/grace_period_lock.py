"""A lock server with leases of 45 s, and a grace period of 90 s after a restart, as in NFS.

It counts both in ticks of 100 ms. A grant that is lost, or whose release is lost, blocks everyone
until its lease ends. A restart forgets the holder, so the server grants nothing during the grace
period. No request extends either wait, and the token is synced before it is granted.
"""

from happysim import Faults, Node, durable, message, on, suites

LEASE_TICKS, GRACE_TICKS = 450, 900


@message
class Acquire: ...


@message
class Release:
    token: int


@message
class Reply:
    token: int | None = None


class LockServer(Node):
    token: int = durable(0)
    now: int = 0
    busy_until: int = 0
    is_held: bool = False

    def on_start(self, host):
        if self.token:
            self.busy_until = GRACE_TICKS
        host.set_timer("tick", seconds=0.1)

    @on.timer("tick")
    def tick(self, host):
        self.now += 1
        host.set_timer("tick", seconds=0.1)

    @on(Acquire)
    def acquire(self, host, sender, request):
        if self.now < self.busy_until:
            return host.respond(Reply())
        self.token += 1
        self.is_held, self.busy_until = True, self.now + LEASE_TICKS
        host.sync()
        host.respond(Reply(self.token))

    @on(Release)
    def release(self, host, sender, request):
        if self.is_held and request.token == self.token:
            self.is_held, self.busy_until = False, self.now
        host.respond(Reply())


lock = suites.fenced_lock(
    LockServer,
    request=lambda op: Acquire() if op.kind == "acquire" else Release(op.value),
    token="token",
    nodes=1,
    timeout=45.0,
    faults=Faults(crashes=1, drops=2, unsynced_loss=True),
)

PROPERTIES = [lock["never_stuck[given_faults]"]]
