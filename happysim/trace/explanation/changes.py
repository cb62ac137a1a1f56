"""The changes to a counterexample: a fault or a timeout is left out, or steps move."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.trace.explanation.candidates import Race, Rank, messages_of_silence
from happysim.trace.explanation.original import Original, Step
from happysim.trace.explanation.timeouts import awaited_messages
from happysim.trace.needs import Fault


class Change(NamedTuple):
    """A plan for a changed run. Up to the step with the number `start`, it repeats the original.

    Attributes:
        edits: By number, the steps that differ, or that are added. None leaves a step out.
        swapped: The numbers of two steps. The second must now be taken before the first.
        may_delay: Whether the run also has to pass if the new messages that it sends are late.
    """

    start: int
    edits: dict[int, Step | None]
    swapped: tuple[int, int] | None = None
    may_delay: bool = False

    def steps(self, original: Original) -> list[Step]:
        """Return the steps that follow `start`, in their new order."""
        kept = (step for step in original.steps if step.number > self.start)
        steps = [step for step in kept if step.number not in self.edits]
        steps += filter(None, self.edits.values())
        return sorted(steps, key=lambda step: step.place)


def no_change(original: Original) -> Change:
    """Return the plan that repeats all of `original`."""
    return Change(len(original.run.schedule), {})


def without_fault(fault: Fault, original: Original) -> Change:
    """Return the plan without `fault`. A message that it drops arrives instead."""
    first, *later = fault.steps
    edits: dict[int, Step | None] = dict.fromkeys(fault.steps)
    for number in later:
        end = original.by_number[number]
        if end.choice.crashing:  # That crash begins another fault.
            edits[number] = replace(end, choice=Choice(Kind.CRASH, end.choice.node))
    step = original.by_number.get(first)
    if step is None:  # It is an inexact clock.
        return Change(0, edits)
    if step.choice.kind is Kind.DROP:
        edits[first] = replace(
            step, choice=replace(step.choice, kind=Kind.DELIVER, in_outage=False)
        )
    elif step.choice.kind is Kind.DUPLICATE:
        uses = [other for other in original.steps if _uses_up(other, step.message)]
        if len(uses) > 1:
            edits[uses[-1].number] = None
    elif step.choice.crashing and step.choice.kind is not Kind.CRASH:
        edits[first] = replace(step, choice=replace(step.choice, crashing=""))
    return Change(min(edits) - 1, edits)


def _uses_up(step: Step, message: int | None) -> bool:
    return step.message == message and step.choice.kind is not Kind.DUPLICATE


def without_race(race: Race, original: Original) -> list[Change]:
    """Return the plans that undo `race`: its second step moves forward, or its first step back.

    There is none if the first step causes the second.
    """
    first, second = race.first, race.second
    if race.rank is Rank.TIMEOUT:
        return _without_timeout(first, original)
    if race.rank is Rank.SILENCE:
        return [_without_silence(messages_of_silence(race, original))]
    if first is second and second.due is not None:
        return _without_wait(second, original)
    if first is second:
        return [Change(second.sent or 0, {second.number: replace(second, time=0)})]
    causes = _causes(first, second, original)
    if causes is None:
        return []
    swapped = first.number, second.number
    moved = [*_missing_ahead(second, original), second]
    changes = [_forward(first, causes, moved, original)]
    # Without times, two neighbours can swap places in only one way.
    last = original.steps[-1].number if second.is_missing else second.number - 1
    if first.number != last or original.run.kind.has_times:
        changes.append(_back(first, moved, original))
    return [change._replace(swapped=swapped, may_delay=not race.of_reply) for change in changes]


def _without_timeout(timeout: Step, original: Original) -> list[Change]:
    """Return the plans without `timeout`. Its messages come in its place, or keep their own.

    With times, only the first can prevent it.
    """
    left_out = Change(timeout.number - 1, {timeout.number: None})
    early = set[Step]()
    for message in awaited_messages(timeout, original):
        causes = _causes(timeout, message, original)
        if causes is not None:
            early |= {*causes, *_missing_ahead(message, original), message}
    changes = [] if original.run.kind.has_times else [left_out]
    if early:
        forward = _forward(timeout, [], sorted(early, key=lambda step: step.number), original)
        changes.insert(0, forward._replace(edits=forward.edits | left_out.edits))
    return changes


def _without_silence(messages: list[Step]) -> Change:
    """Return the plan in which each of the missing `messages` arrives as soon as it can."""
    edits: dict[int, Step | None] = {}
    for message in messages:
        edits[message.number] = replace(message, place=(message.sent or 0) + 0.5, time=0)
    return Change(messages[0].sent or 0, edits)


def _without_wait(late: Step, original: Original) -> list[Change]:
    """Return the plans in which `late` comes at once, and later steps move along.

    In one, only those of its process do. In the other all do, or the wait would be blamed for
    having met a crash or another client that could have come sooner too.
    """
    wait = original.wait_before(late)
    later = [step for step in original.steps if step.number >= late.number and step.sent is None]
    own = [step for step in later if step.choice.node == late.choice.node and not step.is_fault]
    changes = []
    for steps in [own] if own == later else [own, later]:
        edits: dict[int, Step | None] = {}
        for step in steps:
            edits[step.number] = replace(step, time=step.time - wait)
        changes.append(Change(late.due or 0, edits))
    return changes


def _causes(first: Step, second: Step, original: Original) -> list[Step] | None:
    """Return the steps after `first` that lead to `second`, or None if `first` leads to it too.

    A step leads to those that take its messages, and to the later ones of its process.
    """
    is_ordered = original.run.world.tables.declared.is_ordered
    senders = {second.sent}
    processes = set[str]()
    causes: list[Step] = []
    last = (second.sent or 0) if second.is_missing and not is_ordered else second.number - 1
    for number in range(min(last, len(original.run.schedule)), first.number - 1, -1):
        step = original.by_number.get(number)
        if step is None:
            continue
        is_ahead = is_ordered and is_ahead_of(step, second)
        if step is first:
            return None if is_ahead or number in senders else causes[::-1]
        is_copy = step.message is not None and step.message == second.message
        if is_ahead or is_copy or number in senders or step.choice.node in processes:
            causes.append(step)
            senders.add(step.sent)
            processes.add(step.choice.node)
    return causes[::-1]


def is_ahead_of(step: Step, other: Step) -> bool:
    """Return whether the message of `step` was sent before that of `other`, on the same link."""
    if step.message is None or other.message is None:
        return False
    return step.link == other.link and step.message < other.message


def _missing_ahead(step: Step, original: Original) -> list[Step]:
    """Return the missing messages that an ordered link has to deliver before that of `step`."""
    if not (step.is_missing and original.run.world.tables.declared.is_ordered):
        return []
    return [other for other in original.missing if is_ahead_of(other, step)]


def _forward(first: Step, causes: list[Step], moved: list[Step], original: Original) -> Change:
    """Return the plan in which the steps `moved` come just before `first`, after their `causes`."""
    deadline = original.time_of(first.number)
    early = [*causes, *moved]
    edits: dict[int, Step | None] = {}
    start = first.number - 1
    for position, step in enumerate(early, 1):
        # Any other step has to leave time for the messages that follow from it.
        is_last = step is moved[-1] and step.choice.node == first.choice.node
        time = deadline if is_last else _previous_time(step, first, original)
        place = first.number - 1 + position / (len(early) + 1)
        edits[step.number] = _moved(step, place, time, original)
        if original.run.kind.has_times:
            start = min(start, _last_step_before(step, time, original))
    return Change(start, edits)


def _previous_time(step: Step, first: Step, original: Original) -> int:
    """Return the time of the last step before `first` at the process of `step`."""
    if original.run.kind.has_times:
        for number in range(first.number - 1, step.sent or 0, -1):
            if original.run.schedule[number - 1].node == step.choice.node:
                return original.time_of(number)
    return 0


def _last_step_before(step: Step, time: int, original: Original) -> int:
    """Return a step that precedes `step`, even if that comes at `time` or at its deadline."""
    if step.sent is not None:
        return step.sent
    number = step.number - 1
    while number and original.time_of(number) > time:
        number -= 1
    return number


def _back(first: Step, moved: list[Step], original: Original) -> Change:
    """Return the plan in which `first` comes just after the steps `moved`."""
    second = moved[-1]
    time = original.time_of(second.number)
    edits: dict[int, Step | None] = {step.number: step for step in moved if step.is_missing}
    edits[first.number] = _moved(first, second.number + 0.5, time, original)
    start = first.number - 1
    if second.is_missing and original.run.kind.has_times:
        start = min(start, moved[0].sent or 0)
    return Change(start, edits)


def _moved(step: Step, place: float, time: int, original: Original) -> Step:
    if step.sent is not None:
        time = max(0, time - original.time_of(step.sent))
    return replace(step, place=place, time=time)
