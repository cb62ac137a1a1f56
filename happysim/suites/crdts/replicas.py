"""The nodes that hold the replicas of a user's CRDT, and track which updates each has seen.

An update is named by its replica and its number there, as in "a#2". A replica's clock shows one
second for each update that it has seen, so timestamps of concurrent updates can tie, and those of
causally ordered updates increase.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, ClassVar, TypeVar

from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.adoption.adopted import Saved
from happysim.model.host import Host
from happysim.model.message import message
from happysim.model.network import Delivery, causal, duplicating, ordered, unordered
from happysim.model.node import Node, action, on
from happysim.model.site import Site
from happysim.suites.crdts.data_type import DataType, Pick, Updated
from happysim.worlds.world import World

_T = TypeVar("_T")
DELIVERIES: dict[str, Callable[[], Delivery]] = {
    "causal": causal,
    "fifo": ordered,
    "any": unordered,
    "at_least_once": duplicating,
}


@message
class State:
    """The `state` of a replica, sent for merging, and the ids of the updates that it has `seen`."""

    seen: tuple[str, ...]
    state: Snapshot


@message
class Operation:
    """An operation of an operation-based CRDT. It is delivered after those named in `after`."""

    id: str
    operation: Snapshot
    after: tuple[str, ...]


class Replica(Node):
    """A replica that can be updated at any time.

    Attributes:
        crdt: The user's object.
        seen: The updates that it has made or received, sorted.
        updates: How many of them it has made itself.
        repeats: How often a message without a new update has changed the object.
    """

    crdt: Any
    seen: tuple[str, ...] = ()
    updates: int = 0
    repeats: int = 0

    data_type: ClassVar[DataType]
    # Each call of the user's object is given its time, so its clock is not a stopped one.
    happysim_sets_clock: ClassVar[bool] = True

    @action(when=lambda self: len(self.seen) < self.data_type.definition.operations)
    def update(self, host: Host) -> None:
        """Apply any one of the user's update functions, and send the result to the peers."""
        labels = [each.label for each in self.data_type.definition.updates]
        index = labels.index(host.choose(labels))
        made = self.data_type.update(Saved.of(self.crdt), index, len(self.seen) + 1, host.choose)
        if made is not None:
            before = self.seen
            self.updates += 1
            self.crdt = made.replica.adopted()
            self.seen = _union(before, [f"{self.name}#{self.updates}"])
            self.announce(host, made, before)

    def announce(self, host: Host, made: Updated, before: tuple[str, ...]) -> None:
        """Send the update `made` to the peers. `before` has the ids of the updates seen earlier."""
        raise NotImplementedError

    def receive(self, payload: Snapshot, updates: Iterable[str]) -> bool:
        """Merge or apply a peer's `payload`, and return whether it brought an unseen update.

        `updates` are the ids of the updates that `payload` contains.
        """
        before, seen = Saved.of(self.crdt), _union(self.seen, updates)
        after = self.data_type.receive(before, payload, len(seen))
        is_new = seen != self.seen
        self.repeats += not is_new and after != before
        self.crdt, self.seen = after.adopted(), seen
        return is_new


class StateReplica(Replica):
    """Sends its whole state whenever it has seen a new update."""

    def announce(self, host: Host, made: Updated, before: tuple[str, ...]) -> None:
        self._send_state(host)

    @on(State)
    def merge(self, host: Host, sender: str, state: State) -> None:
        """Merge the state of a peer, which may be old or a duplicate."""
        if self.receive(state.state, state.seen):
            self._send_state(host)

    def _send_state(self, host: Host) -> None:
        host.broadcast(State(self.seen, self.data_type.payload(Saved.of(self.crdt))))


class OperationReplica(Replica):
    """Broadcasts each of its operations."""

    def announce(self, host: Host, made: Updated, before: tuple[str, ...]) -> None:
        assert made.operation is not None
        own = tuple(f"{self.name}#{number}" for number in range(1, self.updates + 1))
        delivery = self.data_type.definition.delivery
        after = {"causal": before, "fifo": own[:-1]}.get(delivery, ())
        host.broadcast(Operation(own[-1], made.operation, after))

    @on(Operation)
    def apply(self, host: Host, sender: str, operation: Operation) -> None:
        """Apply the operation of a peer."""
        self.receive(operation.operation, [operation.id])


class ReplicaHost(Host):
    """Stands in for the host of the replica `name`, if a user's function is called without a node.

    The function's random draws go to `pick`, or depend on `name` if they are large. A call finds
    the host among the arguments of its callers. What it has assumed is added to `assumed`.
    """

    __slots__ = ("pick",)
    pick: Pick

    def __init__(self, name: str, assumed: set[str]) -> None:
        site = Site(name, (), {})
        site.assumed = assumed
        super().__init__(site, name, ())

    def choose(self, options: Iterable[_T]) -> _T:
        chosen: _T = self.pick(list(options))
        return chosen


def replicas_world(data_type: DataType) -> World:
    """Return the initial state: new replicas, on a network with their guarantee of delivery."""
    definition = data_type.definition
    base = StateReplica if definition.is_state_based else OperationReplica
    kind = type(base.__name__, (base,), {"data_type": data_type, "__module__": __name__})
    nodes = [kind(str(each), data_type.new(each).adopted()) for each in definition.ids]
    return World.of(*nodes, network=DELIVERIES[definition.delivery]())


def data_type_of(world: World) -> DataType:
    """Return the CRDT of the replicas in `world`."""
    return world.nodes(Replica)[0].data_type


def few_operations(world: World) -> bool:
    """Bound the search to the user's limit on updates, and one duplicate that changes a replica.

    Without the second bound, a `merge` that is not idempotent would give infinitely many states.
    """
    replicas = world.nodes(Replica)
    definition = replicas[0].data_type.definition
    if sum(each.updates for each in replicas) > definition.operations:
        return False
    return sum(each.repeats for each in replicas) <= definition.repeats


def can_update(index: int, world: World) -> bool:
    """Return whether the update number `index` can be made in `world`, and changes a replica."""
    replicas = world.nodes(Replica)
    crdt = replicas[0].data_type
    return sum(each.updates for each in replicas) < crdt.definition.operations and any(
        crdt.can_change(Saved.of(each.crdt), index, len(each.seen) + 1) for each in replicas
    )


def _union(one: Iterable[str], other: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted({*one, *other}))
