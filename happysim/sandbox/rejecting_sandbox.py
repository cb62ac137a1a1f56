"""The sandbox of a handler: rejects clocks, randomness and I/O before they take effect."""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable, Collection
from functools import lru_cache, partial
from types import CodeType, FrameType, FunctionType
from typing import Any, TypeVar, cast

from happysim.errors import DeterminismError, HappysimError, ProtocolError
from happysim.sandbox import open_files, sqlite_guard
from happysim.sandbox.current_handler import node_name_in, place_of
from happysim.sandbox.debugger import DebuggerQuit
from happysim.sandbox.finalizers import FINALIZERS, ON_COLLECTION
from happysim.sandbox.intercept import KINDS, InterceptedCall, Sandbox, apply_patches, here
from happysim.sandbox.log_files import patch_log_handlers
from happysim.sandbox.ownership import Owner, owner_of_file, package_of
from happysim.sandbox.patching import CALLS, PATCHES
from happysim.sandbox.watchdog import interrupt_again

_T = TypeVar("_T")
_F = TypeVar("_F", bound=Callable[..., Any])
# A property may have side effects, but may not use randomness.
_ALLOWED_IN_PROPERTIES = frozenset(KINDS) - {"chance"}
_ADVICE = {
    "time": "use a timer, host.set_timer(name, seconds)",
    "chance": "use host.choose([...]), so that the search tries every option",
    "files": "keep data in the node's fields, and make them durable to survive a crash",
    "network": "send messages with host.send(name, message)",
    "processes": "processes differ between runs; pass the value to the node in a field",
    "threads": "a node is single-threaded; set a timer for background work",
    "state": "that database is outside the node's fields, so the search cannot restore it",
    # By the name of a call, if the advice for its kind does not fit.
    "os.getppid": "a node has no parent process, and the checker's differs between runs; pass the "
    "node an id in a field",
    "os.times": "that reads real clocks; use a timer, host.set_timer(name, seconds)",
}
LOGGING_PACKAGES = ("logging", "loguru", "structlog", "warnings", "_py_warnings")
# Packages whose calls do not affect a run: log lines have timestamps, an import runs only once, and
# debuggers and coverage tools only observe.
_EXEMPT_PACKAGES = {
    *LOGGING_PACKAGES,
    "weakref",
    *("importlib", "_frozen_importlib", "_frozen_importlib_external"),
    *("bdb", "pdb", "coverage", "debugpy", "pydevd", "_pydevd_bundle"),
}
_INTERCEPTORS = (
    *(Sandbox.__module__, "happysim.sandbox.waits", open_files.__name__),
    *(sqlite_guard.__name__, "happysim.programs.shims.install"),
)

# The functions that install a sandbox. The frames that they call are the sandboxed code.
_ENTRIES: set[CodeType] = set()
PATCHES.finders.append(patch_log_handlers)


def installs_sandbox(function: _F) -> _F:
    """Mark `function` as one that enters a sandbox itself, so stack inspection stops at it.

    Entering inline, instead of through `sandboxed`, saves a call at every step.
    """
    _ENTRIES.add(cast(FunctionType, function).__code__)
    return function


class RejectingSandbox(Sandbox):
    """A sandbox that rejects every intercepted call whose kind is not in `allows`.

    `where` names the sandboxed code in the error. If it is empty, the error names the function and
    its node. `instead` replaces the default advice, which is meant for handlers. `aborted_by` holds
    the error until `run` raises it. `has_read_old_time` is set once the code has read the clock of
    a waiting program.
    """

    has_read_old_time = False
    sorts_sets = True

    def __init__(self, where: str, allows: Collection[str] = (), instead: str = "") -> None:
        self.where, self.allows, self.instead = where, allows, instead
        self.aborted_by: HappysimError | DebuggerQuit | None = None

    @installs_sandbox
    def run(self, function: Callable[..., _T], *args: Any) -> _T:
        """Return `function(*args)`, run in this sandbox.

        Raises `DeterminismError` if a call was rejected, even if `function` caught that error.
        The same goes for the watchdog's `OutOfBudget`.
        """
        # `sandboxed`, inlined because this runs at every step.
        if PATCHES.level < CALLS:
            apply_patches()
        outer = here.sandbox
        interrupts = here.interrupts
        here.sandbox = self
        try:
            return function(*args)
        finally:
            here.sandbox = outer
            if self.aborted_by is not None:
                aborted_by, self.aborted_by = self.aborted_by, None
                raise aborted_by
            if here.interrupts != interrupts:
                interrupt_again()

    def permit(self, reach: InterceptedCall) -> None:
        if reach.kind in self.allows:
            return
        callers = _callers(reach.kind == "files")
        if callers is None:
            return
        where = self.where or _title(callers)
        instead = self.instead or getattr(here.sandbox, "advice", _advice)(reach)
        self.aborted_by = DeterminismError(
            f"{where} calls {reach.name}(){_lines(callers)}, which is not allowed: {instead}"
        )
        raise self.aborted_by

    def abort(self, error: HappysimError) -> None:
        self.aborted_by = error

    @property
    def guards_files(self) -> bool:
        return "files" not in self.allows

    @property
    def rejects_waits(self) -> bool:
        return "threads" not in self.allows

    def block(self, wait: str) -> None:
        if self.rejects_waits and (callers := _callers()) is not None:
            self.aborted_by = ProtocolError(
                f"{self.where or _title(callers)} waits in {wait}(){_lines(callers)}, but no "
                "message can arrive and no timer can fire until it returns; run code that "
                "waits with program(...), which the general suites take too. "
                'If a slow thread outside the world ends it, pass allows=["threads"] to World.of'
            )
            raise self.aborted_by


def _advice(reach: InterceptedCall) -> str:
    return _ADVICE.get(reach.name, _ADVICE[reach.kind]) + how_to_allow(reach)


def how_to_allow(reach: InterceptedCall) -> str:
    """Return the sentence that follows the advice for `reach`, on how to allow that call."""
    return (
        ". If its behaviour does not depend on the result, write "
        f'World.of(..., allows=["{reach.kind}"])'
    )


def property_sandbox() -> RejectingSandbox:
    """Return the sandbox for properties and state constraints, which rejects only randomness."""
    sandbox = RejectingSandbox(
        "it", _ALLOWED_IN_PROPERTIES, "it may depend only on the states that it is given"
    )
    sandbox.has_real_clocks = True
    return sandbox


def without_randomness(function: Callable[..., _T]) -> Callable[..., _T]:
    """Wrap a property or bound so that it raises `DeterminismError` if it uses randomness."""
    return partial(property_sandbox().run, function)


def _callers(is_write: bool = False) -> list[FrameType] | None:
    """Return the frames from the intercepted call to the handler, or None if the call is exempt."""
    found = []
    frame: FrameType | None = sys._getframe(2)
    while frame is not None and frame.f_code not in _ENTRIES:
        if is_free(frame, is_write) or (
            frame.f_code.co_name == "__del__" and _may_be_stray(is_write)
        ):
            return None
        if owner_of_file(frame.f_code.co_filename) is not Owner.ENGINE:
            found.append(frame)
        elif not found and not _is_sandbox_frame(frame):
            return None
        frame = frame.f_back
    return found


def _is_sandbox_frame(frame: FrameType) -> bool:
    """Return whether `frame` belongs to a sandbox or an interceptor."""
    module = frame.f_globals.get("__name__")
    return module in _INTERCEPTORS or isinstance(frame.f_locals.get("self"), Sandbox)


def _lines(callers: list[FrameType]) -> str:
    """Describe the calling line, and also the handler's line if that is in another file."""
    own = [each for each in callers if package_of(each) not in sys.stdlib_module_names] or callers
    if not own:
        return ""
    near, handler = own[0], own[-1]
    if near.f_code.co_filename == handler.f_code.co_filename:
        return f" ({place_of(near)})"
    return f" ({place_of(handler)}, via {place_of(near)})"


def _title(callers: list[FrameType]) -> str:
    if not callers:
        return "a handler"
    title = callers[-1].f_code.co_qualname
    name = node_name_in(callers[-1])
    return f"{title} on {name}" if name else title


@lru_cache(maxsize=4096)
def is_free_module(name: object) -> bool:
    """Return whether the module called `name` is exempt from the sandbox, as `logging` is."""
    return str(name).partition(".")[0] in _EXEMPT_PACKAGES


def _may_be_stray(is_write: bool) -> bool:
    """Return whether a finalizer that runs inside a step is taken to be no part of that step.

    For a write that needs the collector, and `real_files.py` has then stopped those of runs.
    """
    return not is_write or FINALIZERS.interrupted() is not None


def is_free(frame: FrameType, is_write: bool = False) -> bool:
    """Return whether `frame` is exempt from the sandbox, because it does not affect a run.

    `is_write` says that the call in question would change a real file.
    """
    if is_free_module(module := frame.f_globals.get("__name__")):
        if module == "weakref":
            return _may_be_stray(is_write)
        # A listener is a thread that its user starts and stops, and `deprecated` only wraps.
        return not frame.f_code.co_qualname.startswith(("QueueListener.", "deprecated."))
    # The collector calls these at arbitrary points. Hypothesis uses one to time collections.
    for each in gc.callbacks:  # A generator would cost more than all the rest.
        if each is not ON_COLLECTION and getattr(each, "__code__", None) is frame.f_code:
            return True
    return False
