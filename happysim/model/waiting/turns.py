"""`Turns`: decides which tasks go on in this step, and gives each of the others a step of its own.

A step runs the code of one handler, so that properties see the state after it, and a crash can fall
there. Another task that can go on gets a timer `WAKE` without a delay. That is an ordinary timer,
so a search tries each order of them, and other handlers of the node may come first, as in asyncio.

- A task in `until` has that timer while its condition is true, and the first in the queue of a lock
  while the lock is free. Each step of the node sets or cancels these timers.
- The other ready tasks keep those orders that asyncio guarantees. A task that was started or
  cancelled goes before those that become ready later. But a cancelled one may overtake any, because
  its wait may have just ended.

A task goes on within the current step only if nothing could see the state before that: the step has
run no code yet, as when an answer arrives, or the task does nothing but begin to wait. It must also
do so if its condition has changed a field in becoming true, and that is a doubt.
"""

from __future__ import annotations

from collections import Counter
from traceback import walk_tb
from typing import TYPE_CHECKING, Any

from happysim.model.note import doubt, unexplored
from happysim.model.timer import WAKE
from happysim.model.waiting.calling import Caller
from happysim.model.waiting.consuming import fields_of, may_change
from happysim.model.waiting.task_list import Woken
from happysim.model.waiting.tasks import Frame, Locking, Planned, Ready, Task, Until
from happysim.model.waiting.tracebacks import with_traceback
from happysim.model.waiting.waits import Wait

if TYPE_CHECKING:
    from happysim.model.host import Host

_POLLED = (Until, Locking)
# For each task whose timer `WAKE` changes: the data that it had and that it gets, or None.
Wakes = list[tuple[str | None, str | None]]


class Turns(Caller):
    """The part of `Scheduler` for the tasks that can go on."""

    __slots__ = ()

    def __init__(self, node: Any, host: Host) -> None:
        super().__init__(node, host)
        stored = [(wait.turn, index) for index, wait in self._waiting_for(Ready)]
        for _, index in sorted(stored):
            self._load_ready(index)

    # -- which task goes on ----------------------------------------------------------------------

    def _next_in_this_step(self) -> int | None:
        """Return the index of a ready task that needs no step of its own, if there is one."""
        ready = self._ready
        if self._host._site.has_old_wakes:
            return self._next_of_all()
        if not ready:
            return None
        for index in ready:
            if self._is_unobservable(index):
                return index
        new = [index for index, woken in ready.items() if woken.is_new]
        if len(new) == 1 and not self.has_run_code:
            has_begun = self._tasks[new[0]].frames[0].label > 0
            return new[0] if has_begun else None
        return None

    def _is_unobservable(self, index: int) -> bool:
        """Return whether the ready task `index` runs no code, or only code that goes to sleep."""
        routine, label, _ = self._tasks[index].frames[0]
        woken = self._ready[index]
        is_next = self._has_turn(index)
        if label == 0 and woken.error is None:
            return is_next and self._routines[routine].begins_with_sleep
        if type(woken.result) is Wait:
            # The requests of a `gather` leave in its caller's step, unless a method or a condition
            # comes first.
            return is_next and woken.is_new and woken.result.method != "until"
        return bool(label <= 0)

    def _has_turn(self, index: int) -> bool:
        """Return whether no task was started or cancelled before the task `index` became ready."""
        for other in self._ready:
            if other == index:
                break
            if self._holds_up_others(other):
                return False
        return True

    def _holds_up_others(self, index: int) -> bool:
        """Return whether the ready task `index` was started or cancelled."""
        woken = self._ready[index]
        begins = self._tasks[index].frames[0].label == 0 or type(woken.result) is Wait
        return begins or woken.is_cancelled

    def _next_of_all(self) -> int | None:
        """Return the next task of any that can go on, for a trace that has them in one step."""
        if not self._ready:
            for index in self._in_stored_order():
                if type(self._tasks[index].wait) in _POLLED and self._wake_polled(index):
                    break
        return next(iter(self._ready), None)

    def _take_turn(self, wake: str) -> int | None:
        """Wake the task whose timer `WAKE` has fired with the data `wake`. Return its index."""
        for index, woken in self._ready.items():
            if woken.wake == wake:
                self._ready[index] = woken._replace(wake=None)
                return index
        for index, task in enumerate(self._tasks):
            if type(task.wait) in _POLLED and task.wait.wake == wake:
                self._set_wait(index, task.wait._replace(wake=None))
                return index if self._wake_polled(index) else None
        raise AssertionError("a task cancels its timers when it goes on")

    def _wake_polled(self, index: int) -> bool:
        """Wake the task `index`, if its condition is true or its lock is free. Return whether."""
        task = self._tasks[index]
        can_go_on, error = self._poll(index)
        if can_go_on:
            if type(task.wait) is Locking:
                self._tasks[index] = task._replace(locks=(*task.locks, task.wait.name))
            self._wake(index, error=error)
        return can_go_on

    def _poll(self, index: int) -> tuple[bool, BaseException | None]:
        """Return whether task `index` can pass its `until` or its lock, and with which error."""
        wait = self._tasks[index].wait
        if type(wait) is Until:
            return self._evaluate(index)
        return wait.place == 0 and not self._is_held(wait.name), None

    # -- between steps ---------------------------------------------------------------------------

    def _in_stored_order(self) -> list[int]:
        """Return the indexes of the tasks, by their methods' definition and then by their arrival.

        Otherwise each order in which different methods began would be another state.
        """
        tasks = self._tasks
        indexes = [index for index, task in enumerate(tasks) if task is not None]
        if len(indexes) > 1:
            indexes.sort(key=lambda index: tasks[index].frames[0].routine)
        return indexes

    def _tasks_to_store(self) -> tuple[tuple[Task, ...], Wakes] | int:
        """Return the tasks as the node keeps them, and the changes to their timers `WAKE`.

        Or else return the index of a task that its condition has woken, and that must run now.
        """
        indexes = self._in_stored_order()
        tasks = [self._tasks[index] for index in indexes]
        if not self._ready and not any(type(task.wait) in _POLLED for task in tasks):
            return tuple(tasks), []
        turns = list(self._ready)
        runs: Counter[str] = Counter()
        wakes: Wakes = []
        for position, (index, task) in enumerate(zip(indexes, tasks, strict=True)):
            method = self._routines.names[task.frames[0].routine]
            runs[method] += 1
            if task.wait is None:
                stored = self._stored_ready(index, turns.index(index))
                can_go_on = self._ready[index].is_cancelled or self._has_turn(index)
            elif type(task.wait) in _POLLED:
                stored = task
                before = fields_of(self._node) if self._may_consume(task) else None
                can_go_on, error = self._poll(index)
                if can_go_on and before is not None and before != fields_of(self._node):
                    self._wake_consumer(index, method, error)
                    return index
            else:
                continue
            wait: Any = stored.wait
            wake = _run_name(method, runs[method]) if can_go_on else None
            if wake != wait.wake:
                wakes.append((wait.wake, wake))
                stored = stored._replace(wait=wait._replace(wake=wake))
            tasks[position] = stored
        return tuple(tasks), wakes

    def _may_consume(self, task: Task) -> bool:
        """Return whether `task` waits for a condition that may change a field."""
        if type(task.wait) is not Until:
            return False
        return may_change(self._function_of(task.frames[-1]), self._node.__class__)

    def _wake_consumer(self, index: int, method: str, error: BaseException | None) -> None:
        answer = "change the field after the await"
        self._doubt_same_step(method, "its condition changes a field", answer)
        self._wake(index, error=error)

    def _doubt_same_step(self, method: str, cause: str, answer: str) -> None:
        """Note that `method` goes on within this step, which hides the state before that."""
        place = f"{type(self._node).__name__}.{method}"
        note = unexplored(
            f"nothing happens between {place} and the handler that starts or wakes it, because "
            f"{cause}"
        )
        self._host._site.assumed.add(doubt(note, answer, waiver=f"same-step:{place}"))

    def _set_wake_timers(self, wakes: Wakes) -> None:
        # One task may get the data that another had.
        for old, _ in wakes:
            if old is not None:
                self._host.cancel_timer(WAKE, old)
        for wake in self._host._in_any_order([new for _, new in wakes if new is not None]):
            self._host.set_timer(WAKE, wake, seconds=0)

    def _stored_ready(self, index: int, turn: int) -> Task:
        """Return the ready task `index` with its outcome in a frame, where aliases are kept."""
        task: Task = self._tasks[index]
        result, error, is_cancelled, _, wake = self._ready[index]
        routine, label, _ = task.frames[-1]
        self._must_pack = True
        if result is None and error is None:
            return task._replace(wait=Ready(turn, False, False, (), wake))
        if type(result) is Wait:
            result = self._planned(result, routine)
        frames = (*task.frames, Frame(routine, -abs(label), (result, error)))
        traceback = () if error is None else self._places_of(error, routine)
        return task._replace(frames=frames, wait=Ready(turn, is_cancelled, True, traceback, wake))

    def _load_ready(self, index: int) -> None:
        """Undo `_stored_ready` for the task `index`."""
        task = self._tasks[index]
        frames = task.frames
        result = error = None
        if task.wait.has_outcome:
            routine, label, (result, error) = frames[-1]
            frames = frames[:-1]
            if type(result) is Planned:
                result = self._wait_of(result, routine, label)
            if error is not None:
                error = with_traceback(
                    error, task.wait.traceback, self._routines.functions[routine]
                )
        self._tasks[index] = task._replace(frames=frames, wait=None)
        self._ready[index] = Woken(result, error, task.wait.is_cancelled, False, task.wait.wake)

    def _places_of(self, error: BaseException, routine: int) -> tuple[tuple[str, int], ...]:
        """Return the `Ready.traceback` of `error`: its places in the file of method `routine`."""
        file = self._routines[routine].resume.__code__.co_filename
        # Code that the compiler adds has no line.
        places = [(frame.f_code, line) for frame, line in walk_tb(error.__traceback__) if line]
        return tuple([(code.co_name, line) for code, line in places if code.co_filename == file])

    def _planned(self, wait: Wait, routine: int) -> Planned:
        """Return `wait`, a part of a `gather` in the method `routine`, as plain data."""
        arguments = wait.arguments
        if wait.method == "gather":
            parts, return_exceptions = arguments
            parts = [self._planned(p, routine) if type(p) is Wait else p for p in parts]
            arguments = parts, return_exceptions
        return Planned(wait.method, arguments, self._saved_function(wait, routine))

    def _wait_of(self, planned: Planned, routine: int, label: int) -> Wait:
        """Undo `_planned`. The `gather` is at the negated `label`."""
        frame = Frame(routine, label, planned.function)
        wait = Wait()
        wait.method = planned.method
        wait.arguments = planned.arguments
        wait.code, wait.line = self._line_of(frame)
        wait.function = None
        if planned.function:
            wait.function = self._function_of(frame)
        if planned.method == "gather":
            parts, return_exceptions = planned.arguments
            parts = [self._wait_of(p, routine, label) if type(p) is Planned else p for p in parts]
            wait.arguments = parts, return_exceptions
        return wait


def _run_name(method: str, number: int) -> str:
    return method if number == 1 else f"{method} {number}"
