"""`Scheduler`: the interface behind which all nondeterminism of a running program sits.

A program's loop, sockets and shims call these methods in the middle of a step. There are three
implementations in `schedulers/`: the search, the simulation, and a single random run.

To add a method, declare it here and implement it in each subclass, including that in
`states/recording_scheduler.py`. Arguments and results must be hashable plain data, because steps
are cached by them.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Sequence
from typing import NamedTuple, Protocol, TypeVar

from happysim.model.draws import Draw
from happysim.programs.packets import End, Peers, Port

_T = TypeVar("_T")
# The options for whether the callbacks that an event triggers run without interruption, or one loop
# iteration per step. This makes a run without overlaps the shorter one.
TO_ITS_END, STEPWISE = "to its end", "turn by turn"
PACES = TO_ITS_END, STEPWISE


class Variant(NamedTuple):
    """An alternative outcome of a request to a real server, such as a reply in reverse order.

    Attributes:
        text: Its name in traces. The usual outcome has none.
        needs_rival: True if only another request at the same instant can notice the difference.
        is_settled: True if the run has chosen it before, and has to take it again.
    """

    text: str
    needs_rival: bool = False
    is_settled: bool = False


class Scheduler(Protocol):
    """Makes a program's nondeterministic decisions, and answers queries about other programs."""

    def choose(self, options: Sequence[_T]) -> _T:
        """Return one of `options`. A search tries each of them."""
        return options[self.sample(len(options))]

    @abstractmethod
    def sample(self, outcomes: int) -> int:
        """Return a random number in `range(outcomes)`. A search tries all, or some if many."""

    def draw(self, wanted: Draw) -> int:
        """Return the value for the draw `wanted`, which has a usual one. Only simulations ask."""
        return wanted.value

    def seed(self) -> int:
        """Return a seed for a generator whose draws are not branched on, or 0 for the default."""
        return 0

    def is_disk_full(self) -> bool:
        """Return whether the write that the program is about to make fails with ENOSPC."""
        return False

    def boots(self) -> int:
        """Return a number that differs after each restart of the program."""
        return 0

    @abstractmethod
    def clock(self, is_exact: bool) -> int:
        """Return the virtual time in microseconds.

        An event has a range of possible times. With `is_exact`, the scheduler chooses one and keeps
        later events consistent with it. Otherwise it may return the earliest.
        """

    def stamp(self) -> int:
        """Return the exact time in microseconds. With real servers, also advance it by 1 µs."""
        return self.clock(True)

    @abstractmethod
    def port_owner(self, is_datagram: bool, port: Port) -> str:
        """Return the program that has bound the loopback `port`, or "" if none has."""

    @abstractmethod
    def connection_number(self, server: str, port: Port) -> int:
        """Return a number that no open connection of the program to `server` and `port` has."""

    @abstractmethod
    def is_window_full(self, end: End, room: int) -> bool:
        """Return whether more than `room` bytes are in flight to the socket `end`, or unread."""

    # Only real servers call the remaining methods.

    def vary(self, variants: Sequence[Variant]) -> str:
        """Choose the outcome of a server request: a text from `variants`, or "" for the usual."""
        return ""

    def connections_to(self, server: str) -> Peers:
        """Return the connections that programs have open to `server`."""
        return ()


class Unscheduled(Scheduler):
    """Fixed answers for code that runs outside any step, such as cleanup after a run."""

    def sample(self, outcomes: int) -> int:
        return 0

    def clock(self, is_exact: bool) -> int:
        return 0

    def port_owner(self, is_datagram: bool, port: Port) -> str:
        return ""

    def connection_number(self, server: str, port: Port) -> int:
        return 0

    def is_window_full(self, end: End, room: int) -> bool:
        return False


UNSCHEDULED = Unscheduled()
