"""Edits a run that has followed a saved schedule, at random or for `plan_sweeps.py`."""

from __future__ import annotations

import re
from collections.abc import Collection, Container, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from operator import lt
from typing import NamedTuple

from happysim.content.prng import Random
from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.search.shrinking.plans import NO_CAUSE, Step
from happysim.trace.divergence.message_texts import has_record
from happysim.trace.divergence.plan_follower import PlanFollower, Style
from happysim.trace.divergence.plan_steps import Point
from happysim.worlds.tables.rows import NOWHERE

# The most deliveries after an inserted step, and after a repeated one.
BURST_STEPS, ROUND_STEPS = 12, 30
PLAIN = Style(misses=0)
WORD = re.compile(r"\w+")

_Pair = tuple[str, str]


class Edit(NamedTuple):
    """An edited run: it is unchanged up to `start`, has new steps up to `at`, and then `plan`.

    It is abandoned if it misses the step with the id `needed`.
    """

    start: Point
    at: Point
    plan: list[Step]
    style: Style = PLAIN
    needed: int | None = None


class PlanEditor:
    """Edits the runs of `follower`, with draws from `random`."""

    def __init__(self, follower: PlanFollower, random: Random) -> None:
        self._follower, self._random = follower, random

    def edit(self, points: Sequence[Point], trouble: int) -> Edit:
        """Edit the run `points`, most often at or before the index `trouble`."""
        random = self._random
        plan = self.plan_of(points)
        roots = [at for at, each in enumerate(plan) if each and is_event(each)]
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
                [*filter(None, self.counterparts(start, rest[0]))] or [[("", "")]]
            )
            (one, other), scope = random.choice(pairs), random.below(3)
            if scope == 0:
                start, rest = self._follower.first, [each for each in plan if each is not None]
            among = with_effects(rest[0], rest) if scope == 1 else rest
            rest = self.swapped(rest, among, one, other)
            is_longer = scope and self._is_drawn(0.3)
            return Edit(start, self._extra_rounds(start, rest[0]) if is_longer else start, rest)
        if kind < 0.75 or not rest:
            return Edit(start, self._burst(start), rest)
        return Edit(start, start, self._rearranged(rest))

    def events(self, at: Point) -> list[Step]:
        """Return a new step for each enabled timer, action and request."""
        return [e for node in range(len(at.world.cells)) for e in self._follower.events(at, node)]

    def plan_of(self, points: Sequence[Point]) -> list[Step | None]:
        """Return the step of each of `points`, or None if it was postponed, or added and missed.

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

    # -- other orders and roles ------------------------------------------------------------------

    def _rearranged(self, plan: list[Step]) -> list[Step]:
        """Return `plan` with its first step repeated, delayed, overtaken or deleted."""
        random, effects = self._random, with_effects(plan[0], plan)
        others, kind = [each for each in plan if each not in effects], random.unit()
        if kind < 0.35:
            block = effects if self._is_drawn(0.6) else plan[: 1 + random.below(6)]
            is_next = self._is_drawn(0.6)
            place = plan.index(block[-1]) + 1 if is_next else random.below(len(plan) + 1)
            return [*plan[:place], *self.copies(block), *plan[place:]]
        if kind < 0.6 and others:
            passed = 1 + random.below(len(others))
            end = plan.index(others[passed - 1]) + 1
            return [*others[:passed], *(e for e in plan[:end] if e in effects), *plan[end:]]
        if kind < 0.85:
            causes = with_causes(random.choice(plan), plan)
            return [*causes, *(each for each in plan if each not in causes)]
        return plan[1:] if self._is_drawn(0.5) else others

    def copies(self, steps: Sequence[Step]) -> list[Step]:
        """Return `steps` with new ids, and with their causes among each other."""
        ids = {each.id: self._follower.matcher.new_id() for each in steps}
        return [e._replace(id=ids[e.id], cause=ids.get(e.cause, e.cause)) for e in steps]

    def counterparts(self, at: Point, step: Step) -> tuple[list[_Pair], list[_Pair]]:
        """Return the words that may swap their roles: arguments of the action `step`, and names."""
        tables, words = self._follower.tables, WORD.findall(step.choice.what)
        arguments = [
            next(pair for pair in zip(words, others, strict=True) if pair[0] != pair[1])
            for each in self._follower.events(at, step.node, has_mail=True)
            if (others := WORD.findall(each.choice.what)) != words
            if len(others) == len(words) and others[:1] == words[:1]
        ]
        named = [*zip(tables.names, tables.fixed_kinds, strict=True)]
        return arguments, [
            (a, b) for a, one in named for b, other in named if a < b and one is other
        ]

    def swapped(self, plan: list[Step], among: list[Step], one: str, other: str) -> list[Step]:
        """Return `plan` with the words `one` and `other` exchanged in the steps `among`."""
        tables, words, ids = self._follower.tables, {one: other, other: one}, {e.id for e in among}
        swap = partial(WORD.sub, lambda match: words.get(match[0], match[0]))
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
        return self.repeated(at, step, reach, self._random.choice([1, 1, 2, 2, 3]))

    def repeated(self, at: Point, step: Step, reach: Collection[int], times: int) -> Point:
        """Take `step` this many `times`, and deliver its messages among the processes `reach`."""
        follower, random, everyone = self._follower, self._random, range(len(at.world.cells))
        for _ in range(times):
            event, nodes, steps = self.copies([step])[0], reach, ROUND_STEPS if reach else 0
            if step.choice.kind is Kind.INVOKE:
                # A client cannot repeat its call, but another may have one to spare.
                alike = [e for e in self.events(at) if e.choice.kind is Kind.INVOKE]
                event = random.choice([*filter(follower.saved.is_new, alike)] or alike or [event])
                nodes, steps = reach or everyone, steps or 1
            if (after := follower.take(at, event, NOWHERE)) is None:
                break
            arrives = partial(_goes_to, {*nodes, event.node})
            at = follower.spread(after, after.sent, arrives, steps)
        return at

    def _burst(self, at: Point) -> Point:
        """Take a random step, and deliver some of the messages that it causes."""
        follower, random = self._follower, self._random
        options = [(each, NOWHERE) for each in self.events(at)]
        if not options or self._is_drawn(0.45):
            options = [(follower.delivery(each), each) for each in follower.deliverable(at)]
        if self._is_drawn(0.5):
            options = [each for each in options if follower.saved.is_new(each[0])] or options
        if self._is_drawn(0.08):
            options = [*self._faults(at)] or options
        random.shuffle(options)
        taken = (follower.take(at, random.choice(self.outcomes(at, *e)), e[1]) for e in options)
        if (after := next((each for each in taken if each and each.match), None)) is None:
            return at
        step = after.step
        if step.choice.kind is Kind.CRASH and self._is_drawn(0.7):
            restart = Step(follower.matcher.new_id(), Choice(Kind.RESTART), step.node)
            after = follower.take(after, restart, NOWHERE) or after
        sent = after.sent
        group = self._group(at) | {step.node}
        if len(sent) == 1:
            group.add(follower.delivery(sent[0]).node)
        steps = random.choice([0, random.below(3), random.below(BURST_STEPS), BURST_STEPS])
        return follower.spread(after, sent, partial(_goes_to, group), steps)

    def _faults(self, at: Point) -> Iterator[tuple[Step, int]]:
        """Yield the faults of a random process and of the network, each with its message."""
        follower, tables, world = self._follower, self._follower.tables, at.world
        node, new_id = self._random.below(len(world.cells)), follower.matcher.new_id
        with suppress(NoClock):
            for move in tables.moves(node, world.cells[node])[1]:
                if tables.can_take(world.ledger, move, node) and not move.choice.source:
                    yield Step(new_id(), move.choice, node), NOWHERE
        kinds = [Kind.DROP] if tables.faults.drops else []
        if tables.faults.duplicates:
            kinds.append(Kind.DUPLICATE)
        if kinds:
            for message in follower.deliverable(at):
                if (step := follower.delivery(message)).node == node and message > NOWHERE:
                    choice = replace(step.choice, kind=self._random.choice(kinds))
                    yield step._replace(choice=choice), message
        if network := [*tables.fault_budgets.network_faults(world.ledger)]:
            yield Step(new_id(), self._random.choice(network)[1], NOWHERE), NOWHERE

    def outcomes(self, at: Point, step: Step, message: int) -> list[Step]:
        """Return `step` with each outcome of its handler's nondeterministic choices."""
        after = self._follower.take(at, step, message)
        if after is None or after.match is None or not after.match.choice.choosing:
            return [step]
        taken, picks = replace(after.match.choice, choosing=""), []
        with suppress(NoClock):
            moves = self._follower.tables.moves(step.node, at.world.cells[step.node])[0]
            picks = [e.choice.choosing for e in moves if replace(e.choice, choosing="") == taken]
        return [step._replace(choice=replace(step.choice, choosing=e)) for e in picks or [""]]


def is_event(step: Step) -> bool:
    """Return whether `step` is a timer, a request, or an action that does not take a message."""
    if step.label:
        return step.choice.kind is Kind.ACT and not has_record(step.choice.what)
    return not step.choice.is_fault


def _goes_to(nodes: Container[int], step: Step) -> bool:
    return step.node in nodes


def with_effects(first: Step, plan: Sequence[Step]) -> list[Step]:
    """Return `first`, and the steps of `plan` that take the messages that it causes."""
    found = {first.id: first}
    for each in plan:
        if each.cause in found:
            found[each.id] = each
    return [*found.values()]


def with_causes(last: Step, plan: Sequence[Step]) -> list[Step]:
    """Return the steps of `plan` whose messages lead to `last`, and `last`."""
    found = [last]
    for each in reversed(plan[: plan.index(last)]):
        if each.id == found[0].cause:
            found.insert(0, each)
    return found
