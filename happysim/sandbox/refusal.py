"""The sandbox of a handler: rejects clocks, randomness and I/O before they take effect."""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable, Collection
from functools import lru_cache, partial
from pathlib import Path
from types import CodeType, FrameType, FunctionType
from typing import Any, TypeVar, cast

from happysim.errors import DeterminismError, HappysimError
from happysim.sandbox.debugger import DebuggerQuit
from happysim.sandbox.finalizers import ON_COLLECTION
from happysim.sandbox.intercept import KINDS, Reach, Surroundings, here
from happysim.sandbox.ownership import Owner, owner_of_file

_T = TypeVar("_T")
_F = TypeVar("_F", bound=Callable[..., Any])
# What a property does beside judging is its own affair, as long as it draws nothing.
_JUDGES_MAY = frozenset(KINDS) - {"chance"}
_INSTEAD = {
    "time": "use a timer, host.set_timer(name, seconds)",
    "chance": "use host.choose([...]), so that the search tries every option",
    "files": "keep data in the node's fields, and make them durable to survive a crash",
    "network": "send messages with host.send(name, message)",
    "processes": "processes differ between runs; pass the value to the node in a field",
    "threads": "a node is single-threaded; set a timer for background work",
}
# What these do is no part of a run: log lines have times, a module that is loaded may do anything
# once, and a debugger or a measurement of coverage looks on.
_FREE = {
    *("logging", "loguru", "structlog", "warnings", "weakref"),
    *("importlib", "_frozen_importlib", "_frozen_importlib_external"),
    *("bdb", "pdb", "coverage", "debugpy", "pydevd", "_pydevd_bundle"),
}


# The functions that put surroundings in place: what they call is the code that is surrounded.
_ENTRIES: set[CodeType] = set()


def surrounds(function: _F) -> _F:
    """Mark a function that puts surroundings in place itself, to save a call at every step."""
    _ENTRIES.add(cast(FunctionType, function).__code__)
    return function


class Refusal(Surroundings):
    """Refuses all but the kinds that a scenario allows, on behalf of the code named `where`.

    Where that is empty, the error names the function, and the node if it is a method of one.
    `instead` says what to do, where that is not what a handler would do. `refused` is the error, as
    long as nobody has seen it.
    """

    def __init__(self, where: str, allows: Collection[str] = (), instead: str = "") -> None:
        self.where, self.allows, self.instead = where, allows, instead
        self.refused: HappysimError | DebuggerQuit | None = None

    @surrounds
    def run(self, function: Callable[..., _T], *args: Any) -> _T:
        """What the function returns. Raises `DeterminismError` where something was refused.

        Also where the function caught the error.
        """
        # As `surrounded`, without a call of its own: this is done at every step.
        outer = here.surroundings
        here.surroundings = self
        try:
            return function(*args)
        finally:
            here.surroundings = outer
            if self.refused is not None:
                refused, self.refused = self.refused, None
                raise refused

    def permit(self, reach: Reach) -> None:
        if reach.kind in self.allows:
            return
        callers = _callers()
        if callers is None:
            return
        where = self.where or _title(callers)
        instead = self.instead or (
            f"{_INSTEAD[reach.kind]}. If its behaviour does not depend on the result, write "
            f'World.of(..., allows=["{reach.kind}"])'
        )
        self.refused = DeterminismError(
            f"{where} calls {reach.name}(){_lines(callers)}, which is not allowed: {instead}"
        )
        raise self.refused


def refusal_of_judges() -> Refusal:
    """The surroundings of properties and bounds: they may not draw chance."""
    return Refusal("it", _JUDGES_MAY, "it may depend only on the states that it is given")


def judging(function: Callable[..., _T]) -> Callable[..., _T]:
    """A property, or a bound, that raises `DeterminismError` where it draws chance."""
    return partial(refusal_of_judges().run, function)


def _callers() -> list[FrameType] | None:
    """The frames that led here, from the call to the handler; None where it is not its own."""
    found = []
    frame: FrameType | None = sys._getframe(2)
    while frame is not None and frame.f_code not in _ENTRIES:
        if is_free(frame) or frame.f_code.co_name == "__del__":
            return None
        if owner_of_file(frame.f_code.co_filename) is not Owner.ENGINE:
            found.append(frame)
        elif not found and not _answers(frame):
            return None
        frame = frame.f_back
    return found


def _answers(frame: FrameType) -> bool:
    """True for a frame of some surroundings, or of the gate before them."""
    module = frame.f_globals.get("__name__")
    gates = Surroundings.__module__, "happysim.programs.shims.stand_in"
    return module in gates or isinstance(frame.f_locals.get("self"), Surroundings)


def _lines(callers: list[FrameType]) -> str:
    """Where a handler calls, and, if that is in another file, the line that its call comes to."""
    own = [each for each in callers if _top(each) not in sys.stdlib_module_names] or callers
    if not own:
        return ""
    near, handler = own[0], own[-1]
    if near.f_code.co_filename == handler.f_code.co_filename:
        return f" ({_place(near)})"
    return f" ({_place(handler)}, via {_place(near)})"


def _title(callers: list[FrameType]) -> str:
    if not callers:
        return "a handler"
    title = callers[-1].f_code.co_qualname
    name = getattr(callers[-1].f_locals.get("self"), "name", "")
    return f"{title} on {name}" if name else title


@lru_cache(maxsize=4096)
def is_free_module(name: object) -> bool:
    """Return whether the module called `name` belongs to a package for which `is_free` holds."""
    return str(name).partition(".")[0] in _FREE


def is_free(frame: FrameType) -> bool:
    """True for code that may reach outside, since what it does is no part of a run."""
    if is_free_module(frame.f_globals.get("__name__")):
        # A listener is a thread that its user starts and stops.
        return not frame.f_code.co_qualname.startswith("QueueListener.")
    # The collector calls these wherever it happens to run; Hypothesis times it so.
    for each in gc.callbacks:  # A generator would cost more than all the rest.
        if each is not ON_COLLECTION and getattr(each, "__code__", None) is frame.f_code:
            return True
    return False


def _top(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", "")).partition(".")[0]


def _place(frame: FrameType) -> str:
    return f"{Path(frame.f_code.co_filename).name}, line {frame.f_lineno}"
