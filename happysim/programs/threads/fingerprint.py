"""Adds the threads of a program to its fingerprint: stacks, thread-local data, locks, queues."""

from __future__ import annotations

import threading
from functools import partial
from typing import Any

from happysim.model.note import assumption
from happysim.programs.heap.fingerprint import HeapEncoder, Opaque
from happysim.programs.threads.locks import Locks, real_items
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import ProgramThread
from happysim.sandbox.cpython import local_values
from happysim.sandbox.stacks import StackState, Unreadable, stack_state


def hash_stacks(encoder: HeapEncoder, threads: ThreadScheduler) -> None:
    """Add each paused thread's stack to the fingerprint. Raises `Opaque` if one is unreadable."""
    if values := stack_values(threads):
        encoder.all((*values, threads.preemptions))


def stack_values(threads: ThreadScheduler) -> list[Any]:
    """Return a flat list of the paused `threads`, each followed by the values on its stack."""
    found: list[Any] = []
    for each in sorted(paused(threads), key=lambda each: each.number):
        values, hidden = each.strand.stack = each.strand.stack or read_stack(each)
        found += each, each.context, each.handled, *values
        if each.is_at_operator:  # It may directly follow a call, whose point has the same stack.
            found.append("operator")
        if hidden:
            # The builtin's hidden state cannot change until this thread runs again.
            found.append(each.last_step)
            threads.loop.note(
                assumption(
                    f"a thread that paused inside a builtin ({hidden}) was compared by its "
                    "execution history",
                    "pauses inside builtins compared by history",
                )
            )
    return found


def read_stack(thread: ProgramThread) -> StackState:
    """Return the values on the stack of the paused `thread`. Raises `Opaque` if it cannot."""
    frames = thread.strand.frames()
    if thread.traced is not None:  # Leave out the trace function.
        frames = frames[frames.index(thread.traced) :]
    try:
        return stack_state(frames, thread.traced, thread.is_inside_line)
    except Unreadable as error:
        raise Opaque(str(error)) from None


def paused(threads: ThreadScheduler) -> list[ProgramThread]:
    """Return those of `threads` whose stacks are part of the state.

    In an async program, the event loop's thread is left out between two iterations of the loop, so
    that the state is the same whichever thread runs the loop.
    """
    is_plain = threads.loop.config.is_plain
    return [each for each in threads.all if each.is_ready is not None or is_plain]


def hash_locks(encoder: HeapEncoder, locks: Locks) -> None:
    """Add the held locks and each `SimpleQueue`'s items to the fingerprint.

    Call this after all other objects have been added to `encoder`.
    """
    if locks.queues:
        queues = [(box, *held) for box, held in locks.queues.items()]
        encoder.all(
            encoder.in_order([each for each in queues if each[1:] != (real_items(each[0]), [])])
        )
    if locks.held:
        encoder.all(encoder.in_order([*locks.held.items()]))


def hash_locals(
    encoder: HeapEncoder, threads: ThreadScheduler, known: list[threading.local]
) -> None:
    """Add each thread's `threading.local` values to the fingerprint that `encoder` builds.

    It covers the `known` thread-locals, and those that `encoder` has visited.
    """
    others = [each for each in threads.all if each.number and each.strand.has_started]
    found = [*known, *(each for each in encoder.kept if issubclass(type(each), threading.local))]
    if found:
        for thread in sorted(others, key=lambda each: each.number):
            encoder.all(thread.strand.ask(partial(local_values, found)))
