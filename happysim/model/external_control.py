"""The interface through which the engine controls external nodes and their child processes."""

from __future__ import annotations

import threading
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Protocol

from happysim.content.overriding import overriding
from happysim.errors import DeterminismError, ExternalError


class RepliesDiffer(ExternalError, DeterminismError):
    """The process of an external node gave two replies where it must give one."""


class ExternalControl(Protocol):
    """The engine's interface to the step cache of a node that runs in a child process."""

    # Whether some state was reached by two histories, so that a verdict depends on the state keys.
    has_merged: bool

    @property
    def command(self) -> tuple[str, ...]:
        """The command that starts the child process."""

    def repeat(self) -> None:
        """Replay the inputs since `start` on a new process. Raises `RepliesDiffer`."""

    def audit(self) -> None:
        """Replay cached steps on a new child process. Raises `RepliesDiffer`.

        This also tests that states which were merged as equal behave alike.
        """

    def recording(self) -> AbstractContextManager[dict[str, list[Any]]]:
        """Collect each handler call's inputs to the child process and its replies, in this context.

        They are keyed by the text of the call's nondeterministic choices.
        """

    def confirm(self, exchanges: Sequence[Any]) -> None:
        """Send a run's recorded inputs to a new process. Raises `RepliesDiffer`."""


class RunningChild(Protocol):
    """The child process of an external node."""

    def stop(self) -> None:
        """Kill the process and its descendants."""


class _ThisThread(threading.local):
    def __init__(self) -> None:
        self.children: dict[Hashable, RunningChild] = {}
        # Functions that stop further child processes, such as private servers.
        self.stops: set[Callable[[], None]] = set()
        self.depth = 0
        # While a check runs: the nodes whose cached steps it has used, as an ordered set.
        self.used: dict[ExternalControl, None] | None = None
        # While a scenario function runs: the node classes that its initial states share.
        self.classes: dict[Hashable, Any] | None = None
        # Called with each command before `external` accepts it.
        self.permit: Callable[[tuple[str, ...]], None] | None = None
        # Whether the current search only looks for the steps that led to an `ExternalError`.
        self.traces_error = False


THIS_THREAD = _ThisThread()


def raise_if_external(error: BaseException) -> None:
    """Raise `error` if it is about the process of an external node, so that it ends the check."""
    if isinstance(error, ExternalError) and not THIS_THREAD.traces_error:
        raise error


@contextmanager
def children_stopped() -> Iterator[None]:
    """Stop this thread's child processes when the outermost of these contexts ends."""
    THIS_THREAD.depth += 1
    try:
        yield
    finally:
        THIS_THREAD.depth -= 1
        while THIS_THREAD.children and not THIS_THREAD.depth:
            THIS_THREAD.children.popitem()[1].stop()
        while THIS_THREAD.stops and not THIS_THREAD.depth:
            THIS_THREAD.stops.pop()()


@contextmanager
def one_scenario(permit: Callable[[tuple[str, ...]], None] | None = None) -> Iterator[None]:
    """Let equal external nodes created in this block share one class and one step cache.

    The initial states of one scenario must share them. `permit` is called with each command before
    `external` accepts it.
    """
    permit = permit or THIS_THREAD.permit
    with overriding(THIS_THREAD, "classes", {}), overriding(THIS_THREAD, "permit", permit):
        yield
