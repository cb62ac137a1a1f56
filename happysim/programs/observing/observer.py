"""A profile function that cuts a run into slices, for diagrams.

A slice is one uninterrupted stretch of a task, thread or callback (an actor), with its effects.

It reacts to a few of our own functions, which are listed in `_HOOKS`, and to calls between
the user's code and libraries. So the code that a search runs needs no hooks.
"""

from __future__ import annotations

import asyncio
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dis import opmap
from types import CodeType, FrameType, ModuleType
from typing import Any

from happysim.content.value_diff import Edit
from happysim.model.drawn import Drawn, emulated_draw
from happysim.model.program_step import (
    Actor,
    Called,
    Cause,
    Ending,
    Executed,
    Returned,
    Role,
    Sent,
    Site,
    Slice,
    Written,
)
from happysim.programs import packets
from happysim.programs.clock import Clock
from happysim.programs.config import seconds
from happysim.programs.loop import Loop
from happysim.programs.net.network import Network
from happysim.programs.observing.actors import Actors, arguments_of, stack_of
from happysim.programs.observing.sites import commands_in, is_library, line_of, site_of
from happysim.programs.observing.values import Entry, Reader, Scope, Snapshot, differences, text_of
from happysim.programs.shims.sqlite.session import Session
from happysim.programs.states.captions.details import chain_of, holder_for
from happysim.programs.states.instance import CANCEL, DUE, Instance
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import ProgramThread
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.ownership import Owner
from happysim.sandbox.stacks import variables_of
from happysim.sandbox.virtual_system import VirtualSystem

_RUN_HANDLE = asyncio.Handle._run.__code__
_SLEEPS = (asyncio.sleep.__code__, ThreadScheduler.stall.__code__)
_Effect = Called | Sent | Executed | Written
# The class of an exception, and its frames, innermost first.
_Raised = tuple[str, list[FrameType]]


class Observer:
    """Profiles the program `instance`, and appends a slice whenever a task or thread stops.

    A slice is one uninterrupted stretch of execution, with its effects. `failure` is an exception
    of the observer itself, if it has raised one. `draws` collects the calls of `random`.
    """

    def __init__(self, instance: Instance, actors: Actors, slices: list[Slice]) -> None:
        self.instance, self.actors, self.slices = instance, actors, slices
        self.failure: Exception | None = None
        self.draws: list[Drawn] = []
        self._loop, self._ownership = instance.loop, instance.config.ownership
        self._reader = Reader(self._ownership, bool(instance.config.servers))
        self._effects: list[_Effect] = []
        # The task or callback that the event loop runs, and the thread on which it does.
        self._handle: tuple[Actor, ProgramThread | None] | None = None
        self._task: Any = None
        self._outside = actors.of_callback()
        # The `id` of each running frame whose return is reported.
        self._calls: set[int] = set()
        self._has_run_code = False
        # The line at which each function of the user's began or resumed in this slice. It is 0 once
        # that has returned, so that a loop of calls stays cheap.
        self._entered: dict[CodeType, int] = {}
        self._returned: Returned | None = None
        self._readings: dict[Actor, int] = {}
        # The exception of each thread that is about to end, by its number.
        self._errors: dict[int, _Raised | None] = {}
        self._timers: dict[int, Cause] = {}
        self._modules: dict[int, dict[str, Any]] = {}
        self._values: Snapshot | None = None
        instance.sandbox.output.collect = self._write

    # -- called between moves --------------------------------------------------------------------

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """Store an exception of the block in `failure`, so that a diagram can still be drawn."""
        try:
            yield
        except Exception as error:
            self.failure = self.failure or error

    def read_values(self, is_wanted: bool) -> None:
        """Start recording the changes of variables if `is_wanted`, and otherwise stop."""
        if not is_wanted:
            self._values = None
        elif self._values is None:
            self._values = self._reader.snapshot(self._scopes([]))

    def cause(self, kind: str, what: Any) -> Cause | None:
        """Return the task or thread that a step's input wakes, with its line, or None.

        `kind` is the type of input, such as `DUE` for a pending event, and `what` its argument.
        """
        if kind == CANCEL:
            task = next(e for e in self._loop.tasks if getattr(e, "_happysim_number", 0) == what)
            waiter, site = task._fut_waiter, site_of(stack_of(task), self._ownership)
            return Cause(self.actors.of_task(task), site, was_woken=bool(waiter and waiter.done()))
        if kind != DUE:
            return None
        key = self.instance.keys[what]
        pending, payload = self._loop.pending[key]
        if pending.is_thread:
            return Cause(self._actor_on(payload), Site())
        return self._timers.get(key)

    def flush(self) -> None:
        """Record the activity of code that ran outside any callback, such as `data_received`."""
        if self._effects or self._has_run_code:
            self._end(self._outside, Ending.IDLE, [])

    # -- the profile function --------------------------------------------------------------------

    def profile(self, frame: FrameType, event: str, argument: Any) -> None:
        """Handle a call or return event. An exception must not reach the program."""
        if event[1] == "_" or self.failure or self._loop.is_over:  # As in "c_call".
            return
        try:
            if (hook := _HOOKS.get((id(frame.f_code), event))) is not None:
                hook(self, frame, argument)
            elif event == "call":
                self._call(frame)
            else:
                self._return(frame)
        except Exception as error:
            self.failure = error

    def _call(self, frame: FrameType) -> None:
        owner = self._ownership.of_frame(frame)
        if (owner is not Owner.USER and not is_library(frame, owner)) or frame.f_back is None:
            return
        self._has_run_code = True
        if owner is Owner.USER:
            self.actors.enters(self._actor(), frame)
            self._add_module(frame.f_globals)
            self._entered.setdefault(frame.f_code, frame.f_lineno)
        code, at = frame.f_code, frame.f_lasti
        caller = self._ownership.of_frame(frame.f_back)
        if owner is Owner.LIBRARY and caller is Owner.USER:
            is_special = code.co_name.endswith((">", "__")) and code.co_name != "__call__"
            is_reported = not is_special and "<" not in code.co_qualname
        else:
            is_reported = self._task is None and caller is Owner.PYTHON and self._is_root(frame)
        # Python also reports it as a call if a coroutine is resumed.
        if is_reported and code.co_code[at] == _RESUME and code.co_code[at + 1] == _AT_START:
            self._calls.add(id(frame))

    def _is_root(self, frame: FrameType) -> bool:
        owners = map(self._ownership.of_frame, self._frames(frame)[1:])
        return not any(each in (Owner.USER, Owner.LIBRARY) for each in owners)

    def _return(self, frame: FrameType) -> None:
        code, is_reported = frame.f_code, id(frame) in self._calls
        self._calls.discard(id(frame))
        if code.co_code[frame.f_lasti] in _YIELDS:
            return
        is_own = self._ownership.of_frame(frame) is Owner.USER
        if is_reported and not site_of([frame], self._ownership).is_command:
            self._effects.append(Called(line_of(frame, is_own)))
        entered = self._entered.get(code, frame.f_lineno)
        if is_own and entered and not code.co_name.startswith("<"):
            self._returned = Returned(line_of(frame, is_own), entered, self._reader.texts_in(frame))
            self._entered[code] = 0

    def _read_clock(self, frame: FrameType, time_us: int | None) -> None:
        site = site_of([variables_of(frame)["caller"]], self._ownership)
        if time_us is not None and (site.own or site.library) and not site.is_command:
            self._readings[self._actor()] = time_us

    def _emulate(self, frame: FrameType, result: object) -> None:
        if drawn := emulated_draw(frame, result):
            self.draws.append(drawn)

    def _begin_handle(self, frame: FrameType, _: object) -> None:
        if self._effects or self._has_run_code:
            self._end(self._actor(), Ending.IDLE, [])
        callback = variables_of(frame)["self"]._callback
        owner = getattr(callback, "__self__", None)
        is_step = getattr(callback, "__name__", "task_step") in ("task_step", "task_wakeup")
        self._task = owner if is_step and isinstance(owner, asyncio.Task) else None
        actor = self.actors.of_callback() if self._task is None else self.actors.of_task(owner)
        self._handle = actor, self._loop.threads.current

    def _end_handle(self, frame: FrameType, _: object) -> None:
        task, actor = self._task, self._actor()
        if task is None:
            self._end(actor, Ending.IDLE, [])
        elif not task.done():
            self._end(actor, Ending.WAITS, stack_of(task))
        elif stack := stack_of(task, []):  # Only the task of a `wait_for` has ended.
            self._end(actor, Ending.WAITS, stack, is_moved=False)
        elif task.cancelled():
            self._end(actor, Ending.CANCELLED, [])
        else:
            self._end_with(actor, _raised(task._exception), task._result)
        self._handle = self._task = None

    def _hand_back(self, frame: FrameType, _: object) -> None:
        """Record the activity of the thread that has just handed control back to the scheduler.

        The thread cannot do that itself if a trace function preempts it.
        """
        thread: ProgramThread = variables_of(frame)["thread"]
        actor, frames = self._actor_on(thread), thread.strand.frames()
        if thread.strand.is_done:
            error = None if thread.number else self.instance.main._exception
            self._end_with(actor, self._errors.pop(thread.number, None) or _raised(error))
        elif frames[0].f_code is not Loop.serve.__code__:
            is_blocked = thread.is_ready is not None and not thread.is_ready()
            holder = holder_for(thread, self.instance.sandbox.locks) if is_blocked else None
            ending = Ending.WAITS if is_blocked else Ending.PREEMPTED
            self._end(actor, ending, self._frames(frames[0], actor))
            self.slices[-1] = self.slices[-1]._replace(
                holder=self._actor_on(holder) if holder else None
            )

    def _report(self, frame: FrameType, _: object) -> None:
        self._errors[self._loop.threads.number] = _raised(variables_of(frame)["error"])

    def _end_with(self, actor: Actor, raised: _Raised | None, result: Any = None) -> None:
        if raised is not None:
            self._end(actor, Ending.RAISES, raised[1], raised[0])
        else:
            self._end(actor, Ending.RETURNS, [], "" if result is None else text_of(result))

    def _send(self, frame: FrameType, _: object) -> None:
        packet = variables_of(frame)["packet"]
        machine = self.instance.config.servers.get(packet.end.server)
        is_request = machine is not None and packet.kind == packets.DATA
        commands = commands_in(packet, machine) if is_request else ()
        site = self._site(frame)
        clock_us = None if site.is_connecting else self._readings.pop(self._actor(), None)
        self._effects.append(Sent(packet, site, commands, clock_us))

    def _expect(self, frame: FrameType, key: int) -> None:
        pending = variables_of(frame)["what"]
        if not pending.is_thread and pending.least:
            is_sleep = any(each.f_code in _SLEEPS for each in self._frames(frame))
            delay = seconds(pending.least)
            self._timers[key] = Cause(self._actor(), self._site(frame), delay, is_sleep)

    def _execute(self, frame: FrameType, _: object) -> None:
        held = variables_of(frame)
        values = f" {text_of(held['parameters'])}" if held["parameters"] else ""
        self._effects.append(Executed(" ".join(held["sql"].split()) + values))

    def _write(self, stream: str, text: str) -> None:
        last = self._effects[-1] if self._effects else None
        if type(last) is Written and last.stream == stream:
            text = self._effects.pop().text + text  # type: ignore[union-attr]
        self._effects.append(Written(stream, text))

    # -- slices ----------------------------------------------------------------------------------

    def _actor(self) -> Actor:
        return self._actor_on(self._loop.threads.current)

    def _actor_on(self, thread: ProgramThread | None) -> Actor:
        if self._handle is not None and self._handle[1] is thread:
            return self._handle[0]
        return self._outside if thread is None else self.actors.of_thread(thread)

    def _frames(self, frame: FrameType, actor: Actor | None = None) -> list[FrameType]:
        """Return the stack from `frame` outwards, for `actor` or the running task or thread."""
        found = []
        for each, _ in traceback.walk_stack(frame):
            if each.f_code in _BOTTOMS:
                break
            found.append(each)
        is_task = self._task is not None and (actor or self._actor()).role is Role.TASK
        return stack_of(self._task, found) if is_task else found

    def _site(self, frame: FrameType) -> Site:
        return site_of(self._frames(frame), self._ownership)

    def _end(
        self,
        actor: Actor,
        ending: Ending,
        frames: list[FrameType],
        outcome: str = "",
        is_moved: bool = True,
    ) -> None:
        site = site_of(frames, self._ownership) if is_moved else Site()
        may_change = self._has_run_code or actor.role is Role.THREAD or frames
        found = self._edits(frames) if may_change else []
        own = tuple(edit for entry, edit in found if entry.is_own)
        others = tuple((entry.path, edit) for entry, edit in found if not entry.is_own)
        made = Slice(actor, (*self._effects,), own, ending, site, outcome, None, others)
        made = made._replace(
            returned=self._returned,
            local_edits=tuple(edit for entry, edit in found if entry.is_local(edit)),
            loop_edits=tuple(edit for entry, edit in found if entry.is_of_loop(edit)),
        )
        self.slices.append(made)
        self._effects, self._has_run_code, self._entered, self._returned = [], False, {}, None
        self._calls.clear()

    # -- variables -------------------------------------------------------------------------------

    def _add_module(self, space: dict[str, Any]) -> None:
        """Track the variables in `space`, a user's module, and in the user's modules it imports."""
        if id(space) in self._modules:
            return
        imported = [vars(e) for e in space.values() if type(e) is ModuleType]
        own = [e for e in imported if self._ownership.of_module(e["__name__"]) is Owner.USER]
        new = {id(each): each for each in (space, *own) if id(each) not in self._modules}
        self._modules |= new
        if self._values is not None:
            self._values = self._reader.snapshot(map(_of_module, new.values())) | self._values

    def _edits(self, frames: list[FrameType]) -> list[tuple[Entry, Edit]]:
        if self._values is None:
            return []
        self._reader.has_threads |= bool(self._loop.threads.all)
        before, self._values = self._values, self._reader.snapshot(self._scopes(frames))
        return differences(before, self._values)

    def _scopes(self, current: list[FrameType]) -> Iterator[Scope]:
        yield from map(_of_module, self._modules.values())
        tasks = (each for each in self._loop.tasks if isinstance(each, asyncio.Task))
        frames = [frame for each in tasks for frame in chain_of(each.get_coro())]
        frames += [frame for each in self._loop.threads.all for frame in each.strand.frames()[::-1]]
        for frame in dict.fromkeys([*frames, *reversed(current)]):
            is_own = self._ownership.of_frame(frame) is Owner.USER
            if is_own and not frame.f_code.co_name.startswith("<"):
                held = variables_of(frame) if frame.f_back else locals_of(frame)
                given = {*arguments_of(frame), *frame.f_code.co_freevars}
                held = {name: each for name, each in held.items() if name.isidentifier()}
                held.pop("_", None)
                assigned = frozenset(held.keys() - given)
                yield Scope((id(frame), frame.f_code), held, "", assigned, frame.f_code)


def _raised(error: BaseException | None) -> _Raised | None:
    if error is None:
        return None
    return type(error).__name__, [each for each, _ in traceback.walk_tb(error.__traceback__)][::-1]


def _of_module(space: dict[str, Any]) -> Scope:
    return Scope(
        id(space), {name: e for name, e in space.items() if not name.startswith(("__", "@"))}
    )


_RESUME = opmap["RESUME"]
_AT_START = 0  # the argument of `RESUME` at the start of a function
_YIELDS = {opmap["YIELD_VALUE"], _RESUME}
_BOTTOMS = (_RUN_HANDLE, Instance.happen.__code__, ThreadScheduler._thread_main.__code__)
_HOOKS: dict[tuple[int, str], Callable[[Observer, FrameType, Any], None]] = {
    (id(_RUN_HANDLE), "call"): Observer._begin_handle,
    (id(_RUN_HANDLE), "return"): Observer._end_handle,
    (id(ThreadScheduler._hand_over.__code__), "return"): Observer._hand_back,
    (id(ThreadScheduler._report.__code__), "call"): Observer._report,
    (id(Network.send.__code__), "call"): Observer._send,
    (id(Loop.expect.__code__), "return"): Observer._expect,
    (id(Clock.read_us.__code__), "return"): Observer._read_clock,
    (id(VirtualSystem.emulate.__code__), "return"): Observer._emulate,
    (id(Session._run_recorded.__code__), "call"): Observer._execute,
}
