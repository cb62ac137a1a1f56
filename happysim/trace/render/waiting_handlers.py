"""Describes the handlers that wait: what a step does to them, and which are left at the end."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.content.plain_text import unescaped
from happysim.content.snapshots.snapshot import displayed
from happysim.content.styled_text import clip
from happysim.errors import FreezeError
from happysim.model.choice import Choice, Kind
from happysim.model.timer import BEGIN, WAKE, DataTimer
from happysim.model.waiting.calls import ANY_CALL
from happysim.model.waiting.measures import runs_a_method, variables_of
from happysim.model.waiting.tasks import CALL_TIMEOUT, RESEND, SLEEP, UNTIL_TIMEOUT
from happysim.model.waiting.text import result_of
from happysim.model.waiting.waiters import Place, Waiter, WaitsFor, waiters_of
from happysim.sandbox.source_files import source_line
from happysim.search.schedule import Run
from happysim.spec.property import Sort
from happysim.step.process import NodeProcess
from happysim.trace.changes import fields_of
from happysim.trace.render.remote_calls import envelope_of
from happysim.trace.render.set_text import with_plain_sets
from happysim.worlds.world import World

# The most handlers that are listed below a run, and the most characters of a local there.
_LISTED_MAX = 10
_LOCAL_MAX = 100
# A new local with such a value only prepares for later steps.
_EMPTY = ("[]", "{}", "set()")


class TimerWords(NamedTuple):
    """The `name` of the timer of a wait, and the `event` that a diagram shows if it fires."""

    name: str
    event: str


class _Shown(NamedTuple):
    """The texts of a waiter. Runs have no identity, so those with equal texts count as the same.

    `locals` has the method, the name and the value of each. `call` is the number of its call, and
    `progress` counts the answers to its `call_all`.
    """

    method: str
    place: str
    waits_for: WaitsFor
    locals: tuple[tuple[str, str, str], ...]
    call: int | None
    missing: tuple[str, ...]
    progress: str
    runs_a_method: bool
    is_cancelled: bool


def _waiters_in(world: World, name: str) -> list[Waiter]:
    """Return the handlers that wait in the process `name`."""
    slot = world.tables.slot_of.get(name)
    process = None if slot is None else world.tables.processes[slot]
    if slot is None or not isinstance(process, NodeProcess):
        return []
    kind = process.at(world.tables.states[slot].values[world.state_number(slot)]).kind
    return [] if kind.happysim_routines is None else waiters_of(kind, fields_of(world, slot))


def timers_of_waits(world: World, name: str) -> dict[str, TimerWords]:
    """Return the words for each timer that a wait in the node `name` may have, by its text."""
    found: dict[str, TimerWords] = {}
    for waiter in _waiters_in(world, name):
        if waiter.wake is not None:
            event = f"{waiter.method} {_way_on(waiter)}"
            found[DataTimer(WAKE, waiter.wake)] = TimerWords(f"turn of {waiter.method}", event)
        if waiter.call is not None:
            number, request = waiter.call.number, waiter.call.request
            timeout = TimerWords(f"timeout of {request}", f"call times out: {request}")
            resend = TimerWords(f"resend of {request}", f"call is sent again: {request}")
            found[DataTimer(CALL_TIMEOUT, number)] = timeout
            found[DataTimer(RESEND, number)] = resend
        elif waiter.timer is not None:
            method = waiter.method
            sleep = TimerWords(f"sleep of {method}", f"{method} wakes")
            timeout = TimerWords(f"timeout of {method}", f"{method} times out")
            begin = TimerWords(f"call of {method}", f"{method} calls")
            found[DataTimer(BEGIN, waiter.timer)] = begin
            found[DataTimer(SLEEP, waiter.timer)] = sleep
            found[DataTimer(UNTIL_TIMEOUT, waiter.timer)] = timeout
    return found


def _way_on(waiter: Waiter) -> str:
    if waiter.is_cancelled:
        return "gets CancelledError"
    return "goes on" if waiter.has_begun else "begins"


def waiting_notes(before: World, choice: Choice, after: World) -> list[str]:
    """Describe the new locals after the step `choice`, and where its handlers wait or end."""
    old = Counter(_shown(_waiters_in(before, choice.node)))
    new = Counter(_shown(_waiters_in(after, choice.node)))
    if _is_too_late(before, choice, old):
        return ["too late, ignored"]
    gone = list((old - new).elements())
    come = list((new - old).elements())
    if choice.is_crash:
        return [f"was waiting at {waiter.place}" for waiter in gone if waiter.runs_a_method]
    notes: list[str] = []
    for waiter in come:
        notes += _new_locals(waiter, gone)
        notes += _wait_note(waiter, gone, come)
    ended = _methods(gone) - _methods(come)
    return list(dict.fromkeys([*notes, *(f"{method} ends" for method in ended)]))


def _is_too_late(world: World, choice: Choice, waiters: Collection[_Shown]) -> bool:
    envelope = envelope_of(world, choice) if choice.kind is Kind.DELIVER else None
    result = None if envelope is None else result_of(envelope.message)
    if result is None or result.call == ANY_CALL:
        return False
    return all(waiter.call != result.call for waiter in waiters)


def _methods(waiters: Sequence[_Shown]) -> Counter[str]:
    return Counter(waiter.method for waiter in waiters if waiter.runs_a_method)


def _new_locals(waiter: _Shown, gone: Sequence[_Shown]) -> Iterator[str]:
    known = {local for other in gone for local in other.locals}
    # An argument keeps its value when it is passed on to another method.
    values = {local[1:] for local in known}
    names = {local[:2] for local in known}
    for method, name, text in waiter.locals:
        is_preparation = text in _EMPTY and (method, name) not in names
        if (name, text) not in values and not is_preparation:
            yield f"{name} = {text}"


def _wait_note(waiter: _Shown, gone: Sequence[_Shown], come: Sequence[_Shown]) -> Iterator[str]:
    earlier = [other for other in gone if other.place == waiter.place]
    if waiter.call is not None:
        # Its request shows where it waits.
        if any(old.call == waiter.call and {*waiter.missing} < {*old.missing} for old in earlier):
            yield waiter.progress
        return
    if waiter.is_cancelled:
        yield f"cancels {waiter.method}"
        return
    if waiter.waits_for in (WaitsFor.TURN, WaitsFor.BEGIN):
        return
    has_stayed = bool(earlier) and waiter.waits_for is not WaitsFor.SLEEP
    has_requests = waiter.waits_for is WaitsFor.GATHER and any(other.call for other in come)
    if waiter.runs_a_method and not has_stayed and not has_requests:
        yield f"waits at {waiter.place}"


def _shown(waiters: Sequence[Waiter]) -> Iterator[_Shown]:
    for waiter in waiters:
        call = waiter.call
        needed = "" if call is None or call.needed is None else f" of {call.needed}"
        count = 0 if call is None else len(call.answers)
        yield _Shown(
            method=waiter.method,
            place=_place_text(waiter.place),
            waits_for=waiter.waits_for,
            locals=tuple(_locals(waiter)),
            call=None if call is None else call.number,
            missing=() if call is None else call.missing,
            progress=f"has {count}{needed} {'answers' if needed or count != 1 else 'answer'}",
            runs_a_method=runs_a_method(waiter, waiters),
            is_cancelled=waiter.is_cancelled,
        )


def _locals(waiter: Waiter) -> Iterator[tuple[str, str, str]]:
    for place in waiter.places:
        for name, value in variables_of(place).items():
            yield place.method, name, _value_text(value)


def _value_text(value: Any) -> str:
    """Describe a local. Unlike a field, it may hold exceptions."""
    try:
        frozen = freeze(value)
    except FreezeError:
        return _text_by_parts(value)
    return with_plain_sets(displayed(describe(frozen), frozen))


def _text_by_parts(value: Any) -> str:
    if isinstance(value, BaseException):
        return f"{type(value).__name__}({', '.join(map(_value_text, value.args))})"
    if isinstance(value, dict):
        items = (f"{_value_text(key)}: {_value_text(item)}" for key, item in value.items())
        return f"{{{', '.join(items)}}}"
    if isinstance(value, list):
        return f"[{', '.join(map(_value_text, value))}]"
    if isinstance(value, tuple):
        return f"({', '.join(map(_value_text, value))}{',' if len(value) == 1 else ''})"
    return f"{type(value).__name__}(...)"


def _place_text(place: Place) -> str:
    return f"{Path(place.file).name}:{place.line}"


def waits_text(world: World, name: str) -> str:
    """Return one line on the handlers that wait in the node `name`, or "none"."""
    waiters = _waiters_in(world, name)
    texts = []
    for index, waiter in enumerate(waiters):
        if runs_a_method(waiter, waiters):
            details = ", ".join(_details(index, waiters, names_callee=True))
            texts.append(_title(waiter) + (f" ({details})" if details else ""))
    return "; ".join(texts) or "none"


def still_waiting_lines(run: Run, ending: str) -> list[str]:
    """List the handlers that wait at the end of `run`, with their source lines and live locals.

    Those that only wait for their turn come first, under a heading of their own. The list is empty
    unless the run fails; a witness has the `ending` "reached". Nodes that take no part in it are
    left out, unless it fails because nothing more happens.
    """
    has_raised = len(run.worlds) == len(run.schedule)
    if not has_raised and (run.wrong is None or ending == "reached"):
        return []
    involved = {name for choice in run.schedule for name in (choice.node, choice.source)}
    is_stuck = _is_stuck(run)
    # A step that raises leaves no state, and its node has moved on from the one before.
    raiser = run.schedule[-1].node if has_raised else None
    ready: Counter[tuple[str, str, str, str]] = Counter()
    blocked: Counter[tuple[str, str, str, str]] = Counter()
    for name in run.world.tables.names:
        if name == raiser or not (is_stuck or name in involved):
            continue
        waiters = _waiters_in(run.world, name)
        for index, waiter in enumerate(waiters):
            if runs_a_method(waiter, waiters):
                source = source_line(waiter.place.file, waiter.place.line).strip()
                details = ", ".join(_details(index, waiters, names_callee=is_stuck))
                is_ready = any(own.can_go_on for own in [waiter, *_bare_parts(index, waiters)])
                entries = ready if is_ready else blocked
                entries[name, _title(waiter), source, details] += 1
    lines = []
    if ready:
        lines += ["can go on, but has not had its turn:", *_table(ready)]
        lines += [] if has_raised else _advice(run)
    if blocked:
        lines += ["still waiting:", *_table(blocked)]
    return lines


def _advice(run: Run) -> list[str]:
    """Say how an invariant can accept the last state of `run`, if its last step has woken one."""
    prop = run.judged
    if prop is None or prop.sort is not Sort.ALWAYS or not run.schedule:
        return []
    name = run.schedule[-1].node
    known = {waiter.wake for waiter in _waiters_in(run.worlds[-2], name)}
    for waiter in _waiters_in(run.world, name):
        if waiter.wake is not None and waiter.wake not in known:
            test = f"world[{name!r}].can_go_on({waiter.method!r})"
            return [f"  if that turn restores the invariant, accept a state in which {test}"]
    return []


def _bare_parts(index: int, waiters: Sequence[Waiter]) -> list[Waiter]:
    """Return the parts of the `gather` of waiter `index` that are only a call or a wait."""
    return [part for part in waiters if part.caller == index and not runs_a_method(part, waiters)]


def _is_stuck(run: Run) -> bool:
    if run.stall is not None or run.cycle is not None or not run.schedule:
        return True
    prop = run.judged
    return prop is not None and (prop.is_of_liveness or prop.sort is Sort.QUIESCENT)


def _table(entries: Counter[tuple[str, str, str, str]]) -> Iterator[str]:
    listed = list(entries)[:_LISTED_MAX]
    name_width = max(len(name) for name, *_ in listed)
    title_width = max(len(title) for _, title, *_ in listed)
    for entry in listed:
        name, title, source, details = entry
        times = f"  ({entries[entry]} times)" if entries[entry] > 1 else ""
        yield f"  {name:<{name_width}}  {title:<{title_width}}   {source}{times}".rstrip()
        if details:
            yield f"  {'':<{name_width}}    {details}"
    if len(entries) > len(listed):
        yield f"  and {entries.total() - sum(entries[entry] for entry in listed)} more"


def _title(waiter: Waiter) -> str:
    methods = " from ".join(place.method for place in reversed(waiter.places))
    return f"{_place_text(waiter.place)}, in {methods}"


def _details(index: int, waiters: Sequence[Waiter], names_callee: bool) -> Iterator[str]:
    """Yield the locals of waiter `index`, its client, its locks and the answers that it lacks.

    The callee of a single call is left out, unless it `names_callee`.
    """
    waiter = waiters[index]
    if waiter.is_cancelled:
        yield "cancelled"
    values = ((name, unescaped(text)) for _, name, text in _locals(waiter))
    texts = (f"{name} = {clip(text, _LOCAL_MAX, '...')}" for name, text in values)
    yield from dict.fromkeys(texts)
    if waiter.serves is not None:
        yield f"called by {waiter.sender}"
    for lock in waiter.holds:
        yield f"holds the lock {lock!r}" if lock != "" else "holds the lock"
    for part in _bare_parts(index, waiters) if waiter.waits_for is WaitsFor.GATHER else [waiter]:
        if part.call is not None and (names_callee or waiter.waits_for is not WaitsFor.CALL):
            yield f"no answer to {part.call.request} from {' or '.join(part.call.missing)}"
