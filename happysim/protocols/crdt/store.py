"""A store of replicated values: every node writes alone, and gossip makes all of them agree.

**Source**: Shapiro et al. 2011, section 2 (state-based objects); Almeida, Shoker, Baquero, *Delta
state replicated data types*, JPDC 2018, section 6 (anti-entropy that sends what the peer may lack,
until the peer has acknowledged it); Demers et al., *Epidemic algorithms for replicated database
maintenance*, PODC 1987.

**Assumes**: messages may be lost, delayed, reordered and copied. Nodes may crash, and restart with
what they have synced to disk; a disk is not lost. No two nodes have one `node_id`, and the members
do not change. A client script has one request open at a time. An update that another node asks for
has no number to know it by, so each copy of it that arrives counts; and what a client asks of two
stores is two updates. So who asks again does so at the same store, and numbers: `ClientRequest`.

**Deviates**:
- A delta is the whole state of each key that the peer may lack, where the paper joins the changes
  of one key. What arrives is then a state, never a gap, in whatever order.
- Acknowledgements carry states, not numbers of deltas. States form a lattice, so a state says by
  itself what its sender has. It is true for ever, so late ones and copies do no harm, and there is
  no counter to lose in a crash. An acknowledgement is gossip, too: it brings what the other lacks.

Nothing leaves a node before it is on disk, neither gossip nor an answer. A node that came back
without increments that others have seen would count its next ones under the same numbers, and
merging would take the new for the old.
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
from happysim.protocols.session_table import is_expired, with_session

# Its messages are had from here, too.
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
    # The newest request served of each client, so that a copy of an increment counts once.
    served: dict[str, int] = durable(factory=dict)
    # What each peer may lack, as far as this node knows: (peer, key).
    lacking: set[tuple[str, Key]] = set()

    KINDS: ClassVar[Mapping[str, type[Replica]]] = MappingProxyType(
        {COUNTER: PNCounter, REGISTER: LWWRegister, VALUES: MVRegister, SET: ORSet}
    )

    peers: tuple[str, ...] | None = optional()
    roll_call: RollCall | None = optional()

    def __post_init__(self, network: Network | None) -> None:
        check_roll_call(self.name, self.roll_call)
        check_peers(self.name, self.peers)
        for other in network.members if network is not None else ():
            if isinstance(other, CRDTStore) and other.replica_id == self.replica_id:
                raise ProtocolError(
                    f"{self.name}: {other.name} has the same replica id {self.replica_id!r}, so "
                    "updates would be lost; give each store its own node_id"
                )
        if network is not None:
            network.join(self)

    @property
    def replica_id(self) -> str:
        """The id under which this node writes."""
        return self.node_id or self.name

    def value(self, kind: str, key: str) -> Any:
        """Return an int, a register's value, or a sorted tuple of values or set elements.

        An unwritten key gives 0, None or an empty tuple.
        """
        entry = self.entries.get((kind, key))
        if entry is None:
            entry = self.KINDS[kind](self.replica_id)
        return tuple(entry) if isinstance(entry, ORSet) else entry.value

    def _peers(self, host: Host) -> tuple[str, ...]:
        return host.peers if self.peers is None else self.peers

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """The rest of the cluster."""
        return self._peers(host)

    def on_start(self, host: Host) -> None:
        """After a restart nobody remembers what the peers have: tell them everything."""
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
        """Write a register. Of two concurrent writes one is lost, the same on every node."""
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
        """What `Put` has written."""
        self.get(host, sender, Get(REGISTER, request.key))

    def _read(self, request: Get) -> Any:
        if request.kind not in self.KINDS:
            known = ", ".join(map(repr, self.KINDS))
            raise ProtocolError(f"Get(kind={request.kind!r}): kinds are {known}")
        return self.value(request.kind, request.key)

    @on(ClientRequest)
    def serve_numbered(self, host: Host, client: str, request: ClientRequest) -> None:
        """A read, or an update that its client may ask for again, here: it counts once."""
        asked = sessions.numbered_operation(host, client, request)
        match request.command:
            case map_operations.Get(key):
                answer(host, self.value(REGISTER, key), asked)
            case Get():
                answer(host, attempt(self._read, request.command), asked)
            case update:
                self._update(host, asked, update)

    def _change_of(self, update: Any) -> tuple[str, Callable[[Any], object]]:
        """Which kind of entry an update is about, and what it does to one."""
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
        """Change an entry, unless this is a copy of what was served, or asked for again."""
        if asked is not None and is_expired(self.served, asked.client):
            answer(host, SessionExpired(), asked)
            return
        if asked is not None and self._is_served(asked):
            self._answer_again(host, asked)
            return
        changed = attempt(self._apply, update)
        if isinstance(changed, Rejected):
            # It is not noted as served: the update alone decides this, so a retry is rejected too.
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
        """Return the key that `update` changes, if any. Replicas check their arguments first."""
        kind, change = self._change_of(update)
        entry = self._entry(kind, update.key)
        before = entry.state()
        change(entry)
        if entry.state() == before:
            return None
        self._store((kind, update.key), entry)
        return kind, update.key

    def _answer_again(self, host: Host, asked: Operation) -> None:
        """Without a number it is a copy, and was answered."""
        last = self.served[asked.client]
        if sessions.serial_of(asked) < last:
            sessions.refuse_old(host, asked, last)
        elif type(asked) is not Operation:
            answer(host, None, asked)

    def _is_served(self, asked: Operation) -> bool:
        """Whether this is a late copy of a request that was answered before."""
        return sessions.serial_of(asked) <= self.served.get(asked.client, 0)

    # -- anti-entropy ----------------------------------------------------------------------------

    @on.timer("gossip")
    def gossip(self, host: Host) -> None:
        """Tell each peer what it may lack, again and again until it has acknowledged it."""
        for peer in self._peers(host):
            keys = by_key(key for whose, key in self.lacking if whose == peer)
            if keys and self.digests:
                host.send(peer, Offer(self._digests(keys)))
            elif keys:
                host.send(peer, Gossip(self._states(keys)))
        host.set_timer("gossip", self.gossip_seconds)

    @on(Offer)
    def compare(self, host: Host, sender: str, offer: Offer) -> None:
        """Pull and push: say what is the same, and send what is not."""
        mine = dict(self._digests(key for key, _ in offer.digests if key in self.entries))
        same = tuple(each for each in offer.digests if mine.get(each[0]) == each[1])
        for key, _ in same:
            self._lacks_nothing(host, sender, key)
        others = by_key(mine.keys() - {key for key, _ in same})
        host.reply(Differs(same, self._states(others)))

    @on(Differs)
    def exchange(self, host: Host, sender: str, answer: Differs) -> None:
        """Merge what came, and send what the other still lacks of it."""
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
        """Take over what `sender` has, and note what it and the others may lack."""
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
            # What the sender lacked before, it still may: that is noted already.
            if entry.leq(state):
                self._lacks_nothing(host, sender, key)
        host.sync()

    def _entry(self, kind: str, key: str) -> Replica:
        """The replica of a key, a new one where there is none yet."""
        entry = self.entries.get((kind, key))
        # Not by `or`: a set without elements is false, and knows what was removed from it.
        return self.KINDS[kind](self.replica_id) if entry is None else entry

    def _first_heard(self, key: Key, state: State, sender: str) -> Replica:
        """A replica of a key that was unknown here: it will write under this node's own id."""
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
        # Not while it runs: set anew by every update, it would never fire.
        if was_quiet and self.lacking:
            host.set_timer("gossip", self.gossip_seconds)

    def _lacks_nothing(self, host: Host, peer: str, key: Key) -> None:
        self.lacking.discard((peer, key))
        if not self.lacking:
            host.cancel_timer("gossip")
