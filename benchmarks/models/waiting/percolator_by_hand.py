"""The twin of `percolator.py`, with message classes and handlers that do not wait."""

from benchmarks.models.waiting.percolator import Lock, Value, writer
from happysim import (
    Aborted,
    Faults,
    Host,
    Node,
    Operation,
    Script,
    Transact,
    World,
    durable,
    isolated,
    message,
    on,
)


@message
class GetTimestamp: ...


@message
class Timestamp:
    ts: int


@message
class Get:
    start_ts: int


@message
class Got:
    value: Value


@message
class Locked:
    start_ts: int
    primary: str


@message
class Prewrite:
    lock: Lock


@message
class Prewritten:
    is_locked: bool


@message
class Commit:
    start_ts: int
    commit_ts: int
    is_primary: bool


@message
class Committed:
    has_committed: bool


@message
class CheckStatus:
    start_ts: int
    key: str


@message
class Status:
    start_ts: int
    commit_ts: int | None
    key: str


@message
class Resolve:
    start_ts: int
    commit_ts: int | None
    read_ts: int


class Oracle(Node):
    ts: int = durable(0)

    @on(GetTimestamp)
    def timestamp(self, host: Host, sender: str, request: GetTimestamp) -> None:
        self.ts += 1
        host.reply(Timestamp(self.ts))


class Shard(Node):
    """One key."""

    buggy: bool
    lock: Lock | None = durable(None)
    writes: dict[int, Lock] = durable({})
    rolled_back: set[int] = durable(set())

    def commit_ts(self, start_ts: int) -> int | None:
        return next((ts for ts, write in self.writes.items() if write.start_ts == start_ts), None)

    def finish(self, start_ts: int, commit_ts: int | None) -> None:
        if self.lock and self.lock.start_ts == start_ts:
            if commit_ts:
                self.writes[commit_ts] = self.lock
            self.lock = None
        if not commit_ts and not self.buggy:
            self.rolled_back.add(start_ts)

    @on(Get)
    def get(self, host: Host, sender: str, request: Get) -> None:
        if self.lock and self.lock.start_ts < request.start_ts:
            host.reply(Locked(self.lock.start_ts, self.lock.primary))
            return
        seen = [ts for ts in self.writes if ts < request.start_ts]
        host.reply(Got(self.writes[max(seen)].value if seen else ()))

    @on(Prewrite)
    def prewrite(self, host: Host, sender: str, request: Prewrite) -> None:
        lock = request.lock
        is_stale = any(ts > lock.start_ts for ts in self.writes)
        if self.lock or is_stale or lock.start_ts in self.rolled_back:
            host.reply(Prewritten(is_locked=False))
            return
        self.lock = lock
        host.reply(Prewritten(is_locked=True))

    @on(Commit)
    def commit(self, host: Host, sender: str, request: Commit) -> None:
        self.finish(request.start_ts, request.commit_ts)
        if request.is_primary:
            host.reply(Committed(self.commit_ts(request.start_ts) is not None))

    @on(CheckStatus)
    def check_status(self, host: Host, sender: str, request: CheckStatus) -> None:
        commit_ts = self.commit_ts(request.start_ts)
        if commit_ts is None:
            self.finish(request.start_ts, None)
        host.reply(Status(request.start_ts, commit_ts, request.key))

    @on(Resolve)
    def resolve(self, host: Host, sender: str, request: Resolve) -> None:
        self.finish(request.start_ts, request.commit_ts)
        self.get(host, sender, Get(request.read_ts))


class Coordinator(Node):
    phase: str = "idle"
    call: Operation | None = None
    operations: tuple[tuple[str, str, int | None], ...] = ()
    start_ts: int = 0
    commit_ts: int = 0
    values: dict[str, Value] = {}
    missing: set[str] = set()

    def written(self) -> list[str]:
        return [key for kind, key, _ in self.operations if kind == "append"]

    def answer(self, host: Host, has_committed: bool) -> None:
        results = tuple(
            (kind, key, self.values[key] if kind == "r" else item)
            for kind, key, item in self.operations
        )
        host.respond(results if has_committed else Aborted(), to=self.call)
        self.phase = "idle"

    @on(Transact)
    def transact(self, host: Host, sender: str, request: Transact) -> None:
        self.phase = "starting"
        self.call = host.operation
        self.operations = request.operations
        host.send("oracle", GetTimestamp())

    @on(Timestamp)
    def on_timestamp(self, host: Host, sender: str, reply: Timestamp) -> None:
        if self.phase == "starting":
            self.phase = "reading"
            self.start_ts = reply.ts
            self.values = {}
            self.missing = {key for _, key, _ in self.operations}
            host.broadcast(Get(self.start_ts), to=self.missing)
        elif self.phase == "stamping":
            self.phase = "committing"
            self.commit_ts = reply.ts
            host.send(self.written()[0], Commit(self.start_ts, self.commit_ts, is_primary=True))

    @on(Locked)
    def on_locked(self, host: Host, sender: str, reply: Locked) -> None:
        host.send(reply.primary, CheckStatus(reply.start_ts, sender))

    @on(Status)
    def on_status(self, host: Host, sender: str, reply: Status) -> None:
        host.send(reply.key, Resolve(reply.start_ts, reply.commit_ts, self.start_ts))

    @on(Got)
    def on_got(self, host: Host, sender: str, reply: Got) -> None:
        if self.phase != "reading":
            return
        self.values[sender] = reply.value
        self.missing.discard(sender)
        if self.missing:
            return
        written = self.written()
        if not written:
            self.answer(host, has_committed=True)
            return
        self.phase = "prewriting"
        self.missing = set(written)
        for kind, key, item in self.operations:
            if kind == "append":
                host.send(key, Prewrite(Lock(self.start_ts, written[0], (*self.values[key], item))))

    @on(Prewritten)
    def on_prewritten(self, host: Host, sender: str, reply: Prewritten) -> None:
        if self.phase != "prewriting":
            return
        if not reply.is_locked:
            self.answer(host, has_committed=False)
            return
        self.missing.discard(sender)
        if not self.missing:
            self.phase = "stamping"
            host.send("oracle", GetTimestamp())

    @on(Committed)
    def on_committed(self, host: Host, sender: str, reply: Committed) -> None:
        if self.phase != "committing":
            return
        if reply.has_committed:
            commit = Commit(self.start_ts, self.commit_ts, is_primary=False)
            host.broadcast(commit, to=self.written()[1:])
        self.answer(host, reply.has_committed)


def bank(buggy: bool = False) -> World:
    servers = Oracle("oracle"), Shard("x", buggy), Shard("y", buggy)
    clients = Script("ann", writer, "tm1", 1), Script("bob", writer, "tm2", 2)
    faults = Faults(crashes=1, crashable=("tm1", "tm2"))
    return World.of(*servers, Coordinator("tm1"), Coordinator("tm2"), *clients, faults=faults)


fixed = isolated(bank, "snapshot isolation", name="fixed")
bug = fixed.over(bank, buggy=True)
