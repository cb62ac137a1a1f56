"""Repeats recorded steps on an instance of a program, and checks that it behaves as recorded."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from hashlib import blake2b
from itertools import zip_longest
from typing import Any, NamedTuple, NoReturn, cast

from happysim.errors import HappysimError
from happysim.programs.blame import own_error, rejection
from happysim.programs.net.connections import Numbering, renumber
from happysim.programs.packets import Packet
from happysim.programs.scheduler import Scheduler
from happysim.programs.states.instance import DUE, Instance
from happysim.programs.states.local_state import LocalState, Move
from happysim.programs.states.questions import Answer, Recorder


class Diverged(HappysimError):
    """A replay behaves differently from its record. The argument says how. No user sees this."""


class Recorded(Move):
    """A move, with what others could observe of it."""

    sent: Sequence[Packet] = ()
    records: Sequence[tuple[str, str, Any]] = ()
    error: Exception | None = None
    # False if the run differed from its state's first one, such as in the order of a set.
    continues = True


class Step(NamedTuple):
    """A cached step. `origins` has the previous index of each pending event, or -1 if new."""

    after: LocalState
    move: Recorded
    origins: tuple[int, ...] = ()
    sent: Sequence[Packet] = ()
    records: Sequence[tuple[str, str, Any]] = ()
    error: Exception | None = None
    is_polling: bool = False
    # The renumbering of connections. It applies to all packets in flight, including `sent`.
    numbering: Numbering | None = None


def happen(running: Instance, happened: tuple[Any, ...], scheduler: Scheduler) -> Exception | None:
    """Take one step, and return what the program raises."""
    kind, what, may_ring, may_arrive, *may_cancel = happened
    loop, keys = running.loop, running.keys
    last = loop.expected
    what = keys[what] if kind == DUE else what
    running.happen(kind, what, may_ring, may_arrive, scheduler, *may_cancel)
    if loop.expected > last or len(keys) > len(loop.pending):
        keys = [*keys, *range(last + 1, loop.expected + 1)]
        running.keys = [key for key in keys if key in loop.pending]
    if keys and running.is_done:
        running.keys = []
    return raised_in(running) if running.has_turned else None


def raised_in(running: Instance) -> Exception | None:
    """Return what the program has raised. Raises `ProgramError` if that is a bug of happysim."""
    error = running.error()
    if error is not None or running.failed or running.loop.threads.failed:
        ended = (*running.failed, *running.loop.threads.failed)
        for each in (error, *(each._exception for each in ended)):
            if (own := own_error(each)) is not None:
                raise rejection(running.start.name, own)
    if running.loop.refused is not None:
        raise running.loop.refused
    return error


def recorder(running: Instance, known: Sequence[Answer], live: Scheduler | None = None) -> Recorder:
    """Return a scheduler that gives the `known` answers, and then those of `live`."""
    return Recorder(known, live, partial(_diverged, running), running.loop)


def replay(running: Instance, way: Sequence[Move]) -> None:
    """Repeat the moves of `way`. Raises `Diverged`."""
    running.isolation.check_version()
    running.sandbox.is_replayed, never = True, recorder(running, ())
    around, network = running.sandbox, running.loop.network
    for move in cast("Sequence[Recorded]", way):
        scheduler = recorder(running, move.answers) if move.answers else never
        error = happen(running, move.happened, scheduler)
        if error is not None or move.error is not None:
            _compare(running, "it raised", [_described(move.error)], [_described(error)])
            break
        if move.answers:
            scheduler.check_all_asked()
        if network.sent or move.sent:
            _compare(running, "it sent", move.sent, network.sent)
        if around.records or move.records:
            _compare(running, "it recorded", move.records, around.records)
        mark_threads(running, move.before, move.happened, move.answers)
        if len(running.keys) != len(move.order) or running.is_done != move.after.is_done:
            _compare_waits(running, move.after)
        if move.numbering or move.order:
            put_in_order(running, move)
    else:
        if way and not running.is_done:
            _compare_waits(running, way[-1].after)
    running.sandbox.is_replayed = False


def _compare_waits(running: Instance, local: LocalState) -> None:
    """Compare by times alone, because a text may hold an address."""
    pending = [running.loop.pending[key][0] for key in running.keys]
    if sorted(each[1:] for each in pending) != sorted(each[1:] for each in local.pending):
        one, other = ([each.text for each in events] for events in (local.pending, pending))
        _diverged(running, f"it waited for {one} in one run, and for {other} in the other")
    if running.is_done != local.is_done:
        _diverged(running, "it ended in one run, and not in the other")


def _described(error: Exception | None) -> str:
    """Leave out the message, because it may hold an address."""
    if error is None:
        return "nothing"
    return f"{type(error).__name__} ({vars(error)['happysim_place']})"


def _compare(running: Instance, verb: str, recorded: Sequence[Any], found: Sequence[Any]) -> None:
    for pair in zip_longest(recorded, found, fillvalue="nothing"):
        if pair[0] != pair[1]:
            one, other = (_shown(each) for each in pair)
            _diverged(running, f"{verb} {one} in one run, and {other} in the other")


def _shown(value: Any) -> str:
    if type(value) is Packet:
        return f"{value.data or value.kind!r:.200} to {value.end.owner}"
    return f"{value!s:.200}"


def _diverged(running: Instance, how: str) -> NoReturn:
    running.loop.refused = Diverged(how)
    raise running.loop.refused


def mark_threads(
    running: Instance, before: LocalState, happened: tuple[Any, ...], answers: Sequence[Any]
) -> None:
    """Give each thread that has run in this step the step's name."""
    for each in running.loop.threads.all:
        each.last_step = each.last_step or by_history(before, happened, answers)


def by_history(before: LocalState, happened: tuple[Any, ...], answers: Sequence[Any]) -> str:
    """Return the name of a state by its inputs, which no other path shares."""
    return blake2b(ascii((before.name, happened, *answers)).encode(), digest_size=16).hexdigest()


def put_in_order(running: Instance, move: Move) -> None:
    """Order the pending events and number the connections as the state after `move` has them."""
    if len(move.order) > 1:
        running.keys = [running.keys[at] for at in move.order]
    if move.numbering:
        renumber(running.loop.network, move.numbering)
