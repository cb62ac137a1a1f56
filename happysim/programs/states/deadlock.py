"""Deadlock detection: decides whether an idle program is blocked forever, or is a server."""

from __future__ import annotations

import asyncio
from typing import Any

from happysim.programs.comprehensions import function_name
from happysim.programs.errors import Stuck
from happysim.programs.frames import frames_of, own_frame, ownership_in, place
from happysim.programs.heap.isolated_modules import is_own
from happysim.programs.states.captions.details import with_waits
from happysim.programs.states.captions.task_text import (
    is_shown,
    thread_waits,
    waits_for,
)
from happysim.programs.states.instance import Instance
from happysim.programs.threads.fingerprint import (
    paused,
)
from happysim.programs.threads.thread import Wait
from happysim.sandbox import error_marks

# The waits in which a server's main task is idle. "" is a bare future, or `gather`.
_IDLE = (
    "",
    "Server.serve_forever()",
    "Server.wait_closed()",
    "BaseSelectorEventLoop.sock_accept()",
    "Listener.serve_forever()",
    "Listener.wait_closed()",
    "Event.wait()",
    "sleep()",
    "wait()",
    "ProgramLoop.sock_accept()",
    "receive()",
)


def deadlock_of(instance: Instance) -> Exception | None:
    """Return the deadlock or failure of `instance` if no further event happens, or None."""
    config, loop = instance.config, instance.loop
    if (failed := instance.unawaited()) is not None:
        return failed
    listens = loop.network.bound or (loop.mail and loop.mail.is_read)
    threads = paused(loop.threads)
    is_idle = config.is_plain or waits_for(instance.main) in _IDLE
    is_server = (config.names[1 + len(config.servers) :] or config.others) and listens and is_idle
    may_wait = config.daemon or (
        (config.is_app or is_server) and not (loop.mail and loop.mail.open)
    )
    # A server waits for requests, and never for a mutex.
    if may_wait and not any(each.why is Wait.LOCK for each in threads):
        return instance.abandoned()
    tasks = [task for task in loop.tasks if is_shown(task)]
    # A main task that awaits the others needs no mention, because the error has its place.
    named = [task for task in tasks if task is not instance.main or waits_for(task)]
    texts = {_task_wait(task) for task in named or tasks}
    blocked = [(each.title, *thread_waits(each, config.ownership)) for each in threads]
    texts |= {
        f"{title} waits{what and f' in {what}'} ({function_name(at)}, line {at.f_lineno})"
        for title, at, what in blocked
        if at
    }
    frames = (*map(own_frame, tasks), *(at for _, at, _ in blocked))
    frame = own_frame(instance.main) or next(filter(None, frames), None)
    error = Stuck(with_waits(place(frame), loop, instance.sandbox.locks), ", ".join(sorted(texts)))
    error_marks.WHERE.put(error, f"program {config.name}")
    return error


def _task_wait(task: asyncio.Task[Any]) -> str:
    """Say what the blocked `task`, which waits in the program's code, awaits and where."""
    frame = own_frame(task)
    assert frame is not None
    function = function_name(frame)
    if call := waits_for(task):
        return f"{function} awaits {call} in line {frame.f_lineno}"
    # A bare future says little, so name the task's own function too.
    ownership = ownership_in(task)
    own_frames = [outer for outer in frames_of(task) if is_own(ownership, outer)]
    outermost = function_name(own_frames[-1])
    return f"{outermost} awaits a future ({function}, line {frame.f_lineno})"
