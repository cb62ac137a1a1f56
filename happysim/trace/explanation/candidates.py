"""Lists what a run might need: its faults, and the orders of its steps.

In an order "A before B", A is one of the last steps of B's process, or the first that overtook B.
If B never arrives, A may also be a timer of its sender, or the step that fails.

Orders are tried by their `Rank`. For example, if `Put` overtook `Delete` at a store, that is tried
before an `Ack` that never arrived, and both before two writes that merely came in turn.
`explain.py` lists one missing message for each link. It lists a mere race only to reach two lines,
and not beside an overtaken message, unless that was sent at the start. A race of equal messages, or
an ordinary latency, is only listed alone.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from enum import IntEnum
from operator import attrgetter
from statistics import median_low
from typing import NamedTuple

from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.fault_steps import Caption
from happysim.search.schedule import Run
from happysim.trace.explanation.original import Original, Step
from happysim.trace.needs import Fault, Order
from happysim.trace.render.draws import deviates
from happysim.trace.render.polls import is_fault
from happysim.trace.render.program_steps import steps_of
from happysim.trace.timed.fault_episodes import episodes_of

# A step is moved before at most this many others, or a long run would have too many pairs.
_RIVALS_MAX = 8
# A slow message stands out if it takes more than this many times the median latency.
_SLOW = 2
_NUMBER = attrgetter("number")


class Rank(IntEnum):
    """How likely it is that an order is the cause for which a reader looks."""

    # A message arrives, but a later message or a timer has overtaken it, or it is slow.
    LATE = 0
    # Such a message never arrives.
    MISSING = 1
    # It is missed by another process: by its sender, which waits for a reply, or by the
    # property in the last step.
    ELSEWHERE = 2
    # A step comes before another that it has not overtaken.
    EARLY = 3
    # Equal messages of two senders arrive in turn, or a message takes an ordinary time.
    MINOR = 4


class Race(NamedTuple):
    """Step `first` comes before step `second`. If they are the same, that message is slow.

    If it is `of_reply`, `first` comes before the reply to the message of `second`.
    """

    rank: Rank
    first: Step
    second: Step
    of_reply: bool = False

    @property
    def is_at_sender(self) -> bool:
        """True if `first` is a step of the process that has sent `second` to another one."""
        return self.first.choice.node == self.second.choice.source != self.second.choice.node


def faults_of(run: Run) -> list[Fault]:
    """Return the faults of `run`, in the order in which they begin."""
    faults = []
    events: list[Choice] = []
    numbers: dict[int, int] = {}  # by the `id` of an event, because events may be equal
    for number, (choice, step) in enumerate(zip(run.schedule, steps_of(run), strict=True), 1):
        is_remark = choice.kind is Kind.WAIT or isinstance(choice.fault, Caption)
        if is_remark or not is_fault(run, number, step):
            continue
        own = []
        if choice.kind in FAULT_KINDS and not is_clock_start(choice):
            own.append(replace(choice, crashing=""))
        if choice.crashing and choice.kind is not Kind.CRASH:
            own.append(Choice(Kind.CRASH, choice.node, at=choice.at))
        if not own:
            faults.append(Fault((number,)))
        events += own
        numbers |= dict.fromkeys(map(id, own), number)
    for episode in episodes_of(events):
        faults.append(Fault(tuple(numbers[id(event)] for event in episode.choices)))
    return sorted(faults)


def deviations_of(run: Run) -> Iterator[Fault]:
    """Yield the steps of `run` in which a Byzantine node deviates. No replay undoes them."""
    for number in range(1, len(run.schedule) + 1):
        if deviates(run, number):
            yield Fault((number,), is_deviation=True)


def races_of(original: Original, ends_at_failure: bool) -> list[Race]:
    """Return the pairs of steps of `original` that may have raced, the likeliest cause first.

    If it `ends_at_failure`, the property reads all processes in its last step. Otherwise that step
    is like any other, because the failure is in what follows.
    """
    at_process: dict[str, list[Step]] = defaultdict(list)
    for step in original.steps:
        if step.choice.kind not in (Kind.DROP, Kind.DUPLICATE, Kind.WAIT):
            at_process[step.choice.node].append(step)
    latencies = [step.time for step in original.steps if step.choice.kind is Kind.DELIVER]
    usual = median_low(latencies or [0])
    keyed = []
    for second in [*(step for steps in at_process.values() for step in steps), *original.missing]:
        rivals = _rivals(second, at_process[second.choice.node], original)
        if second.is_missing:
            last = original.steps[-1] if ends_at_failure else None
            rivals += _rivals_elsewhere(second, at_process[second.choice.source], last)
        elif original.is_slow(second):
            rivals.append(second)
        for distance, first in enumerate(rivals):
            is_late_reply = _is_late_reply(first, second, original)
            rank = Rank.ELSEWHERE if is_late_reply else _rank(first, second, usual)
            race = Race(rank, first, second)
            if race.is_at_sender and first.choice.kind is Kind.FIRE:
                race = race._replace(of_reply=True)
            if race.rank < Rank.EARLY or not (first.is_fault or second.is_fault):
                keyed.append((_priority(race, distance), race))
    return [race for _, race in sorted(keyed, key=lambda pair: pair[0])]


def _rivals(second: Step, steps: list[Step], original: Original) -> list[Step]:
    """Return those `steps` of its process that `second` might have preceded, the last first."""
    end = bisect_left(steps, second.number, key=_NUMBER)
    if second.is_missing:
        # It would have come before all steps after its deadline, so the first stands for them.
        deadline = original.deadline_of(second)
        end = min(end, 1 + bisect_right(steps, deadline, key=lambda step: step.choice.at or 0))
    rivals = steps[max(0, end - _RIVALS_MAX) : end][::-1]
    if second.sent is not None:
        # The first step that it would have preceded on a quick network.
        quick = bisect_right(steps, second.sent, key=_NUMBER)
        if quick < end - _RIVALS_MAX:
            rivals.append(steps[quick])
    found = []
    for first in rivals:
        if first.identity == second.identity:
            if second.sent is None:  # To move it further is to move this step.
                break
        elif not (second.is_missing and _precedes_sending(first, second)):
            found.append(first)
    return found


def _precedes_sending(first: Step, second: Step) -> bool:
    """Return whether `first` precedes the sending of `second`, and is not a timeout of it."""
    return first.number <= (second.sent or 0) and first.choice.kind is not Kind.FIRE


def _rivals_elsewhere(missing: Step, senders_steps: list[Step], last: Step | None) -> list[Step]:
    """Return the steps of other processes that the message `missing` might have changed."""
    sent = missing.sent or 0
    start = bisect_right(senders_steps, sent, key=_NUMBER)
    later = senders_steps[start : start + _RIVALS_MAX]
    rivals = [step for step in reversed(later) if step.choice.kind is Kind.FIRE]
    if last and last.number > sent and last not in rivals and last.choice.kind is not Kind.DROP:
        rivals.append(last)
    return [step for step in rivals if step.choice.node != missing.choice.node]


def _is_late_reply(first: Step, second: Step, original: Original) -> bool:
    """Return whether `second` answers a request that is in flight when the timer `first` fires."""
    if first.choice.kind is not Kind.FIRE or first.choice.node != second.choice.node:
        return False
    request = original.by_number.get(second.sent or 0)
    if request is None or request.sent is None or request.choice.source != first.choice.node:
        return False
    return request.sent < first.number < request.number


def _rank(first: Step, second: Step, usual_latency: int) -> Rank:
    if first is second:
        return Rank.LATE if second.time > _SLOW * usual_latency else Rank.MINOR
    if first.choice.node != second.choice.node:
        return Rank.ELSEWHERE
    if second.sent is None or second.sent >= first.number:
        return Rank.EARLY
    if first.sent is not None:
        # A state does not show in which order one handler has sent two messages on a link.
        is_same_link = first.choice.source == second.choice.source
        if first.sent < second.sent or (first.sent == second.sent and not is_same_link):
            # That only decides which sender plays which part.
            return Rank.MINOR if first.choice.what == second.choice.what else Rank.EARLY
    return Rank.MISSING if second.is_missing else Rank.LATE


def _priority(race: Race, distance: int) -> tuple[int, ...]:
    """Return the key that sorts `race`. `distance` counts the nearer rivals of its second step."""
    rank, first, second, _ = race
    # The newest missing message is usually a heartbeat that has had no time to arrive.
    place = second.number if second.is_missing else -second.number
    if rank is Rank.MISSING:
        return rank, -first.number, place
    if rank is Rank.EARLY:
        is_local = first.sent is None and second.sent is None
        return rank, is_local, distance, place
    return rank, place, distance


def order_of(race: Race, original: Original) -> Order:
    """Return `race` in the terms of an explanation."""
    rank, first, second, of_reply = race
    return Order(
        first.number,
        None if second.is_missing else second.number,
        original.message_of(second),
        is_overtaken=rank in (Rank.LATE, Rank.MISSING),
        of_reply=of_reply,
        is_reply=_is_late_reply(first, second, original),
    )
