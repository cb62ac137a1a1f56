"""Regression scenarios for the CRDT store: scripted runs with late messages."""

from __future__ import annotations

from happysim import CRDTStore, World, always
from properties.crdt import safety as crdt
from properties.support.scripted_runs import (
    BOTH,
    ScriptedRun,
    every_step,
    has_synced,
    keeps,
    scripted,
    written_thrice,
)


@scripted
def stores_agree_again(kind: type[CRDTStore] = CRDTStore) -> ScriptedRun:
    return written_thrice("gossip", *(kind(name, digests=True) for name in BOTH))


@always(stores_agree_again)
def no_step_ends_gossip_early(world: World) -> bool | str:
    known = keeps(crdt.gossip_continues)
    return every_step(world, has_synced("entries served"), known)
