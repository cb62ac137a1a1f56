"""Systematic edits of a run that has followed a saved schedule: each kind at each of its steps.

They change the beginning or the middle of a long run and keep its rest, which guided runs would
have to find again. `benchmarks/bugs/heuristic_rows/replay.py` has a bug that needs each kind.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain, combinations, product, zip_longest
from typing import NamedTuple

from happysim.model.actions import action_name
from happysim.model.choice import Choice, Kind
from happysim.search.shrinking.plans import NO_CAUSE, Step
from happysim.trace.divergence.message_texts import has_record
from happysim.trace.divergence.plan_follower import PlanFollower, Style
from happysim.trace.divergence.plan_steps import Point
from happysim.worlds.tables.rows import NOWHERE

# The most deliveries in a *round*: an event, and the messages that it causes.
_ROUND_STEPS = 30
# Only so many steps of a long run are edited.
_PLACES_MAX = 100
PLAIN = Style(misses=0)
# Only some edits get detours, which cost ten times as much as the run itself.
_DETOURS = Style(misses=2, is_wide=True, adds_events=False)
_ANY_DETOURS = Style(misses=3, is_wide=True, seeks_effects=True)
_WORD = re.compile(r"\w+")


class Edit(NamedTuple):
    """An edited run, which is unchanged up to `start`."""

    start: Point
    end: Point


class _Place(NamedTuple):
    """The unedited run, cut before one of its steps."""

    start: Point
    rest: list[Step]


class PlanEditor:
    """Edits the run `end` of `follower`, from its first step that is off course backwards."""

    def __init__(self, follower: PlanFollower, end: Point) -> None:
        self._follower = follower
        self._plan: list[Step] = []
        points = end.since()
        # A postponed step occurs twice.
        last = {point.step.id: point for point in points}
        starts = []
        off_course = []
        for start, point in zip([follower.first, *points], points, strict=False):
            step = point.step
            if last[step.id] is not point or (step.id < 0 and not point.match):
                continue
            if step.id >= 0:
                done, recorded = follower.progress(point)
                if done < recorded:
                    off_course.append(len(self._plan))
                    step = step._replace(cause=NO_CAUSE)  # It may have taken the wrong message.
            starts.append(start)
            self._plan.append(step)
        trouble = min(off_course, default=len(starts))
        cuts = sorted(range(len(starts)), key=lambda at: (at > trouble, abs(at - trouble)))
        self._places = [_Place(starts[at], self._plan[at:]) for at in cuts[:_PLACES_MAX]]
        self._events = [place for place in self._places if _is_event(place.rest[0])]
        self._first_missed = next((step.id for step in self._plan if not last[step.id].fit), None)

    def kinds(self) -> list[Iterator[Edit]]:
        """Return the edits of each kind."""
        return [
            self.repetitions(),
            self.added_events(),
            self.warm_ups(),
            self.crashes(),
            self.other_roles(),
            self.wide_detours(),
        ]

    def repetitions(self) -> Iterator[Edit]:
        """Double all events of one name. Then repeat each event, alone or with its messages.

        A half fix that is off by one often needs every log, term or counter to be larger. Three
        more events give a rotating role back to the same one of three nodes.
        """
        first = self._follower.first
        for name, count in Counter(_event_name(rest[0]) for _, rest in self._events).items():
            if count > 1:
                doubled = []
                for step in self._plan:
                    if _event_name(step) == name:
                        doubled += self._copies([step])
                    doubled.append(step)
                yield Edit(first, self._follow(first, doubled))
        for times, is_alone, (start, rest) in product((1, 2, 3), (True, False), self._events):
            yield Edit(start, self._follow(self._repeated(start, rest[0], times, is_alone), rest))

    def added_events(self) -> Iterator[Edit]:
        """Let a node take another event before its step: with the messages it causes, and alone.

        One event of each name is tried at every place, before those with other arguments.
        """
        follower = self._follower
        firsts: list[tuple[_Place, Step]] = []
        others: list[tuple[_Place, Step]] = []
        for place in self._places:
            node = place.rest[0].node
            if node == NOWHERE:
                continue
            names = set()
            for event in follower.events(place.start, node):
                (others if _event_name(event) in names else firsts).append((place, event))
                names.add(_event_name(event))
        for (start, rest), event in (*firsts, *others):
            if at := follower.take(start, event, NOWHERE):
                yield Edit(start, self._follow(at, rest))
                if at.sent:
                    at = follower.spread(at, at.sent, bool, _ROUND_STEPS)
                    yield Edit(start, self._follow(at, rest))

    def warm_ups(self) -> Iterator[Edit]:
        """Follow the whole run again, in a system that has done some work and come to rest.

        A shrunk trace is the first time for everything, and a half fix may cover only that.
        """
        follower = self._follower
        first = follower.first
        nodes = {step.id: step.node for step in self._plan}
        seen = {first.world.numbers}
        for history in self._histories():
            waiting = sorted(follower.deliverable(history), key=history.age)
            at = follower.spread(history, waiting, bool, _ROUND_STEPS)
            if at.world.numbers in seen:
                continue
            seen.add(at.world.numbers)
            end = self._follow(at, self._plan)
            yield Edit(first, end)
            # A client's next call may go to another node, which then has that role throughout.
            for step in (point.step for point in end.since(at)):
                if nodes.get(step.id, step.node) != step.node:
                    names = follower.tables.names
                    plan = self._swapped(self._plan, names[step.node], names[nodes[step.id]])
                    yield Edit(first, self._follow(at, plan, _DETOURS))
                    break

    def crashes(self) -> Iterator[Edit]:
        """Crash and restart a node before its step, because a fix may not be durable.

        A crash breaks the links of an ordered network, so the node's messages in flight that the
        run delivers later arrive first.
        """
        follower = self._follower
        if not follower.tables.faults.crashes:
            return
        for start, rest in self._places:
            node = rest[0].node
            if node == NOWHERE:
                continue
            sent = []
            if follower.tables.network.kind == "ordered":
                later = {step.id for step in rest}
                sent = [step for step in rest if step.source == node and step.cause not in later]
            at: Point | None = follower.follow(start, sent, PLAIN)
            for kind in (Kind.CRASH, Kind.RESTART):
                fault = Step(follower.matcher.new_id(), Choice(kind), node)
                at = at and follower.take(at, fault, NOWHERE)
            if at is not None:
                plan = [step for step in rest if step not in sent]
                yield Edit(start, self._follow(at, plan, _DETOURS))

    def other_roles(self) -> Iterator[Edit]:
        """Exchange two nodes or arguments in the whole run, or from an event that names one."""
        first = self._follower.first
        later = sorted(self._events[1:], key=lambda place: place.start is not first)
        for start, rest in (*self._events[:1], *later):
            event = rest[0]
            named = {self._follower.tables.names[event.node], *_WORD.findall(event.choice.what)}
            for pair in self._counterparts(start, event):
                if start is first or not named.isdisjoint(pair):
                    yield Edit(start, self._follow(start, self._swapped(rest, *pair), _DETOURS))

    def wide_detours(self) -> Iterator[Edit]:
        """Follow the trace with any steps that it now needs, also those that it has later."""
        follower = self._follower
        end = follower.follow(follower.first, follower.saved.steps, _ANY_DETOURS)
        yield Edit(follower.first, end)

    def _follow(self, at: Point, plan: Sequence[Step], style: Style = PLAIN) -> Point:
        # An edit that does not get past the first missed step is not worth the rest of its run.
        return self._follower.follow(at, plan, style, self._first_missed)

    def _histories(self) -> Iterator[Point]:
        """Yield runs without faults: one to three rounds of an event, or a prefix of the run."""
        follower = self._follower
        events = {(step.node, _event_name(step)): step for step in self._plan if _is_event(step)}
        rounds = (
            self._repeated(follower.first, event, times, is_alone=False)
            for times, event in product((1, 2, 3), events.values())
        )
        steps = [step for step in self._plan if not step.choice.is_fault]
        cuts = [len(steps), *(at for at in reversed(range(len(steps))) if _is_event(steps[at]))]
        prefixes = (follower.follow(follower.first, self._copies(steps[:at]), PLAIN) for at in cuts)
        return filter(None, chain.from_iterable(zip_longest(rounds, prefixes)))

    def _repeated(self, at: Point, step: Step, times: int, is_alone: bool) -> Point:
        """Take the event `step` this many `times`, alone or with the messages that it causes."""
        follower = self._follower
        deliveries = 0 if is_alone else _ROUND_STEPS
        for _ in range(times):
            (event,) = self._copies([step])
            if step.choice.kind is Kind.INVOKE:
                # A client cannot repeat its call, but another may have one to spare.
                calls = [new for new in follower.all_events(at) if new.choice.kind is Kind.INVOKE]
                event = max(
                    calls,
                    key=lambda call: (follower.saved.is_new(call), call.node == step.node),
                    default=event,
                )
                deliveries = max(deliveries, 1)
            after = follower.take(at, event, NOWHERE)
            if after is None:
                break
            at = follower.spread(after, after.sent, bool, deliveries)
        return at

    def _copies(self, steps: Sequence[Step]) -> list[Step]:
        """Return `steps` with new ids, and with their causes among each other."""
        ids = {step.id: self._follower.matcher.new_id() for step in steps}
        return [
            step._replace(id=ids[step.id], cause=ids.get(step.cause, step.cause)) for step in steps
        ]

    def _counterparts(self, at: Point, step: Step) -> Iterator[tuple[str, str]]:
        """Yield the words that may swap their roles: arguments of the action `step`, and names."""
        words = _WORD.findall(step.choice.what)
        for event in self._follower.events(at, step.node, has_mail=True):
            others = _WORD.findall(event.choice.what)
            if others != words and len(others) == len(words) and others[0] == words[0]:
                yield next(pair for pair in zip(words, others, strict=True) if pair[0] != pair[1])
        tables = self._follower.tables
        for one, other in combinations(range(len(tables.names)), 2):
            if tables.fixed_kinds[one] is tables.fixed_kinds[other]:
                yield tables.names[one], tables.names[other]

    def _swapped(self, plan: list[Step], one: str, other: str) -> list[Step]:
        """Return `plan` with the words `one` and `other` exchanged."""
        tables = self._follower.tables
        words = {one: other, other: one}
        swap = partial(_WORD.sub, lambda match: words.get(match[0], match[0]))
        slots = {at: tables.slot_of.get(swap(name), at) for at, name in enumerate(tables.names)}

        def swapped(step: Step) -> Step:
            choice = step.choice
            return step._replace(
                choice=replace(choice, what=swap(choice.what), choosing=swap(choice.choosing)),
                node=slots.get(step.node, step.node),
                source=slots.get(step.source, step.source),
            )

        return [*map(swapped, plan)]


def _is_event(step: Step) -> bool:
    """Return whether `step` is a timer, a request, or an action that does not take a message."""
    if step.node == NOWHERE:
        return False
    if step.label:
        return step.choice.kind is Kind.ACT and not has_record(step.choice.what)
    return not step.choice.is_fault


def _event_name(step: Step) -> tuple[Kind, str]:
    return step.choice.kind, action_name(step.choice.what)
