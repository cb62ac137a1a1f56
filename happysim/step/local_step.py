"""What a local step is made of: the states of processes, what happens to them, what comes of it.

All of it is content: frozen values, that can be compared, numbered and remembered.
"""

from __future__ import annotations

import traceback
from pathlib import Path
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.model.choice import DISK_BUDGETS
from happysim.model.disk import BadRecord, DiskFault, Image
from happysim.model.network import CausalClock, Stamp
from happysim.model.raised import Raised
from happysim.model.script import Operation, Response

# A node that is failing has let out that its disk is full: a crash follows, and nothing else.
NEW, UP, FAILING, DOWN = "new", "up", "failing", "down"

# What a handler may depend on, as errors say it.
ADVICE = (
    "a handler may depend only on its fields, its message and its host, not on other state, "
    "id() or the hash() of a string; use host.choose and timers"
)
# The faults of disks that show at a restart.
AT_RESTART = tuple(name for name, base in DISK_BUDGETS.items() if base == "restarts")


class Event(NamedTuple):
    """What happens to one process: deliver, fire, act, start, crash, restart, fill, free or invoke.

    `what` is a frozen message, a timer, an action or `BoundAction`, a disk fault, or the
    class to restart as. `readings` is what its handler finds on its clock, each time it looks, in
    nanoseconds, and "full" where it syncs a full disk. `stamp` is that of a causal network.
    """

    kind: str
    what: Frozen = None
    source: str = ""
    operation: Operation | None = None
    readings: tuple[int | str, ...] = ()
    stamp: Stamp | None = None

    @property
    def text(self) -> str:
        """A crash or a restart, as a choice shows it behind the name of the node."""
        return self.what.text if isinstance(self.what, DiskFault | Version) else ""


class NodeState(NamedTuple):
    """A node as content.

    `unsynced` lists older images of its disk that a crash may fall back to, `bad_records` what is
    damaged on it, `synced` what was synced: the latest image last, for faults that go back further.
    `version` is the number of the upgrade that it runs, 0 for the class it began with. `full` says
    that its disk has no room. `past` has a value for each `Past` that the tables keep; no text and
    no digest shows it. `clock` is kept by a causal network.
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
    clock: CausalClock | None = None


class Version(NamedTuple):
    """The class that a node restarts as: its number among the upgrades of the node, from 1."""

    number: int
    name: str

    @property
    def text(self) -> str:
        """As a choice shows it, behind the name of the node."""
        return f"as {self.name}"


class ScriptState(NamedTuple):
    """A client script as content: the answers so far, and whether it awaits one more."""

    answers: tuple[Frozen, ...] = ()
    waiting: bool = False
    clock: CausalClock | None = None


class Sync(NamedTuple):
    """A handler's fields at a `host.sync()`, and how many effects of each kind it had by then."""

    fields: tuple[Frozen, ...]
    sends: int
    records: int
    forged: int


class Progress(NamedTuple):
    """The state in which a handler began, and its syncs."""

    before: NodeState
    syncs: tuple[Sync, ...]


class Outcome(NamedTuple):
    """What one local step does. `sends` are (receiver, frozen message, operation), in order.

    `forged` are (pretended sender, receiver, frozen message). `delays` are the timers that it sets,
    by name, each with its range of seconds; a search takes no notice of them. `progress` is set if
    the node may crash inside this handler; see `interrupted.py`.
    """

    state: Any
    sends: tuple[tuple[str, Frozen, Operation | None], ...] = ()
    records: tuple[tuple[str, str, Frozen], ...] = ()
    choosing: str = ""
    raised: Raised | None = None
    delays: tuple[tuple[str, float, float], ...] = ()
    forged: tuple[tuple[str, str, Frozen], ...] = ()
    progress: Progress | None = None


# The modules that call handlers. If the call itself fails, the innermost frame is in one of them.
_RUNNERS = {
    "happysim.step.script_process",
    "happysim.sim.runtime.node",
    "happysim.sandbox.intercept",
    "happysim.sandbox.refusal",
}
# Once there are programs, calls such as `open` pass through this module.
_STAND_IN = "happysim.programs.shims.stand_in"


def raised_by(where: str, error: BaseException, handler: Any = None) -> Raised:
    """What a handler let out, and where; `handler` stands for a call that itself failed."""
    # Code that was generated, as for a dataclass, is in no file that a person could look into.
    frame, line = next(
        (frame, line)
        for frame, line in reversed(list(traceback.walk_tb(error.__traceback__)))
        if not frame.f_code.co_filename.startswith("<")
        and frame.f_globals.get("__name__") != _STAND_IN
    )
    file, name = frame.f_code.co_filename, frame.f_code.co_name
    code, advice = getattr(handler, "__code__", None), ""
    if frame.f_globals.get("__name__") in _RUNNERS and code is not None:
        # The call itself failed: the handler takes other arguments.
        file, line, name = code.co_filename, code.co_firstlineno, code.co_name
        is_of_timer = any(kind == "timer" for kind, _ in getattr(handler, "_happysim_handles", ()))
        if is_of_timer and code.co_argcount == 3:
            advice = "; without seconds=, the second argument of set_timer is the delay, not data"
    place = getattr(error, "happysim_place", f"{Path(file).name}, line {line}, in {name}")
    is_deadlock = getattr(error, "happysim_is_deadlock", False)
    text = "".join(traceback.format_exception_only(error)).strip()
    message = getattr(error, "happysim_waits", text + advice)
    return Raised(getattr(error, "happysim_where", where), message, place, is_deadlock)


def is_response(frozen: Frozen) -> bool:
    """True for the content of an answer to a client script."""
    return type(frozen) is tuple and frozen[0] is Response


def response_parts(frozen: Any) -> tuple[int, Frozen]:
    """The number of the operation that an answer is for, and the frozen answer."""
    _, number, value = frozen
    return number, value
