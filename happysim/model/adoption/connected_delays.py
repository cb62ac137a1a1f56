"""Observes whether the outcome of a call on a connected object depends on the time of the call.

In an untimed search without a tick, the object's clock only jumps to the latest deadline of each
timer. But any step can really come later, and a timer with a range can fire earlier. So a call that
has read the clock is repeated on a copy at those times. Another outcome is one that the search may
leave out, unless only timestamps differ.
"""

from __future__ import annotations

import datetime
import re
import time
from typing import Any, NamedTuple

from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.tree import FLOAT, REDUCED, TUPLE, Constant, Tree
from happysim.model.adoption.adopted_state import AdoptedState, repeat_calls
from happysim.model.adoption.connected_calls import Effects, Event, Sent
from happysim.model.latency import NS_PER_S
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.virtual_system import UPTIME_NS

# A late call comes this long after the object's timers. An object may loop over each period that
# it has missed, so years would take too long.
_LATE_SECONDS = 3600
# Both clocks start above this. A smaller number that grows with them is a duration.
_TIMESTAMP_SECONDS_MIN = UPTIME_NS / NS_PER_S / 2
_UNITS_PER_SECOND = 1, 10**3, 10**6, 10**9
_DATES = datetime.date, datetime.time, time.struct_time
_DATE_OR_TIME = re.compile(r"\d{4}-\d\d-\d\d|\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?")
_NUMBER = re.compile(r"(\d+(?:\.\d+)?)")


class Firing(NamedTuple):
    """The `timer` that has caused a call, and how much earlier its range lets it fire."""

    timer: str
    slack_ns: int


class _Outcome(NamedTuple):
    """The trees of the object with the call's result and of its events, and the running timers."""

    state: Tree
    events: tuple[Tree, ...]
    timers: tuple[str, ...]


def depends_on_time(
    held: AdoptedState, effects: Effects, firing: Firing | None, longest_seconds: float
) -> bool:
    """Return whether the last call on `held`, which had `effects`, differs at another time.

    No timer of the object runs for more than `longest_seconds`. It is True as well if the call
    cannot be repeated.
    """
    if held.calls[-1].given is None:
        return True
    late_ns = (_LATE_SECONDS + round(longest_seconds)) * NS_PER_S
    try:
        actual = _outcome(effects)
        # A poll that has done nothing fires again, so the search reaches the later times.
        is_polled_again = _is_idle(held, actual, firing)
        if not (is_polled_again or _is_shifted(actual, _repeated(held, late_ns), late_ns)):
            return True
        if firing is None or not firing.slack_ns:
            return False
        early = _repeated(held, -firing.slack_ns)
        return not (_is_shifted(actual, early, -firing.slack_ns) or _is_idle(held, early, firing))
    except exception_or_panic():
        return True


def _object_before(held: AdoptedState) -> Any:
    """Return a copy of the object `held` as it was before its last call."""
    made = AdoptedState(held.snapshot, held.outside).object
    repeat_calls(held.calls[:-1], made)
    return made


def _repeated(held: AdoptedState, shift_ns: int) -> _Outcome:
    call = held.calls[-1]
    outside = call.outside._replace(now_ns=call.outside.now_ns + shift_ns)
    return _outcome(call._replace(outside=outside).repeat(_object_before(held)))


def _outcome(effects: Effects) -> _Outcome:
    events = tuple(map(_tree_of_event, effects.events))
    return _Outcome(_tree_of_state(effects.made, effects.result), events, effects.timers)


def _tree_of_state(made: Any, result: Any) -> Tree:
    return Snapshot.of((made, result), is_own=True).tree


def _tree_of_event(event: Event) -> Tree:
    if isinstance(event, Sent):
        return Snapshot.of(event.to).tree, event.message.content.tree
    return event.tree if isinstance(event, Snapshot) else event


def _is_idle(held: AdoptedState, outcome: _Outcome, firing: Firing | None) -> bool:
    """Return whether `outcome` is that of a timer which changes nothing, and fires again."""
    if firing is None or outcome.events or firing.timer not in outcome.timers:
        return False
    return bool(outcome.state == _tree_of_state(_object_before(held), None))


def _is_shifted(one: Tree, other: Tree, shift_ns: int) -> bool:
    """Return whether two trees are equal, except that timestamps in `other` are `shift_ns` on."""
    if one == other:
        return True
    if type(one) is not type(other):
        return False
    if isinstance(one, int):
        return _is_shifted_timestamp(one, other, shift_ns)
    if isinstance(one, bytes):
        return _is_shifted_text(one.decode("latin-1"), other.decode("latin-1"), shift_ns)
    if isinstance(one, str):
        return _is_shifted_text(one, other, shift_ns)
    return isinstance(one, tuple) and _are_parts_shifted(one, other, shift_ns)


def _are_parts_shifted(one: tuple[Any, ...], other: tuple[Any, ...], shift_ns: int) -> bool:
    if len(one) != len(other):
        return False
    if one[0] == other[0] == FLOAT and len(one) == 2 and not isinstance(one[1], tuple):
        return _is_shifted_timestamp(float.fromhex(one[1]), float.fromhex(other[1]), shift_ns)
    if _is_date(one) and _is_date(other):
        return True
    return all(_is_shifted(part, moved, shift_ns) for part, moved in zip(one, other, strict=True))


def _is_date(tree: tuple[Any, ...]) -> bool:
    if len(tree) < 2 or tree[0] not in (REDUCED, TUPLE) or type(tree[1]) is not Constant:
        return False
    kind = tree[1].value
    return isinstance(kind, type) and issubclass(kind, _DATES)


def _is_shifted_text(one: str, other: str, shift_ns: int) -> bool:
    parts = _NUMBER.split(_DATE_OR_TIME.sub("", one))
    moved = _NUMBER.split(_DATE_OR_TIME.sub("", other))
    if parts[::2] != moved[::2]:
        return False
    numbers = zip(parts[1::2], moved[1::2], strict=True)
    return all(a == b or _is_shifted_timestamp(float(a), float(b), shift_ns) for a, b in numbers)


def _is_shifted_timestamp(one: float, other: float, shift_ns: int) -> bool:
    for units in _UNITS_PER_SECOND:
        # A timestamp may be rounded to whole seconds.
        has_moved = abs((other - one) / units - shift_ns / NS_PER_S) <= 1
        if has_moved and one / units >= _TIMESTAMP_SECONDS_MIN:
            return True
    return False
