"""The data types of a local step: the states of processes, events and outcomes.

All are frozen values, so they can be compared, numbered and cached.
"""

from __future__ import annotations

import inspect
import traceback
from pathlib import Path
from types import FrameType
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.errors import BadArgument, HappysimError, NoReceiver
from happysim.model.assertions.text import exception_text
from happysim.model.caught_errors import caught_errors
from happysim.model.disk import NO_LOSSES, BadRecord, DiskFault, Image, Losses, Sync
from happysim.model.faults import DISK_BUDGETS
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.program_node import is_program
from happysim.model.raised import Line, Place, Raised, RaisedByArgument, assertion_at, error_stack
from happysim.model.script import Operation, Response
from happysim.model.tcp.calls import ConnectionCall
from happysim.sandbox import error_marks
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.sandbox.ownership import Owner, Ownership, package_of
from happysim.sandbox.watchdog import end_if_out_of_memory
from happysim.step.usage.advice import advice_for
from happysim.step.usage.caught_calls import is_unfit_request
from happysim.step.usage.exceptions import raise_if_misuse

# A node is FAILING if its handler did not catch `DiskFull`. Its only next step is a crash.
NEW, UP, FAILING, DOWN = "new", "up", "failing", "down"

# The advice in errors about nondeterministic handlers.
ADVICE = (
    "a handler may depend only on its fields, its message and its host, not on other state, "
    "id() or the hash() of a string; use host.choose and timers"
)
# The disk faults that take effect at a restart.
AT_RESTART = tuple(name for name, base in DISK_BUDGETS.items() if base == "restarts")


class Event(NamedTuple):
    """A process's input: deliver, fire, act, start, crash, restart, reset, fill, free or invoke.

    "fill" and "free" are of its disk, and "invoke" is a script's request. `what` is a frozen
    message, a timer, an action or `BoundAction`, a disk fault, or the class to restart as.
    `readings` has the result of each clock read by the handler, in nanoseconds, and "full" for each
    sync of a full disk. `stamp` is as in an `Envelope`. `drawing` is as in a `Choice`.
    A replay may give its `choosing` too, so that a node can omit the outcomes of other picks.
    """

    kind: str
    what: Frozen = None
    source: str = ""
    operation: Operation | None = None
    readings: tuple[int | str, ...] = ()
    stamp: Any = None
    drawing: str = ""
    choosing: str = ""

    @property
    def text(self) -> str:
        """The text that follows the node's name in the choice for a crash or a restart."""
        return self.what.text if isinstance(self.what, DiskFault | Version) else ""


class NodeState(NamedTuple):
    """The frozen local state of a node.

    `unsynced` lists the older disk images that a crash may revert to, and `bad_records` the damaged
    records. `synced` lists the synced images, newest last, for faults that revert further.
    `backups` lists every image that the disk has had, if it can be restored.
    `version` is the number of the upgrade that the node runs, or 0 for its original class. `full`
    is set if its disk is full. `past` has the value of each history variable (`Past`), and appears
    in no text or digest. `network` belongs to the tables: it is a `CausalClock` on `causal()`, and
    the `Pairs` of the process on `tcp()`. `losses` has the ways to lose unsynced writes, if those
    may be reordered, and appears in no text either.
    """

    status: str
    fields: tuple[Frozen, ...]
    timers: tuple[str, ...] = ()
    unsynced: tuple[Image, ...] = ()
    bad_records: tuple[BadRecord, ...] = ()
    synced: tuple[Image, ...] = ()
    version: int = 0
    full: bool = False
    past: tuple[Frozen, ...] = ()
    backups: tuple[Image, ...] = ()
    network: Any = None
    losses: Losses = NO_LOSSES


class Version(NamedTuple):
    """The class that a node restarts as: its number among the upgrades of the node, from 1."""

    number: int
    name: str

    @property
    def text(self) -> str:
        """The text that follows the node's name in a choice."""
        return f"as {self.name}"


class ScriptState(NamedTuple):
    """The frozen state of a client script: its responses so far, and whether it awaits another."""

    answers: tuple[Frozen, ...] = ()
    waiting: bool = False
    network: Any = None


class Progress(NamedTuple):
    """A handler's starting state and its `host.sync()` calls, to derive crashes inside it.

    `call` has its event, its name and the indexes of its `choose` results, to run it again.
    """

    before: NodeState
    syncs: tuple[Sync, ...]
    call: tuple[Event, str, tuple[int, ...]]


class Outcome(NamedTuple):
    """The result of one local step. `sends` has (receiver, frozen message, operation), in order.

    `forged` has (claimed sender, receiver, frozen message). `delays` has the name and the range in
    seconds of each timer that was set. `progress` is set if the node may crash
    inside this handler (see `crash_points.py`), or has failed there on a full disk.
    """

    state: Any
    sends: tuple[tuple[str, Frozen, Operation | None], ...] = ()
    records: tuple[tuple[str, str, Frozen], ...] = ()
    choosing: str = ""
    raised: Raised | None = None
    delays: tuple[tuple[str, float, float], ...] = ()
    forged: tuple[tuple[str, str, Frozen], ...] = ()
    progress: Progress | None = None
    connection_calls: tuple[ConnectionCall, ...] = ()


# A run of an action that had nothing to choose from. It is not a step.
DISABLED = Outcome(None)

# The modules that call handlers. If the call itself fails, the innermost frame is in one of them.
_RUNNERS = {
    "happysim.model.waiting.nodes",
    "happysim.model.waiting.serving",
    "happysim.step.script_process",
    "happysim.sim.runtime.node",
    "happysim.sandbox.intercept",
    "happysim.sandbox.rejecting_sandbox",
}
# Once there are programs, calls such as `open` pass through this module.
_SHIM_MODULE = "happysim.programs.shims.install"
_OWNERSHIP = Ownership()


def raised_by(where: str, error: BaseException) -> Raised:
    """Return `described(...)` as a violation. Raises `InternalError` for a bug of happysim."""
    raise_if_internal(error)
    return described(where, error)


def raised_in_script(name: str, error: BaseException) -> Raised:
    """Like `raised_by`, for the script `name`. Raises `ProtocolError` for a misuse of the API."""
    raise_if_internal(error)
    raise_if_misuse(f"script {name}", error)
    return described(f"script {name}", error, advice=advice_for(error))


def raised_in_handler(where: str, error: BaseException, kind: type[Node], name: str) -> Raised:
    """Like `raised_in_script`, for the handler `name` of the class `kind`."""
    raise_if_internal(error)
    raise_if_misuse(where, error, kind, name)
    return described(where, error, getattr(kind, name), advice_for(error, kind, name))


def hidden_error(host: Host, where: str, kind: type[Node]) -> BaseException | None:
    """Return the first exception that the handler `where` has caught and may not, if there is one.

    This empties the log of its `host`. `kind` is its class.
    """
    log, host._errors = host._errors, ()
    if is_program(kind):  # Its event loop keeps track of what it catches.
        return None
    for error in caught_errors(log, host._site):
        if isinstance(error, HappysimError | AssertionError | NameError) or is_unfit_request(error):
            return error
        raise_if_misuse(where, error, kind)
    return None


def described(where: str, error: BaseException, handler: Any = None, advice: str = "") -> Raised:
    """Describe the `error` that user code raised in the handler or script `where`, with its line.

    If the call itself failed, because of wrong arguments, the line is the definition of `handler`.
    """
    end_if_out_of_memory(error)
    frame, line = _raising_frame(error)
    file, name = frame.f_code.co_filename, frame.f_code.co_name
    if frame.f_globals.get("__package__") == "happysim.model.waiting" and handler is not None:
        handler = inspect.unwrap(handler)  # That package has wrapped it.
    code = getattr(handler, "__code__", None)
    advice = advice or error_marks.ADVICE.of(error, "")
    if frame.f_globals.get("__name__") in _RUNNERS and code is not None:
        # The call itself failed: the handler takes other arguments.
        file, line, name = code.co_filename, code.co_firstlineno, code.co_name
    place = error_marks.PLACE.of(error, "")
    if not error_marks.PLACE.is_on(error):
        stack = error_stack("traceback", error, _OWNERSHIP)
        # A single frame would only repeat the location.
        stacks = [stack] if stack.lines[1:] or stack.causes else []
        text = f"{Path(file).name}, line {line}, in {name}"
        place = Place.of(text, stacks, Line(file, line, name, is_own=True))
    is_deadlock = error_marks.WAITS.is_on(error)
    if isinstance(error, BadArgument):
        # Saved traces name the class `LookupError`.
        kind = LookupError if isinstance(error, NoReceiver) else type(error)
        where = error_marks.WHERE.of(error, where)
        problem = error.text_within(where)
        return RaisedByArgument(where, f"{kind.__name__}: {problem}{advice}", place)
    text = assertion_at(place) or exception_text(error)
    message = error_marks.WAITS.of(error, text + advice)
    return Raised(error_marks.WHERE.of(error, where), message, place, is_deadlock)


def _raising_frame(error: BaseException) -> tuple[FrameType, int]:
    """Return the innermost frame of `error` in the code under test, and its line.

    That is the user's code or a protocol. An installed package counts too if happysim has called
    it, as it calls a connected object.
    """
    # Skip generated code, such as a dataclass's methods, because it has no source file.
    entries = [
        (frame, line)
        for frame, line in traceback.walk_tb(error.__traceback__)
        if _has_source(frame.f_code.co_filename) and frame.f_globals.get("__name__") != _SHIM_MODULE
    ]
    found = entries[-1]
    tested_package = ""
    is_called_by_user = False
    for frame, line in entries:
        owner = _OWNERSHIP.of_frame(frame)
        if owner is Owner.LIBRARY and not is_called_by_user:
            tested_package = tested_package or package_of(frame)
        is_tested = owner is Owner.LIBRARY and package_of(frame) == tested_package
        if is_tested or owner in (Owner.USER, Owner.PROTOCOL):
            found = frame, line
            is_called_by_user = owner is Owner.USER
    return found


def _has_source(file: str) -> bool:
    return not file.startswith("<") or file.startswith("<ipython-input-")


def is_response(frozen: Frozen) -> bool:
    """Return whether `frozen` is a response to a client script."""
    return type(frozen) is tuple and frozen[0] is Response


def response_parts(frozen: Any) -> tuple[int, Frozen]:
    """Return the operation number and the frozen value of the response `frozen`."""
    _, number, value = frozen
    return number, value
