"""Records a program's calls to its `Scheduler`, so that a step can be cached and replayed."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NoReturn, TypeVar, cast

from happysim.model.draws import Draw
from happysim.programs.packets import End, Port
from happysim.programs.scheduler import UNSCHEDULED, Scheduler

_T = TypeVar("_T")
# The name of a method of `Scheduler`, then its arguments.
Question = tuple[Any, ...]
Answer = tuple[Question, Any]


def ask(scheduler: Scheduler, question: Question) -> Any:
    """Repeat the recorded call `question` on `scheduler`, and return the result."""
    return getattr(scheduler, question[0])(*question[1:])


def _shown(question: Question) -> str:
    return f"{question[0]}({', '.join(map(repr, question[1:]))})"


class RecordingScheduler(Scheduler):
    """A scheduler that replays the `known` answers, then asks the scheduler `live` and records.

    `diverged` is called if the program makes a different call than the recorded one, or an extra
    call while there is no `live` scheduler.
    """

    def __init__(
        self,
        known: Sequence[Answer],
        live: Scheduler | None,
        diverged: Callable[[str], NoReturn],
        loop: Any,
    ) -> None:
        self.answers, self._live, self._diverged = list(known), live, diverged
        self._loop = loop
        self._asked = 0

    def _answer(self, *question: Any) -> Any:
        if self._loop.aborted_by:  # The rest of this step is discarded, and may be repeated.
            return ask(UNSCHEDULED, question)
        if self._asked == len(self.answers):
            if self._live is None:
                self._diverged(f"it asked for {_shown(question)} in only one of them")
            self.answers.append((question, ask(self._live, question)))
        recorded, answer = self.answers[self._asked]
        self._asked += 1
        if recorded != question:
            one, other = _shown(recorded), _shown(question)
            self._diverged(f"it asked for {one} in one run, and for {other} in the other")
        return answer

    def check_all_asked(self) -> None:
        """Report a divergence if the program has not made all recorded calls."""
        for question, _ in self.answers[self._asked :]:
            self._diverged(f"it asked for {_shown(question)} in only one of them")

    def choose(self, options: Sequence[_T]) -> _T:
        return cast("_T", self._answer("choose", options))

    def sample(self, outcomes: int) -> int:
        return int(self._answer("sample", outcomes))

    def draw(self, wanted: Draw) -> int:
        return int(self._answer("draw", wanted))

    def seed(self) -> int:
        return int(self._answer("seed"))

    def is_disk_full(self) -> bool:
        return bool(self._answer("is_disk_full"))

    def boots(self) -> int:
        return int(self._answer("boots"))

    def clock(self, is_exact: bool) -> int:
        return int(self._answer("clock", is_exact))

    def stamp(self) -> int:
        return int(self._answer("stamp"))

    def port_owner(self, is_datagram: bool, port: Port) -> str:
        return str(self._answer("port_owner", is_datagram, port))

    def connection_number(self, server: str, port: Port) -> int:
        return int(self._answer("connection_number", server, port))

    def is_window_full(self, end: End, room: int) -> bool:
        return bool(self._answer("is_window_full", end, room))
