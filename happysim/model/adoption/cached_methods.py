"""Doubts an adopted object with a `functools.cache` on a method.

The key of that cache is the object's identity. Each step has a new copy, so no run gets the stale
result that Python would give.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache

from happysim.content.snapshots.snapshot import Snapshot, classes_in
from happysim.model.note import Note, doubt, unexplored
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.place_names import ONE_PLACE

_CACHED = type(lru_cache(lambda: None))


def cached_method_doubts(snapshot: Snapshot) -> Iterator[Note]:
    """Yield a doubt for each cached method of the user's classes in `snapshot`."""
    for kind in classes_in(snapshot):
        yield from _doubts_about(kind)


@lru_cache(maxsize=1024)
def _doubts_about(kind: type) -> tuple[Note, ...]:
    hash_function: object = kind.__hash__
    if hash_function is not object.__hash__:  # A copy then finds the entries of the original.
        return ()
    members = {
        name: (base, member) for base in kind.__mro__[::-1] for name, member in vars(base).items()
    }
    doubts = []
    for name, (base, member) in members.items():
        function = member.fget if isinstance(member, property) else member
        if type(function) is _CACHED and Ownership().of_module(base.__module__) is Owner.USER:
            title = f"{base.__name__}.{name}"
            text = f"each step copies an adopted object, so the cache of {title} was never stale"
            answer = "keep the result in an attribute, or use functools.cached_property"
            doubts.append(doubt(unexplored(text), answer, waiver=f"{ONE_PLACE}{title}"))
    return tuple(doubts)
