"""Ends a step between two callbacks of an event loop, so that properties see the state there.

Other tasks can see what a task leaves at an `await`, even if no time passes. A callback that runs
only code of Python or of a framework ends no step, because there are dozens of those per request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from types import FrameType

from happysim.model.note import FEWER_ORDERS, assumption, sampled
from happysim.model.program_form import BETWEEN_CALLBACKS, Untried
from happysim.programs.config import ProgramConfig
from happysim.programs.heap.isolated_modules import is_own
from happysim.sandbox.code_observer import CodeObserver

# The most such states in a row. A task that polls with `sleep(0)` would let no time pass otherwise.
STOPS_MAX = 64
UNSEEN_STATES = assumption(
    "properties saw no state between two ready callbacks",
    "no states between callbacks",
    detail=Untried(BETWEEN_CALLBACKS),
)
# In `VerdictNotes.facts`: the program has run an event loop from a plain function.
RUNS_LOOP = "runs a loop"


def note_read(config: ProgramConfig) -> None:
    """Note that a property reads the program `config`, if a second search would show it more."""
    if config.between_callbacks or BETWEEN_CALLBACKS not in config.left_out:
        return
    if not config.is_plain or (config.name, RUNS_LOOP) in config.notes.facts:
        config.notes.assumptions.add(UNSEEN_STATES)


class CallbackStops:
    """Decides after which callbacks of the program `config` a step ends.

    `goes_on` says whether the program would run a further callback at this instant.
    """

    def __init__(self, config: ProgramConfig, goes_on: Callable[[], bool]) -> None:
        self._config = config
        self._goes_on = goes_on
        self._observer = CodeObserver(self._see)
        self._has_run_own_code = False
        # How many steps have ended in this way since the loop was idle. It is part of the state.
        self.count = 0
        self.has_ended_step = False

    def begin_step(self, was_idle: bool) -> None:
        self.has_ended_step = False
        if was_idle:
            self.count = 0

    def run(self, handle: asyncio.Handle) -> None:
        """Run the callback `handle`, and set `has_ended_step` if properties are to see a state."""
        self._has_run_own_code = False
        self._observer.run(handle._run)
        if not (self._has_run_own_code and self._goes_on()):
            return
        if self.count < STOPS_MAX:
            self.count += 1
            self.has_ended_step = True
            return
        text = (
            f"program {self._config.name} ran over {STOPS_MAX} callbacks at one instant, and "
            "properties saw no state between the later ones"
        )
        self._config.notes.gaps.add(sampled(text, "many callbacks at once", detail=FEWER_ORDERS))

    def _see(self, frame: FrameType) -> bool:
        is_own_code = is_own(self._config.ownership, frame)
        self._has_run_own_code |= is_own_code
        return not is_own_code
