"""Static types of nodes, messages and handlers. `make lint` checks this folder; it is never run.

A line with `type: ignore` must be rejected: mypy and pyright both report an ignore that is unused.
"""

# pyright: reportUnnecessaryTypeIgnoreComment=true
from collections.abc import Generator, Iterator
from dataclasses import KW_ONLY, field
from typing import Any, assert_type

from happysim import (
    Host,
    Node,
    Operation,
    RaftNode,
    Script,
    action,
    call,
    durable,
    message,
    on,
    post,
    sleep,
)


@message
class Write:
    token: int
    note: str = ""


def has_writes(store: "Store") -> list[int]:
    return store.writes


class Store(Node):
    fenced: bool
    role: str = "follower"
    term: int = durable(0)
    voted_for: str | None = durable(None)
    log: list[int] = durable([])
    seen: dict[str, int] = durable(factory=dict)
    writes: list[int] = []
    acks: set[str] = field(default_factory=set)

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        assert_type(self.name, str)
        assert_type(self.log, list[int])
        assert_type(host.choose([1, 2]), int)
        assert_type(host.operation, Operation | None)
        host.set_timer("tick")
        host.set_timer("tick", 2)
        host.set_timer("tick", seconds=(0.1, 0.2))
        host.set_timer("lease", request, seconds=30)
        host.set_timer("lease", request)  # type: ignore[call-overload]
        host.set_timer("tick", seconds="soon")  # type: ignore[call-overload]
        host.send(request, sender)  # type: ignore[arg-type]
        self.term = self.trem  # type: ignore[attr-defined]
        request.token = 2  # type: ignore[misc]

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.flush(host)
        self.flush()  # type: ignore[call-arg]

    @on.timer("lease")
    def expire(self, host: Host, request: Write) -> None: ...

    @action
    def flush(self, host: Host) -> None: ...

    @action(when=lambda self: self.term > 0)
    def resign(self, host: Host) -> None: ...

    @action(when=has_writes)
    def compact(self, host: Host) -> None: ...


class Sharded(Store):
    shard: int = durable(1)
    _: KW_ONLY
    region: str

    def write(self, host: Host, sender: str, request: Write) -> None:
        super().write(host, sender, request=request)


class CountingRaft(RaftNode):
    elections: int = durable(0)


class Wrong(Node):
    term: int = durable("zero")  # type: ignore[assignment]
    log: list[int] = durable(factory=dict)  # type: ignore[arg-type]

    @on(Write)  # type: ignore[type-var]
    def without_sender(self, host: Host, request: Write) -> None: ...

    @on.timer("tick")  # type: ignore[type-var]
    def without_host(self) -> None: ...


def constructors() -> None:
    assert_type(Store("a", True).term, int)
    assert_type({Store(name="a", fenced=True, log=[1])}, set[Store])
    Sharded("a", True, shard=2, region="eu")
    CountingRaft("a", elections=1)
    Write(1, note="first")
    Store("a")  # type: ignore[call-arg]
    Store("a", True, trem=1)  # type: ignore[call-arg]
    Store("a", True, term="one")  # type: ignore[arg-type]
    Sharded("a", True)  # type: ignore[call-arg]
    CountingRaft("a", elections="one")  # type: ignore[arg-type]
    Write("one")  # type: ignore[arg-type]


def writer(token: int, tries: int = 2) -> Generator[Any, Any, None]:
    yield call("a", Write(token), timeout=1.0)
    yield sleep((0.1, 0.2))


def poster() -> Iterator[object]:
    yield post("a", Write(1))


async def awaiter() -> None:
    await call("a", Write(1))


def scripts() -> None:
    Script("c", writer, 1)
    Script("c", writer, 1, 3)
    Script("c", poster)
    Script("c", writer, "one")  # type: ignore[arg-type]
    Script("c", writer(1))  # type: ignore[arg-type]
