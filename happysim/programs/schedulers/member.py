"""The base class for a program as a separate node: in a simulation, or beside ordinary nodes."""

from __future__ import annotations

from typing import Any, ClassVar

from happysim.model.node import Handlers, Node
from happysim.model.note import Note
from happysim.model.program_node import Preemptions, ProgramNode
from happysim.model.raised import Raised, assertion_at
from happysim.programs.errors import Stuck
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.views.program_view import ProgramView
from happysim.sandbox import error_marks


class _AnyMessage(dict[type, str]):
    def __contains__(self, kind: object) -> bool:
        return True

    def get(self, kind: type, default: Any = None) -> Any:
        return super().get(kind, "take")


class _OfProgram(Handlers):
    is_program = True

    @property
    def receives(self) -> dict[type, str]:
        return _AnyMessage(super().receives)


def _shown(name: str) -> property:
    return property(lambda self: getattr(ProgramView(self._cache, self.happysim_local()), name))


class Member(ProgramNode, Node):
    """One program as a node, which accepts every message. `own` is the name of its state."""

    _cache: ClassVar[TransitionCache]

    tasks: tuple[str, ...] = ()
    own: str = ""

    app, arguments, globals = map(_shown, ("app", "arguments", "globals"))
    read, result, is_done, files = map(_shown, ("read", "result", "is_done", "files"))
    happysim_access = _shown("happysim_access")

    def happysim_local(self) -> LocalState:
        """Return the current local state of this program."""
        return self._cache.known[self.own]

    def happysim_is_between_lines(self) -> bool:
        return self.happysim_local().is_between_lines

    def happysim_preemptions(self) -> list[Preemptions]:
        return [self.happysim_local().default_preemptions]

    def happysim_is_between_callbacks(self) -> bool:
        return self.happysim_local().is_between_callbacks

    def happysim_neglected(self) -> tuple[Note, ...]:
        return self.happysim_local().neglected

    def happysim_deadlock(self) -> Raised | None:
        """Return the deadlock or failure to report if no further event happens, or None."""
        error = self.happysim_local().deadlock
        if error is None:
            return None
        at = error_marks.PLACE.of(error, "")
        text = assertion_at(at) or f"{type(error).__name__}: {error}"
        message = error_marks.WAITS.of(error, text + error_marks.ADVICE.of(error, ""))
        return Raised(f"program {self.name}", message, at, isinstance(error, Stuck))

    @classmethod
    def of(cls, cache: TransitionCache, **held: Any) -> Any:
        """Return a subclass for the program of `cache`. Keyword arguments become attributes."""
        kind: Any = type("Program", (cls,), {"_cache": cache, "__module__": __name__, **held})
        kind.happysim_handlers = _OfProgram(**vars(kind.happysim_handlers))
        kind.happysim_family = kind
        return kind


def check_alive(local: LocalState) -> None:
    """Raise `Stuck` if the program state `local` is blocked, and no external event can wake it."""
    may_wake = local.ends or local.ports or local.awaits or local.reads
    if not may_wake and local.deadlock is not None:
        raise local.deadlock.with_traceback(None)
