"""A Merkle tree over keys, which lets two replicas find their differences with few digests.

**Source**: Merkle, *A digital signature based on a conventional encryption function*, CRYPTO 1987;
DeCandia et al., *Dynamo*, SOSP 2007, section 4.7 (anti-entropy by hash trees).

**Assumes**: digests do not collide.

**Deviates**: one tree covers all keys, whereas Dynamo has one per key range.

Keys are hashed into 2 ** depth leaves. A tree node is named by its path, a string of 0s and 1s that
is empty for the root. A leaf's digest covers its entries, and an inner node's digest covers those
of its children.
"""

from __future__ import annotations

from collections.abc import Mapping

from happysim.content.describe import digest

ROOT = ""
_DIGITS = 16


def leaf_of(key: str, depth: int) -> str:
    """Return the path of the leaf for `key` in a tree of this `depth`."""
    number = int(digest(key)[:8], 16)
    return format(number, "032b")[:depth]


def tree_of(contents: Mapping[str, str], depth: int) -> dict[str, str]:
    """Return the Merkle tree of `contents`, which maps each key to its serialized record.

    The result maps the path of each tree node, a string of 0s and 1s, to its digest.
    """
    leaves: dict[str, list[tuple[str, str]]] = {}
    for key in sorted(contents):
        leaves.setdefault(leaf_of(key, depth), []).append((key, contents[key]))
    return _digests(ROOT, depth, leaves)


def _digests(path: str, depth: int, leaves: Mapping[str, list[tuple[str, str]]]) -> dict[str, str]:
    if len(path) == depth:
        return {path: digest(repr(leaves.get(path, [])))[:_DIGITS]}
    below = _digests(path + "0", depth, leaves) | _digests(path + "1", depth, leaves)
    own = digest(below[path + "0"] + below[path + "1"])[:_DIGITS]
    return {path: own, **below}
