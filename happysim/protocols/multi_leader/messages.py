"""The messages of multi-leader replication.

**Source**, **Assumes**, **Deviates**: see `node.py`.
"""

from __future__ import annotations

from typing import Any, TypeAlias

from happysim.model.message import message
from happysim.protocols.multi_leader.records import Context, Record

Records: TypeAlias = tuple[tuple[str, Record], ...]

# -- clients -------------------------------------------------------------------------------------


@message
class Put:
    """Writes `value` to `key`. A client script receives `Done`.

    `context` is the version vector from an earlier response. The write replaces the versions that
    it covers, and is concurrent with the rest. After reading at several leaders, concatenate their
    contexts. With None, the write replaces every version that the leader has.
    """

    key: str
    value: Any
    context: Context | None = None


@message
class Delete:
    """Deletes `key`, leaving a tombstone. The context and the response are as for `Put`."""

    key: str
    context: Context | None = None


@message
class Get:
    """Reads `key`. A client script receives `Found`, or `NotYet` if the leader is behind `after`.

    Pass the contexts of earlier responses as `after` to get read-your-writes and monotonic reads at
    any leader.
    """

    key: str
    after: Context = ()


@message
class Done:
    """The write was accepted. `value` and `context` are those of a read immediately after it.

    The value includes the write's siblings, so the client can use this context for its next write
    without overwriting anything that it has not seen.
    """

    value: Any
    context: Context


@message
class Found:
    """The resolved `value` of a key, and the causal `context` that the leader has seen for it."""

    value: Any
    context: Context


@message
class NotYet:
    """The leader has not seen everything that the client has. Retry later or at another leader."""


# -- leaders -------------------------------------------------------------------------------------


@message
class Push:
    """Replicates the sender's records of keys that were just written."""

    records: Records


@message
class Compare:
    """Digests of the sender's Merkle tree, by path. The receiver descends where its own differ."""

    digests: tuple[tuple[str, str], ...]


@message
class Equal:
    """The response to `Compare` if the Merkle trees match. `root` is their root digest."""

    root: str


@message
class Leaf:
    """The sender's records in the Merkle leaf at `path`.

    Unless `is_answer`, the receiver replies with its own if they differ.
    """

    path: str
    records: Records
    is_answer: bool
