"""Names the tasks, threads and callbacks of one program, and finds their stacks."""

from __future__ import annotations

import asyncio
import inspect
import sys
from types import FrameType
from typing import Any

from happysim.model.program_step import Actor, Role
from happysim.programs.frames import name_of, package_of
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.observing.values import text_of
from happysim.programs.states.captions.details import chain_of, thread_name
from happysim.programs.threads.thread import ProgramThread
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.stacks import variables_of

# Before Python 3.12 this runs its argument in a task, which is then part of its caller.
_WAIT_FOR = asyncio.wait_for.__code__


class Actors:
    """Names the actors (tasks, threads and callbacks) of a program between two restarts.

    It keeps no reference to a task, because that would keep the task alive.
    """

    def __init__(self, program: str, restarts: int, ownership: Ownership) -> None:
        self._life, self._ownership = (program, restarts), ownership
        self._known: dict[tuple[Role, int], Actor] = {}
        # The internal tasks that will be named after the first function of the user's they call.
        self._unnamed: set[Actor] = set()

    def of_thread(self, thread: ProgramThread) -> Actor:
        """Return the `Actor` that stands for `thread` in diagrams."""
        made = Actor(*self._life, Role.THREAD, thread.number, thread_name(thread))
        known = self._known.setdefault((Role.THREAD, thread.number), made)
        if known.name != made.name:  # A new thread has taken over the number.
            known = self._known[Role.THREAD, thread.number] = made
        return known

    def of_callback(self) -> Actor:
        """Return a new `Actor` for a callback that belongs to no task."""
        return Actor(*self._life, Role.CALLBACK, 0)

    def of_task(self, task: Any) -> Actor:
        """Return the `Actor` that stands for `task` in diagrams.

        A task that `wait_for` has created shares the actor of the task that awaits it.
        """
        while (caller := _caller_of(task)) is not None:
            task = caller
        key = Role.TASK, getattr(task, "_happysim_number", 0) or -id(task)
        if key not in self._known:
            coroutine = task.get_coro()
            frame = getattr(coroutine, "cr_frame", None)
            function = str(getattr(coroutine, "__qualname__", "a task"))
            actor = self._known[key] = Actor(*self._life, Role.TASK, max(key[1], 0), "", function)
            is_own = frame is not None and self._ownership.of_frame(frame) is Owner.USER
            if frame is not None and (is_own or is_isolated(package_of(frame))):
                _name_after(actor, frame, locals_of(frame), is_own)
            else:
                actor.is_internal = True
                is_library = frame is not None and self._ownership.of_frame(frame) is Owner.LIBRARY
                # A library names its own workers, whichever of the user's callbacks they run.
                if not (is_library and name_of(task)):
                    self._unnamed.add(actor)
        self._known[key].name = name_of(task)
        return self._known[key]

    def enters(self, actor: Actor, frame: FrameType) -> None:
        """Note that the task or thread `actor` calls the user's function in `frame`.

        A library's task that has no name yet is named after that function in diagrams.
        """
        if actor in self._unnamed and not frame.f_code.co_name.startswith("<"):
            self._unnamed.remove(actor)
            actor.is_internal = False
            _name_after(actor, frame, variables_of(frame), is_own=True)


def _name_after(actor: Actor, frame: FrameType, variables: dict[str, Any], is_own: bool) -> None:
    code = frame.f_code
    actor.function, actor.is_own = code.co_name, is_own
    if code.co_name.endswith("__"):
        actor.function = code.co_qualname
    texts = ((name, variables.get(name)) for name in arguments_of(frame))
    plain = ((name, text_of(value, only_plain=True)) for name, value in texts if value is not None)
    actor.arguments = ", ".join(f"{name}={text}" for name, text in plain if text not in ("", "{}"))


def arguments_of(frame: FrameType) -> tuple[str, ...]:
    """Return the names of the parameters of the function in `frame`."""
    code = frame.f_code
    starred = (code.co_flags & each for each in (inspect.CO_VARARGS, inspect.CO_VARKEYWORDS))
    return code.co_varnames[: code.co_argcount + code.co_kwonlyargcount + sum(map(bool, starred))]


def stack_of(task: Any, active: list[FrameType] | None = None) -> list[FrameType]:
    """Return the frames of `task`, innermost first, then those of any `wait_for` that awaits it.

    `active` has the frames of `task` itself if it is running rather than suspended.
    """
    frames = [*chain_of(task.get_coro())][::-1] if active is None else active
    caller = _caller_of(task)
    while caller is not None:
        frames, caller = [*frames, *reversed([*chain_of(caller.get_coro())])], _caller_of(caller)
    return frames


def _caller_of(task: Any) -> Any:
    if sys.version_info >= (3, 12):
        return None
    for other in task.get_loop().tasks:
        if other is not task and isinstance(other, asyncio.Task) and not other.done():
            frames = (each for each in chain_of(other.get_coro()) if each.f_code is _WAIT_FOR)
            if any(locals_of(each)["fut"] is task for each in frames):
                return other
    return None
