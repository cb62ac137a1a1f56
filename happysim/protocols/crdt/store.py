"""A key-value store of CRDTs: each node writes locally, and gossip makes them converge.

**Source**: Shapiro et al. 2011, section 2 (state-based objects); Almeida, Shoker, Baquero, *Delta
state replicated data types*, JPDC 2018, section 6 (anti-entropy that sends what the peer may lack,
until the peer has acknowledged it); Demers et al., *Epidemic algorithms for replicated database
maintenance*, PODC 1987.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Nodes crash, and restart with
what they have synced; disks are not lost. Each `node_id` is unique, and membership is fixed. A
client script has one outstanding request at a time. A plain update from another node has no serial,
so every copy of it counts, as does the same update at two stores. A client that retries must
therefore use the same store and a numbered `ClientRequest`.

**Deviates**:
- A delta is the whole state of each key for which the peer may be behind, whereas the paper joins
  the changes of one key. So messages can arrive in any order without leaving gaps.
- Acknowledgements carry states instead of delta numbers. States only grow, so a state is lasting
  proof of which updates its sender has. Late and duplicated acknowledgements are harmless, and
  there is no counter to lose in a crash. An acknowledgement also carries updates back.

An update is synced before it is gossiped or acknowledged. If a node restarted without increments
that others have seen, it would reuse their numbers, and merging would drop its new increments.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import InitVar
from types import MappingProxyType
from typing import Any, ClassVar

from happysim.content.describe import digest
from happysim.errors import ProtocolError
from happysim.model import map_operations
from happysim.model.commands import Rejected, SessionExpired, attempt
from happysim.model.host import Host
from happysim.model.map_operations import Put
from happysim.model.node import Node, durable, on, optional
from happysim.model.script import Operation
from happysim.model.topology import Network
from happysim.protocols import sessions
from happysim.protocols.cluster import by_key, check_peers, with_key
from happysim.protocols.crdt.lww_register import LWWRegister
from happysim.protocols.crdt.messages import (
    COUNTER,
    REGISTER,
    SET,
    VALUES,
    Add,
    Assign,
    Decrement,
    Differs,
    Digests,
    Entries,
    Get,
    Gossip,
    GossipAck,
    Increment,
    Key,
    Offer,
    Remove,
    Set,
    Value,
)
from happysim.protocols.crdt.mv_register import MVRegister
from happysim.protocols.crdt.or_set import ORSet
from happysim.protocols.crdt.pncounter import PNCounter
from happysim.protocols.crdt.replica import Replica, State
from happysim.protocols.requests import ClientRequest, answer
from happysim.protocols.roll_call import CallsTheRoll, RollCall, check_roll_call
from happysim.protocols.session_expiry import is_expired, with_session

# The messages can also be imported from this module.
__all__ = [
    "COUNTER",
    "REGISTER",
    "SET",
    "VALUES",
    "Add",
    "Assign",
    "CRDTStore",
    "Decrement",
    "Differs",
    "Digests",
    "Entries",
    "Get",
    "Gossip",
    "GossipAck",
    "Increment",
    "Key",
    "Offer",
    "Remove",
    "Set",
    "Value",
]


class CRDTStore(Node, CallsTheRoll):
    """A node that holds counters, registers and sets by key, and replicates them by gossip.

    It handles `Increment`, `Decrement`, `Put`, `Assign`, `Add`, `Remove` and `Get`. An update is
    synced and applied locally, then gossiped until every peer has acknowledged it. Membership is
    fixed, and disks must not be lost. A client that retries must use the same store and a numbered
    `ClientRequest`; otherwise each copy counts.

    `value(kind, key)` reads the local state. It returns an int for "counter", one value for
    "register", and a sorted tuple for "values" and "set". An unwritten key gives 0, None or `()`.

    Args:
        node_id: The replica id under which this node writes. The default is its name.
        gossip_seconds: The gossip interval. The timer runs only while a peer may lack something, so
            an idle system becomes quiescent.
        digests: Exchange hashes first, and send only the states that differ. This costs two more
            messages, and pays off for large states that peers mostly have.
        network: A `Network` to join.
        peers: The names of the other stores. The default is every other store in the scenario.
        roll_call: A `RollCall`, to make `status()` report the live stores.

    Raises:
        ProtocolError: If another store in `network` has the same replica id.
    """

    node_id: str = ""
    gossip_seconds: float = 1.0
    digests: bool = False
    network: InitVar[Network | None] = None
    entries: dict[Key, Replica] = durable(factory=dict)
    # The serial of each client's last request, so that a duplicated increment counts once.
    served: dict[str, int] = durable(factory=dict)
    # (peer, key) for each key for which that peer may be behind.
    lacking: set[tuple[str, Key]] = set()

    KINDS: ClassVar[Mapping[str, type[Replica]]] = MappingProxyType(
        {COUNTER: PNCounter, REGISTER: LWWRegister, VALUES: MVRegister, SET: ORSet}
    )

    peers: tuple[str, ...] | None = optional()
    roll_call: RollCall | None = optional()

    def __post_init__(self, network: Network | None) -> None:
        check_roll_call(self.name, self.roll_call)
        check_peers(self.name, self.peers)
        if network is not None:
            for other in network.members:
                if isinstance(other, CRDTStore) and other.replica_id == self.replica_id:
                    raise ProtocolError(
                        f"{self.name}: {other.name} has the same replica id {self.replica_id!r}, "
                        "so updates would be lost; give each store its own node_id"
                    )
        if network is not None:
            network.join(self)

    @property
    def replica_id(self) -> str:
        """The id under which this node writes."""
        return self.node_id or self.name

    def value(self, kind: str, key: str) -> Any:
        """Return the local value of the CRDT of this `kind` under `key`.

        That is an int for "counter", one value for "register", and a sorted tuple for "values" (a
        multi-value register) and "set". An unwritten key gives 0, None or an empty tuple.
        """
        entry = self.entries.get((kind, key))
        if entry is None:
            entry = self.KINDS[kind](self.replica_id)
        return tuple(entry) if isinstance(entry, ORSet) else entry.value

    def _peers(self, host: Host) -> tuple[str, ...]:
        return host.peers if self.peers is None else self.peers

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Return the names of the peers that the optional failure detector (`roll_call`) pings."""
        return self._peers(host)

    def on_start(self, host: Host) -> None:
        """Gossip every key, because the peers' progress is forgotten in a restart."""
        self.call_roll(host)
        self._may_lack(host, self._peers(host), self.entries)

    # -- updates and reads -----------------------------------------------------------------------

    @on(Increment)
    def increment(self, host: Host, sender: str, request: Increment) -> None:
        self._update(host, host.operation, request)

    @on(Decrement)
    def decrement(self, host: Host, sender: str, request: Decrement) -> None:
        self._update(host, host.operation, request)

    @on(Put, Set)
    def write(self, host: Host, sender: str, request: Put) -> None:
        """Write a register. Of two concurrent writes, every node discards the same one."""
        self._update(host, host.operation, request)

    @on(Assign)
    def assign(self, host: Host, sender: str, request: Assign) -> None:
        self._update(host, host.operation, request)

    @on(Add)
    def add(self, host: Host, sender: str, request: Add) -> None:
        self._update(host, host.operation, request)

    @on(Remove)
    def remove(self, host: Host, sender: str, request: Remove) -> None:
        self._update(host, host.operation, request)

    @on(Get)
    def get(self, host: Host, sender: str, request: Get) -> None:
        value = attempt(self._read, request)
        if host.operation is None and not isinstance(value, Rejected):
            value = Value(request.kind, request.key, value)
        host.reply(value)

    @on(map_operations.Get)
    def get_register(self, host: Host, sender: str, request: map_operations.Get) -> None:
        """Read the register that `Put` writes."""
        self.get(host, sender, Get(REGISTER, request.key))

    def _read(self, request: Get) -> Any:
        if request.kind not in self.KINDS:
            known = ", ".join(map(repr, self.KINDS))
            raise ProtocolError(f"Get(kind={request.kind!r}): kinds are {known}")
        return self.value(request.kind, request.key)

    @on(ClientRequest)
    def serve_numbered(self, host: Host, client: str, request: ClientRequest) -> None:
        """Serve a read or an update. An update counts once, even if it is retried here."""
        asked = sessions.numbered_operation(host, client, request)
        match request.command:
            case map_operations.Get(key):
                answer(host, self.value(REGISTER, key), asked)
            case Get():
                answer(host, attempt(self._read, request.command), asked)
            case update:
                self._update(host, asked, update)

    def _change_of(self, update: Any) -> tuple[str, Callable[[Any], object]]:
        """Return the kind of CRDT that `update` changes, and a function that applies it to one."""
        match update:
            case Increment():
                return COUNTER, lambda it: it.increment(update.amount)
            case Decrement():
                return COUNTER, lambda it: it.decrement(update.amount)
            case Put():
                return REGISTER, lambda it: it.set(update.value)
            case Assign():
                return VALUES, lambda it: it.set(update.value)
            case Add():
                return SET, lambda it: it.add(update.element)
            case Remove():
                return SET, lambda it: it.discard(update.element)
        raise ProtocolError(
            f"{update!r} is not an update; the updates are Increment, Decrement, Put, Assign, Add "
            "and Remove"
        )

    def _update(self, host: Host, asked: Operation | None, update: Any) -> None:
        """Apply `update`, unless the client operation `asked` is a duplicate or a retry."""
        if asked is not None and is_expired(self.served, asked.client):
            answer(host, SessionExpired(), asked)
            return
        if asked is not None and self._is_served(asked):
            self._answer_again(host, asked)
            return
        changed = attempt(self._apply, update)
        if isinstance(changed, Rejected):
            # No session is recorded, because a retry of this update is rejected in the same way.
            if asked is None:
                host.reply(changed)
            else:
                answer(host, changed, asked)
            return
        if asked is not None:
            self.served = with_session(self.served, asked.client, sessions.serial_of(asked))
        if changed is not None:
            self._may_lack(host, self._peers(host), [changed])
        host.sync()
        if asked is not None:
            answer(host, None, asked)

    def _apply(self, update: Any) -> Key | None:
        """Apply `update`, and return the (CRDT kind, key) that it changed, or None if none.

        An invalid update raises before it changes anything.
        """
        kind, change = self._change_of(update)
        entry = self._entry(kind, update.key)
        before = entry.state()
        change(entry)
        if entry.state() == before:
            return None
        self._store((kind, update.key), entry)
        return kind, update.key

    def _answer_again(self, host: Host, asked: Operation) -> None:
        """Respond to `asked`, a client's retry of an update that has been applied already.

        A network duplicate of a request without a serial number gets no second response.
        """
        last = self.served[asked.client]
        if sessions.serial_of(asked) < last:
            sessions.reject_old_serial(host, asked, last)
        elif type(asked) is not Operation:
            answer(host, None, asked)

    def _is_served(self, asked: Operation) -> bool:
        """Return whether the client operation `asked` has been applied already."""
        return sessions.serial_of(asked) <= self.served.get(asked.client, 0)

    # -- anti-entropy ----------------------------------------------------------------------------

    @on.timer("gossip")
    def gossip(self, host: Host) -> None:
        """Send each peer the keys for which it may be behind, until it acknowledges them."""
        for peer in self._peers(host):
            keys = by_key(key for whose, key in self.lacking if whose == peer)
            if keys and self.digests:
                host.send(peer, Offer(self._digests(keys)))
            elif keys:
                host.send(peer, Gossip(self._states(keys)))
        host.set_timer("gossip", self.gossip_seconds)

    @on(Offer)
    def compare(self, host: Host, sender: str, offer: Offer) -> None:
        """Reply with the digests of `offer` that match, and the states that differ."""
        mine = dict(self._digests(key for key, _ in offer.digests if key in self.entries))
        same = tuple(each for each in offer.digests if mine.get(each[0]) == each[1])
        for key, _ in same:
            self._lacks_nothing(host, sender, key)
        others = by_key(mine.keys() - {key for key, _ in same})
        host.reply(Differs(same, self._states(others)))

    @on(Differs)
    def exchange(self, host: Host, sender: str, answer: Differs) -> None:
        """Merge the states in `answer`, and send back those for which `sender` is behind."""
        self._merge(host, sender, answer.entries)
        for key, theirs in answer.same:
            if dict(self._digests([key]))[key] == theirs:
                self._lacks_nothing(host, sender, key)
        keys = by_key(key for whose, key in self.lacking if whose == sender)
        if keys:
            host.reply(Gossip(self._states(keys)))

    @on(Gossip)
    def hear(self, host: Host, sender: str, gossip: Gossip) -> None:
        self._merge(host, sender, gossip.entries)
        host.reply(GossipAck(self._states(key for key, _ in gossip.entries)))

    @on(GossipAck)
    def hear_ack(self, host: Host, sender: str, ack: GossipAck) -> None:
        self._merge(host, sender, ack.entries)

    def _merge(self, host: Host, sender: str, heard: Entries) -> None:
        """Merge the states `heard` from `sender`, and update which peers may be behind."""
        others = [peer for peer in self._peers(host) if peer != sender]
        for key, state in heard:
            entry = self.entries.get(key)
            before = None if entry is None else entry.state()
            if entry is None:
                entry = self._first_heard(key, state, sender)
            else:
                entry.merge(state)
            if entry.state() != before:
                self._store(key, entry)
                self._may_lack(host, others, [key])
            # If the sender is still behind, `lacking` already lists it for this key.
            if entry.leq(state):
                self._lacks_nothing(host, sender, key)
        host.sync()

    def _entry(self, kind: str, key: str) -> Replica:
        """Return the CRDT of this `kind` under `key`, or a new, unstored one if there is none."""
        entry = self.entries.get((kind, key))
        # `or` would be wrong, because an empty set is falsy but still records its removals.
        return self.KINDS[kind](self.replica_id) if entry is None else entry

    def _first_heard(self, key: Key, state: State, sender: str) -> Replica:
        """Return a replica of a new `key` that starts from `state` and has this node's id."""
        return self.KINDS[key[0]].from_state(self.replica_id, state)

    def _store(self, key: Key, entry: Replica) -> None:
        self.entries = with_key(self.entries, key, entry)

    def _states(self, keys: Iterable[Key]) -> Entries:
        return tuple((key, self.entries[key].state()) for key in keys)

    def _digests(self, keys: Iterable[Key]) -> Digests:
        return tuple((key, digest(repr(self.entries[key].state()))) for key in keys)

    def _may_lack(self, host: Host, peers: Iterable[str], keys: Collection[Key]) -> None:
        was_quiet = not self.lacking
        self.lacking.update((peer, key) for peer in peers for key in keys)
        # Do not restart a running timer, or frequent updates would keep it from firing.
        if was_quiet and self.lacking:
            host.set_timer("gossip", self.gossip_seconds)

    def _lacks_nothing(self, host: Host, peer: str, key: Key) -> None:
        self.lacking.discard((peer, key))
        if not self.lacking:
            host.cancel_timer("gossip")
