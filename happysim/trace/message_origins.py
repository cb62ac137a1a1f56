"""Finds the step of a run that sent each message, whether it was delivered or not."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterator

from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World

# A message in flight to a process: its sender and its text.
_MessageKey = tuple[str, str]
# By receiver and message in flight: the steps that sent its copies, in order.
_Sent = dict[str, dict[_MessageKey, deque[int]]]


def sent_at(run: Run) -> tuple[int | None, ...]:
    """Return for each choice the number of the step that sent its message, or None.

    Steps count from 1, and 0 means the initial state. Worlds do not number their messages, so of
    equal messages the oldest is assumed to arrive first. In a simulated run, lost messages still
    count as in flight, so the newest is assumed, except on an ordered network.
    """
    return _sent(run)[0]


def known_senders(run: Run) -> list[int | None]:
    """Return `sent_at(run)`, corrected by the times of sending that its simulation has recorded."""
    senders = list(sent_at(run))
    recorded = {_trip_end(choice, choice.at): sent for choice, sent in run.arrivals}
    ends = [_trip_end(choice, choice.at) for choice in run.schedule]
    if recorded.keys().isdisjoint(ends):
        return senders
    times = [0, *(choice.at for choice in run.schedule)]
    starts = {_trip_end(delivery, times[number]): number for delivery, number in sendings(run)}
    for index, choice in enumerate(run.schedule):
        if ends[index] in recorded:
            number = starts.get(_trip_end(choice, recorded[ends[index]]))
            if number is not None and number <= index:
                senders[index] = number
    return senders


def _trip_end(choice: Choice, time: int | None) -> tuple[object, ...]:
    """Identify the departure or the arrival of the message of `choice` at `time`."""
    return choice.kind, choice.source, choice.node, choice.what, time


def times_of_sending(run: Run) -> list[int | None]:
    """Return for each choice of a simulated run the time when its message was sent, or None."""
    times = [0, *(choice.at for choice in run.schedule)]
    return [None if number is None else times[number] for number in sent_at(run)]


def undelivered(run: Run) -> tuple[tuple[Choice, int], ...]:
    """Return the delivery of each message still in flight after `run`, with its sending step.

    In a simulated run, this includes messages that were lost.
    """
    return tuple(
        (Choice(Kind.DELIVER, name, source, text), number)
        for name, messages in _sent(run)[1].items()
        for (source, text), numbers in messages.items()
        for number in numbers
    )


def sendings(run: Run) -> list[tuple[Choice, int]]:
    """Return the delivery of each message of `run` with its sending step, oldest first."""
    sent: _Sent = {name: {} for name in run.worlds[0].tables.names}
    found = []
    for number, _ in _followed(run, sent):
        for name, messages in sent.items():
            for (source, text), numbers in messages.items():
                if copies := numbers.count(number):
                    found += [(Choice(Kind.DELIVER, name, source, text), number)] * copies
    return found


def never_taken(run: Run) -> dict[int, list[tuple[str, str]]]:
    """Return by step the receiver and text of its messages that no step delivers or drops.

    Unlike `undelivered`, it leaves out a message that arrived, was ignored and so stayed in flight.
    """
    names = run.worlds[0].tables.names
    sent: dict[tuple[str, _MessageKey], list[int]] = defaultdict(list)
    inboxes = [Counter[_MessageKey]() for _ in names]
    for number, world in enumerate(run.worlds):
        choice = run.schedule[number - 1] if number else None
        if choice is not None and choice.kind in (Kind.DELIVER, Kind.DROP):
            del sent[choice.node, (choice.source, choice.what)][-1:]
        for slot, name in enumerate(names):
            if not number or world.cells[slot] != run.worlds[number - 1].cells[slot]:
                inbox = _inbox(world, slot)
                for message in (inbox - inboxes[slot]).elements():
                    sent[name, message].append(number)
                inboxes[slot] = inbox
    found: dict[int, list[tuple[str, str]]] = defaultdict(list)
    for (name, (_, text)), numbers in sent.items():
        for number in numbers:
            found[number].append((name, text))
    return found


def _inbox(world: World, slot: int) -> Counter[_MessageKey]:
    """Count the copies of each message in flight to the process with index `slot`."""
    tables, counts = world.tables, Counter[_MessageKey]()
    for envelope, copies in tables.network.waiting(world.read(("inbox", slot))):
        source, _, _, _, text, _ = tables.envelopes.values[envelope]
        counts[tables.names[source], text] += copies
    return counts


def _sent(run: Run) -> tuple[tuple[int | None, ...], _Sent]:
    """Return for each step of `run` the number of the step that sent its message, or None.

    The second result has the sending steps of the messages that are still in flight at the end.
    """
    sent: _Sent = {name: {} for name in run.worlds[0].tables.names}
    return tuple(sender for number, sender in _followed(run, sent) if number), sent


def _followed(run: Run, sent: _Sent) -> Iterator[tuple[int, int | None]]:
    """Update `sent` for each step of `run`, from 0. Yield its number and that of its sender."""
    kind = run.worlds[0].tables.network.kind
    keeps = kind == "duplicating"
    is_timed = run.kind.has_times and kind != "ordered"
    _match(sent, run.worlds[0], 0)
    yield 0, None
    for number, choice in enumerate(run.schedule, 1):
        sender = _take(sent, choice, keeps, is_timed) if choice.source else None
        if number < len(run.worlds):
            _match(sent, run.worlds[number], number, run.worlds[number - 1])
            if keeps and is_timed:
                _note_resends(sent, run.worlds[number - 1], choice, number)
        yield number, sender


def _note_resends(sent: _Sent, before: World, choice: Choice, number: int) -> None:
    """Make the step `number` the sender of its messages, because an inbox hides an equal copy."""
    found = None if choice.kind.is_timed else find(before, choice)
    if found is None:
        return
    _, own_slot, move = found
    if not isinstance(move, Move):
        return
    tables = before.tables
    batches = [(slot, tables.batches.values[batch]) for slot, batch in move.sends]
    for slot, envelopes in (*batches, (own_slot, move.own)):
        waiting = sent[tables.names[slot]]
        for envelope in map(tables.envelopes.values.__getitem__, envelopes):
            message = tables.names[envelope.source], envelope.text
            if message in waiting:
                waiting[message] = deque([number])


def _take(sent: _Sent, choice: Choice, keeps: bool, newest: bool) -> int:
    waiting = sent[choice.node][choice.source, choice.what]
    taken = waiting[-1 if newest else 0]
    if choice.kind is Kind.DUPLICATE:
        (waiting.append if newest else waiting.appendleft)(taken)
    elif choice.kind is Kind.DROP or not keeps:
        if newest:
            waiting.pop()
        else:
            waiting.popleft()
    return taken


def _match(sent: _Sent, world: World, number: int, before: World | None = None) -> None:
    """Update `sent` to the messages in flight in `world`, the state after step `number`.

    `sent` has the sending step of each message, by receiver. New copies were sent in this step, and
    missing ones were lost. `before` is the previous state, if there is one.
    """
    tables = world.tables
    for slot, name in enumerate(tables.names):
        # In a long run, most processes and their inboxes are unchanged by a step.
        if (
            before is not None
            and before.tables is tables
            and before.cells[slot] == world.cells[slot]
        ):
            continue
        counts, known = _inbox(world, slot), sent[name]
        for message in {**known, **counts}:
            waiting = known.setdefault(message, deque())
            copies = counts.get(message, 0)
            waiting.extend([number] * (copies - len(waiting)))
            while len(waiting) > copies:
                waiting.popleft()
            if not waiting:
                del known[message]
