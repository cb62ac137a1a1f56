"""Repeats recorded steps on an instance of a program, and checks that it behaves as recorded."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from hashlib import blake2b
from itertools import zip_longest
from typing import Any, NamedTuple, NoReturn, cast

from happysim.content.value_diff import common_length
from happysim.errors import HappysimError
from happysim.model.note import unexplored
from happysim.programs.caught_assertions import caught_assertion
from happysim.programs.errors import StartAgain
from happysim.programs.internal_errors import own_error, rejection
from happysim.programs.net.connection_numbers import Numbering, renumber
from happysim.programs.packets import Packet
from happysim.programs.scheduler import Scheduler
from happysim.programs.shims.files.crash_points import CrashPoint
from happysim.programs.states.error_location import with_location
from happysim.programs.states.instance import DUE, Instance
from happysim.programs.states.local_state import LocalState, Move
from happysim.programs.states.recording_scheduler import Answer, RecordingScheduler
from happysim.sandbox import error_marks

_CONTEXT_BYTES = 40


class Diverged(HappysimError):
    """Internal signal that a replay differs from the recorded run. The message says how."""


class Recorded(Move):
    """A replayable step of a program, with the packets it sent, its history records, any error."""

    sent: Sequence[Packet] = ()
    records: Sequence[tuple[str, str, Any]] = ()
    error: Exception | None = None
    # False if the run differed from the first run to reach its state, such as in the order of a
    # set.
    continues = True


class Step(NamedTuple):
    """The cached result of one step of a program.

    `origins` has, for each pending event, its index before the step, or -1 if it is new.
    """

    after: LocalState
    move: Recorded
    origins: tuple[int, ...] = ()
    sent: Sequence[Packet] = ()
    records: Sequence[tuple[str, str, Any]] = ()
    error: Exception | None = None
    is_polling: bool = False
    # The renumbering of connections. It applies to all packets in flight, including `sent`.
    numbering: Numbering | None = None
    crash_points: tuple[CrashPoint, ...] = ()


def happen(
    instance: Instance, step_input: tuple[Any, ...], scheduler: Scheduler
) -> Exception | None:
    """Run the program `instance` on one event, `step_input`; return its exception or None."""
    kind, what, may_fire, may_arrive, *flags = step_input
    loop, keys = instance.loop, instance.keys
    last = loop.expected
    what = keys[what] if kind == DUE else what
    instance.happen(kind, what, may_fire, may_arrive, scheduler, *flags)
    if loop.expected > last or len(keys) > len(loop.pending):
        keys = [*keys, *range(last + 1, loop.expected + 1)]
        instance.keys = list(filter(loop.pending.__contains__, keys))
    if keys and instance.is_done:
        instance.keys = []
    return raised_in(instance) if instance.has_turned else None


def raised_in(instance: Instance) -> Exception | None:
    """Return the exception of the program `instance`, or None.

    Raises `ProgramError` if the exception is due to a bug in happysim.
    """
    error = instance.error()
    if error is None and instance.loop.assertions:
        caught = caught_assertion(instance.loop, instance.is_done)
        error = None if caught is None else with_location(instance.loop, caught, "")
    if error is not None or instance.failed or instance.loop.threads.failed:
        ended = (*instance.failed, *instance.loop.threads.failed)
        for each in (error, *(each._exception for each in ended)):
            if (own := own_error(each)) is not None:
                raise rejection(instance.config.name, own)
    if instance.loop.aborted_by is not None:
        raise instance.loop.aborted_by
    return error


def recorder(
    instance: Instance, known: Sequence[Answer], live: Scheduler | None = None
) -> RecordingScheduler:
    """Return a scheduler that replays the `known` answers, then asks and records `live`."""
    return RecordingScheduler(known, live, partial(_diverged, instance), instance.loop)


def replay(instance: Instance, path: Sequence[Move]) -> None:
    """Repeat the moves of `path` on `instance`. Raises `Diverged` if it behaves differently."""
    instance.isolation.check_version()
    instance.sandbox.is_replayed, never = True, recorder(instance, ())
    sandbox, network = instance.sandbox, instance.loop.network
    for move in cast("Sequence[Recorded]", path):
        scheduler = recorder(instance, move.answers) if move.answers else never
        error = happen(instance, move.step_input, scheduler)
        if error is not None or move.error is not None:
            _compare_errors(instance, move.error, error)
            break
        if move.answers:
            scheduler.check_all_asked()
        if network.sent or move.sent:
            _compare(instance, "it sent", move.sent, network.sent)
        if sandbox.records or move.records:
            _compare(instance, "it recorded", move.records, sandbox.records)
        mark_threads(instance, move.before, move.step_input, move.answers)
        if len(instance.keys) != len(move.order) or instance.is_done != move.after.is_done:
            _compare_waits(instance, move.after)
        if move.numbering or move.order:
            put_in_order(instance, move)
    else:
        if path and not instance.is_done:
            _compare_waits(instance, path[-1].after)
    instance.sandbox.is_replayed = False


def catch_up(
    instance: Instance, path: Sequence[Move], divergence: Callable[[str], HappysimError]
) -> bool:
    """Replay `path` on the paused `instance`. Discard it and return False if it has to start again.

    If the replay differs, raise the error that `divergence` returns for the difference.
    """
    try:
        with instance:
            replay(instance, path)
    except (StartAgain, Diverged) as error:
        instance.discard()
        if type(error) is Diverged:
            raise divergence(error.args[0]) from None
        return False
    return True


def _compare_waits(instance: Instance, local: LocalState) -> None:
    """Raise `Diverged` unless `instance` has the same pending events as the state `local`.

    Only their times are compared, because their texts may contain addresses.
    """
    pending = [instance.loop.pending[key][0] for key in instance.keys]
    if sorted(each[1:] for each in pending) != sorted(each[1:] for each in local.pending):
        one, other = ([each.text for each in events] for events in (local.pending, pending))
        _diverged(instance, f"it waited for {one} in one run, and for {other} in the other")
    if instance.is_done != local.is_done:
        _diverged(instance, "it ended in one run, and not in the other")


def _compare_errors(
    instance: Instance, recorded: Exception | None, found: Exception | None
) -> None:
    one = _described(recorded)
    other = _described(found)
    if one != other:
        # A failure has been seen, so a search that does not meet it again is no pass.
        _diverged(instance, unexplored(f"it raised {one} in one run, and {other} in the other"))


def _described(error: Exception | None) -> str:
    """Describe `error` by type and location. Its message may contain an address."""
    if error is None:
        return "nothing"
    return f"{type(error).__name__} ({error_marks.PLACE.of(error, '')})"


def _compare(instance: Instance, verb: str, recorded: Sequence[Any], found: Sequence[Any]) -> None:
    for pair in zip_longest(recorded, found, fillvalue="nothing"):
        if pair[0] != pair[1]:
            data = [each.data if type(each) is Packet else b"" for each in pair]
            equal = common_length(*data)
            one, other = (_shown(each, equal) for each in pair)
            _diverged(instance, f"{verb} {one} in one run, and {other} in the other")


def _shown(value: Any, equal_bytes: int) -> str:
    """Return a short text for `value`. Of a packet's first `equal_bytes`, few are shown."""
    if type(value) is Packet and equal_bytes > _CONTEXT_BYTES:
        return f"...{value.data[equal_bytes - _CONTEXT_BYTES :]!r:.200} to {value.end.owner}"
    if type(value) is Packet:
        return f"{value.data or value.kind!r:.200} to {value.end.owner}"
    return f"{value!s:.200}"


def _diverged(instance: Instance, how: str) -> NoReturn:
    instance.loop.aborted_by = Diverged(how)
    raise instance.loop.aborted_by


def mark_threads(
    instance: Instance, before: LocalState, step_input: tuple[Any, ...], answers: Sequence[Any]
) -> None:
    """Label each thread that ran in this step with a hash of the step, as its `last_step`.

    The hash covers the state `before`, the input, and the scheduler's `answers`.
    """
    for each in instance.loop.threads.all:
        each.last_step = each.last_step or by_history(before, step_input, answers)


def by_history(before: LocalState, step_input: tuple[Any, ...], answers: Sequence[Any]) -> str:
    """Return a name for a state by hashing its input history, so that no other path shares it.

    `step_input` and the scheduler's `answers` lead to it from the state `before`.
    """
    return blake2b(ascii((before.name, step_input, *answers)).encode(), digest_size=16).hexdigest()


def put_in_order(instance: Instance, move: Move) -> None:
    """Reorder the pending events and renumber the connections of `instance` as `move` says."""
    if len(move.order) > 1:
        instance.keys = [instance.keys[at] for at in move.order]
    if move.numbering:
        renumber(instance.loop.network, move.numbering)
