"""Says which handlers of a node wait, where, for what, and with which locals.

Diagrams, hints and `no_deadlock` use only this module, and know nothing of how tasks are stored.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any, NamedTuple

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, thaw
from happysim.model.waiting.calls import NodeCall
from happysim.model.waiting.tasks import (
    Beginning,
    Calling,
    Frame,
    Gathering,
    Locking,
    Origin,
    Part,
    Ready,
    Sleeping,
    Task,
    Until,
)


class WaitsFor(enum.StrEnum):
    """The host's method that a handler awaits, or else its `TURN` to begin or to go on.

    A client also waits to `BEGIN` an operation.
    """

    BEGIN = "begin"
    CALL = "call"
    CALL_ALL = "call_all"
    GATHER = "gather"
    LOCK = "lock"
    SLEEP = "sleep"
    TURN = "turn"
    UNTIL = "until"


_AWAITED = {
    WaitsFor.BEGIN: "the moment of its next call",
    WaitsFor.GATHER: "the parts of its gather",
    WaitsFor.SLEEP: "the end of its sleep",
    WaitsFor.TURN: "its turn",
    WaitsFor.UNTIL: "its condition",
}


class Place(NamedTuple):
    """A `method` that is paused at that `line` of `file`, with the `locals` that it still needs.

    A value that has no variable, such as the items of a loop, is listed under the user's code for
    it. `unnamed` are the remaining live values, such as the position in that loop.
    """

    method: str
    file: str
    line: int
    locals: dict[str, Any]
    unnamed: tuple[Any, ...]


class Call(NamedTuple):
    """The call `number` of a `request`, which is the name of a remote method or a message class.

    It has `answers` by name, and is `missing` those of other callees. `needed` is how many are
    enough, or None if a function says that. It `resends` if it was given `resend=`, and
    `has_timeout` if it was given `timeout=`.
    """

    number: int
    request: str
    missing: tuple[str, ...]
    answers: dict[str, Any]
    needed: int | None
    resends: bool
    has_timeout: bool


class Waiter(NamedTuple):
    """One run of a method that waits. Each unfinished part of a `gather` is a waiter too.

    Attributes:
        places: The method, and those that it awaits, innermost last. A part that is only a call or
            a wait has the place of its `gather`, without locals.
        waits_for: What the innermost method awaits.
        call: The details of `call` or `call_all`.
        lock: The name of the lock that it waits for.
        timer: The data of the timer of its `sleep`, or of the timeout of its `until`.
        holds: The names of the locks that it holds.
        sender: The sender of the message or the request that it handles.
        serves: The name of the remote method whose request it has yet to answer.
        caller: For a part of a `gather`, the index of the waiter that waits for it.
        wake: If it can go on, the data of its timer `WAKE`.
        has_begun: False if none of its code has run yet.
        is_cancelled: Whether it goes on with a `CancelledError`.
        owes: The call of a node that it can answer, by `return` or by `Host.respond`.
        returns_exceptions: Whether it waits in a `gather` with `return_exceptions=True`.
    """

    places: tuple[Place, ...]
    waits_for: WaitsFor
    call: Call | None
    lock: Any
    timer: str | None
    holds: tuple[Any, ...]
    sender: str | None
    serves: str | None
    caller: int | None
    wake: str | None
    has_begun: bool
    is_cancelled: bool
    owes: NodeCall | None
    returns_exceptions: bool

    @property
    def method(self) -> str:
        """The name of the handler, or of the method that was started or gathered."""
        return self.places[0].method

    @property
    def awaited(self) -> str:
        """What it waits for, in words and without a line: `store to answer get`."""
        if self.call is not None:
            return f"{', '.join(self.call.missing)} to answer {self.call.request}"
        if self.waits_for is WaitsFor.LOCK:
            return "its lock" if self.lock == "" else f"the lock {describe(freeze(self.lock))}"
        return _AWAITED[self.waits_for]

    @property
    def can_go_on(self) -> bool:
        """True if it was started, woken or cancelled, and only waits for its turn."""
        return self.wake is not None or self.waits_for is WaitsFor.TURN

    @property
    def place(self) -> Place:
        """The await at which it waits."""
        return self.places[-1]


def waiters_of(kind: Any, fields: Mapping[str, Frozen]) -> list[Waiter]:
    """Return the waiters of a node of the class `kind`, whose frozen `fields` are given by name.

    They are in order of their methods' definition, and then of arrival.
    """
    if kind.happysim_routines is None:
        return []
    # Only a model with handlers that wait may import the compiler.
    from happysim.model.waiting.compiler import aliases  # noqa: PLC0415

    node = SimpleNamespace(**{name: thaw(value) for name, value in fields.items()})
    tasks = aliases.load(node, kind)
    return [_waiter(task, tasks, kind.happysim_routines) for task in tasks]


def waiters_in(view: Any) -> list[Waiter]:
    """Return the waiters of the node that a property sees as `view`."""
    kind = view.__class__
    if kind.happysim_routines is None or not view.awaiting:
        return []
    # Other fields matter only if a local is an alias of one.
    names = kind.happysim_fields if view.awaiting[0].is_packed else ("awaiting",)
    return waiters_of(kind, {name: freeze(getattr(view, name)) for name in names})


def _waiter(task: Task, tasks: list[Task], routines: Any) -> Waiter:
    wait = task.wait
    # Of the frames that run no code, only the first of a part is a place.
    frames = [frame for frame in task.frames if frame.label > 0] or task.frames[:1]
    caller = _caller_of(task, tasks)
    root = task
    while (index := _caller_of(root, tasks)) is not None:
        root = tasks[index]
    origin = root.origin if isinstance(root.origin, Origin) else Origin()
    serves = origin.remote if caller is None and not origin.is_detached else None
    operation = origin.operation if serves or origin.remote is None else None
    return Waiter(
        places=tuple(_place(frame, routines) for frame in frames),
        waits_for=_waits_for(wait),
        call=_call(wait) if isinstance(wait, Calling) else None,
        lock=wait.name if isinstance(wait, Locking) else None,
        timer=wait.timer if isinstance(wait, Sleeping | Until | Beginning) else None,
        holds=task.locks,
        sender=origin.sender,
        serves=serves,
        caller=caller,
        wake=wait.wake if isinstance(wait, Ready | Until | Locking) else None,
        has_begun=task.frames[0].label != 0,
        is_cancelled=isinstance(wait, Ready | Gathering) and wait.is_cancelled,
        owes=operation if isinstance(operation, NodeCall) and operation.is_open else None,
        returns_exceptions=isinstance(wait, Gathering) and wait.return_exceptions,
    )


def _caller_of(task: Task, tasks: list[Task]) -> int | None:
    if isinstance(task.origin, Part):
        for index, other in enumerate(tasks):
            if isinstance(other.wait, Gathering) and other.wait.number == task.origin.number:
                return index
    return None


def _place(frame: Frame, routines: Any) -> Place:
    from happysim.model.waiting.compiler.intrinsics import UNBOUND  # noqa: PLC0415 - as above
    from happysim.model.waiting.compiler.loops import shown  # noqa: PLC0415 - as above

    routine = routines[frame.routine]
    pairs = zip(routines.local_names(frame), frame.saved, strict=True)
    bound = [(name, value) for name, value in pairs if value is not UNBOUND and frame.label >= 0]
    return Place(
        method=routines.names[frame.routine],
        file=routine.resume.__code__.co_filename,
        line=routine.points[abs(frame.label)].line,
        locals={name: shown(value) for name, value in bound if name},
        unnamed=tuple(value for name, value in bound if not name),
    )


def _waits_for(wait: object) -> WaitsFor:
    if isinstance(wait, Calling):
        return WaitsFor.CALL if wait.quorum is None else WaitsFor.CALL_ALL
    kinds: dict[type, WaitsFor] = {
        Beginning: WaitsFor.BEGIN,
        Gathering: WaitsFor.GATHER,
        Locking: WaitsFor.LOCK,
        Ready: WaitsFor.TURN,
        Sleeping: WaitsFor.SLEEP,
        Until: WaitsFor.UNTIL,
    }
    return kinds[type(wait)]


def _call(wait: Calling) -> Call:
    resends = wait.resend is not None
    if wait.quorum is None:
        return Call(wait.number, wait.request, (str(wait.to),), {}, 1, resends, wait.has_timeout)
    needed, missing, answers = wait.quorum
    callees = tuple(sorted(missing))
    by_name = dict(sorted(answers))
    return Call(wait.number, wait.request, callees, by_name, needed, resends, wait.has_timeout)
