"""Detects a divergence that only comes from set iteration order.

A scenario that iterates over a built-in set of strings builds a different state in each process, so
its traces stop matching although no code has changed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable

from happysim.model.choice import QUOTED
from happysim.trace.file.format import Trace
from happysim.trace.file.initial_state import fields_of
from happysim.worlds.world import World

ADVICE = (
    "; only the order differs: the order of a set varies between Python processes, so "
    "iterate over sorted(...) instead"
)
HASH_SEED_HINT = " (unchanged code does so if it loops over a set of strings; set PYTHONHASHSEED)"
_PART = re.compile(rf"{QUOTED}|-?[\w.]+|\S")


def advice_on(was: str | None, now: str | None) -> str:
    """Return a hint on set order if the texts `was` and `now` differ only in order, else ""."""
    if was is None or now is None or was == now or len(was) != len(now):
        return ""
    return ADVICE if _parts(was) == _parts(now) else ""


def has_advice(drift: str) -> bool:
    """Return whether the description `drift` of a divergence has the hint on set order."""
    return ADVICE in drift


def advice_on_first(trace: Trace, world: World) -> str:
    """Return a hint on set order if `world` is the initial state of `trace` reordered, else ""."""
    now = [(each.name, each.text) for each in fields_of(world) if not each.is_default]
    was = list(trace.first.changed)
    if was == now or _length(was) != _length(now):
        return ""
    return ADVICE if _fields(was) == _fields(now) else ""


def _length(named: Iterable[tuple[str, str]]) -> int:
    return sum(len(text) for _, text in named)


def _fields(named: Iterable[tuple[str, str]]) -> Counter[tuple[str, tuple[str, ...]]]:
    """Count the pairs of `node.field` and text in `named`, ignoring the node and the word order."""
    return Counter((name.rpartition(".")[2], _parts(text)) for name, text in named)


def _parts(text: str) -> tuple[str, ...]:
    return tuple(sorted(_PART.findall(text)))
