"""Selects and names the tasks that the `cancels` fault may cancel."""

from __future__ import annotations

import asyncio
from typing import Any

from happysim.programs.config import ProgramConfig
from happysim.programs.frames import frames_of, own_frame, package_of, step_name
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.states.captions.task_text import is_shown, waits_for
from happysim.programs.tasks import BY_USER, PRIVATELY, Task
from happysim.sandbox.ownership import Owner


def cancellable(tasks: list[Any], main: asyncio.Future[Any], config: ProgramConfig) -> list[Task]:
    """Return those of `tasks` that have started and may be cancelled."""
    waiting = (each for each in tasks if type(each) is Task and _is_suspended(each))
    own = (each for each in waiting if each is not main and each.get_loop() is main.get_loop())
    return [each for each in own if _is_target(each, config)]


def cancel_text(task: Task) -> str:
    """Return the name of the choice that cancels `task`."""
    frame, what = own_frame(task), waits_for(task)
    # A task with no frame of the user's goes by its own function.
    name = step_name(frame, task.get_loop()) if frame and is_shown(task) else _function_name(task)
    waiter = task._fut_waiter  # type: ignore[attr-defined]
    woken = ", after its wake-up" if waiter is not None and waiter.done() else ""
    return f"{name or 'a task'} is cancelled{what and f' in {what}'}{woken}"


def _is_suspended(task: Task) -> bool:
    return not task.done() and getattr(task.get_coro(), "cr_suspended", True)


def _function_name(task: Task) -> str:
    return str(getattr(task.get_coro(), "__name__", ""))


def _is_target(task: Task, config: ProgramConfig) -> bool:
    if config.cancellable:
        qualified = getattr(task.get_coro(), "__qualname__", "")
        return not {task.given_name, _function_name(task), qualified}.isdisjoint(config.cancellable)
    if config.is_app:
        return task.given_name == "request" and is_shown(task)
    if task.creator in (BY_USER, PRIVATELY):
        return task.creator == BY_USER
    # A server or a task group runs the user's coroutine. A library's own task may only call it.
    for frame in reversed(frames_of(task)):
        if config.ownership.of_frame(frame) is Owner.USER:
            return True
        if is_isolated(package_of(frame)):
            return False
    return False
