"""The part of a global state that says how far its daemons have got since the others ended."""

from __future__ import annotations

from typing import NamedTuple

from happysim.model.program_node import RunPhase
from happysim.programs.horizon import Progress


class DaemonPhase(NamedTuple):
    """The `phase` of a run, with its `progress` if that is counted.

    `messages` counts what nodes have sent since the other programs ended. Nodes are untimed, so
    each message counts as a timer. `ended_in` names the state before the end of a repeated run.
    """

    phase: RunPhase = RunPhase.AWAITING
    progress: Progress = Progress()
    messages: int = 0
    ended_in: str = ""
