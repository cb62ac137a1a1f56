"""Small implementations that know nothing of the suites, each with bugs that can be turned on."""

from __future__ import annotations

from typing import Any

from happysim import Host, Node, durable, message, on
from happysim.sans_io import connect


class Log:
    """A log without I/O whose leader is always n1. It is also a register on that log."""

    def __init__(self, name: str, peers: list[str], entries: Any, bug: str) -> None:
        self.name, self.peers, self.bug = name, peers, bug
        self.entries = [] if entries is None or bug == "forgets" else entries
        self.committed, self.outbox, self.local = 0, [], {}

    def append(self, command: Any) -> bool:
        if self.name == "n1":
            self.entries.append(command)
            self.replicate()
        return self.name == "n1"

    def replicate(self) -> None:
        if self.name == "n1":
            peers = self.peers[:1] if self.bug == "skips_a_peer" else self.peers
            self.outbox += [(each, (tuple(self.entries), self.committed)) for each in peers]

    def receive(self, sender: str, message: Any) -> None:
        if isinstance(message, int):
            self.committed = max(self.committed, min(message, len(self.entries)))
        elif len(message[0]) >= len(self.entries):
            self.entries, self.committed = list(message[0]), max(self.committed, message[1])
            self.outbox.append((sender, len(self.entries)))

    def perform(self, operation: Any) -> bool:
        if operation.kind == "read" and self.bug == "reads_locally":
            self.local[operation.id] = self.results()[None]
            return True
        return self.append((operation.id, operation.value))

    def results(self) -> dict[Any, Any]:
        found, value = dict(self.local), None
        for key, written in self.entries[: self.committed]:
            found[key] = value = written or value
        return found | {None: value}


def log_server(bug: str = "") -> Any:
    return connect(
        lambda name, peers, saved: Log(name, peers, saved, bug),
        receive="receive",
        outbox="outbox",
        timeouts="replicate",
        durable="entries",
    )


@message
class Ask:
    kind: str
    client: str
    value: Any = None


@message
class Answer:
    value: Any = None


@message
class Elsewhere: ...


class Central(Node):
    """A register and a lock without leases on n2. The other servers send their clients away."""

    bug: str = ""
    value: Any = durable(None)
    holder: str | None = durable(None)
    token: int = durable(0)

    def on_start(self, host: Host) -> None:
        if self.bug == "loses_tokens":
            self.token = 0
        if self.bug == "loses_holder":
            self.holder = None

    @on(Ask)
    def answer(self, host: Host, sender: str, ask: Ask) -> None:
        result = getattr(self, ask.kind)(ask) if self.name == "n2" else Elsewhere()
        host.sync()
        host.respond(result)

    def read(self, ask: Ask) -> Any:
        return Answer(self.value)

    def write(self, ask: Ask) -> Any:
        is_first, self.value = self.value is None, ask.value
        return Elsewhere() if self.bug == "denies_a_write" and is_first else Answer()

    def acquire(self, ask: Ask) -> Any:
        if self.holder is None:
            self.holder, self.token = ask.client, self.token + 1
        elif self.bug == "refuses_its_holder":
            return Answer()
        return Answer(self.token if self.holder == ask.client else None)

    def release(self, ask: Ask) -> Any:
        if (self.holder, self.token) == (ask.client, ask.value):
            self.holder = None
        return Answer(ask.value)


def ask(operation: Any) -> Ask:
    return Ask(operation.kind, operation.client, operation.value)
