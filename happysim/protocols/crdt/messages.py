"""What clients ask a `CRDTStore`, and what stores tell each other.

**Source**, **Assumes**, **Deviates**: see `store.py`.
"""

from __future__ import annotations

from typing import Any, TypeAlias

from happysim.model.map_operations import Set as Set  # noqa: PLC0414
from happysim.model.message import message
from happysim.protocols.crdt.replica import State

# A counter, a register and a set may have one name: they are three keys, so that two nodes that
# make different things of one name do not end with states that cannot be merged.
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
    """Reads `key` of this `kind`, which is "counter", "register", "values" or "set".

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
    """The sender's states of the keys that the receiver may lack something of."""

    entries: Entries


@message
class GossipAck:
    """The answer to gossip: the sender's states of the same keys, after it has merged them."""

    entries: Entries


@message
class Offer:
    """The digests of what the sender has of the keys that the receiver may lack something of."""

    digests: Digests


@message
class Differs:
    """The answer to an offer: of which keys the receiver has the very same, and its other states.

    Of the keys that stand in neither it has nothing.
    """

    same: Digests
    entries: Entries
