"""The states of the naive search, and their equality."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass, field, is_dataclass
from enum import Enum
from itertools import pairwise, product
from typing import Any, NamedTuple

from happysim.content.freeze import thaw
from happysim.model.faults import Faults
from happysim.model.node import Node
from happysim.model.script import Operation, Post, Request, Script, Sleep
from happysim.worlds.client_history.history import History

NEW, UP, FAILING, DOWN = "new", "up", "failing", "down"
_ATOMS = frozenset({int, str, bytes, type(None)})
_SHARED = _ATOMS | {bool, float}
BUDGETS = (
    *("drops", "duplicates", "crashes", "restarts", "partitions", "heals"),
    *("wipes", "stales", "tears", "rots", "misdirects", "lies", "fills", "frees", "partial_sends"),
)


def content(value: Any) -> Any:
    """Return a hashable key that compares `value` by value and type: 1, True and 1.0 differ."""
    kind = type(value)
    if kind in _ATOMS:
        return value
    if kind is tuple or kind is list:
        return (kind, *[each if type(each) in _ATOMS else content(each) for each in value])
    if kind is bool or kind is float:
        return kind, repr(value)
    if isinstance(value, (set, frozenset)):
        base = set if isinstance(value, set) else frozenset
        return base, frozenset([content(each) for each in base.__iter__(value)])
    if isinstance(value, dict):
        return (kind, *[(content(key), content(each)) for key, each in value.items()])
    if isinstance(value, (deque, tuple)):
        return (kind, *map(content, value))
    return _content_of_object(kind, value)


def _content_of_object(kind: Any, value: Any) -> Any:
    if isinstance(value, Enum):
        return kind, value.name
    if hasattr(value, "__freeze__"):
        return kind, content(value.__freeze__())
    if is_dataclass(value):
        return (kind, *[content(getattr(value, name)) for name in kind.__dataclass_fields__])
    raise TypeError(f"no content in a {kind.__name__}")


def copied(value: Any) -> Any:
    """Return a copy of `value` that shares its immutable parts, and the elements of sets."""
    kind = type(value)
    if kind in _SHARED:
        return value
    if kind is list:
        return [copied(each) for each in value]
    if isinstance(value, set):
        return set(value)
    if kind is dict:
        return {key: copied(each) for key, each in value.items()}
    return value if _cannot_change(kind, value) else deepcopy(value)


def _cannot_change(kind: Any, value: Any) -> bool:
    """Return whether `value` is an enum, or a hashable tuple, frozenset or frozen dataclass."""
    if isinstance(value, Enum):
        return True
    params = getattr(kind, "__dataclass_params__", None)
    if not isinstance(value, (tuple, frozenset)) and not (params and params.frozen):
        return False
    try:
        hash(value)
    except TypeError:
        return False
    return True


@dataclass(unsafe_hash=True, slots=True)
class Packet:
    """A message in flight. It is compared by `content`, not by `message`."""

    source: str
    target: str
    content: Any
    operation: Operation | None
    message: Any = field(compare=False)


class Disk(NamedTuple):
    """One version of a node's durable fields: as a key, and as the values."""

    content: Any
    values: dict[str, Any]


def subsets_of(log: tuple[Disk, ...]) -> Iterator[tuple[Disk, frozenset[str]]]:
    """Yield the disk after each possible subset of the writes of `log`, and the lost fields."""
    writes = [
        {
            name: new.values[name]
            for name in new.values
            if content(new.values[name]) != content(old.values[name])
        }
        for old, new in pairwise(log)
    ]
    for keeps in product([True, False], repeat=len(writes)) if writes else ():
        values = dict(log[0].values)
        lost: set[str] = set()
        for write, is_kept in zip(writes, keeps, strict=True):
            if not is_kept:
                lost.update(write)
            elif lost.isdisjoint(write):
                values.update(write)
            else:
                break
        else:
            yield Disk(tuple(map(content, values.values())), values), frozenset(lost)


class Local:
    """A snapshot of one node. It must not be modified.

    If its writes may be reordered, `log` has its disk at the last sync and after each write since.
    """

    __slots__ = ("disk", "full", "key", "log", "node", "status", "timers")

    def __init__(
        self,
        node: Node,
        status: str,
        timers: frozenset[str],
        disk: list[Disk],
        full: bool = False,
        log: tuple[Disk, ...] = (),
    ) -> None:
        self.node, self.status, self.timers, self.disk, self.full = node, status, timers, disk, full
        values = tuple([content(value) for value in vars(node).values()])
        self.log = log
        ways = {(version.content, lost) for version, lost in subsets_of(log) if lost}
        # Logs are alike if they can leave the same disks, also after any further writes.
        future = frozenset(
            (left, lost)
            for left, lost in ways
            if left != log[-1].content and not any(left == a and b < lost for a, b in ways)
        )
        versions = tuple([version.content for version in disk])
        self.key = (status, values, timers, versions, full, future)


class View:
    """A node as a property reads it: its fields, `is_up` and `timers`."""

    def __init__(self, local: Local) -> None:
        self.is_up = local.status == UP
        self.timers = tuple(sorted(local.timers))
        self._node = local.node

    def __getattr__(self, name: str) -> Any:
        return getattr(self._node, name)


class Client:
    """A snapshot of a client script: its responses so far, and its next request, if any.

    `calls` counts its calls, including the current one. `posted` has the one-way messages that it
    has sent since its last response.
    """

    __slots__ = ("answers", "asks", "calls", "key", "posted", "script", "waiting")

    def __init__(self, script: Script, answers: tuple[Any, ...], waiting: bool) -> None:
        self.script, self.answers, self.waiting = script, answers, waiting
        self.key = (waiting, content(answers))
        generator = script.function(*thaw(script.arguments))
        self.asks: Request | Post | Sleep | None = None
        self.calls = 0
        outbox: list[Any] = []
        try:
            asked = next(generator)
            for answer in answers:
                self.calls += isinstance(asked, Request)
                outbox.clear()
                # Share one list, because a bound response may be used in a later step.
                bound = answer.__bind__(outbox) if hasattr(answer, "__bind__") else answer
                asked = generator.send(bound)
            self.asks = asked
        except StopIteration:
            pass
        self.calls += isinstance(self.asks, Request)
        self.posted = [each for each in outbox if each is not self.asks]


@dataclass(frozen=True)
class Setup:
    """The part of a state that no step changes."""

    names: tuple[str, ...]
    made: dict[str, Node | Script]
    peers: dict[str, tuple[str, ...]]
    faults: Faults
    network: str
    splits: tuple[frozenset[str], ...]
    # Whether a crash inside a handler is new if it differs from another only in messages.
    all_crashes: bool = False
    outlives_sender: bool = False
    loses: bool = False
    # The local states before any `on_start`, and the nodes that ran it before the initial state.
    unstarted: tuple[Any, ...] = ()
    early: tuple[str, ...] = ()


@dataclass(eq=False, slots=True)
class State:
    """One global state. It can be read like a World: `state["n1"].field`, `state.in_flight`."""

    setup: Setup
    locals: tuple[Local | Client, ...]
    flight: tuple[Packet, ...]
    budgets: tuple[float, ...]
    cut: frozenset[str] = frozenset()
    history: History = field(default_factory=History)
    history_key: Any = ()  # the history's key, recomputed only if it changes

    def local(self, name: str) -> Any:
        return self.locals[self.setup.names.index(name)]

    def __getitem__(self, name: str) -> View:
        return View(self.local(name))

    def nodes(self, kind: type[Node] = Node) -> tuple[View, ...]:
        nodes = [each for each in self.locals if isinstance(each, Local)]
        return tuple(View(each) for each in nodes if isinstance(each.node, kind))

    @property
    def in_flight(self) -> tuple[Packet, ...]:
        return self.flight

    def key(self, histories: bool) -> Any:
        """Return the key by which states are compared."""
        nodes = tuple([each.key for each in self.locals])
        history = self.history_key if histories else ()
        return nodes, self.flight_key(), self.budgets, self.cut, history

    def flight_key(self) -> Any:
        """Return the messages in flight as a queue for each link, a multiset, or a set."""
        if self.setup.network == "ordered":
            links: dict[tuple[str, str], list[Packet]] = {}
            for packet in self.flight:
                links.setdefault((packet.source, packet.target), []).append(packet)
            return frozenset((link, tuple(queue)) for link, queue in links.items())
        distinct = frozenset(self.flight)
        if len(distinct) == len(self.flight):
            return distinct
        return frozenset(Counter(self.flight).items())

    def heads(self) -> list[Packet]:
        """Return the distinct messages that can arrive next."""
        if self.setup.network == "ordered":
            first: dict[tuple[str, str], Packet] = {}
            for packet in self.flight:
                first.setdefault((packet.source, packet.target), packet)
            return list(first.values())
        return list(dict.fromkeys(self.flight))

    def without(self, packet: Packet) -> tuple[Packet, ...]:
        """Return the messages in flight without one copy of `packet`."""
        at = self.flight.index(packet)
        return self.flight[:at] + self.flight[at + 1 :]

    def with_sent(self, flight: tuple[Packet, ...], sent: list[Packet]) -> tuple[Packet, ...]:
        if self.setup.network == "duplicating":
            return tuple(dict.fromkeys((*flight, *sent)))
        return (*flight, *sent)

    def can_pay(self, budget: str) -> bool:
        return self.budgets[BUDGETS.index(budget)] > 0
