"""Regression scenarios for multi-leader replication: scripted runs with late messages."""

from __future__ import annotations

from happysim import MultiLeaderNode, World, always
from properties.multi_leader import safety as multi_leader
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
def leaders_agree_again(kind: type[MultiLeaderNode] = MultiLeaderNode) -> ScriptedRun:
    return written_thrice("anti-entropy", *(kind(name, tree_depth=0) for name in BOTH))


@always(leaders_agree_again)
def no_step_ends_anti_entropy_early(world: World) -> bool | str:
    known = keeps(multi_leader.anti_entropy_continues)
    return every_step(world, has_synced("records clock served lives"), known)
