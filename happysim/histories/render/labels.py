"""Short labels for calls and times in pictures."""

from __future__ import annotations

from dataclasses import fields, is_dataclass

from happysim.histories.calls.names import READS
from happysim.histories.calls.operations import TimedCall, WorkloadOperation
from happysim.histories.recording import Recording
from happysim.spec.objects import Get, Read
from happysim.spec.queue_and_lock import Dequeue
from happysim.spec.transactions.isolated import Transact
from happysim.spec.transactions.transaction import READ

_LONG_AGO = 1_000_000  # times beyond this are shown relative to the start of the history


def brief(call: TimedCall, arrow: str = "→") -> str:
    """Format `call` as `write 2`, `cas 1 3` or `get 'x' → 7`."""
    operation = call.operation
    if isinstance(operation, Transact):
        return _transaction(operation, call, arrow)
    if isinstance(operation, WorkloadOperation):
        given = [repr(each) for each in (operation.key, operation.value) if each is not None]
        text = " ".join([operation.name, *given])
    elif is_dataclass(operation):
        values = [getattr(operation, each.name) for each in fields(operation)]
        if type(operation).__module__.startswith("happysim.") and values[-1:] == [None]:
            values.pop()  # the key of a queue or a lock that has none
        text = " ".join([type(operation).__name__.lower(), *map(repr, values)])
    else:
        text = repr(operation)
    reads = isinstance(operation, Read | Get | Dequeue)
    reads |= isinstance(operation, WorkloadOperation) and operation.name in READS
    shows = call.returned is not None and (reads or call.result not in (None, True))
    return f"{text} {arrow} {call.result!r}" if shows else text


def _transaction(operation: Transact, call: TimedCall, arrow: str) -> str:
    read = iter(call.result if call.returned is not None else ())
    return ", ".join(
        f"{kind} {key!r} {arrow} {next(read, '?')!r}"
        if kind == READ
        else f"{kind} {key!r} {value!r}"
        for kind, key, value in operation.operations
    )


def time_at(recording: Recording, place: int | None) -> str:
    """Format the time of position `place` in the order of events, or return "" if unknown."""
    if place is None or not recording.clock:
        return ""
    if beginning(recording):
        return f"+{recording.elapsed(place):.6g}"
    return f"{recording.clock[place]:.6g}"


def beginning(recording: Recording) -> float:
    """Return the offset of displayed times: the first if it is large or dwarfs their span, or 0."""
    first, last = (recording.clock[0], recording.clock[-1]) if recording.clock else (0.0, 0.0)
    hides_digits = first % 1 and abs(first) > 10 * (last - first) > 0
    return first if abs(first) > _LONG_AGO or hides_digits else 0.0


def span_of(call: TimedCall, recording: Recording) -> str:
    """Format the interval during which `call` was open."""
    begin, end = time_at(recording, call.invoked), time_at(recording, call.returned)
    unit = f" {recording.unit}" if recording.unit else ""
    if call.returned is None:
        return f"from {begin}{unit} on, indeterminate" if begin else "indeterminate"
    return f"{begin} to {end}{unit}" if begin else ""
