"""Explains a violation: the longest valid order that was found, and why no call can follow it."""

from __future__ import annotations

from collections.abc import Iterator

from happysim.spec.linearizability.calls import DeadEnd, answer
from happysim.spec.linearizability.partition import Partition
from happysim.spec.linearizability.violation import Violation
from happysim.worlds.client_history.events import Events

_SHOWN = 6  # calls of an order that are shown, from its end
_WIDTH = 120  # characters of a call or state that are shown


def refutation(part: Partition) -> str:
    """Explain why the partition `part` has no valid order."""
    if part.search.refuted:
        return _explained(part, "; the longest found has")
    few = part.of(part.wrong)
    count = len(few.completed)
    return _explained(
        few, f". The violation needs only {count} of them, whose longest order has", part
    )


def violation_text(part: Partition, violation: Violation) -> str:
    """Explain a `violation` that was found in `part` without a search."""
    rows = violation.calls
    lines = [call_text(part.events, row) for row in rows[-_SHOWN:]]
    title = f"not linearizable{_of(part)}: {violation.reason}:"
    return "\n  ".join([title, "...", *lines] if len(rows) > _SHOWN else [title, *lines])


def progress(part: Partition) -> str:
    """Describe how many completed calls of one key, `part`, its longest valid order has."""
    placed, total = part.count(part.longest()), len(part.completed)
    return f"the longest order found has {placed} of {total} completed calls{_of(part)}"


def _of(part: Partition) -> str:
    return f" on key {part.key!r}" if part.key is not None else ""


def _explained(part: Partition, found: str, whole: Partition | None = None) -> str:
    end = DeadEnd(*part.search.dead_end())
    placed = bytearray(len(part.completed))
    for at in end.trail:
        if at >= 0:
            placed[at] = True
    ready, opened = _ready(part, end, placed)
    later = placed.count(False) - len(ready)
    rows = part.rows(end.trail[-_SHOWN - 1 :])
    text = [
        f"not linearizable: no order of the {len((whole or part).completed)} completed calls"
        f"{_of(part)} gives their results{found} {placed.count(True)}:",
        *(["  ..."] if len(rows) > _SHOWN else []),
        *(f"  {call_text(part.events, row)}" for row in rows[-_SHOWN:]),
        f"The state is then {_short(repr(part.evaluator.shown(end.state)))}. "
        "Real-time order allows these calls next:",
        *(f"  {line}" for line in _candidates(part, end, ready, opened)),
    ]
    if later:
        text.append(f"The remaining calls ({later}) were invoked after one of these had returned.")
    if end.ruled_out >= 0 and end.ruled_out not in ready:
        read = call_text(part.events, part.completed[end.ruled_out])
        text.append(f"One of them is {read}, and no sequence of earlier calls gives that result.")
    return "\n".join(text)


def _ready(part: Partition, end: DeadEnd, placed: bytearray) -> tuple[list[int], list[int]]:
    """Return the completed and the open calls that real-time order allows after the dead `end`.

    They are indexes into the calls of `part`. `placed` flags the completed calls already
    linearized.
    """
    calls = part.calls
    first = placed.index(False)
    limit = calls.returned[first]
    ready = [
        at
        for at in range(first, len(calls.returned))
        if calls.invoked[at] < limit and not placed[at]
    ]
    used = {~at for at in end.trail if at < 0}
    opened = [
        at for at, invoked in enumerate(calls.open_invoked) if invoked < limit and at not in used
    ]
    if calls.ends:
        late = [
            any(placed[call] for call in calls.ends[at][0]) or used & {*calls.ends[at][1]}
            for at in opened
        ]
        opened = [at for at, is_late in zip(opened, late, strict=True) if not is_late]
    return ready, opened


def _candidates(
    part: Partition, end: DeadEnd, ready: list[int], opened: list[int]
) -> Iterator[str]:
    """Yield a line for each call that could follow the dead `end`, with the reason why it fails.

    `ready` are the completed calls of that kind, and `opened` those that never returned.
    """
    calls, evaluator = part.calls, part.evaluator
    for at in ready:
        call = call_text(part.events, part.completed[at])
        _, result = answer(calls, evaluator, end.state, calls.operations[at])
        here = _short(repr(evaluator.contents.value(result)))
        got = _short(repr(evaluator.contents.value(calls.results[at])))
        if result == calls.results[at]:
            yield f"{call}, which is correct here but does not enable another call"
        elif at == end.ruled_out:
            yield f"{call}: expected {here}, got {got}; no concurrent call explains this"
        else:
            yield f"{call}: expected {here}, got {got}"
    for at in opened:
        if answer(calls, evaluator, end.state, calls.open_operations[at])[0] != end.state:
            call = call_text(part.events, part.opened[at])
            yield f"{call}, which may take effect here but does not enable another call"


def call_text(events: Events, row: int) -> str:
    """Return the client, the operation and the result of the call in `row`, as text."""
    what = f"{events.operations[row]!r} "
    what += "(indeterminate)" if events.returned[row] is None else f"-> {events.results[row]!r}"
    return _short(f"{call_name(events, row)} {what}")


def call_name(events: Events, row: int) -> str:
    """Return a label for the call in `row`: `c[0]` for client c's first, or `c[timed out #1]`."""
    client, mark, number = events.clients[row].rpartition("~")
    if mark and number.isdecimal() and events.returned[row] is None:
        return f"{client}[timed out #{number}]"
    return f"{events.clients[row]}[{events.indexes[row]}]"


def _short(text: str) -> str:
    return text if len(text) <= _WIDTH else f"{text[: _WIDTH // 2]} ... {text[-_WIDTH // 2 :]}"
