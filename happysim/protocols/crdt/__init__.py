"""State-based CRDTs: replicas update independently, and converge by merging.

**Source**: Shapiro, Preguiça, Baquero and Zawirski, *A comprehensive study of Convergent and
Commutative Replicated Data Types*, INRIA RR-7506, 2011. For `ORSet`, Bieniusa et al., *An optimized
conflict-free replicated set*, INRIA RR-8083, 2012. For deltas, Almeida, Shoker and Baquero, *Delta
state replicated data types*, JPDC 2018.

**Assumes**: each replica id has one writer, which never forgets its state. So a node creates every
replica under its own name, also one that it first learns of by gossip, and keeps it in a durable
field.

**Deviates**: a merge that could only result from two writers with one id raises `ValueError`.
Causal contexts are version vectors, so `ORSet` and `MVRegister` need each writer's deltas in order.

`GCounter`, `PNCounter`, `LWWRegister`, `MVRegister` and `ORSet` are plain Python objects, usable
alone or as fields of a node. `CRDTStore` is a node that holds them by key and gossips. Each type
takes its replica id as the first argument, and has these methods:

- `state()` returns an immutable value to send, and `from_state(replica, state)` builds a replica
  from one.
- `merge(other)` merges a replica or a state. `leq(other)` returns whether `other` already has every
  update of this replica.
- `delta_since(before)` returns what a replica in the state `before` lacks. `merge_delta(delta)`
  applies it, or returns False and changes nothing if it arrived too early.
- `to_dict()` and `from_dict(data)` convert to and from JSON data, preserving the types of values.
- `copy()` returns an equal replica. Only one of the two may continue to write.

Supported values are None, bool, int, float, str and bytes, and tuples and frozensets of these.
"""

from happysim.protocols.crdt.gcounter import GCounter
from happysim.protocols.crdt.hybrid_clock import HybridClock
from happysim.protocols.crdt.lww_register import LWWRegister
from happysim.protocols.crdt.messages import (
    Add,
    Assign,
    Decrement,
    Get,
    Increment,
    Remove,
    Set,
    Value,
)
from happysim.protocols.crdt.mv_register import MVRegister
from happysim.protocols.crdt.or_set import ORSet
from happysim.protocols.crdt.pncounter import PNCounter
from happysim.protocols.crdt.store import CRDTStore

__all__ = [
    "Add",
    "Assign",
    "CRDTStore",
    "Decrement",
    "GCounter",
    "Get",
    "HybridClock",
    "Increment",
    "LWWRegister",
    "MVRegister",
    "ORSet",
    "PNCounter",
    "Remove",
    "Set",
    "Value",
]
