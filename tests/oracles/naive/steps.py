"""The steps of the naive search, which runs each handler on a copy of its node."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from enum import Enum
from itertools import product
from typing import Any, NamedTuple

from happysim.errors import DiskFull
from happysim.model.host_random import HostRandom
from happysim.model.node import Node
from happysim.model.script import Operation, Post, Request, Response, Script, Sleep, TimedOut
from happysim.worlds.client_history.history import History
from tests.oracles.naive.state import (
    BUDGETS,
    DOWN,
    FAILING,
    NEW,
    UP,
    Client,
    Disk,
    Local,
    Packet,
    Setup,
    State,
    content,
    copied,
    subsets_of,
)

# -- running a handler -----------------------------------------------------------------------------


class NaiveHost:
    """The naive search's `Host`. `picks` has the index for each `choose` with several options."""

    def __init__(
        self,
        setup: Setup,
        name: str,
        timers: frozenset[str],
        picks: list[int],
        packet: Packet | None = None,
    ) -> None:
        self.name, self.peers = name, setup.peers[name]
        self.operation = packet.operation if packet else None
        self._packet, self._picks, self._made = packet, picks, setup.made
        self.widths: list[int] = []
        self.timers = set(timers)
        self.sent: list[Packet] = []
        self.records: list[tuple[str, Any]] = []
        self.on_sync: Callable[[], None] = lambda: None
        # At each sync: the messages and records so far, and the disks that a crash could leave.
        self.syncs: list[tuple[list[Packet], list[tuple[str, Any]], list[Disk]]] = []

    def send(self, to: str, message: Any) -> None:
        self.sent.append(Packet(self.name, to, content(message), None, message))

    def broadcast(self, message: Any, to: Any = None) -> None:
        for name in self.peers if to is None else to:
            self.send(name, message)

    def reply(self, message: Any) -> None:
        assert self._packet is not None
        if self._packet.operation is not None:
            self.respond(message)
        elif not self._is_posted():
            self.send(self._packet.source, message)

    def respond(self, value: Any, to: Operation | None = None) -> None:
        operation = to or self.operation
        if operation is not None:
            self.send(operation.client, Response(operation.number, value))
        else:
            assert self._is_posted()

    def _is_posted(self) -> bool:
        """Return whether a client script sent the current message without awaiting a response."""
        packet = self._packet
        return packet is not None and isinstance(self._made[packet.source], Script)

    def invoke(self, operation: Any) -> None:
        self.records.append(("invoke", operation))

    def complete(self, result: Any = None) -> None:
        self.records.append(("complete", result))

    def set_timer(self, name: str, seconds: Any = 1.0) -> None:
        self.timers.add(name)

    def cancel_timer(self, name: str) -> None:
        self.timers.discard(name)

    def sync(self) -> None:
        self.on_sync()

    def choose(self, options: Any) -> Any:
        distinct: dict[Any, Any] = {}
        for option in options:
            distinct.setdefault(content(option), option)
        kept = list(distinct.values())
        if len(kept) == 1:
            return kept[0]
        if len(self.widths) == len(self._picks):
            self._picks.append(0)
        self.widths.append(len(kept))
        return kept[self._picks[len(self.widths) - 1]]

    @property
    def random(self) -> HostRandom:
        return HostRandom(self)  # type: ignore[arg-type]


def clone(node: Node) -> Node:
    """Return a copy of `node` that a handler may change."""
    made = object.__new__(type(node))
    for name, value in vars(node).items():
        made.__dict__[name] = copied(value)
    return made


def durable(node: Node) -> Disk:
    """Return the disk that `node` would have if it synced now."""
    kept = {
        name: copied(getattr(node, name))
        for name, keep in zip(node.happysim_fields, node.happysim_durable, strict=True)
        if keep
    }
    return Disk(tuple(map(content, kept.values())), kept)


def runs(
    state: State,
    name: str,
    call: Callable[[Node, NaiveHost], None],
    fired: str = "",
    packet: Packet | None = None,
) -> Iterator[tuple[Local, NaiveHost] | None]:
    """Yield a run of `call` for each combination of picks, or None for a run that raises."""
    before: Local = state.local(name)
    picks: list[int] = []
    while True:
        node = clone(before.node)
        host = NaiveHost(state.setup, name, before.timers - {fired}, picks, packet)
        saved: list[Node] = []
        host.on_sync = syncing(state, before, node, host, saved)
        status = UP
        try:
            call(node, host)
        except DiskFull:
            status, node = FAILING, saved[-1] if saved else clone(before.node)
            host.timers.clear()
        except Exception:
            status = ""
        if status:
            disk = disk_after(state, before, node, [durable(each) for each in saved])
            log = log_after(state, before, node, saved)
            yield Local(node, status, frozenset(host.timers), disk, before.full, log), host
        else:
            yield None
        # Count like an odometer: advance the last choice that has another option.
        while picks and picks[-1] + 1 == host.widths[len(picks) - 1]:
            picks.pop()
        if not picks:
            return
        picks[-1] += 1


def syncing(
    state: State, before: Local, node: Node, host: NaiveHost, saved: list[Node]
) -> Callable[[], None]:
    """Return the `sync` of `host`. It saves a copy of `node`, or raises if the disk is full."""

    def sync() -> None:
        if before.full:
            raise DiskFull
        versions = disk_after(state, before, node, [durable(each) for each in saved])
        log = log_after(state, before, node, saved)
        now = Local(node, UP, frozenset(), versions, log=log)
        host.syncs.append(([*host.sent], [*host.records], disks_of(now)))
        saved.append(clone(node))

    return sync


def disk_after(state: State, before: Local, node: Node, synced: list[Disk]) -> list[Disk]:
    """Return each distinct version that a crash could leave on disk, the newest last."""
    if not state.setup.faults.unsynced_loss:
        return []
    older, now = synced[-1:] or before.disk, durable(node)
    return [*(version for version in older if version.content != now.content), now]


def log_after(state: State, before: Local, node: Node, synced: list[Node]) -> tuple[Disk, ...]:
    """Return the `Local.log` of `node`, whose handler began in `before` and has `synced` these."""
    now = durable(node)
    if state.setup.faults.unsynced_loss is not True or len(now.values) < 2:
        return ()
    log = (durable(synced[-1]),) if synced else before.log or (durable(before.node),)
    return log if log[-1].content == now.content else (*log, now)


def disks_of(local: Local) -> list[Disk]:
    """Return each distinct disk that a crash of `local` can leave."""
    versions = [*local.disk, durable(local.node), *(disk for disk, _ in subsets_of(local.log))]
    return list({version.content: version for version in versions}.values())


# -- successors ------------------------------------------------------------------------------------


class Instead(Enum):
    """The result of a step that leads to no state."""

    RAISED = "its handler raised"
    HELD_BACK = "a partition does not let it happen now"


# Whether the step is the protocol's own (not a fault), and its result.
Successor = tuple[bool, State | Instead]


def successors(state: State) -> Iterator[Successor]:
    """Yield every step from `state`, except deliveries that are ignored."""
    yield from deliveries(state)
    for at, name in enumerate(state.setup.names):
        local = state.locals[at]
        if isinstance(local, Client):
            yield from asked(state, name, local)
        elif local.status == NEW:
            yield from acted(state, name, lambda node, host: node.on_start(host))
        elif local.status == UP:
            yield from own_steps(state, name, local)
    yield from network_faults(state)
    yield from crashes_and_restarts(state)


def deliveries(state: State) -> Iterator[Successor]:
    for packet in state.heads():
        local = state.local(packet.target)
        if isinstance(local, Client):
            made = answered(state, packet)
        elif local.status == UP:
            made = handled(state, packet)
        else:
            continue
        if not blocked(state, packet):
            yield from made
        elif any(own for own, _ in made):
            # The step is blocked for now, but the state is not quiescent.
            yield True, Instead.HELD_BACK


def ignored(state: State) -> Iterator[State]:
    """Yield the state after each delivery that only consumes its message."""
    if state.setup.network == "ordered":
        return  # There it is a step like any other.
    for packet in state.heads():
        local = state.local(packet.target)
        if blocked(state, packet):
            continue
        if isinstance(local, Client):
            is_ignored = not local.waiting or packet.message.number != local.calls
        else:
            is_ignored = local.status == UP and is_silent(state, packet, local)
        if is_ignored:
            yield changed(state, packet.target, local, state.without(packet))


def lost_in_outages(state: State) -> Iterator[State]:
    """Yield the state after each free loss of a message that a crash or a partition holds back."""
    for packet in state.heads() if state.setup.loses else ():
        is_down = getattr(state.local(packet.target), "status", UP) == DOWN
        if (is_down and state.setup.faults.restarts) or blocked(state, packet):
            yield replace(state, flight=state.without(packet))


def is_silent(state: State, packet: Packet, before: Local) -> bool:
    """Return whether the node `before` can receive `packet` without any effect."""
    method = before.node.happysim_handlers.messages[type(packet.message)]

    def call(node: Node, host: NaiveHost) -> None:
        getattr(node, method)(host, packet.source, packet.message)

    made = [each for each in runs(state, packet.target, call, packet=packet) if each is not None]
    return any(
        not host.sent and not host.records and local.key == before.key for local, host in made
    )


def handled(state: State, packet: Packet) -> Iterator[Successor]:
    """Yield the outcomes of delivering `packet` to a node."""
    name, message = packet.target, packet.message
    before: Local = state.local(name)
    method = before.node.happysim_handlers.messages[type(message)]

    def call(node: Node, host: NaiveHost) -> None:
        getattr(node, method)(host, packet.source, message)

    stays = state.setup.network == "duplicating"
    flight = state.flight if stays else state.without(packet)
    made = list(runs(state, name, call, packet=packet))
    yield from crashes_inside(state, name, made, flight)
    for run in made:
        if run is None:
            yield True, Instead.RAISED
            continue
        local, host = run
        silent = not host.sent and not host.records and local.key == before.key
        if not silent or state.setup.network == "ordered":
            yield True, moved(state, name, local, flight, host)


def answered(state: State, packet: Packet) -> Iterator[Successor]:
    """Yield the outcome of delivering the response `packet` to a client script."""
    client: Client = state.local(packet.target)
    response: Response = packet.message
    stays = state.setup.network == "duplicating"
    flight = state.flight if stays else state.without(packet)
    if not client.waiting or response.number != client.calls:
        if state.setup.network == "ordered":
            yield True, changed(state, packet.target, client, flight)
        return
    history = state.history.complete(packet.target, response.value)
    yield True, resumed(state, packet.target, response.value, flight, history)


def blocked(state: State, packet: Packet) -> bool:
    """Return whether a partition blocks `packet`. Client scripts reach both sides."""
    if not state.cut:
        return False
    ends = (packet.source, packet.target)
    if any(isinstance(state.setup.made[end], Script) for end in ends):
        return False
    return (packet.source in state.cut) != (packet.target in state.cut)


def own_steps(state: State, name: str, local: Local) -> Iterator[Successor]:
    """Yield the steps of the timers and actions of a node that is up."""
    handlers = local.node.happysim_handlers
    for timer in local.timers:
        method = handlers.timers[timer]
        yield from acted(state, name, lambda node, host, m=method: getattr(node, m)(host), timer)
    for method, declared in handlers.actions.items():
        assert not declared.arity, "the naive search does not support @action(over=...)"
        if declared.when is None or declared.when(clone(local.node)):
            yield from acted(state, name, lambda node, host, m=method: getattr(node, m)(host))


def acted(
    state: State,
    name: str,
    call: Callable[[Node, NaiveHost], None],
    fired: str = "",
    budget: bool = True,
) -> Iterator[Successor]:
    made = list(runs(state, name, call, fired))
    yield from crashes_inside(state, name, made, state.flight, budget)
    for run in made:
        if run is None:
            yield True, Instead.RAISED
        else:
            yield True, moved(state, name, run[0], state.flight, run[1])


def asked(state: State, name: str, client: Client) -> Iterator[Successor]:
    """Yield a client script's own step, if any: a call, a post, a wake-up or a timeout."""
    asks = client.asks
    if asks is None:
        return
    if client.waiting:
        if asks.timeout_ns is not None:
            history = state.history.abandon(name)
            yield True, resumed(state, name, TimedOut(), state.flight, history)
    elif isinstance(asks, Sleep):
        yield True, resumed(state, name, None, state.flight, state.history)
    elif isinstance(asks, Post):
        flight = state.with_sent(state.flight, [posted(name, asks)])
        yield True, resumed(state, name, None, flight, state.history)
    else:
        operation = Operation(name, client.calls)
        sent = Packet(name, asks.to, content(asks.message), operation, asks.message)
        after = Client(client.script, client.answers, True)
        flight = state.with_sent(state.flight, [sent])
        yield True, changed(state, name, after, flight, state.history.invoke(name, asks.message))


def resumed(
    state: State, name: str, value: Any, flight: tuple[Packet, ...], history: History
) -> State | Instead:
    """Return the state after the client script `name` is resumed with `value`."""
    client: Client = state.local(name)
    try:
        after = Client(client.script, (*client.answers, value), False)
    except Exception:
        return Instead.RAISED
    sent = [posted(name, each) for each in after.posted]
    return changed(state, name, after, state.with_sent(flight, sent), history)


def posted(name: str, each: Post | Request) -> Packet:
    return Packet(name, each.to, content(each.message), None, each.message)


def moved(
    state: State, name: str, local: Local, flight: tuple[Packet, ...], host: NaiveHost
) -> State:
    """Return the state after a handler of `name` has run."""
    history = state.history
    for what, value in host.records:
        history = (history.invoke if what == "invoke" else history.complete)(name, value)
    return changed(state, name, local, state.with_sent(flight, host.sent), history)


def changed(
    state: State,
    name: str,
    local: Local | Client,
    flight: tuple[Packet, ...],
    history: History | None = None,
) -> State:
    at = state.setup.names.index(name)
    after = (*state.locals[:at], local, *state.locals[at + 1 :])
    if history is None or history is state.history:
        known, key = state.history, state.history_key
    else:
        known, key = history, content(history.lanes)
    return State(state.setup, after, flight, state.budgets, state.cut, known, key)


def network_faults(state: State) -> Iterator[Successor]:
    setup = state.setup
    if state.can_pay("drops"):
        for packet in state.heads():
            yield False, paid(state, "drops", flight=state.without(packet))
    if state.can_pay("duplicates") and setup.network != "duplicating":
        for packet in state.heads():
            at = state.flight.index(packet)
            twice = (*state.flight[:at], packet, *state.flight[at:])
            yield False, paid(state, "duplicates", flight=twice)
    if state.cut:
        if state.can_pay("heals"):
            yield False, paid(state, "heals", cut=frozenset())
    elif state.can_pay("partitions"):
        for side in setup.splits:
            yield False, paid(state, "partitions", cut=side)


def paid(state: State, budget: str, **changes: Any) -> State:
    at = BUDGETS.index(budget)
    left = (*state.budgets[:at], state.budgets[at] - 1, *state.budgets[at + 1 :])
    return replace(state, budgets=left, **changes)


def crashes_and_restarts(state: State) -> Iterator[Successor]:
    faults = state.setup.faults
    down = sum(isinstance(each, Local) and each.status == DOWN for each in state.locals)
    for name, local in zip(state.setup.names, state.locals, strict=True):
        if isinstance(local, Client):
            continue
        crashable = not faults.crashable or name in faults.crashable
        if local.status == UP and crashable and down < faults.down_max and state.can_pay("crashes"):
            for version, spared in product(disks_of(local), spared_links(state, name)):
                yield False, paid(crashed(state, name, version, spared), "crashes")
        if local.status == FAILING:
            for version, spared in product(disks_of(local), spared_links(state, name)):
                yield False, crashed(state, name, version, spared)
        if local.full and state.can_pay("frees"):
            yield False, paid(filled(state, name, False), "frees")
        if local.status == UP and crashable and not local.full and state.can_pay("fills"):
            yield False, paid(filled(state, name, True), "fills")
        if local.status == DOWN and state.can_pay("restarts"):
            for _, after in acted(state, name, lambda node, host: node.on_start(host)):
                yield False, paid(after, "restarts") if isinstance(after, State) else after


def spared_links(state: State, name: str, kept: Collection[str] = ()) -> list[set[str]]:
    """Return each set of receivers whose links a crash of `name` may leave, with those `kept`."""
    sets = [set(kept)]
    for other in state.setup.names:
        if state.setup.outlives_sender and other != name and other not in kept:
            sets += [{*spared, other} for spared in sets]
    return sets


def crashed(state: State, name: str, version: Disk, spared: set[str]) -> State:
    """Return the state in which `name` is down, and its disk holds `version`."""
    made = state.setup.made[name]
    assert isinstance(made, Node)
    node = clone(made)
    vars(node).update(copied(version.values))
    disk = [version] if state.setup.faults.unsynced_loss else []
    flight = state.flight
    if state.setup.network == "ordered":
        flight = tuple(
            packet
            for packet in flight
            if packet.target != name and (packet.source != name or packet.target in spared)
        )
    history = state.history.abandon(name)
    full = state.local(name).full
    return changed(state, name, Local(node, DOWN, frozenset(), disk, full), flight, history)


class Wreck(NamedTuple):
    """The result of a crash inside a handler. `is_partial` if it uses `partial_sends`."""

    version: Disk
    sent: list[Packet]
    records: list[tuple[str, Any]]
    is_partial: bool


def crashes_inside(
    state: State,
    name: str,
    made: list[tuple[Local, NaiveHost] | None],
    flight: tuple[Packet, ...],
    budget: bool = True,
) -> Iterator[Successor]:
    """Yield the crashes inside these runs of one handler, each outcome once.

    Without `budget`, yield them even if `down_max` allows no crash now.
    """
    faults = state.setup.faults
    others = (state.local(each) for each in state.setup.names if each != name)
    down = sum(isinstance(each, Local) and each.status == DOWN for each in others)
    if (faults.crashable and name not in faults.crashable) or not state.can_pay("crashes"):
        return
    if budget and down >= faults.down_max:
        return
    seen = set()
    for run in made:
        for wreck in wrecks(state, name, *run) if run and run[0].status == UP else ():
            # The order of messages to different receivers is no part of a state.
            sent = tuple(sorted(wreck.sent, key=lambda packet: packet.target))
            key = wreck.version.content, sent, content(wreck.records), wreck.is_partial
            if key in seen or (wreck.is_partial and not state.can_pay("partial_sends")):
                continue
            seen.add(key)
            # The links that carry a message of this handler stay.
            for spared in spared_links(state, name, {packet.target for packet in wreck.sent}):
                after = paid(wrecked(state, name, flight, wreck, spared), "crashes")
                yield False, paid(after, "partial_sends") if wreck.is_partial else after


def wrecks(state: State, name: str, after: Local, host: NaiveHost) -> Iterator[Wreck]:
    """Yield the crashes inside one run, except those that an earlier or later crash repeats."""
    before: Local = state.local(name)
    is_ordered, faults = state.setup.network == "ordered", state.setup.faults
    at_first = [each.content for each in disks_of(before)]
    is_exact, is_delivery = state.setup.all_crashes, host._packet is not None
    consumes = is_exact and (before.status != UP or (is_delivery and not is_ordered))
    whole = host.sent, host.records, disks_of(after)
    stops = [
        ([each for each in sent if not (is_ordered and each.target == name)], records, versions)
        for sent, records, versions in (*host.syncs, whole)
    ]
    for at, (sent, records, versions) in enumerate(stops):
        later = [
            each.content
            for more, recorded, some in stops[at + 1 :]
            if len(recorded) == len(records) and not (is_exact and len(more) > len(sent))
            for each in some
        ]
        has_returned = at == len(host.syncs)
        for version, kept in product(versions, prefixes(sent)):
            is_whole = len(kept) == len(sent)
            if is_ordered:
                is_possible = not has_returned
            else:
                is_possible = not has_returned if is_whole else faults.partial_sends > 0
            is_new = version.content not in later and bool(
                kept or records or consumes or version.content not in at_first
            )
            if is_possible and is_new:
                yield Wreck(version, kept, records, not (is_whole or is_ordered))


def prefixes(sent: list[Packet]) -> list[list[Packet]]:
    """Return each subset of `sent` in which every receiver gets a prefix of its messages."""
    found = []
    for keeps in product([True, False], repeat=len(sent)):
        pairs = list(zip(sent, keeps, strict=True))
        has_gap = any(
            keep and not kept and packet.target == earlier.target
            for at, (packet, keep) in enumerate(pairs)
            for earlier, kept in pairs[:at]
        )
        if not has_gap:
            found.append([packet for packet, keep in pairs if keep])
    return found


def wrecked(
    state: State, name: str, flight: tuple[Packet, ...], wreck: Wreck, spared: set[str]
) -> State:
    """Return the state after a crash inside a handler. `flight` lacks the handler's message."""
    history = state.history
    for what, value in wreck.records:
        history = (history.invoke if what == "invoke" else history.complete)(name, value)
    flight = state.with_sent(flight, wreck.sent)
    sent = changed(state, name, state.local(name), flight, history)
    return crashed(sent, name, wreck.version, spared)


def filled(state: State, name: str, full: bool) -> State:
    """Return the state in which the disk of `name` is `full`, or has room again."""
    was: Local = state.local(name)
    now = Local(was.node, was.status, was.timers, was.disk, full, was.log)
    return changed(state, name, now, state.flight)
