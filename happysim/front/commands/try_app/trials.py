"""The checks of `happysim try`, which use the app as its own oracle.

Concurrent requests must get the responses of some sequential order, and an interrupted request must
take effect completely or not at all. A trial is sampled by random runs first, and then searched.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import combinations_with_replacement

from happysim.front.commands.try_app.answers import Answers, Volatile
from happysim.front.commands.try_app.scene import Plan, joined
from happysim.front.commands.try_app.story import Story
from happysim.programs.http_clients import NO_ANSWER, Request

Rounds = tuple[tuple[Request, ...], ...]
_DIFFERENT_IDS = (
    "the two responses have different ids, tokens or times; in sequence they have the same"
)


class Kind(enum.Enum):
    """The value is the end of a trial's title."""

    ALONE = "alone"
    FIELDS = "at once, with different fields"
    TWICE = "twice at once"
    PAIR = "at once"
    CANCEL = "cancelled"
    CRASH = "with a crash"


class Status(enum.Enum):
    """The value is the word for it in the summary."""

    HOLDS = "hold"
    BROKEN = "broken"
    UNKNOWN = "unknown"
    SAMPLED = "sampled"


@dataclass(eq=False)
class Trial:
    """Sends the `scene`, then the requests in `focus`, and then the `later` ones in turn."""

    kind: Kind
    scene: tuple[Request, ...]
    focus: tuple[Request, ...]
    later: tuple[Request, ...] = ()
    status: Status = Status.UNKNOWN
    # Why it is broken or unsupported. It is not tried again then.
    lines: list[str] = field(default_factory=list)
    story: Story | None = None
    # How many random runs and searches it has passed, and whether more would be of no use.
    runs: int = 0
    searches: int = 0
    is_sampled_out: bool = False
    is_searched_out: bool = False

    @property
    def title(self) -> str:
        return f"{' and '.join(map(str, dict.fromkeys(self.focus)))}, {self.kind.value}"

    @property
    def is_open(self) -> bool:
        return not self.lines and self.status is not Status.HOLDS

    @property
    def is_concurrent(self) -> bool:
        return self.kind in (Kind.TWICE, Kind.PAIR, Kind.FIELDS)

    @property
    def is_interrupted(self) -> bool:
        return self.kind in (Kind.CANCEL, Kind.CRASH)

    @property
    def rounds(self) -> Rounds:
        """What the clients send after the scene."""
        return (self.focus, *in_turn(self.later))

    @property
    def orders(self) -> list[tuple[Request, ...]]:
        """The sequences whose answers are the oracle."""
        if self.kind is Kind.ALONE:
            return []
        other = self.focus[::-1] if self.is_concurrent else ()
        return [(*each, *self.later) for each in dict.fromkeys([self.focus, other])]

    def mismatch(self, answers: Answers, oracle: Sequence[set[Answers]], volatile: Volatile) -> str:
        """Return what is wrong with `answers`, given those of each of the `orders`."""
        requests, allowed = self.later, {each[1:] for each in oracle[0]} if oracle else set()
        if self.is_concurrent:
            why = "no sequential order of the two requests gives these responses"
            requests = (*self.focus, *self.later)
            allowed = oracle[0] | {(b, a, *rest) for a, b, *rest in oracle[-1]}
            if self.kind is Kind.FIELDS:  # An update may answer with the other's field, or without.
                answers, allowed = _statuses(answers), set(map(_statuses, allowed))
        elif self.kind is Kind.ALONE or NO_ANSWER in answers[1:]:
            return ""
        elif answers[0] == NO_ANSWER:
            why, allowed = "the request took effect only in part", allowed | oracle[1]
        else:
            why = "the request was acknowledged, but its effect was lost"
        lines = volatile.difference(requests, allowed, answers[-len(requests) :])
        if self.kind is Kind.TWICE and not lines:
            least = min(volatile.shared(requests, each) for each in allowed)
            lines = [_DIFFERENT_IDS] * (volatile.shared(requests, answers) < least)
        return "\n".join([f"{why}:", *lines]) if lines else ""


def _statuses(answers: Answers) -> Answers:
    return (answers[0][:3], answers[1][:3], *answers[2:])


def in_turn(requests: Sequence[Request]) -> Rounds:
    """Return the rounds that send `requests` one after another."""
    return tuple((each,) for each in requests)


def trials_of(plans: Sequence[Plan], reads: Sequence[Plan]) -> Iterator[Trial]:
    """Yield the trials of the requests in `plans`, those that are likeliest to fail first.

    Each ends with all of `reads` that can be sent in its scene.
    """

    def trial(kind: Kind, *focus: Plan) -> Trial:
        scene = joined(*(each.scene for each in focus))
        later = [each.request for each in reads if {*each.needs} <= {*scene}]
        if kind in (Kind.CANCEL, Kind.CRASH):
            later.append(focus[0].request)
        return Trial(kind, scene, tuple(each.request for each in focus), tuple(later))

    for one, other in sorted(combinations_with_replacement(plans, 2), key=_urgency):
        if one is other:
            yield trial(Kind.TWICE, one, other)
            if one.halves:
                yield trial(Kind.FIELDS, *(replace(one, request=each) for each in one.halves))
        elif not _reads(one) or not _reads(other):
            yield trial(Kind.PAIR, one, other)
    yield from (trial(Kind.CANCEL, each) for each in plans)
    yield from (trial(Kind.CRASH, each) for each in plans if not _reads(each))


def _reads(plan: Plan) -> bool:
    return plan.request.method == "GET"


def _urgency(pair: tuple[Plan, Plan]) -> tuple[int, int, bool]:
    one, other = pair
    items = [{each.label for each in plan.request.references} for plan in pair]
    is_related = one is other or bool(items[0] & items[1])
    return _reads(one) + _reads(other) - 2 * is_related, -len(items[0]), one is not other
