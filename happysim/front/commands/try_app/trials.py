"""The checks of `happysim try`, which use the app as its own oracle.

Concurrent requests must get the responses of some sequential order, and an interrupted request must
take effect completely or not at all. A trial is sampled by random runs first, and then searched.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from itertools import combinations
from pathlib import Path

from happysim.front.commands.try_app.failure_text import FailureText
from happysim.front.commands.try_app.planner import Plan, joined
from happysim.front.commands.try_app.resource_ids import nouns_of
from happysim.front.commands.try_app.volatile_fields import Answers, VolatileFields
from happysim.programs.http_clients import NO_ANSWER, Request
from happysim.spec.verdict import Broken

Rounds = tuple[tuple[Request, ...], ...]
_FEW_READS = 4
_DIFFERENT_IDS = (
    "the two responses have different ids, tokens or times; in sequence they have the same"
)


class Kind(enum.Enum):
    """How a test of the app sends its requests. The value is the end of the test's title."""

    ALONE = "alone"
    FIELDS = "at once, with different fields"
    TWICE = "twice at once"
    PAIR = "at once"
    CANCEL = "cancelled"
    CRASH = "with a crash"


class Status(enum.Enum):
    """The verdict on a trial so far. The value is its word in the summary."""

    HOLDS = "hold"
    BROKEN = "broken"
    UNKNOWN = "unknown"
    SAMPLED = "sampled"


@dataclass(eq=False)
class Trial:
    """One test of the app, with its progress and its result.

    It sends the setup requests `scene`, then the requests under test in `focus`, and then the
    `later` ones one by one, to observe the effect.
    """

    kind: Kind
    scene: tuple[Request, ...]
    focus: tuple[Request, ...]
    later: tuple[Request, ...] = ()
    # Whether it is likely to fail: it has a write, and its requests concern the same resource.
    is_likely: bool = True
    status: Status = Status.UNKNOWN
    # The lines that say why it failed or is unsupported. If there are any, it is not run again.
    lines: list[str] = field(default_factory=list)
    story: FailureText | None = None
    # The counterexample, if a search has found one, and the file of the saved trace.
    counterexample: Broken | None = None
    trace: Path | None = None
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
    def is_untried(self) -> bool:
        return self.status is Status.UNKNOWN and not self.lines and not self.is_sampled_out

    @property
    def is_concurrent(self) -> bool:
        return self.kind in (Kind.TWICE, Kind.PAIR, Kind.FIELDS)

    @property
    def is_interrupted(self) -> bool:
        return self.kind in (Kind.CANCEL, Kind.CRASH)

    @property
    def rounds(self) -> Rounds:
        """The requests that follow the setup, in groups that are sent concurrently."""
        return (self.focus, *in_turn(self.later))

    @property
    def orders(self) -> list[tuple[Request, ...]]:
        """The sequences of requests whose responses are the oracle for this trial.

        They are both orders of two concurrent requests, or a run with and one without an
        interrupted request.
        """
        if self.kind is Kind.ALONE:
            return []
        other = self.focus[::-1] if self.is_concurrent else ()
        return [(*each, *self.later) for each in dict.fromkeys([self.focus, other])]

    def mismatch(
        self, answers: Answers, oracle: Sequence[set[Answers]], volatile: VolatileFields
    ) -> str:
        """Say why the responses `answers` are wrong, or return "" if they are allowed.

        `oracle` has the possible responses to each sequential order of the requests. The `volatile`
        fields are not compared.
        """
        requests, allowed = self.later, {each[1:] for each in oracle[0]} if oracle else set()
        if self.is_concurrent:
            why = "no sequential order of the two requests gives these responses"
            requests = (*self.focus, *self.later)
            allowed = oracle[0] | {(b, a, *rest) for a, b, *rest in oracle[-1]}
            if self.kind is Kind.FIELDS:  # A response may or may not have the other's field.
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
            lines = [_DIFFERENT_IDS] if volatile.shared(requests, answers) < least else []
        return "\n".join([f"{why}:", *lines]) if lines else ""


def _statuses(answers: Answers) -> Answers:
    return (answers[0][:3], answers[1][:3], *answers[2:])


def in_turn(requests: Sequence[Request]) -> Rounds:
    """Return a group of one for each of `requests`, so that none are sent concurrently."""
    return tuple((each,) for each in requests)


def trials_of(plans: Sequence[Plan], reads: Sequence[Plan]) -> list[Trial]:
    """Return the tests to make with the requests in `plans`, the likeliest to fail first.

    Each test ends with those of the read requests `reads` whose setup requests it has sent. If
    there are many, a test that is unlikely to fail keeps only those about its own resources,
    because reads take most of a run's time.
    """
    topics = _topics({*plans, *reads})

    def trial(kind: Kind, *focus: Plan) -> Trial:
        scene, writes = joined(*(each.scene for each in focus)), [e for e in focus if not _reads(e)]
        is_related = kind is not Kind.PAIR or topics[focus[0]] & topics[focus[1]]
        is_likely = bool(writes and is_related)
        later = [each for each in reads if {*each.needs} <= {*scene}]
        if not is_likely and len(reads) > _FEW_READS:
            concerned = set().union(*(topics[each] for each in writes or focus))
            later = [each for each in later if topics[each] & concerned]
        again = [focus[0]] if kind in (Kind.CANCEL, Kind.CRASH) else []
        sent, then = (tuple(each.request for each in some) for some in (focus, [*later, *again]))
        return Trial(kind, scene, sent, then, is_likely)

    found = [trial(Kind.TWICE, each, each) for each in plans]
    for plan in filter(lambda each: each.halves, plans):
        found.append(trial(Kind.FIELDS, *(replace(plan, request=each) for each in plan.halves)))
    pairs = (each for each in combinations(plans, 2) if not all(map(_reads, each)))
    found += [trial(Kind.PAIR, *each) for each in pairs]
    found += [trial(Kind.CANCEL, each) for each in plans]
    found += [trial(Kind.CRASH, each) for each in plans if not _reads(each)]
    return sorted(found, key=_rank)


def _reads(plan: Plan) -> bool:
    return plan.request.method == "GET"


def _topics(plans: Collection[Plan]) -> dict[Plan, set[str | int]]:
    """Return what the request of each of `plans` is about, to tell which requests are related.

    That is the nouns in its path and fields, and the numbers of the setup requests that created its
    resources.
    """
    found: dict[Plan, set[str | int]] = {}
    for plan in plans:
        request = plan.request
        # The token of a login is in a header, and is not an item.
        sent = request.path + request.body
        items = {each.label for at, each in enumerate(request.references) if f"<<{at}>>" in sent}
        found[plan] = {*items, *nouns_of(request)}
    common = set.intersection(*found.values()) if len(found) > _FEW_READS else set()
    return {plan: each - common for plan, each in found.items()}


def _rank(trial: Trial) -> tuple[bool, int, bool, int]:
    """Return a sort key that puts the trials that are likeliest to fail first.

    Most races are check-then-write races between two identical requests.
    """
    reads = sum(each.method == "GET" for each in trial.focus)
    kinds = [Kind.TWICE, Kind.FIELDS, Kind.PAIR, Kind.CANCEL, Kind.CRASH]
    kind = kinds.index(trial.kind) + (len(kinds) if reads else 0)
    first = trial.focus[0]
    return not trial.is_likely, kind, first.method != "POST", -len(first.references)
