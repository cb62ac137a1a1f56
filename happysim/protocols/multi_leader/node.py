"""A multi-leader replica: it accepts writes alone, and converges by anti-entropy.

**Source**: DeCandia et al., *Dynamo: Amazon's highly available key-value store*, SOSP 2007,
sections 4.4 (versions) and 4.7 (hash trees); Preguiça et al., PODC 2012 (dotted version vectors);
Demers et al., *Epidemic algorithms for replicated database maintenance*, PODC 1987 (anti-entropy,
death certificates); Terry et al., *Session guarantees for weakly consistent replicated data*, PDIS
1994.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Leaders crash, and restart
with what they have synced; disks are not lost. Membership is fixed. A client script has one
outstanding request at a time.

**Deviates**:
- Every leader stores every key and responds alone. There are no preference lists or quorums.
- Tombstones are never collected, because a late message could resurrect the key.
- The Merkle tree is computed on demand.

A write reads and replaces a record in one step. Convergence relies only on the fact that each
record grows monotonically in the order of `records.joined`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.errors import ProtocolError
from happysim.model import map_operations
from happysim.model.commands import Rejected, SessionExpired, attempt
from happysim.model.host import Host, check_immutable
from happysim.model.node import Node, durable, on, optional
from happysim.protocols.cluster import check_peers, with_key
from happysim.protocols.crdt.hybrid_clock import after
from happysim.protocols.multi_leader.merkle import ROOT, leaf_of, tree_of
from happysim.protocols.multi_leader.messages import (
    Compare,
    Delete,
    Done,
    Equal,
    Found,
    Get,
    Leaf,
    NotYet,
    Push,
    Put,
    Records,
)
from happysim.protocols.multi_leader.records import (
    NOTHING,
    Context,
    Record,
    Version,
    has_seen,
    joined,
    newest,
    written,
)
from happysim.protocols.multi_leader.resolvers import Resolver, Siblings
from happysim.protocols.roll_call import CallsTheRoll, RollCall, check_roll_call
from happysim.protocols.session_expiry import is_expired, with_session


class MultiLeaderNode(Node, CallsTheRoll):
    """A replica of a key-value store that accepts writes without coordination.

    Args:
        resolver: The `Resolver` for concurrent writes. All leaders must have the same.
        tree_depth: The depth of the Merkle tree, from 0 to 32. All leaders must have the same.
        hybrid: Take timestamps from a hybrid logical clock based on `host.now`, instead of a
            Lamport clock.
        anti_entropy_seconds: The repair interval. The timer runs only while a peer may differ, so
            an idle system becomes quiescent.
        peers: The names of the other leaders. The default is every other leader in the scenario.
        roll_call: A `RollCall`, to make `status()` report the live leaders.

    Attributes:
        records: The `Record` of each key.

    Raises:
        ProtocolError: If `tree_depth` is out of range.
    """

    resolver: Resolver = Siblings()
    tree_depth: int = 4
    hybrid: bool = False
    anti_entropy_seconds: float = 1.0

    records: dict[str, Record] = durable(factory=dict)
    clock: int = durable(default=0)  # the highest timestamp seen
    # The number of each client's last update, so that a duplicate counts once.
    served: dict[str, int] = durable(factory=dict)
    lives: int = durable(default=0)  # incremented on each start
    unsure: set[str] = set()  # peers whose records may differ

    peers: tuple[str, ...] | None = optional()
    roll_call: RollCall | None = optional()

    def __post_init__(self) -> None:
        check_roll_call(self.name, self.roll_call)
        check_peers(self.name, self.peers)
        if not 0 <= self.tree_depth <= 32:
            raise ProtocolError(f"{self.name}: tree_depth={self.tree_depth}; give 0 to 32")

    def _peers(self, host: Host) -> tuple[str, ...]:
        return host.peers if self.peers is None else self.peers

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Return the names of the peers that the optional failure detector (`roll_call`) pings."""
        return self._peers(host)

    def on_start(self, host: Host) -> None:
        """Start up. After a restart, run anti-entropy with all peers, because any may differ."""
        self.call_roll(host)
        self.lives += 1
        host.sync()
        if self.lives > 1:
            self.doubt(host, self._peers(host))

    # -- clients ---------------------------------------------------------------------------------

    @on(Put)
    def put(self, host: Host, sender: str, request: Put) -> None:
        self.write(host, request.key, request.value, request.context)

    @on(Delete)
    def delete(self, host: Host, sender: str, request: Delete) -> None:
        self.write(host, request.key, None, request.context, is_deleted=True)

    @on(Get)
    def get(self, host: Host, sender: str, request: Get) -> None:
        host.reply(attempt(self._read, request))

    def _read(self, request: Get) -> Found | NotYet:
        record = self.records.get(request.key, NOTHING)
        if self.is_behind(record, request.after):
            return NotYet()
        return Found(self._resolved(record.versions), record.seen)

    def _resolved(self, versions: tuple[Version, ...]) -> Any:
        value = self.resolver.read(versions)
        check_immutable(value, "the result")
        return value

    @on(map_operations.Get, map_operations.Put, map_operations.Set, map_operations.Delete)
    def serve_without_context(self, host: Host, sender: str, request: Any) -> None:
        """Serve a plain key-value `Get`, `Put` or `Delete`, which carries no version vector."""
        match request:
            case map_operations.Get(key):
                self.get(host, sender, Get(key))
            case map_operations.Put(key, value):
                self.put(host, sender, Put(key, value))
            case map_operations.Delete(key):
                self.delete(host, sender, Delete(key))

    def is_behind(self, record: Record, context: Context) -> bool:
        """Return whether `context` has writes that `record` lacks (Terry et al., section 4)."""
        return not has_seen(record.seen, context)

    def write(
        self,
        host: Host,
        key: str,
        value: Any,
        context: Context | None,
        is_deleted: bool = False,
    ) -> None:
        """Serve a write or a delete, and ignore duplicates of it."""
        asked = host.operation
        if asked:
            if is_expired(self.served, asked.client):
                host.respond(SessionExpired())
                return
            if asked.number <= self.served.get(asked.client, 0):
                return
            self.served = with_session(self.served, asked.client, asked.number)
        rejected = attempt(self._check_write, key, value, context, is_deleted)
        if isinstance(rejected, Rejected):
            # A duplicate of the request must not succeed later, in another state.
            self.persist(host)
            host.reply(rejected)
            return
        self.replace(host, key, value, context, is_deleted)
        if asked:
            self.answer(host, self.records[key])

    def _check_write(self, key: str, value: Any, context: Context | None, is_deleted: bool) -> None:
        """Raise if the write is malformed or the resolver rejects it. Changes nothing."""
        if not isinstance(key, str):
            raise TypeError(f"a key must be a str, not {key!r}")
        leaf_of(key, self.tree_depth)
        record = self.records.get(key, NOTHING)
        read = record.seen if context is None else context
        if not all(isinstance(leader, str) and type(time) is int for leader, time in read):
            raise TypeError(f"{context!r} is not a context; pass that of an earlier answer")
        version = Version((self.name, max(self.clock, newest(read)) + 1), value, is_deleted)
        self._resolved(self.resolver.keep(self.overwrite(record, version, read).versions))

    def replace(
        self, host: Host, key: str, value: Any, context: Context | None, is_deleted: bool
    ) -> None:
        """Write or delete `key` in place of the versions that the version vector `context` covers.

        None covers all versions here. The result is synced and sent to all peers.
        """
        record = self.records.get(key, NOTHING)
        read = record.seen if context is None else context
        self.tick(host, read)
        version = Version((self.name, self.clock), value, is_deleted)
        self.store(key, self.overwrite(record, version, read))
        self.persist(host)
        self.doubt(host, self._peers(host))
        host.broadcast(Push(((key, self.records[key]),)), to=self._peers(host))

    def tick(self, host: Host, read: Context) -> None:
        """Advance the clock past every write seen here or in the writer's version vector `read`."""
        seen = max(self.clock, newest(read))
        self.clock = after(seen, host.now) if self.hybrid else seen + 1

    def answer(self, host: Host, record: Record) -> None:
        """Respond to the writer with the value and context of `record`."""
        host.respond(Done(self.resolver.read(record.versions), record.seen))

    def overwrite(self, record: Record, version: Version, context: Context) -> Record:
        """Return `record` with `version` replacing those in the version vector `context`."""
        return written(record, version, context)

    def store(self, key: str, record: Record) -> None:
        """Store `record` under `key`, with the siblings that the resolver keeps."""
        kept = Record(record.seen, self.resolver.keep(record.versions))
        self.records = with_key(self.records, key, kept)

    def persist(self, host: Host) -> None:
        """Sync, because a leader that forgot its writes would reuse their ids (dots)."""
        host.sync()

    # -- replication -----------------------------------------------------------------------------

    @on(Push)
    def take_push(self, host: Host, sender: str, push: Push) -> None:
        self.merge(host, sender, push.records)

    def merge(self, host: Host, sender: str, heard: Records) -> None:
        """Merge the records `heard` from `sender`, and note which peers may now differ."""
        for key, record in heard:
            before = self.records.get(key, NOTHING)
            self.store(key, joined(before, record))
            self.clock = max(self.clock, newest(record.seen))
            if self.records[key] != before:
                self.doubt(host, [peer for peer in self._peers(host) if peer != sender])
            if self.records[key] != record:
                self.doubt(host, [sender])
        self.persist(host)

    # -- anti-entropy (Dynamo, section 4.7) ------------------------------------------------------

    def doubt(self, host: Host, peers: Iterable[str]) -> None:
        """Mark `peers` as possibly different, so that anti-entropy compares with them."""
        was_sure = not self.unsure
        self.unsure.update(peers)
        # Do not restart a running timer, or frequent writes would keep it from firing.
        if was_sure and self.unsure:
            host.set_timer("anti-entropy", seconds=self.anti_entropy_seconds)

    def trust(self, host: Host, peer: str) -> None:
        """Stop anti-entropy with `peer`. If `peer` has newer records, it starts a comparison."""
        self.unsure.discard(peer)
        if not self.unsure:
            host.cancel_timer("anti-entropy")

    def tree(self) -> dict[str, str]:
        """Return the digests of the Merkle tree, by path."""
        return tree_of(
            {key: self.content(record) for key, record in self.records.items()}, self.tree_depth
        )

    def content(self, record: Record) -> str:
        """Serialize `record` for the Merkle tree. Equal records give the same text everywhere."""
        return describe(freeze(record))

    @on.timer("anti-entropy")
    def compare(self, host: Host) -> None:
        """Send the root digest to every peer that may differ."""
        root = self.tree()[ROOT]
        host.broadcast(Compare(((ROOT, root),)), to=sorted(self.unsure))
        host.set_timer("anti-entropy", seconds=self.anti_entropy_seconds)

    @on(Compare)
    def descend(self, host: Host, sender: str, request: Compare) -> None:
        """Descend into the subtrees that differ. At a leaf, send its records."""
        tree = self.tree()
        differing = [path for path, theirs in request.digests if tree.get(path) != theirs]
        if request.digests == ((ROOT, tree[ROOT]),):
            self.trust(host, sender)
            host.reply(Equal(tree[ROOT]))
            return
        self.doubt(host, [sender])
        below = [path + bit for path in differing if len(path) < self.tree_depth for bit in "01"]
        if below:
            host.reply(Compare(tuple((path, tree[path]) for path in below)))
        for path in differing:
            if len(path) == self.tree_depth:
                host.reply(Leaf(path, self.leaf(path), is_answer=False))

    @on(Leaf)
    def take_leaf(self, host: Host, sender: str, leaf: Leaf) -> None:
        """Merge the records of `leaf`, and reply with the local ones if they differ."""
        self.merge(host, sender, leaf.records)
        mine = self.leaf(leaf.path)
        if mine != leaf.records and not leaf.is_answer:
            host.reply(Leaf(leaf.path, mine, is_answer=True))

    def leaf(self, path: str) -> Records:
        """Return the records in the leaf at `path`."""
        return tuple(
            entry for entry in self.records.items() if leaf_of(entry[0], self.tree_depth) == path
        )

    @on(Equal)
    def rest(self, host: Host, sender: str, answer: Equal) -> None:
        """Stop anti-entropy with `sender`, if the Merkle root that it matched is still current."""
        if answer.root == self.tree()[ROOT]:
            self.trust(host, sender)
