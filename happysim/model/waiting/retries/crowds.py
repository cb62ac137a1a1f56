"""`CrowdScheduler`: identical runs leave their node, and become a message from it to itself.

Each retry starts another run of a callee that waits. Once a node has had two identical runs, their
place has a *crowd*. A run that gets there becomes a message, which a search may let repeat. This is
counter abstraction, with the network as the counter. The message has the number of restarts, so a
crash ends the crowd.

Delivering it takes one *member* out of the crowd for one step: that of a timer, or its turn. An
answer is a second message, so the search first notes the member in `Ghost.loaded`, which no
property sees. So each real step of a member is one step here, and has the same effect.

The runs that stay cannot see the members. So wherever a member could be ahead of them, they may
wait or go on in any order: in the queue of a lock, and among the tasks that are ready.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from happysim.content.freeze import freeze
from happysim.model.waiting.calls import Answer
from happysim.model.waiting.consuming import fields_of
from happysim.model.waiting.retries.named_calls import Cause, Event, NamingScheduler, timed_causes
from happysim.model.waiting.retries.runs import Run, alone, must_stay, place_of, renumbered, runs_in
from happysim.model.waiting.tasks import Gathering, Locking, Part, Ready, Task, Until
from happysim.model.waiting.waits import Wait

if TYPE_CHECKING:
    from happysim.model.host import Host

CANCELS_CROWD = "host.cancel stops a method of which any number of runs may wait"
CHANGES_FIELD = "any number of runs may wait beside a condition that changes a field"
_UNSTORABLE = "any number of runs may be ready, beside a value that is not plain data"


def member_in(message: Answer) -> tuple[int, int] | None:
    """Return the number of the run and the restarts, if `message` is a member of a crowd."""
    return (-message.number, message.value) if message.number < 0 else None


def _as_message(run: int, restarts: int) -> Answer:
    """Return the message for a member. It is an `Answer`, for which the node has a handler."""
    return Answer(-run, "crowd", restarts, None)


class CrowdScheduler(NamingScheduler):
    """Takes the steps of a node whose class has crowds."""

    __slots__ = ("_crowds", "_is_behind_member")

    def __init__(self, node: Any, host: Host) -> None:
        super().__init__(node, host)
        self._crowds = self._lowering.crowds[node.__class__]
        # Whether a member is ready before the tasks of this step. None until that matters.
        self._is_behind_member: bool | None = None

    # -- members ---------------------------------------------------------------------------------

    def receive(self, sender: str, answer: Answer) -> None:
        if (member := member_in(answer)) is not None:
            if self._lowering.is_alive(member, self._node.__class__, self._ghost):
                run, _ = member
                self._step_member(self._add_member(run))
        elif self._ghost.loaded:
            self._pass_answer(self._add_member(self._ghost.loaded), sender, answer)
        else:
            super().receive(sender, answer)

    def _add_member(self, number: int) -> range:
        """Add the tasks of the run with this `number`, and return their indexes."""
        gathers = [wait.number for _, wait in self._waiting_for(Gathering)]
        run = renumbered(self._lowering.run(number), max(gathers, default=0) + 1)
        indexes = range(len(self._tasks), len(self._tasks) + len(run))
        self._tasks += run
        for index in indexes:
            if type(self._tasks[index].wait) is Ready:
                self._load_ready(index)
        return indexes

    def _step_member(self, indexes: range) -> None:
        """Take any step that needs no answer, of the member whose tasks have these `indexes`."""
        events = []
        for index in indexes:
            events += [Event(index, cause) for cause in timed_causes(self._tasks[index].wait)]
            if self._can_go_on(index):
                events.append(Event(index, Cause.TURN))
        if events:
            self._take_any(events)
        else:
            del self._tasks[indexes.start :]

    def _can_go_on(self, index: int) -> bool:
        task = self._tasks[index]
        if type(task.wait) not in (Until, Locking):
            return index in self._ready
        # The real node evaluates the condition after each of its steps.
        before = fields_of(self._node)
        can_go_on, _ = self._poll(index)
        if self._may_consume(task) or before != fields_of(self._node):
            self._lowering.obstacle = CHANGES_FIELD
        return can_go_on

    def _to_keep(self, tasks: list[Task]) -> list[Task]:
        if tasks and tasks[0].is_packed:  # Its placeholders depend on the order of the tasks.
            return tasks
        staying: list[tuple[int, Run]] = []
        for run in runs_in(tasks):
            number = self._lowering.number_of(alone(run), self._node.__class__)
            if must_stay(run) or place_of(run, self._node.__class__) not in self._crowds.places:
                staying.append((number, run))
            else:
                self._join_crowd(number)
        # The order of arrival is in `Ready.turn` and `Locking.place`, as far as it counts.
        staying.sort(key=lambda pair: pair[0])
        kept: list[Task] = []
        for _, run in staying:
            kept += renumbered(run, sum(type(task.wait) is Gathering for task in kept))
        if self._crowds.has_ready:
            return [_without_turn(task) for task in kept]
        return kept

    def _join_crowd(self, number: int) -> None:
        message = _as_message(number, self._ghost.restarts)
        self._host._sends.append((self._node.name, freeze(message), None))

    def _context(self) -> list[Any]:
        if self._locks or self._first_routine() not in self._crowds.routines:
            return super()._context()
        # With the fields, there would be another member for each state of the node.
        return [self._frames, self.origin]

    def _first_routine(self) -> int:
        """Return the method with which the run of the running task has begun."""
        if type(self._running.origin) is not Part:
            return self._frames[0].routine
        *_, root = self._callers_of(self._running)
        return int(self._tasks[root].frames[0].routine)

    def cancel(self, method: Any) -> None:
        if not self._crowds.routines.isdisjoint(
            self._routines.indexes_of(method, self._node.__class__)
        ):
            self._lowering.obstacle = CANCELS_CROWD
        super().cancel(method)

    # -- the order among members and other runs --------------------------------------------------

    def _acquire(self, name: Any) -> Locking | None:
        if not self._crowds.has_queued:
            return super()._acquire(name)
        # A member may be in the queue, although the lock is free.
        if super()._acquire(name) is None:
            if self._host.choose([True, False]):
                return None
            self.release(name)
        return Locking(name, 0)

    def _has_turn(self, index: int) -> bool:
        return self._crowds.has_ready or super()._has_turn(index)

    def _is_unobservable(self, index: int) -> bool:
        if not super()._is_unobservable(index):
            return False
        if not (self._crowds.has_ready and self._is_starting(index)):
            return True
        # It can still begin in a step of its own, which changes no field.
        if not self._ready[index].is_new or self._is_behind_new_task(index):
            return False
        if self._is_behind_member is None:
            self._is_behind_member = self._host.choose([False, True])
        return not self._is_behind_member

    def _is_starting(self, index: int) -> bool:
        woken = self._ready[index]
        is_method = self._tasks[index].frames[0].label == 0 and woken.error is None
        return is_method or type(woken.result) is Wait

    def _is_behind_new_task(self, index: int) -> bool:
        """Return whether this step has started or cancelled a task before the ready `index`."""
        for other, woken in self._ready.items():
            if other == index:
                break
            if woken.is_new and self._holds_up_others(other):
                return True
        return False

    def _wake_consumer(self, index: int, method: str, error: BaseException | None) -> None:
        # The real node wakes the run that has waited longest, and `_to_keep` forgets which that is.
        self._lowering.obstacle = CHANGES_FIELD
        super()._wake_consumer(index, method, error)

    def _run_unstorable(self) -> None:
        if self._crowds.has_ready:  # The real node would run its members first.
            self._lowering.obstacle = _UNSTORABLE
        super()._run_unstorable()


def _without_turn(task: Task) -> Task:
    if type(task.wait) is not Ready:
        return task
    return task._replace(wait=task.wait._replace(turn=0))
