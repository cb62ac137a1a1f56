"""The read-only view that a property gets of a program's objects in one state."""

from __future__ import annotations

import copy
import enum
import inspect
import operator
import sys
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

from happysim.programs.net.asgi import is_serving
from happysim.programs.scheduler import UNSCHEDULED
from happysim.programs.states.instance import BEGIN, DUE, GO_ON, Running
from happysim.programs.states.local_state import Local
from happysim.programs.states.transition_cache import States

# An app that is not up after so many steps needs others to start.
_STARTUP_STEPS_MAX = 100


class ProgramView:
    """A program of a world, to read."""

    def __init__(self, states: States, local: Local) -> None:
        self._states, self._local = states, local
        self.name = states.start.name
        self.is_up, self.is_done, self.tasks = local.is_up, local.is_done, local.tasks

    def __repr__(self) -> str:
        return f"<{self.name}: {'; '.join(self.tasks)}>"

    @property
    def app(self) -> Any:
        """The object that was given to `program`."""
        return _seen(self._running(), lambda: self._states.start.target)

    @property
    def arguments(self) -> Any:
        """What it was given beside that."""
        return _seen(self._running(), lambda: self._states.start.arguments)

    @property
    def globals(self) -> Any:
        """The module of its function, or of the class of its object."""
        target = self._states.start.target
        return self.read(lambda: sys.modules[getattr(target, "func", target).__module__])

    def read(self, function: Callable[[], Any]) -> Any:
        """What a function returns where all globals are those of this program."""
        return _seen(self._running(), function)

    @property
    def result(self) -> Any:
        """What it has returned; None until then."""
        if not self.is_done:
            return None
        running = self._running()
        return _seen(running, lambda: running.main._result)

    @property
    def files(self) -> dict[str, bytes]:
        """The files of its folder, by their paths in there."""
        files = [each for each in self._local.disk if each.contents]
        return {each.name.split("/", 1)[-1]: each.contents[-1] for each in files}

    def _running(self) -> Running:
        """An app that is down, or starts, shows what it will hold once it has started."""
        local, states = self._local, self._states
        for local in starting(states, self._local) if states.start.is_app else ():
            if local.is_up and is_serving(states.shown(local).loop):
                break
        return states.shown(local)


def starting(states: States, local: Local) -> Iterator[Local]:
    """The states that a program goes through by itself, from one on."""
    for _ in range(_STARTUP_STEPS_MAX):
        yield local
        happens: tuple[str, Any] = (GO_ON, None) if local.is_up else (BEGIN, local.disk)
        if local.is_done or (local.is_up and not local.is_busy):
            if not local.keys:
                return
            times = [each.least for each in local.pending]
            happens = DUE, min(zip(times, local.keys, strict=True))[1]
        local = states.step(local, (*happens, None, None), UNSCHEDULED).after


def _seen(running: Running, function: Callable[..., Any], *args: Any) -> Any:
    given = [each._value if type(each) is Seen else each for each in args]
    return running.look(lambda: _copy(running, function(*given), ()))


def _copy(running: Running, value: Any, around: tuple[int, ...]) -> Any:
    """Containers as copies, values as they are, and other objects as `Seen`."""
    kind: Any = type(value)
    inside = (*around, id(value))
    if id(value) in around or inspect.isroutine(value):
        return Seen(running, value)
    if kind in (list, tuple, set, frozenset, deque, bytearray):
        return kind(_copy(running, each, inside) for each in value)
    if isinstance(value, dict):
        made = copy.copy(value)
        for key, held in value.items():
            made[key] = _copy(running, held, inside)
        return made
    if isinstance(value, Iterator) and kind.__module__ == "builtins":
        return iter(_copy(running, list(value), inside))
    is_value = kind.__hash__ not in (None, object.__hash__) and not hasattr(value, "__dict__")
    return (
        value if value is None or is_value or isinstance(value, enum.Enum) else Seen(running, value)
    )


def _forwarded(function: Any) -> Any:
    return lambda self, *args: _seen(self._running, function, self, *args)


class Seen:
    """An object of a program. Whatever is asked of it is asked inside its run."""

    __slots__ = ("_running", "_value")

    def __init__(self, running: Running, value: Any) -> None:
        self._running, self._value = running, value

    def __call__(self, *args: Any, **how: Any) -> Any:
        return _seen(self._running, lambda *given: self._value(*given, **how), *args)

    def __iter__(self) -> Iterator[Any]:
        return iter(_seen(self._running, list, self))

    def __eq__(self, other: object) -> bool:
        if type(other) is Seen and other._running is not self._running:
            # One object may hold other things in each of two runs.
            other = other._running.look(copy.deepcopy, other._value)
        return bool(_seen(self._running, operator.eq, self, other))

    def __hash__(self) -> int:
        return self._running.look(hash, self._value)

    __class__ = property(lambda self: type(self._value))
    __getattr__, __getitem__ = _forwarded(getattr), _forwarded(operator.getitem)
    __len__, __bool__ = _forwarded(len), _forwarded(bool)
    __contains__ = _forwarded(operator.contains)
    __repr__, __str__, __lt__, __le__ = map(_forwarded, (repr, str, operator.lt, operator.le))
