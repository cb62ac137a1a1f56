"""Gives the process the globals, hooks and patches of a run, for as long as that executes."""

from __future__ import annotations

import asyncio
import gc
import sys
from asyncio import events
from typing import Any, Self

from happysim.content.garbage_collection import is_collection_rare
from happysim.programs.compiled_code_guard import GUARD
from happysim.programs.net.network_loop import ProgramLoop
from happysim.programs.scheduler import UNSCHEDULED
from happysim.programs.shims import signals
from happysim.programs.shims.captures import follow_streams
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.states.isolation import Isolation
from happysim.programs.states.lingering import LINGERING
from happysim.programs.states.teardown import mark_coroutines
from happysim.programs.threads.locks import SCHEDULED
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.output import mute_streams
from happysim.sandbox.patching import PATCHES, SHIMS
from happysim.sandbox.set_reads import SHOWN_READS
from happysim.sandbox.text_hashes import HASH_CALLS
from happysim.sandbox.uninterrupted import uninterrupted


class SwappedRun:
    """A run on `loop`, with the initial globals of `isolation`. Its code runs inside `with`."""

    def __init__(self, isolation: Isolation, loop: ProgramLoop) -> None:
        self.isolation = isolation
        self.loop = loop
        self.sandbox = ProgramSandbox(loop)
        self.sandbox.stored_ids = isolation.stored_ids
        follow_streams(self.sandbox)
        for owner, name in (*isolation.reachable.assigned, *isolation.log_handlers.attributes):
            self.sandbox.patches.follow(owner, name)
        self.changed = sandboxed(None, isolation.fresh)
        # Whether a search has paused it.
        self.is_pooled = False
        # Whether it stays swapped in after `with`; see `lingering.py`.
        self.lingers = False
        # Whether a garbage collection, which may be on any thread, is reading its paused stacks.
        self.is_walked = False
        # The number of garbage collections at its last step.
        self._collections = 0
        # The same object in all steps, because generators hold it and so it is in their
        # fingerprint.
        self._finalizer = self._finalize
        loop.threads.prepare = self._prepare_thread

    @property
    def is_stale(self) -> bool:
        """True if this paused run cannot be resumed, as after an import by another one."""
        return self.changed.version != self.isolation.version

    @uninterrupted
    def __enter__(self) -> Self:
        if LINGERING.run is self:
            LINGERING.run = None
        else:
            LINGERING.end()
            self._swap_in()
        self._outer_sandbox = here.sandbox
        here.sandbox = self.sandbox
        self.loop.is_entered = True
        while self.is_walked:
            pass
        return self

    @uninterrupted
    def __exit__(self, *error: object) -> None:
        loop = self.loop
        here.sandbox = self._outer_sandbox
        loop.is_entered = False
        loop.scheduler = UNSCHEDULED
        if loop.is_over or loop.aborted_by:
            sys.settrace(self._outer_trace)  # `Gone` may have replaced it.
            self.swap_out()
        elif self.lingers:
            LINGERING.run = self
        else:
            self.swap_out()

    def _swap_in(self) -> None:
        PATCHES.require(SHIMS)
        signals.defer_interrupts()
        self._outer_hooks = sys.get_asyncgen_hooks()
        self._outer_loop = events._get_running_loop()
        self._outer_trace = sys.gettrace()
        self._was_collecting = gc.isenabled()
        # Finalizers would run at moments that differ from run to run.
        gc.disable()
        # A collection frees the run's cyclic garbage, which a replay would keep. Outside a search,
        # collections are too frequent to repeat the run for each.
        if self.is_pooled and self._collections != FINALIZERS.collections and is_collection_rare():
            self.changed.version = -1
        if type(here.sandbox) is not ProgramSandbox:  # which may have redirected them
            mute_streams(self.isolation.reachable.names)
        self.sandbox.settings.enter()
        self.changed = self.isolation.swap(self.changed)
        self.sandbox.patches.swap_in()
        sys.set_asyncgen_hooks(None, self._finalizer)
        self._outer_task = _swap_task(self._outer_loop, None)
        events._set_running_loop(self.loop)
        self._outer_origins = mark_coroutines()
        SCHEDULED.__enter__()
        SHOWN_READS.__enter__()
        HASH_CALLS.__enter__()
        GUARD.arm()
        signals.enter(self.loop)

    @uninterrupted
    def swap_out(self) -> None:
        """Give the process back its own globals, hooks and patches."""
        LINGERING.run = None
        GUARD.disarm()
        HASH_CALLS.__exit__()
        SHOWN_READS.__exit__()
        SCHEDULED.__exit__()
        sys.set_coroutine_origin_tracking_depth(self._outer_origins)
        events._set_running_loop(self._outer_loop)
        _swap_task(self._outer_loop, self._outer_task)
        self._outer_task = None
        sys.set_asyncgen_hooks(*self._outer_hooks)
        self.sandbox.patches.swap_out()
        self.changed = self.isolation.swap(self.changed)
        self.sandbox.settings.leave()
        FINALIZERS.expect_garbage()
        self._collections = FINALIZERS.collections
        if self._was_collecting:
            gc.enable()
        signals.leave(self.loop)

    def _prepare_thread(self) -> None:
        sys.set_asyncgen_hooks(None, self._finalizer)
        mark_coroutines()
        here.sandbox = self.sandbox

    def _finalize(self, generator: Any) -> None:
        if self.loop.is_entered:
            self.loop.create_task(generator.aclose())


def _swap_task(loop: Any, task: Any) -> Any:
    """Make `task` the current task of `loop`, and return the previous one.

    From Python 3.14 on, a thread has one current task, which a nested run must set aside.
    """
    if loop is None or sys.version_info < (3, 14):
        return None
    return vars(asyncio.tasks)["_swap_current_task"](loop, task)
