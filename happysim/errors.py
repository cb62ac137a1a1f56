"""The exceptions that happysim raises. Each says what is wrong, where, and what to do."""

from __future__ import annotations

from collections.abc import Callable
from typing import ClassVar, TypeGuard


class HappysimError(Exception):
    """The base class of the errors that happysim raises."""

    # For the engine: it gets each new error, so that no handler can hide one by catching it.
    on_creation: ClassVar[Callable[[BaseException], None] | None] = None

    def __init__(self, *args: object) -> None:
        super().__init__(*args)
        if HappysimError.on_creation is not None:
            HappysimError.on_creation(self)


class SearchRestart(BaseException):
    """For the engine: a search must start over with finer states. No user code can swallow it."""


class ProtocolError(HappysimError):
    """A node, a message or a script uses the API incorrectly.

    This is a usage error. A bug in the protocol itself is reported as a `Broken` verdict.
    """


class FreezeError(ProtocolError):
    """A field or a message holds a value that cannot be copied and compared. See `Node`."""


class BadArgument(ProtocolError):
    """A method of a host, or a request of a script, got a value that it cannot use.

    Examples are an unknown name, and a quorum above the number of callees. Another run may have
    other values, so a check reports this as a violation, even if the handler catches it.
    """

    def text_within(self, handler: str) -> str:
        """Return the message for a sentence that has named the `handler` already."""
        return str(self).removeprefix(f"{handler}, ")


class NoReceiver(BadArgument, LookupError):
    """The receiver of a message is None, or an unknown name that may have rotted on a disk."""


class NothingToChoose(BadArgument):
    """`Host.choose` got no options. That disables an action, and fails any other handler."""


class DeterminismError(ProtocolError):
    """A handler is not deterministic.

    It used a clock, randomness or I/O, kept state outside its fields, or gave two different results
    for the same input. See `allows` in `World.of`.
    """


class ExternalError(ProtocolError):
    """The process of an `external` node is missing, exited, hung, or broke the line protocol.

    The message has the node's inputs and the end of its stderr. If the process is not
    deterministic, the error is a `DeterminismError` too. It is never reported as a violation.

    Attributes:
        command: The command of that process.
    """

    def __init__(self, *args: object, command: tuple[str, ...] = ()) -> None:
        super().__init__(*args)
        self.command = command


class DiskFull(HappysimError):
    """`Host.sync` found the disk full, so the writes since the last sync are not durable.

    A handler can catch it. If it does not, its node crashes, which is not a violation.
    """


class NoClock(ProtocolError):
    """A handler read its clock in an untimed search. Use a timer, or run a simulation."""


class NotReproduced(HappysimError, ValueError):
    """A counterexample does not violate its property when it is replayed."""

    @classmethod
    def of(cls, name: str) -> NotReproduced:
        """Return the error for the property called `name`."""
        return cls(
            f"the schedule does not violate {name} when it is replayed. Either the protocol has "
            "changed, or a handler depends on state outside its fields, such as a library's "
            "global id counter: store that state in a field"
        )


class ScenarioError(HappysimError):
    """A world, a scenario or an option is invalid."""


class CallError(ScenarioError, TypeError):
    """A function or a class was called with arguments that it does not take, or without one."""


class ScheduleError(HappysimError):
    """A step of a schedule is not enabled in the state that the schedule has reached."""


class CheckpointError(HappysimError):
    """A checkpoint is damaged, belongs to another search, or no longer matches the code."""


class InternalError(HappysimError):
    """happysim itself has raised an exception while it ran a handler or a property.

    This is a bug in happysim, so it is never reported as a violation. Its cause is that exception.
    """


class HandlerDiffers(InternalError):
    """The model of a handler that waits has done something else than its coroutine does in Python.

    This is a bug in happysim, so there is no verdict. See `allows` in `World.of`.
    """


class HandlerRaised(HappysimError):
    """A handler raised an exception in a world or a simulation that you stepped by hand.

    A search reports the exception as a `Broken` verdict instead.
    """


class HandlerPassedBadArgument(HandlerRaised, ProtocolError):
    """The exception of that handler is a `BadArgument`."""


def is_error(exception: BaseException) -> TypeGuard[HappysimError]:
    """Return whether the `exception` of a handler or a script is an error, and not a violation."""
    return isinstance(exception, HappysimError) and not isinstance(exception, BadArgument)


def memory_error_in(error: BaseException | None) -> MemoryError | None:
    """Return the `MemoryError` that `error` is, contains or was raised for, or None."""
    pending, seen = [error], set()
    while pending:
        each = pending.pop()
        if isinstance(each, MemoryError):
            return each
        if each is not None and id(each) not in seen:
            seen.add(id(each))
            pending += (each.__cause__, each.__context__)
            pending += each.exceptions if isinstance(each, BaseExceptionGroup) else ()
    return None


def reads_clock(error: BaseException | None) -> bool:
    """Return whether `error` was raised because a handler or a property asked for the time."""
    return error is not None and (isinstance(error, NoClock) or reads_clock(error.__cause__))
