"""Leases from a majority of lock servers, with fencing tokens that the storage checks.

A worker acquires the leases, has a majority record its token, and then increments a counter in
the storage by a read and a write. A lease may expire at any time.
"""

from happysim import Faults, Node, World, action, durable, message, monitor, on

LOCKS = ["l1", "l2", "l3"]


@message
class Acquire:
    attempt: int


@message
class Granted:
    attempt: int
    token: int


@message
class Claim:
    token: int


@message
class Claimed:
    token: int


@message
class Load:
    token: int


@message
class Loaded:
    token: int
    value: int


@message
class Save:
    token: int
    value: int


class LockServer(Node):
    token: int = durable(0)
    holder: str | None = None

    @on(Acquire)
    def acquire(self, host, sender, msg):
        if self.holder in (None, sender):
            self.holder = sender
            host.set_timer("lease", 10)
            host.reply(Granted(msg.attempt, self.token))

    @on.timer("lease")
    def expire(self, host):
        self.holder = None

    @on(Claim)
    def claim(self, host, sender, msg):
        if msg.token > self.token:
            self.token = msg.token
            self.flush(host)
            host.reply(Claimed(msg.token))

    def flush(self, host):
        host.sync()


class Worker(Node):
    attempt: int = 0
    token: int = 0
    grants: list[int] = []
    claims: int = 0

    @action
    def start(self, host):
        self.attempt += 1
        self.token, self.grants, self.claims = 0, [], 0
        host.broadcast(Acquire(self.attempt), to=LOCKS)

    @on(Granted)
    def granted(self, host, sender, msg):
        if msg.attempt == self.attempt and not self.token:
            self.grants.append(msg.token)
            if len(self.grants) == 2:
                self.token = max(self.grants) + 1
                host.broadcast(Claim(self.token), to=LOCKS)

    @on(Claimed)
    def claimed(self, host, sender, msg):
        if msg.token == self.token:
            self.claims += 1
            if self.claims == 2:
                host.send("storage", Load(self.token))

    @on(Loaded)
    def loaded(self, host, sender, msg):
        if msg.token == self.token:
            host.reply(Save(msg.token, msg.value + 1))


class Storage(Node):
    fence: int = 0
    value: int = 0
    writer: tuple | None = None

    @on(Load)
    def load(self, host, sender, msg):
        if msg.token >= self.fence:
            self.fence = msg.token
            host.reply(Loaded(msg.token, self.value))

    @on(Save)
    def save(self, host, sender, msg):
        if msg.token >= self.fence:
            self.fence, self.value, self.writer = msg.token, msg.value, (sender, msg.token)


class FencesOnlyWrites(Storage):
    """Does not raise the fence on a read, so the previous holder can still write after it."""

    def load(self, host, sender, msg):
        if msg.token >= self.fence:
            host.reply(Loaded(msg.token, self.value))


class TokenNotSynced(LockServer):
    """Can lose its token in a crash, after which two workers get the same one."""

    def flush(self, host):
        pass


def service(lock=LockServer, storage=Storage):
    faults = Faults(crashes=1, crashable=tuple(LOCKS), unsynced_loss=True)
    nodes = *map(lock, LOCKS), Worker("w1"), Worker("w2"), storage("storage")
    return World.of(*nodes, faults=faults)


@monitor(service)
class NoLostUpdate:
    def __init__(self):
        self.writer, self.writes = None, 0

    def __call__(self, world, name):
        storage = world["storage"]
        if storage.writer != self.writer:
            self.writer, self.writes = storage.writer, self.writes + 1
        return storage.value == self.writes


CORRECT = NoLostUpdate
BUGS = {
    "fences_only_writes": CORRECT.over(service, storage=FencesOnlyWrites),
    "token_not_synced": CORRECT.over(service, lock=TokenNotSynced),
}
