"""The client requests and gossip messages of a `CRDTStore`.

**Source**, **Assumes**, **Deviates**: see `store.py`.
"""

from __future__ import annotations

from typing import Any, TypeAlias

from happysim.model.map_operations import Set as Set  # noqa: PLC0414
from happysim.model.message import message
from happysim.protocols.crdt.replica import State

# A key includes its kind. Otherwise two nodes could create different types under one name, and
# their states could not be merged.
Key: TypeAlias = tuple[str, str]  # (kind, name)
Entries: TypeAlias = tuple[tuple[Key, State], ...]
Digests: TypeAlias = tuple[tuple[Key, str], ...]

COUNTER, REGISTER, VALUES, SET = "counter", "register", "values", "set"

# -- requests of clients -------------------------------------------------------------------------


@message
class Increment:
    """Adds `amount` >= 0 to a counter. As for every update, a client script receives None."""

    key: str
    amount: int = 1


@message
class Decrement:
    """Subtracts `amount` >= 0 from a counter."""

    key: str
    amount: int = 1


@message
class Assign:
    """Writes a multi-value register. Concurrent writes are kept until a write has seen them all."""

    key: str
    value: Any


@message
class Add:
    """Adds `element` to a set."""

    key: str
    element: Any


@message
class Remove:
    """Removes `element` from a set. Adds that this store has not seen are unaffected."""

    key: str
    element: Any


@message
class Get:
    """Reads `key`, whose `kind` is "counter", "register", "values" (multi-value) or "set".

    A client script receives what `CRDTStore.value` returns. A node receives it in a `Value`.
    """

    kind: str
    key: str


@message
class Value:
    """The response to a `Get` from a node."""

    kind: str
    key: str
    value: Any


# -- gossip --------------------------------------------------------------------------------------


@message
class Gossip:
    """The sender's CRDT states of the keys for which the receiver may lack updates."""

    entries: Entries


@message
class GossipAck:
    """The response to `Gossip`: the sender's states of the same keys, after merging."""

    entries: Entries


@message
class Offer:
    """Hashes of the sender's CRDT states, for the keys for which the receiver may lack updates."""

    digests: Digests


@message
class Differs:
    """The response to an `Offer`: the digests that match, and the states of the keys that differ.

    The sender has no state for keys that are in neither.
    """

    same: Digests
    entries: Entries
