"""`Recorder`: records the operations of a client whose handlers wait in the history.

An operation is a *bracket* from `host.invoke` to `host.complete`, or else a call of a declared
client. Each open operation has a lane of its own, because tasks may overlap.

- A bracket belongs to the task that opened it. The parts of its `gather` and the methods that it
  starts are inside it. If a plain handler opened it, or its task has ended, it belongs to the node.
  It is given up once its task can no longer reach a `host.complete`, as after a timeout.
- A call ends with its answer. A declared exception is the answer `Rejected`, as for a script. After
  a timeout, a lost connection or a cancellation its outcome is unknown. Copies that `resend=` sends
  are the same operation.
- A client pauses before an operation's first request, because a client that always calls
  at once would hide the runs in which another operation ends first. `host.invoke` cannot wait, so
  its record is held back until the request leaves, unless something could notice that.
"""

from __future__ import annotations

from itertools import count
from typing import Any, NamedTuple

from happysim.model.answers import AnswerOutcome, outcome_of, response_for
from happysim.model.client_role import CallAll, has_lanes, is_waiting_client, lane_name
from happysim.model.host_uses import may_complete
from happysim.model.node import own_fields
from happysim.model.send_log import UNASKED, Place, Sent, cause_in
from happysim.model.timer import BEGIN
from happysim.model.waiting.brackets import completes_in_place, leads_to_complete
from happysim.model.waiting.gathering import Gatherer
from happysim.model.waiting.host import Misuse
from happysim.model.waiting.tasks import Beginning, Calling, Origin, Task
from happysim.model.waiting.waits import Wait


class _Held(NamedTuple):
    """The `operation` of a `host.invoke` that is not recorded yet, and the `sends` before it."""

    operation: Any
    sends: int


def early_start_text(kind: type) -> str:
    """Return the assumption that a client of the class `kind` has begun an operation at once."""
    return (
        f"{kind.__name__} does not pause before each host.invoke, because it does more than call; "
        "to let it, begin each operation in an @action"
    )


class Recorder(Gatherer):
    """The part of `Scheduler` for the history."""

    __slots__ = ("_held", "is_unprompted", "pauses")

    def __init__(self, node: Any, host: Any) -> None:
        super().__init__(node, host)
        self._held: _Held | None = None
        # Whether this step may come at any moment: it begins an action, or an untimed timer.
        self.is_unprompted = False
        # Whether the node pauses before its operations.
        self.pauses = is_waiting_client(node)
        if self.pauses and host._site.has_old_steps:
            self.pauses = bool(node.happysim_client)

    # -- brackets --------------------------------------------------------------------------------

    @property
    def has_brackets(self) -> bool:
        """Whether the node's class was known to be a client, and so has `own_lane`."""
        return has_lanes(self._node)

    def invoke(self, operation: Any) -> None:
        """Open a bracket for `operation`. An earlier one of the same owner is given up."""
        self.record_held()
        node = self._node
        if self._lane > 0 or node.own_lane:
            self._record("abandon", self._close("invoke"))
        if self.origin is None:
            node.own_lane = self._free_lane()
            self._record_late(node.own_lane, operation)
            return
        self._lane = self._free_lane()
        if self._may_pause():
            self._held = _Held(operation, self._host._sends_so_far())
        else:
            self._record("invoke", self._lane, operation)

    def end_bracket(self, what: str, result: Any) -> None:
        """Record "complete" with its `result`, or "abandon", for the bracket that is meant."""
        self.record_held()
        self._record(what, self._close(what), result)

    def _close(self, method: str) -> int:
        """Take the bracket that the host's `method` means from its owner, and return its lane."""
        node = self._node
        if self._lane > 0:
            lane = self._lane
            self._lane = 0
            return lane
        owners = {task.lane: at for at, task in enumerate(self._tasks) if task and task.lane > 0}
        if -self._lane in owners and method != "invoke":
            owners = {-self._lane: owners[-self._lane]}
        elif node.own_lane:
            lane = node.own_lane
            node.own_lane = 0
            return int(lane)
        if len(owners) > 1:
            raise Misuse(
                f"{self._host._use(method)}: other handlers have {len(owners)} operations open; "
                f"call host.{method} in the handler that has called host.invoke"
            )
        for lane, index in owners.items():
            self._record_paused(index)
            self._tasks[index] = self._tasks[index]._replace(lane=0)
            return int(lane)
        return self._free_lane()  # The history rejects a `complete` there.

    def _enter(self, task: Task) -> None:
        """Prepare for `task` to go on."""
        self._lane = task.lane
        if self.pauses and task.frames[0].label >= 0:
            self.before_other_code()

    def _leave(self, has_ended: bool) -> int:
        """Return the `Task.lane` of the running task, which now waits or `has_ended`."""
        if self._lane > 0:
            self.record_held()
            if has_ended:
                self._leave_bracket()
        lane = self._lane
        self._lane = 0
        return lane

    def _drop_dead_bracket(self) -> None:
        """Give up the running task's bracket if its code has gone past the `host.complete`."""
        if not completes_in_place(self._node.__class__):
            return
        functions = self._routines.functions
        for frame in self._frames:
            if may_complete(functions[frame.routine], self._line_of(frame).line):
                return
        self.end_bracket("abandon", None)

    def _leave_bracket(self) -> None:
        """Deal with the bracket of the running task, which has ended without closing it."""
        node = self._node
        if completes_in_place(node.__class__):
            self._record("abandon", self._lane)
            return
        if node.own_lane:
            self._record("abandon", node.own_lane)
        node.own_lane = self._lane

    # -- calls -----------------------------------------------------------------------------------

    def _is_operation(self) -> bool:
        """Return whether a call of the running task is an operation by itself."""
        return bool(self._node.happysim_client) and not (self._lane or self._node.own_lane)

    def _record_call(self, request: Any, is_of_all: bool) -> int:
        """Record the call of `request` if it is an operation. Return its lane, or 0."""
        if not self._is_operation():
            return 0
        lane = self._free_lane()
        self._record("invoke", lane, CallAll(type(request).__name__) if is_of_all else request)
        return lane

    def _record_answer(self, wait: Calling, result: Any, error: BaseException | None) -> None:
        """Record that the call of `wait` has ended with the `result` or the `error`."""
        if error is None:
            self._record("complete", wait.lane, result if wait.quorum is None else None)
        elif outcome_of(error) is AnswerOutcome.UNKNOWN:
            self._record("abandon", wait.lane)
        else:
            self._record("complete", wait.lane, response_for(error))

    def _cancel(self, index: int) -> None:
        wait = self._tasks[index].wait
        if type(wait) is Beginning:
            self._record_paused(index)
            self._host.cancel_timer(BEGIN, wait.timer)
        elif type(wait) is Calling and wait.lane:
            self._record("abandon", wait.lane)
        super()._cancel(index)

    # -- the log of sends ------------------------------------------------------------------------

    def cause(self) -> str:
        """Return the `Sent.cause` of what the running code sends."""
        if self._host._sender is not None:
            return str(self._host._sender)
        if self.origin is None:
            return UNASKED
        root = self._running
        for index in self._callers_of(root):
            root = self._tasks[index]
        return cause_in(self._routines.names[root.frames[0].routine])

    def place(self) -> Place:
        """Return whether the running code is in a bracket that its owner has not left."""
        if not self.has_brackets:
            return Place.NONE
        if self._lane > 0 or any(task and task.lane == -self._lane > 0 for task in self._tasks):
            return Place.BRACKET
        if not self._node.own_lane:
            return Place.NONE
        # Any handler may belong to a bracket of the node, unless its calls cannot complete it.
        if self.origin is None or not self._node.happysim_client:
            return Place.BRACKET
        routine = self._routines.functions[self._frames[0].routine]
        return Place.BRACKET if leads_to_complete(routine, self._node.__class__) else Place.NONE

    def _log_calls(self, requests: list[tuple[str, Any]], has_timeout: bool) -> None:
        cause = self.cause()
        place = Place.OPERATION if self._is_operation() else self.place()
        log = self._host._site.send_log
        for to, request in requests:
            log.sent.add(Sent(cause, to, type(request), place, True, has_timeout))

    def _log_start(self, routine: int) -> None:
        started = cause_in(self._routines.names[routine])
        self._host._site.send_log.started.add((self.cause(), started))

    # -- the pause before an operation -----------------------------------------------------------

    def _may_pause(self) -> bool:
        """Return whether the running task is of a client, and not an action's start."""
        task = self._running
        is_action = type(task.origin) is Origin and task.origin.action is not None
        return self.pauses and not (is_action and task.frames[0].label == 0)

    def _pause_before(self, awaited: Wait) -> Beginning | None:
        """Return the pause of the running task, if `awaited` would begin an operation."""
        held = self._held
        if awaited.method not in ("call", "call_all", "gather") or not self._is_valid(awaited):
            return None
        if held is None:
            if awaited.method == "gather" or not (self._is_operation() and self._may_pause()):
                return None
            return Beginning(self._set_own_timer(BEGIN, 0), ())
        if held.sends != self._host._sends_so_far():
            return None
        self._held = None
        return Beginning(self._set_own_timer(BEGIN, 0), (held.operation,))

    def _is_valid(self, awaited: Wait) -> bool:
        """Return whether each callee of `awaited` takes its request. If not, it fails at once."""
        if awaited.method == "gather":
            return True
        requests = [awaited.arguments[:2]] if awaited.method == "call" else awaited.arguments[0]
        receivers = self._host._site.receivers
        return all(
            type(request) in getattr(receivers.get(to), "messages", ()) for to, request in requests
        )

    def record_held(self) -> None:
        """Record the `host.invoke` of the running task, which cannot pause any more."""
        if self._held is not None:
            operation = self._held.operation
            self._held = None
            self._record_late(self._lane, operation)

    def before_other_code(self) -> None:
        """Record the `host.invoke` of each task that pauses, if the code that runs now may tell.

        That task may have read or written a field since.
        """
        if not own_fields(self._node):
            return
        for index, wait in self._waiting_for(Beginning):
            if wait.held:
                self._record_paused(index)
                self._note_early_start()

    def _record_paused(self, index: int) -> None:
        """Record the `host.invoke` that the task `index` holds back, if any."""
        task = self._tasks[index]
        if type(task.wait) is Beginning and task.wait.held:
            self._record("invoke", task.lane, *task.wait.held)
            self._set_wait(index, task.wait._replace(held=()))

    def _record_late(self, lane: int, operation: Any) -> None:
        """Record a `host.invoke` before which no pause is possible."""
        self._record("invoke", lane, operation)
        if self.pauses and not self.is_unprompted:
            self._note_early_start()

    def _note_early_start(self) -> None:
        self._host._site.assumed.add(early_start_text(type(self._node)))

    # -- lanes -----------------------------------------------------------------------------------

    def _free_lane(self) -> int:
        used = {self._lane, self._node.own_lane}
        for task in filter(None, self._tasks):
            used.add(task.lane)
            if type(task.wait) is Calling:
                used.add(task.wait.lane)
        site = self._host._site
        free = (lane for lane in count(1) if lane not in used)
        # A process may have a name such as `rack/2`.
        return next(n for n in free if n == 1 or lane_name(site.name, n) not in site.receivers)

    def _record(self, what: str, lane: int, value: Any = None) -> None:
        host = self._host
        name = lane_name(host._site.name, lane)
        if what == "invoke" and lane > 1:
            # A crash gives up only the operation in the first lane.
            host._record_own("abandon", name, None)
        host._record_own(what, name, value)
