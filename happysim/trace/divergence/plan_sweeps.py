"""Systematic edits of a run that has followed a saved schedule: each kind at each of its steps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from enum import Enum, auto
from itertools import chain, product, zip_longest

from happysim.model.choice import Choice, Kind
from happysim.search.shrinking.plans import Step
from happysim.trace.divergence.plan_edits import (
    BURST_STEPS,
    PLAIN,
    ROUND_STEPS,
    WORD,
    Edit,
    PlanEditor,
    is_event,
    with_causes,
    with_effects,
)
from happysim.trace.divergence.plan_follower import PlanFollower, Style
from happysim.trace.divergence.plan_steps import Fit, Point
from happysim.worlds.tables.rows import NOWHERE

# A sweep edits at most this many steps, and moves one past at most this many others of its node.
_PLACES_MAX, _RACE_GAP = 100, 4
# A run is continued in at most this many ways.
_SEQUELS_MAX = 40
# Only some edits get detours, which cost ten times as much as the run itself.
_DETOURS = Style(misses=2, is_wide=True, adds_events=False)


class Sweep(Enum):
    """A kind of small edit, which is tried systematically at each step of a run."""

    RACES = auto()
    OUTCOMES = auto()
    REPETITIONS = auto()
    EVENTS = auto()
    DELIVERIES = auto()
    ROLES = auto()
    WARM_UPS = auto()
    CRASHES = auto()
    SEQUELS = auto()


class PlanSweeper:
    """Lists the small edits of the runs of `follower`, and makes them with `editor`."""

    def __init__(self, follower: PlanFollower, editor: PlanEditor) -> None:
        self._follower, self._editor = follower, editor

    def sweep(self, kind: Sweep, points: Sequence[Point], trouble: int) -> Iterator[Edit]:
        """Yield the edits of one `kind` of the run `points`, from the index `trouble` backwards."""
        plan = self._editor.plan_of(points)
        cuts = [at for at, each in enumerate(plan) if each]
        cuts.sort(key=lambda at: (at > trouble, abs(at - trouble)))
        del cuts[_PLACES_MAX:]
        starts = [self._follower.first, *points]
        places = [Edit(starts[at], starts[at], [*filter(None, plan[at:])]) for at in cuts]
        events = [each for each in places if is_event(each.plan[0])]
        edits = {
            Sweep.REPETITIONS: self._repetitions(events),
            Sweep.RACES: chain(
                self._early_rounds(events),
                _races(places, {each.step.id for each in points if each.fit}),
            ),
            Sweep.ROLES: self._other_roles(events),
            Sweep.EVENTS: self._added_events(places),
            Sweep.DELIVERIES: self._added_deliveries(places),
            Sweep.OUTCOMES: self._other_outcomes(places),
            Sweep.WARM_UPS: self._warm_ups([*filter(None, plan)]),
            Sweep.CRASHES: self._crashes(places),
            Sweep.SEQUELS: self._sequels(starts[-1]),
        }[kind]
        # An edit that does not get past the first missed step is not worth the rest of its run.
        needed = next((e.id for e, at in zip(plan, points, strict=True) if e and not at.fit), None)
        return (each._replace(needed=needed) for each in edits)

    # -- the kinds: each of `places` is the unedited run, cut before one of its steps --------------

    def _repetitions(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Double all events of one name. Then repeat each event, alone or with its messages.

        A half fix that is off by one often needs every log, term or counter to be larger.
        """
        names = Counter(_event_name(each.plan[0]) for each in places)
        for name in (each for each in names if names[each] > 1):
            alike = [each for each in places if _event_name(each.plan[0]) == name]
            start, _, plan, *_ = max(alike, key=lambda each: len(each.plan))
            blocks = (
                [*self._editor.copies([e]), e] if _event_name(e) == name else [e] for e in plan
            )
            yield Edit(start, start, [*chain.from_iterable(blocks)])
        everyone = range(len(self._follower.tables.names))
        for times, reach, (start, _, plan, *_) in product((1, 2), ((), everyone), places):
            yield Edit(start, self._editor.repeated(start, plan[0], reach, times), plan)

    def _early_rounds(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Move an event before an earlier one, with the round trips that the trace never names.

        An added round, such as a pre-vote, may succeed only before another node's event has
        reached the peers. The saved messages then stay in flight until their steps.
        """
        follower = self._follower
        for late, (start, _, plan, *_) in product(filter(self._has_new_messages, places), places):
            head = plan[: max(0, len(plan) - len(late.plan) + 1)]
            if head and head[0] not in (moved := with_causes(head[-1], head)):
                at = follower.follow(start, moved, PLAIN)
                at = follower.spread(at, at.sent, follower.saved.is_new, ROUND_STEPS)
                # Detours bring back those of the added steps that are still needed.
                rest = [follower.saved.steps[e.id] for e in plan if e.id >= 0 and e not in moved]
                yield Edit(start, at, rest, _DETOURS)

    def _has_new_messages(self, place: Edit) -> bool:
        """Return whether the step at `place` sends a message that the trace never names."""
        follower = self._follower
        at = follower.take(place.start, place.plan[0], NOWHERE)
        return at is not None and any(follower.saved.is_new(follower.route_of(e)) for e in at.sent)

    def _warm_ups(self, plan: list[Step]) -> Iterator[Edit]:
        """Follow all of `plan` again, in a system that has done some work and come to rest.

        A shrunk trace is the first time for everything, and a half fix may cover only that.
        """
        follower, first = self._follower, self._follower.first
        seen = {first.world.numbers}
        for at in map(self._settled, self._histories(plan)):
            if at.world.numbers in seen:
                continue
            seen.add(at.world.numbers)
            yield Edit(first, at, plan)
            # A client's next call may go to another node, which then has that role throughout.
            nodes = {each.id: each.node for each in plan}
            steps = (each.step for each in follower.follow(at, plan, PLAIN).since(at))
            if moved := next((e for e in steps if nodes.get(e.id, e.node) != e.node), None):
                pair = (follower.tables.names[each] for each in (moved.node, nodes[moved.id]))
                yield Edit(first, at, self._editor.swapped(plan, plan, *pair), _DETOURS)

    def _histories(self, plan: list[Step]) -> Iterator[Point]:
        """Yield runs without faults: one to three rounds of an event of `plan`, or a prefix."""
        follower, first = self._follower, self._follower.first
        everyone = range(len(follower.tables.names))
        events = {(e.node, _event_name(e)): e for e in plan if is_event(e)}
        rounds = (
            self._editor.repeated(first, each, everyone, times)
            for times in (1, 2, 3)
            for each in events.values()
        )
        steps = [each for each in plan if not each.choice.is_fault]
        cuts = [len(steps), *(at for at in reversed(range(len(steps))) if is_event(steps[at]))]
        prefixes = (follower.follow(first, self._editor.copies(steps[:at]), PLAIN) for at in cuts)
        return filter(None, chain.from_iterable(zip_longest(rounds, prefixes)))

    def _settled(self, at: Point) -> Point:
        """Deliver the messages in flight at the end of `at`, and those that they cause."""
        follower = self._follower
        waiting = sorted(follower.deliverable(at), key=at.age)
        return follower.spread(at, waiting, bool, ROUND_STEPS)

    def _sequels(self, end: Point) -> Iterator[Edit]:
        """Continue after `end` with rounds, breadth-first: an event, and the messages it causes.

        The bug may have happened, and need another operation before the property notices it.
        """
        follower, queue = self._follower, [self._settled(end)]
        seen = {queue[0].states}
        yield Edit(end, queue[0], [])
        for at in queue:
            for event in self._editor.events(at):
                if len(queue) > _SEQUELS_MAX:
                    return
                if after := follower.take(at, event, NOWHERE):
                    after = follower.spread(after, after.sent, bool, ROUND_STEPS)
                    if after.states not in seen:
                        seen.add(after.states)
                        queue.append(after)
                        yield Edit(at, after, [])

    def _crashes(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Crash and restart a node before its step.

        A crash breaks the links of an ordered network, so the node's messages in flight that the
        plan delivers later arrive first.
        """
        follower, new_id = self._follower, self._follower.matcher.new_id
        is_ordered = follower.tables.network.kind == "ordered"
        if not follower.tables.faults.crashes:
            return
        for start, _, plan, *_ in places:
            node, later = plan[0].node, {each.id for each in plan}
            sent = [e for e in plan if is_ordered and e.source == node and e.cause not in later]
            at = follower.follow(start, sent, PLAIN) if node != NOWHERE else None
            for kind in (Kind.CRASH, Kind.RESTART):
                at = at and follower.take(at, Step(new_id(), Choice(kind), node), NOWHERE)
            if at is not None:
                yield Edit(start, at, [each for each in plan if each not in sent], _DETOURS)

    def _other_roles(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Exchange two nodes or arguments in the rest of the run, or in one round."""
        first = self._follower.first
        ordered = [*places[:1], *sorted(places[1:], key=lambda each: each.start is not first)]
        for is_round, (start, _, plan, *_) in product((False, True), ordered):
            own = self._follower.tables.names[plan[0].node], *WORD.findall(plan[0].choice.what)
            among = with_effects(plan[0], plan) if is_round else plan
            for pair in chain(*self._editor.counterparts(start, plan[0])):
                if start is first or not {*pair}.isdisjoint(own):
                    yield Edit(start, start, self._editor.swapped(plan, among, *pair), _DETOURS)

    def _added_events(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Let a node take another event before its step: with the messages it causes, or alone.

        One event of each name is tried at every place, before those with other arguments.
        """
        options = []
        for at, place in enumerate(places):
            node, names = place.plan[0].node, set[tuple[Kind, str]]()
            if node != NOWHERE:
                for step in self._follower.events(place.start, node):
                    is_second = _event_name(step) in names
                    names.add(_event_name(step))
                    options += [(is_second + alone, at, alone, step) for alone in (False, True)]
        for _, at, is_alone, step in sorted(options, key=lambda each: each[:2]):
            yield from self._inserted(places[at], step, NOWHERE, is_alone)

    def _added_deliveries(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Let a node take another message before its step, alone or with its effects."""
        follower = self._follower
        for place in places:
            for message in follower.deliverable(place.start):
                if (step := follower.delivery(message)).node == place.plan[0].node:
                    for is_alone in (True, False):
                        yield from self._inserted(place, step, message, is_alone)

    def _inserted(self, place: Edit, step: Step, message: int, is_alone: bool) -> Iterator[Edit]:
        """Yield the edit that takes `step` at `place`, alone or with the messages that it causes.

        Nothing is yielded if it has no effect, or for `is_alone` if the two edits are the same.
        """
        at = self._follower.take(place.start, step, message)
        if at and at.match and (at.sent or not is_alone):
            steps = 0 if is_alone else BURST_STEPS
            yield place._replace(at=self._follower.spread(at, at.sent, bool, steps))

    def _other_outcomes(self, places: Sequence[Edit]) -> Iterator[Edit]:
        """Give a step another message of its link and class, or other choices; or delete it."""
        follower = self._follower
        for start, _, (step, *rest), *_ in places:
            match = follower.follow(start, [step], PLAIN).match
            alike = follower.alike(start, step)
            for message in alike if step.label else [NOWHERE]:
                for each in self._editor.outcomes(start, step, message):
                    at = follower.take(start, each, message, Fit.SIMILAR)
                    if at and at.match and at.match != match:
                        yield Edit(start, at, rest)
            yield Edit(start, start, rest)


def _event_name(step: Step) -> tuple[Kind, str]:
    return step.choice.kind, step.choice.what.partition("(")[0]


def _races(places: Sequence[Edit], taken: Container[int]) -> Iterator[Edit]:
    """Reverse two steps of one node, if the id of the first is among `taken`.

    The first is delayed with its effects, or the second is advanced with its causes.
    """
    for gap, (start, _, plan, *_) in product(range(1, _RACE_GAP + 1), places):
        own = [at for at, each in enumerate(plan) if each.node == plan[0].node]
        if gap < len(own) and plan[0].id in taken:
            head, rest = plan[: own[gap] + 1], plan[own[gap] + 1 :]
            delayed, advanced = with_effects(head[0], head), with_causes(head[-1], head)
            if head[-1] not in delayed:
                yield Edit(start, start, [*(e for e in head if e not in delayed), *delayed, *rest])
                if gap > 1:
                    others = (each for each in head if each not in advanced)
                    yield Edit(start, start, [*advanced, *others, *rest])
