"""Lists what a run might need: its faults, and the orders of its steps.

In an order "A before B", A is one of the last steps of B's process, or the first that overtook B.
If B never arrives, A may also be a timer of its sender, or the step that fails.

Orders are tried by their `Rank`. For example, if `Put` overtook `Delete` at a store, that is tried
before two writes that merely came in turn, and both before an `Ack` that never arrived.
`selection.py` says which of them are listed.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from enum import IntEnum
from itertools import groupby
from operator import attrgetter
from statistics import median_low
from typing import NamedTuple

from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.fault_steps import Caption
from happysim.model.timer import BEGIN, is_named
from happysim.search.schedule import Run
from happysim.spec.run_rules import RunKind
from happysim.trace.explanation.original import Original, Step, delivery_of
from happysim.trace.explanation.timeouts import is_timeout
from happysim.trace.needs import Fault, Lag, LongWait, Order, Ordering, Silence, Timeout
from happysim.trace.render.draws import deviates
from happysim.trace.render.polls import is_fault
from happysim.trace.render.program_steps import steps_of
from happysim.trace.timed.fault_episodes import episodes_of

# A step is moved before at most this many others, or a long run would have too many pairs.
_RIVALS_MAX = 8
# A slow message stands out if it takes more than this many times the median latency.
_SLOW = 2
_NUMBER = attrgetter("number")
_RANK = attrgetter("rank")


class Rank(IntEnum):
    """How likely it is that an order is the cause for which a reader looks."""

    # A message arrives, but a later message or a timer has overtaken it, or it is slow.
    LATE = 0
    # A handler's wait times out.
    TIMEOUT = 1
    # A client waits long before a call, although its code does not say so.
    LONG_WAIT = 2
    # A task can go on, but another step comes first.
    LAGGING = 3
    # Under a timing, a link that has worked delivers none of several messages in a row.
    SILENCE = 4
    # Two different messages arrive in turn.
    DELIVERED = 5
    # A message is overtaken, and never arrives.
    MISSING = 6
    # It is missed by another process: by its sender, which waits for a reply, or by the
    # property in the last step.
    ELSEWHERE = 7
    # A step comes before another that it has not overtaken.
    EARLY = 8
    # Equal messages of two senders arrive in turn, a message takes an ordinary time, or an action
    # comes long after it was enabled.
    MINOR = 9


class Race(NamedTuple):
    """Step `first` comes before step `second`. If they are the same, it is slow or a timeout.

    If it is `of_reply`, `first` comes before the reply to the message of `second`, or before the
    messages of that task arrive. Of a silence, they are the first and the last missing message.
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
        if not _is_passive(step):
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
                keyed.append((_priority(race, distance, original), race))
            if rank is Rank.EARLY and _is_delivered(first) and _is_delivered(second):
                # One such race is listed before the missing messages, and any other after them.
                sooner = race._replace(rank=Rank.DELIVERED)
                keyed.append((_priority(sooner, distance, original), sooner))
    races = [race for _, race in sorted(keyed, key=lambda pair: pair[0])]
    if original.run.kind is not RunKind.SIMULATED:  # Its timers cannot be moved.
        races += [*_timeouts(original), *_long_waits(original, usual), *_lags(original)]
    if original.run.kind is RunKind.TIMED:
        races += _silences(original)
    return sorted(races, key=_RANK)


def _silences(original: Original) -> list[Race]:
    """Return the series of missing messages that follow a delivered one, the longest first."""
    by_link: dict[tuple[str, str], list[Step]] = defaultdict(list)
    for message in original.messages:
        by_link[message.link].append(message)
    missing = set(original.missing)
    lengths = {}
    for messages in by_link.values():
        for is_missing, group in groupby(messages, missing.__contains__):
            series = list(group)
            if is_missing and series[0] is not messages[0]:
                race = Race(Rank.SILENCE, series[0], series[-1])
                lengths[race] = series[0].time - series[-1].time
    races = [race for race in lengths if lengths[race]]
    return sorted(races, key=lengths.__getitem__, reverse=True)[:_RIVALS_MAX]


def messages_of_silence(race: Race, original: Original) -> list[Step]:
    """Return the missing messages of the silence `race`."""
    numbers = range(race.first.number, race.second.number + 1)
    on_link = (message for message in original.missing if message.link == race.first.link)
    return [message for message in on_link if message.number in numbers]


def _timeouts(original: Original) -> list[Race]:
    """Return the last timeouts of `original`, the last one first."""
    steps = [step for step in reversed(original.steps) if is_timeout(step)]
    return [Race(Rank.TIMEOUT, step, step) for step in steps[:_RIVALS_MAX]]


def _long_waits(original: Original, usual_latency: int) -> list[Race]:
    """Return the calls and actions that could have come much sooner, the longest wait first."""
    long = max([_SLOW * usual_latency, *original.quickest.values()])
    races = []
    for step in sorted(original.steps, key=original.wait_before, reverse=True):
        if original.wait_before(step) <= long:
            break
        kind = step.choice.kind
        if kind is Kind.INVOKE or (kind is Kind.FIRE and is_named(step.choice.what, (BEGIN,))):
            races.append(Race(Rank.LONG_WAIT, step, step))
        elif kind is Kind.ACT:
            races.append(Race(Rank.MINOR, step, step))
    return races


def _lags(original: Original) -> Iterator[Race]:
    """Yield the races of the turns that tasks never take, each with its last rival first."""
    for turn, last in original.missed_turns[::-1][:_RIVALS_MAX]:
        steps = [step for step in original.steps if (turn.due or 0) < step.number <= last]
        steps = [step for step in reversed(steps) if step.choice.node and not _is_passive(step)]
        own = [step for step in steps[_RIVALS_MAX:] if step.choice.node == turn.choice.node]
        for first in [*steps[:_RIVALS_MAX], *own[-1:]]:
            yield Race(Rank.LAGGING, first, turn)
            yield Race(Rank.LAGGING, first, turn, of_reply=True)


def _is_delivered(step: Step) -> bool:
    return step.choice.kind is Kind.DELIVER and not step.is_missing


def _is_passive(step: Step) -> bool:
    """Return whether the process that `step` names does nothing in it."""
    return step.choice.kind in (Kind.DROP, Kind.DUPLICATE, Kind.WAIT)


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
    if second.is_turn and second.due is not None and second.due < first.number:
        return Rank.LAGGING
    if second.sent is None or second.sent >= first.number:
        return Rank.EARLY
    if first.sent is not None:
        # A state does not show in which order one handler has sent two messages on a link.
        is_same_link = first.choice.source == second.choice.source
        if first.sent < second.sent or (first.sent == second.sent and not is_same_link):
            # That only decides which sender plays which part.
            return Rank.MINOR if first.choice.what == second.choice.what else Rank.EARLY
    return Rank.MISSING if second.is_missing else Rank.LATE


def _priority(race: Race, distance: int, original: Original) -> tuple[int, ...]:
    """Return the key that sorts `race`. `distance` counts the nearer rivals of its second step."""
    rank, first, second, _ = race
    # The newest missing message is usually a heartbeat that has had no time to arrive.
    place = second.number if second.is_missing else -second.number
    if rank is Rank.MISSING:
        return rank, -first.number, place
    if rank in (Rank.DELIVERED, Rank.EARLY):
        is_local = first.sent is None and second.sent is None
        if rank is Rank.DELIVERED and _is_conflict(first, second, original):
            return rank, is_local, False, place, distance
        return rank, is_local, True, distance, place
    return rank, place, distance


def _is_conflict(first: Step, second: Step, original: Original) -> bool:
    """Return whether messages of two senders change the same field, as in a data race."""
    if not (_is_delivered(first) and _is_delivered(second)) or first.link == second.link:
        return False
    return not original.changed_fields(first).isdisjoint(original.changed_fields(second))


def ordering_of(race: Race, original: Original) -> Ordering:
    """Return `race` in the terms of an explanation."""
    rank, first, second, of_reply = race
    if rank is Rank.TIMEOUT:
        return Timeout(first.number)
    if rank is Rank.SILENCE:
        steps = tuple(message.sent or 0 for message in messages_of_silence(race, original))
        return Silence(*first.link, steps)
    if second.due is not None and first is second:
        sent = original.by_sender.get(first.number)
        return LongWait(first.number, second.due, delivery_of(sent[0].choice) if sent else None)
    if second.due is not None and second.is_missing:
        return Lag(second.choice, second.due, first.number, of_reply)
    return Order(
        first.number,
        None if second.is_missing else second.number,
        original.message_of(second),
        is_overtaken=rank in (Rank.LATE, Rank.MISSING),
        of_reply=of_reply,
        is_reply=_is_late_reply(first, second, original),
    )
