"""Systematic and random edits of a run that has followed a saved schedule. Each gives a plan."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Container, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from itertools import chain, product
from operator import lt
from typing import NamedTuple

from happysim.content.prng import Random
from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.search.shrinking.plans import NO_CAUSE, Step
from happysim.trace.divergence.plan_follower import Fit, PlanFollower, Point, Style
from happysim.worlds.tables.rows import NOWHERE

# The most deliveries after an inserted step, and after a repeated one.
_BURST_STEPS, _ROUND_STEPS = 12, 30
# A sweep edits at most this many steps, and moves one past at most this many others of its node.
_PLACES_MAX, _RACE_GAP = 100, 4
# Most edits of a sweep get no detours, which cost ten times as much as the run itself.
_PLAIN, _DETOURS = Style(misses=0), Style(misses=2, is_wide=True, adds_events=False)
_WORD = re.compile(r"\w+")

_Pair = tuple[str, str]


class Sweep(Enum):
    """A kind of small edit, which is tried systematically at each step of a run."""

    RACES = auto()
    OUTCOMES = auto()
    REPETITIONS = auto()
    INSERTIONS = auto()
    ROLES = auto()


class Edit(NamedTuple):
    """An edited run: it is unchanged up to `start`, has new steps up to `at`, and then `plan`."""

    start: Point
    at: Point
    plan: list[Step]
    style: Style = _PLAIN


class PlanEditor:
    """Edits the runs of `follower`, with draws from `random`."""

    def __init__(self, follower: PlanFollower, random: Random) -> None:
        self._follower, self._random = follower, random

    def sweep(self, kind: Sweep, points: Sequence[Point], trouble: int) -> Iterator[Edit]:
        """Yield the edits of one `kind` of the run `points`, from the index `trouble` backwards."""
        plan = self._plan_of(points)
        cuts = [at for at, each in enumerate(plan) if each]
        cuts.sort(key=lambda at: (at > trouble, abs(at - trouble)))
        del cuts[_PLACES_MAX:]
        starts = [self._follower.first, *points]
        places = [Edit(starts[at], starts[at], [*filter(None, plan[at:])]) for at in cuts]
        events = [each for each in places if _is_event(each.plan[0])]
        return {
            Sweep.REPETITIONS: self._repetitions(events),
            Sweep.RACES: _races(places, {each.step.id for each in points if each.fit}),
            Sweep.ROLES: self._other_roles(events),
            Sweep.INSERTIONS: self._insertions(places),
            Sweep.OUTCOMES: self._other_outcomes(places),
        }[kind]

    def edit(self, points: Sequence[Point], trouble: int) -> Edit:
        """Edit the run `points`, most often at or before the index `trouble`."""
        random = self._random
        plan = self._plan_of(points)
        roots = [at for at, each in enumerate(plan) if each and _is_event(each)]
        kind = random.unit()
        if kind < 0.45 and roots:
            nearest = [at for at in roots if at <= trouble][-2:]
            cut = random.choice(nearest if nearest and self._is_drawn(0.35) else roots)
        else:
            reach = len(points) if self._is_drawn(0.5) else min(trouble + 1, len(points))
            cut = random.below(reach + 1)
        start = points[cut - 1] if cut else self._follower.first
        rest = [each for each in plan[cut:] if each is not None]
        if kind < 0.3 and roots:
            return Edit(start, self._extra_rounds(start, rest[0]), rest)
        if kind < 0.45 and roots:
            # The roles change for the whole run, for its rest, or for one round of messages.
            pairs = random.choice(
                [*filter(None, self._counterparts(start, rest[0]))] or [[("", "")]]
            )
            (one, other), scope = random.choice(pairs), random.below(3)
            if scope == 0:
                start, rest = self._follower.first, [each for each in plan if each is not None]
            among = _with_effects(rest[0], rest) if scope == 1 else rest
            rest = self._swapped(rest, among, one, other)
            is_longer = scope and self._is_drawn(0.3)
            return Edit(start, self._extra_rounds(start, rest[0]) if is_longer else start, rest)
        if kind < 0.75 or not rest:
            return Edit(start, self._burst(start), rest)
        return Edit(start, start, self._rearranged(rest))

    def events(self, at: Point) -> list[Step]:
        """Return a new step for each enabled timer, action and request."""
        return [e for node in range(len(at.world.cells)) for e in self._follower.events(at, node)]

    def _plan_of(self, points: Sequence[Point]) -> list[Step | None]:
        """Return the step of each of `points`, or None if it was taken later or added in vain.

        A saved step that lacks its recorded effect may have taken the wrong message, so it loses
        its cause.
        """
        last = {each.step.id: each for each in points if each.step.id >= 0 or each.match}
        plan: list[Step | None] = []
        for each in points:
            step = each.step
            if step.id >= 0 and lt(*self._follower.progress(each)):
                step = step._replace(cause=NO_CAUSE)
            plan.append(step if last.get(step.id) is each else None)
        return plan

    def _is_drawn(self, probability: float) -> bool:
        return self._random.unit() < probability

    def _group(self, at: Point) -> set[int]:
        return {each for each in range(len(at.world.cells)) if self._is_drawn(0.65)}

    # -- the sweep: each of `places` is the unedited run, cut before one of its steps --------------

    def _repetitions(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Double all events of one name. Then repeat each event, alone or with its messages.

        A half fix that is off by one often needs every log, term or counter to be larger.
        """
        names = Counter(_name_of(each.plan[0]) for each in places)
        for name in (each for each in names if names[each] > 1):
            alike = [each for each in places if _name_of(each.plan[0]) == name]
            start, _, plan, _ = max(alike, key=lambda each: len(each.plan))
            blocks = ([*self._copies([e]), e] if _name_of(e) == name else [e] for e in plan)
            yield Edit(start, start, [*chain.from_iterable(blocks)])
        everyone = range(len(self._follower.tables.names))
        for times, reach, (start, _, plan, _) in product((1, 2), ((), everyone), places):
            yield Edit(start, self._repeated(start, plan[0], reach, times), plan)

    def _other_roles(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Exchange two nodes or arguments in the rest of the run, or in one round."""
        first = self._follower.first
        ordered = [*places[:1], *sorted(places[1:], key=lambda each: each.start is not first)]
        for is_round, (start, _, plan, _) in product((False, True), ordered):
            own = self._follower.tables.names[plan[0].node], *_WORD.findall(plan[0].choice.what)
            among = _with_effects(plan[0], plan) if is_round else plan
            for pair in chain(*self._counterparts(start, plan[0])):
                if start is first or not {*pair}.isdisjoint(own):
                    yield Edit(start, start, self._swapped(plan, among, *pair), _DETOURS)

    def _insertions(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Let a node take another event or message before its step, alone or with its effects."""
        follower = self._follower
        for start, _, plan, _ in places:
            if (node := plan[0].node) == NOWHERE:
                continue
            options = [(each, NOWHERE) for each in follower.events(start, node)]
            options += [(follower.delivery(each), each) for each in follower.deliverable(start)]
            for step, message in options:
                if step.node == node and (at := follower.take(start, step, message)) and at.match:
                    yield Edit(start, at, plan)
                    if sent := follower.caused_by(at):
                        yield Edit(start, follower.spread(at, sent, bool, _BURST_STEPS), plan)

    def _other_outcomes(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Give a step another message of its link and class, or other choices; or delete it."""
        follower = self._follower
        for start, _, (step, *rest), _ in places:
            match = follower.follow(start, [step], _PLAIN).match
            alike = follower.alike(start, step)
            for message in alike if step.label else [NOWHERE]:
                for each in self._outcomes(start, step, message):
                    at = follower.take(start, each, message, Fit.SIMILAR)
                    if at and at.match and at.match != match:
                        yield Edit(start, at, rest)
            yield Edit(start, start, rest)

    # -- other orders and roles ------------------------------------------------------------------

    def _rearranged(self, plan: list[Step]) -> list[Step]:
        """Return `plan` with its first step repeated, delayed, overtaken or deleted."""
        random, effects = self._random, _with_effects(plan[0], plan)
        others, kind = [each for each in plan if each not in effects], random.unit()
        if kind < 0.35:
            block = effects if self._is_drawn(0.6) else plan[: 1 + random.below(6)]
            is_next = self._is_drawn(0.6)
            place = plan.index(block[-1]) + 1 if is_next else random.below(len(plan) + 1)
            return [*plan[:place], *self._copies(block), *plan[place:]]
        if kind < 0.6 and others:
            passed = 1 + random.below(len(others))
            end = plan.index(others[passed - 1]) + 1
            return [*others[:passed], *(e for e in plan[:end] if e in effects), *plan[end:]]
        if kind < 0.85:
            causes = _with_causes(random.choice(plan), plan)
            return [*causes, *(each for each in plan if each not in causes)]
        return plan[1:] if self._is_drawn(0.5) else others

    def _copies(self, steps: Sequence[Step]) -> list[Step]:
        ids = {each.id: self._follower.matcher.new_id() for each in steps}
        return [e._replace(id=ids[e.id], cause=ids.get(e.cause, e.cause)) for e in steps]

    def _counterparts(self, at: Point, step: Step) -> tuple[list[_Pair], list[_Pair]]:
        """Return the words that may swap their roles: arguments of the action `step`, and names."""
        tables, words = self._follower.tables, _WORD.findall(step.choice.what)
        arguments = [
            next(pair for pair in zip(words, others, strict=True) if pair[0] != pair[1])
            for each in self._follower.events(at, step.node)
            if (others := _WORD.findall(each.choice.what)) != words
            if len(others) == len(words) and others[:1] == words[:1]
        ]
        named = [*zip(tables.names, tables.fixed_kinds, strict=True)]
        return arguments, [
            (a, b) for a, one in named for b, other in named if a < b and one is other
        ]

    def _swapped(self, plan: list[Step], among: list[Step], one: str, other: str) -> list[Step]:
        """Return `plan` with the words `one` and `other` exchanged in the steps `among`."""
        tables, words, ids = self._follower.tables, {one: other, other: one}, {e.id for e in among}
        swap = partial(_WORD.sub, lambda match: words.get(match[0], match[0]))
        slots = {at: tables.slot_of.get(swap(name), at) for at, name in enumerate(tables.names)}

        def swapped(step: Step) -> Step:
            what, choosing = swap(step.choice.what), swap(step.choice.choosing)
            node, source = (slots.get(each, each) for each in (step.node, step.source))
            choice = replace(step.choice, what=what, choosing=choosing)
            return step._replace(choice=choice, node=node, source=source)

        return [swapped(each) if each.id in ids else each for each in plan]

    # -- new steps -------------------------------------------------------------------------------

    def _extra_rounds(self, at: Point, step: Step) -> Point:
        """Take the timer, action or request `step` a few more times, with some of its messages.

        A half fix often needs one more write, or one more election.
        """
        reach = self._random.choice([(), self._group(at), range(len(at.world.cells))])
        return self._repeated(at, step, reach, self._random.choice([1, 1, 2, 2, 3]))

    def _repeated(self, at: Point, step: Step, reach: Collection[int], times: int) -> Point:
        """Take `step` this many `times`, and deliver its messages among the processes `reach`."""
        follower, random, everyone = self._follower, self._random, range(len(at.world.cells))
        for _ in range(times):
            event, nodes, steps = self._copies([step])[0], reach, _ROUND_STEPS * bool(reach)
            if step.choice.kind is Kind.INVOKE:
                # A client cannot repeat its call, but another may have one to spare.
                alike = [e for e in self.events(at) if e.choice.kind is Kind.INVOKE]
                event = random.choice([*filter(follower.is_new, alike)] or alike or [event])
                nodes, steps = reach or everyone, steps or 1
            if (after := follower.take(at, event, NOWHERE)) is None:
                break
            arrives = partial(_goes_to, {*nodes, event.node})
            at = follower.spread(after, follower.caused_by(after), arrives, steps)
        return at

    def _burst(self, at: Point) -> Point:
        """Take a random step, and deliver some of the messages that it causes."""
        follower, random = self._follower, self._random
        options = [(each, NOWHERE) for each in self.events(at)]
        if not options or self._is_drawn(0.45):
            options = [(follower.delivery(each), each) for each in follower.deliverable(at)]
        if self._is_drawn(0.5):
            options = [each for each in options if follower.is_new(each[0])] or options
        if self._is_drawn(0.08):
            options = [*self._faults(at)] or options
        random.shuffle(options)
        taken = (follower.take(at, random.choice(self._outcomes(at, *e)), e[1]) for e in options)
        if (after := next((each for each in taken if each and each.match), None)) is None:
            return at
        step = after.step
        if step.choice.kind is Kind.CRASH and self._is_drawn(0.7):
            restart = Step(follower.matcher.new_id(), Choice(Kind.RESTART), step.node)
            after = follower.take(after, restart, NOWHERE) or after
        sent = follower.caused_by(after)
        group = self._group(at) | {step.node}
        if len(sent) == 1:
            group.add(follower.delivery(sent[0]).node)
        steps = random.choice([0, random.below(3), random.below(_BURST_STEPS), _BURST_STEPS])
        return follower.spread(after, sent, partial(_goes_to, group), steps)

    def _faults(self, at: Point) -> Iterator[tuple[Step, int]]:
        """Yield the faults of a random process and of the network, each with its message."""
        follower, tables, world = self._follower, self._follower.tables, at.world
        node, new_id = self._random.below(len(world.cells)), follower.matcher.new_id
        with suppress(NoClock):
            for move in tables.moves(node, world.cells[node])[1]:
                if tables.can_take(world.ledger, move, node) and not move.choice.source:
                    yield Step(new_id(), move.choice, node), NOWHERE
        kinds = [Kind.DROP] * bool(tables.faults.drops)
        kinds += [Kind.DUPLICATE] * bool(tables.faults.duplicates)
        for message in follower.deliverable(at) if kinds else ():
            if (step := follower.delivery(message)).node == node:
                choice = replace(step.choice, kind=self._random.choice(kinds))
                yield step._replace(choice=choice), message
        if network := [*tables.fault_budgets.network_faults(world.ledger)]:
            yield Step(new_id(), self._random.choice(network)[1], NOWHERE), NOWHERE

    def _outcomes(self, at: Point, step: Step, message: int) -> list[Step]:
        """Return `step` with each outcome of its handler's nondeterministic choices."""
        after = self._follower.take(at, step, message)
        if after is None or after.match is None or not after.match.choice.choosing:
            return [step]
        taken, picks = replace(after.match.choice, choosing=""), []
        with suppress(NoClock):
            moves = self._follower.tables.moves(step.node, at.world.cells[step.node])[0]
            picks = [e.choice.choosing for e in moves if replace(e.choice, choosing="") == taken]
        return [step._replace(choice=replace(step.choice, choosing=e)) for e in picks or [""]]


def _name_of(step: Step) -> tuple[Kind, str]:
    return step.choice.kind, step.choice.what.partition("(")[0]


def _is_event(step: Step) -> bool:
    return not step.label and not step.choice.is_fault


def _races(places: Sequence[Edit], taken: Container[int]) -> Iterator[Edit]:
    """Reverse two steps of one node, if the id of the first is among `taken`.

    The first is delayed with its effects, or the second is advanced with its causes.
    """
    for gap, (start, _, plan, _) in product(range(1, _RACE_GAP + 1), places):
        own = [at for at, each in enumerate(plan) if each.node == plan[0].node]
        if gap < len(own) and plan[0].id in taken:
            head, rest = plan[: own[gap] + 1], plan[own[gap] + 1 :]
            delayed, advanced = _with_effects(head[0], head), _with_causes(head[-1], head)
            if head[-1] not in delayed:
                yield Edit(start, start, [*(e for e in head if e not in delayed), *delayed, *rest])
                if gap > 1:
                    others = (each for each in head if each not in advanced)
                    yield Edit(start, start, [*advanced, *others, *rest])


def _goes_to(nodes: Container[int], step: Step) -> bool:
    return step.node in nodes


def _with_effects(first: Step, plan: Sequence[Step]) -> list[Step]:
    """Return `first`, and the steps of `plan` that take the messages that it causes."""
    found = {first.id: first}
    for each in plan:
        if each.cause in found:
            found[each.id] = each
    return [*found.values()]


def _with_causes(last: Step, plan: Sequence[Step]) -> list[Step]:
    """Return the steps of `plan` whose messages lead to `last`, and `last`."""
    found = [last]
    for each in reversed(plan[: plan.index(last)]):
        if each.id == found[0].cause:
            found.insert(0, each)
    return found
