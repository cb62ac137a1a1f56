"""An additional event loop of a program, such as `asyncio.run` creates in a worker thread.

It is asyncio's own loop, which blocks its thread where it would call the selector. Its timers fire
in asyncio's order, and no other order is explored. `net/network_loop.py` adds the sockets.
"""

from __future__ import annotations

import asyncio
from typing import Any

from happysim.model.note import assumption
from happysim.programs.clock import EXACTLY
from happysim.programs.heap.fingerprint import register_rules
from happysim.programs.tasks import Future, Task
from happysim.programs.threads.thread import Wait


def _of_main(name: str) -> property:
    return property(
        lambda self: getattr(self.main, name), lambda self, value: setattr(self.main, name, value)
    )


class AdditionalLoop(asyncio.BaseEventLoop):
    """An additional event loop of a program. It shares the task list of the first loop, `main`."""

    _ready: Any
    _scheduled: Any
    _stopping: bool

    config, tasks, made, hashed = map(_of_main, ("config", "tasks", "made", "hashed"))
    lists_tasks = True

    def __init__(self, main: Any) -> None:
        self.main = main
        super().__init__()
        self._selector = self
        self.set_task_factory(Task)

    def __del__(self) -> None:
        """Do not warn that the loop is unclosed, because a discarded run leaves it open."""

    def close(self) -> None:
        super().close()
        self.main.open_loops.discard(id(self))

    def parts(self) -> Any:
        """Return the objects of this loop that a state's fingerprint includes."""
        timers = [(each.when(), each) for each in self._scheduled]
        names = "_stopping", "_closed", "_default_executor", "_exception_handler", "_task_factory"
        return self._ready, timers, self.is_running(), [vars(self)[name] for name in names]

    def time(self) -> float:
        self.main.clock.keep_time()
        return float(self.main.clock.peek(EXACTLY))

    def set_debug(self, enabled: bool) -> None:
        self._debug = False

    def _set_coroutine_origin_tracking(self, enabled: bool) -> None:
        """Do nothing: happysim uses origin tracking to mark the coroutines of its runs."""

    def create_future(self) -> asyncio.Future[Any]:
        return Future(loop=self)

    def call_at(self, *args: Any, **how: Any) -> Any:  # type: ignore[override]
        self.main.note(
            assumption(
                "only one order was tried for the timers of additional event loops in program "
                f"{self.config.name}",
                "one order of timers in other loops",
            )
        )
        return super().call_at(*args, **how)

    def call_soon_threadsafe(self, *args: Any, **how: Any) -> Any:  # type: ignore[override]
        self.main.threads.switch()
        return super().call_soon_threadsafe(*args, **how)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        if self.main.is_entered and self.get_exception_handler():
            super().call_exception_handler(context)
        else:
            self.main.call_exception_handler(context)

    # -- in place of a selector ------------------------------------------------------------------

    def select(self, timeout: float | None) -> list[Any]:
        if timeout == 0:
            self.main.threads.switch()
        else:
            self.main.threads.wait(self._has_work, timeout, Wait.SIGNAL)
        return []

    def _has_work(self) -> bool:
        return bool(self._ready)

    def _process_events(self, events: Any) -> None:
        """Do nothing: `select` never returns I/O events."""

    def _write_to_self(self) -> None:
        """Do nothing: the loop's thread wakes as soon as a callback is ready."""


register_rules({f"{__name__}.AdditionalLoop": AdditionalLoop.parts})
