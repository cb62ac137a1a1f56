"""Decides which consecutive steps share one row of a diagram, or are left out."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.model.message_class import message_class
from happysim.model.program_step import Activity, Actor, Ending, ProgramStep, Sent, Site, StepKind

# After a step of these kinds, the program's next step starts a new row.
_STOPS = (StepKind.CRASH, StepKind.PAUSE, StepKind.DROP, StepKind.REQUEST)
_PACKETS = (StepKind.CONNECT, StepKind.DELIVER, StepKind.REQUEST, StepKind.REPLY)
# A cycle of at most _PERIOD_MAX steps is folded if it repeats at least _REPEATS_MIN times.
_PERIOD_MAX, _REPEATS_MIN = 40, 5
_VERBS = {Kind.FIRE: "fire", Kind.ACT: "run"}


class Origin(NamedTuple):
    """The task or thread that sent a packet, the call site, and its clock reading as in `Sent`."""

    actor: Actor
    site: Site
    clock_us: int | None = None


class Observed(NamedTuple):
    """A step of a program, with what its tasks did in it and who sent its packet (`origin`).

    `unserved` are the requests that the step sent, and that never reach their server.
    """

    number: int
    step: ProgramStep
    activity: Activity
    origin: Origin | None = None
    unserved: tuple[Sent, ...] = ()


def with_origins(steps: Iterable[Observed]) -> dict[int, Observed]:
    """Return `steps` by number, each with the task or thread that sent the packet it delivers.

    Requests that never reach their server are noted in the step that sent them.
    """
    found: dict[int, Observed] = {}
    flying: dict[Hashable, deque[tuple[int, Actor, Sent]]] = defaultdict(deque)
    lost: list[tuple[int, Actor, Sent]] = []
    for each in steps:
        found[each.number] = each
        if each.step.kind is StepKind.CRASH:
            for waiting in flying.values():
                if (
                    waiting
                    and waiting[0][1].program == each.step.program
                    and waiting[0][2].commands
                ):
                    lost += waiting
                    waiting.clear()
        elif each.step.packet is not None and (waiting := flying[each.step.packet]):
            _, actor, sent = (
                waiting[0] if each.step.kind is StepKind.DUPLICATE else waiting.popleft()
            )
            found[each.number] = each._replace(origin=Origin(actor, sent.site, sent.clock_us))
        for part in each.activity.slices:
            for sent in (effect for effect in part.effects if type(effect) is Sent):
                flying[sent.packet].append((each.number, part.actor, sent))
    for number, _, sent in (*lost, *(each for waiting in flying.values() for each in waiting)):
        # The queries of a driver's handshake are served without a step.
        if sent.commands and not sent.site.is_connecting:
            found[number] = found[number]._replace(unserved=(*found[number].unserved, sent))
    return found


def is_setup(first: Observed) -> bool:
    """Return whether the step `first` opens a connection, or is part of a driver's handshake."""
    is_handshake = first.step.kind in _PACKETS and first.origin and first.origin.site.is_connecting
    has_failed = any(each.ending is Ending.RAISES for each in first.activity.slices)
    return first.step.kind is StepKind.CONNECT or (bool(is_handshake) and not has_failed)


def continues(group: Sequence[Observed], following: Observed) -> bool:
    """Return whether the step `following` can join the preceding steps `group` in a diagram row."""
    first, last, step = group[0], group[-1], following.step
    if step.picks:
        return False
    is_answer = (step.program, step.peer) == (last.step.peer, last.step.program)
    if is_setup(first) and step.kind in _PACKETS:
        is_same_link = {step.program, step.peer} == {first.step.program, first.step.peer}
        answers_handshake = is_answer and is_setup(last) and last.step.kind is not StepKind.CONNECT
        return is_same_link and (is_setup(following) or answers_handshake)
    if step.kind is StepKind.REPLY:
        return is_answer and last.step.kind is StepKind.REQUEST and step.detail in last.step.reply
    if step.program != last.step.program or last.step.kind in _STOPS:
        return False
    if step.kind is StepKind.THREAD and following.activity.cause:
        actors = [each.actor for each in last.activity.slices]
        return actors[-1:] == [following.activity.cause.actor]
    return step.kind is StepKind.CONTINUE


def repetitions(keys: Sequence[Hashable]) -> Iterator[range]:
    """Find long periodic stretches in `keys`, one for each step, and yield the steps to omit.

    Each result is a range of step numbers, from 1, that a diagram can leave out. The first two
    periods and the last one are kept.
    """
    start = 0
    while start < len(keys):
        for period in range(1, _PERIOD_MAX + 1):
            end = start + period
            while end < len(keys) and keys[end] == keys[end - period]:
                end += 1
            if end - start >= max(_REPEATS_MIN * period, _PERIOD_MAX):
                rounds = (end - start) // period
                yield range(start + 2 * period + 1, start + (rounds - 1) * period + 1)
                start = end - 1
                break
        start += 1


def summary_of(steps: Sequence[Choice]) -> str:
    """Say what `steps` are, as in "a and b fire tick 7 times; 3 Vote, 1 drop"."""
    named = (e for e in steps if e.kind in _VERBS)
    counts = Counter((e.node, e.kind, message_class(e.what)) for e in named)
    names: dict[tuple[str, Kind, int], list[str]] = defaultdict(list)
    for (node, kind, name), count in sorted(counts.items(), key=lambda e: (-e[1], e[0][0])):
        names[node, kind, count].append(name)
    nodes: dict[tuple[Kind, str], list[str]] = defaultdict(list)
    for (node, kind, count), alike in names.items():
        times = f" {count} times" if count > 1 else ""
        nodes[kind, with_and(alike) + times].append(node)
    parts = [
        f"{with_and(who)} {_VERBS[kind]}{'s' if len(who) == 1 else ''} {what}"
        for (kind, what), who in nodes.items()
    ]
    others = Counter(
        message_class(e.what) if e.kind is Kind.DELIVER else e.kind.value
        for e in steps
        if e.kind not in _VERBS
    )
    return "; ".join([*parts, *filter(None, [", ".join(f"{n} {e}" for e, n in others.items())])])


def with_and(words: Sequence[str]) -> str:
    """Return `words` as a list in prose: "a, b and c"."""
    return " and ".join(filter(None, [", ".join(words[:-1]), words[-1]]))
