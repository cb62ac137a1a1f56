"""Ends a step between two callbacks of an event loop, so that properties see the state there.

Other tasks can see what a task leaves at an `await`, even if no time passes. A callback that runs
only code of Python or of a framework ends no step, because there are dozens of those per request.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from types import BuiltinMethodType, FrameType, MethodWrapperType
from typing import Any

from happysim.model.note import FEWER_ORDERS, sampled
from happysim.programs.config import ProgramConfig
from happysim.programs.heap.isolated_modules import is_own
from happysim.sandbox.code_observer import CodeObserver

# The most such states in a row. A task that polls with `sleep(0)` would let no time pass otherwise.
STOPS_MAX = 64
_METHODS_IN_C = (BuiltinMethodType, MethodWrapperType)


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

    def run(self, handle: Any) -> None:
        """Run the callback `handle`, and set `has_ended_step` if properties are to see a state."""
        # No frame shows a callback such as `running.discard`.
        self._has_run_own_code = _is_of_container(handle._callback)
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


def _is_of_container(callback: Any) -> bool:
    if type(callback) not in _METHODS_IN_C:
        return False
    return issubclass(type(callback.__self__), dict | list | set | deque)
