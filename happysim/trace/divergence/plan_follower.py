"""Follows a saved schedule through a protocol that has changed.

The schedule is read as a *plan* (`search/shrinking/plans.py`): a step names its message by link,
class and cause, and its text only ranks the candidates. If a step is not enabled, or lacks its
recorded effect, a *detour* looks for the steps that it now depends on. It delivers messages until
the step works, and keeps only those that happen before it. A step that still fails is postponed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from difflib import SequenceMatcher
from enum import IntEnum
from functools import cache, lru_cache
from typing import NamedTuple

from happysim.errors import NoClock
from happysim.model.choice import OF_MESSAGES, Choice, Kind
from happysim.search.schedule import message_class
from happysim.search.shrinking.plans import NO_CAUSE, Match, PlanMatcher, Step
from happysim.trace.divergence.stale_names import stale_name
from happysim.trace.file.format import Trace
from happysim.worlds.step_lookup import is_skipped
from happysim.worlds.tables.rows import NOWHERE, Move
from happysim.worlds.world import World

# A field with its value, if that is simple or empty; and any word or number.
_BINDING, _WORD = re.compile(r"\w+=[\w.'-]*(?:\(\)|\[]|\{})?"), re.compile(r"[\w.]+")
# The most steps of one attempt at a detour, and the most timers or actions that it may begin with.
_DETOUR_STEPS, _DETOUR_EVENTS = 24, 4
# A timeout may count this many ticks.
_TICKS = 3
# The most postponed steps that are tried again after each step.
_POSTPONED_MAX = 8
_TEXTS_MAX = 1024
_DELIVERY = Choice(Kind.DELIVER)
_FOREIGN = "Foreign("


class Fit(IntEnum):
    """How well the current code could take a step of a plan."""

    MISSED = 0
    SIMILAR = 1
    # Its message has all the saved values, and perhaps new fields.
    SAME = 2


@dataclass(slots=True)
class Point:
    """A run, as its last `step` and the run before that. `world` is its last state.

    `match` is None if the step was missed, or its message ignored. `origins` has the id of the step
    that sent each message, oldest first. `effects` has a bit for each recorded value of a field
    that the run has shown.
    """

    parent: Point | None
    step: Step
    fit: Fit
    match: Match | None
    world: World
    origins: dict[int, int]
    effects: int = 0

    def since(self, start: Point | None = None) -> list[Point]:
        """Return the points after `start`, or after the initial state, up to this one."""
        points, at = [], self
        while at is not start and at.parent is not None:
            points.append(at)
            at = at.parent
        return points[::-1]

    @property
    def schedule(self) -> list[Choice]:
        return [each.match.choice for each in self.since() if each.match]


class Style(NamedTuple):
    """How to follow a plan.

    Attributes:
        misses: After this many steps for which no detour was found, no more are tried.
        is_wide: Whether a detour may take any step, and not only those that the trace never names.
        is_eager: Whether the messages that the trace never names arrive as soon as they are sent.
        seeks_effects: Whether a step that lacks its recorded effect is followed by a detour.
        prefers_newest: Whether a step takes the newest message of its link and class, whatever its
            cause and values.
        turn: Varies the order in which a detour's messages reach the nodes.
        adds_events: Whether a detour may begin with a timer, action or request.
        is_lenient: Whether a detour may lead to a similar step, if none leads to the saved one.
    """

    misses: int
    is_wide: bool = False
    is_eager: bool = False
    seeks_effects: bool = False
    prefers_newest: bool = False
    turn: int = 0
    adds_events: bool = True
    is_lenient: bool = True


class PlanFollower:
    """Takes the steps of `trace`, or of plans made from it, from the initial state `world`.

    `saved` is the plan of the trace. Its ids count from 0, and those of other steps are negative.
    `raising` collects the schedules that end in an exception, and `work` counts the steps tried.
    """

    def __init__(self, trace: Trace, world: World, within: Callable[[World], bool] | None) -> None:
        self.tables, self.matcher, self._within = world.tables, PlanMatcher(world.tables), within
        self.first = Point(None, Step(NO_CAUSE, _DELIVERY, NOWHERE), Fit.SAME, None, world, {})
        self.saved: list[Step] = []
        self.raising: list[list[Choice]] = []
        self.work = 0
        self._bits: dict[tuple[str, str], int] = {}
        self._effects: list[int] = []
        self._stale: set[int] = set()
        self._fields: list[frozenset[str]] = []
        slots = world.tables.slot_of
        for line in trace.steps:
            choice = Choice.parse(line.choice)
            if choice is None or is_skipped(choice, world):
                continue
            step = Step(len(self.saved), choice, slots.get(choice.node, NOWHERE))
            if choice.kind in OF_MESSAGES:
                source, label = slots.get(choice.source, NOWHERE), _class_of(choice.what)
                step = step._replace(source=source, label=label)
            elif stale_name(line.choice, world):
                self._stale.add(step.id)
            self.saved.append(step)
            # Timers are left out, because they say little about a node's progress.
            changed = [each for each in line.changed if not each[0].endswith(".timers")]
            paths = [name.removeprefix(f"{choice.node}.") for name, _ in changed]
            # A path into an adopted object stands for its field, whose whole value is not recorded.
            self._fields.append(frozenset(each.partition(".")[0] for each in paths))
            whole = [each for each, path in zip(changed, paths, strict=True) if "." not in path]
            self._effects.append(
                sum({self._bits.setdefault(e, 1 << len(self._bits)) for e in whole})
            )
        self._named = {_name_of(each) for each in self.saved}
        self._routes = {(each.source, each.node, each.label) for each in self.saved}
        self._shown, self._events = cache(self._shown_by), cache(self._events_in)
        self._changed = cache(self._changed_between)
        self._lost = cache(self._values_lost)
        self._label = cache(lambda message: _class_of(self._envelope(message).text))
        self._envelope = self.tables.envelopes.values.__getitem__

    def is_new(self, step: Step) -> bool:
        """Return whether the trace never names the message class, timer or action of `step`."""
        return _name_of(step) not in self._named

    def progress(self, point: Point) -> tuple[int, int]:
        """Count what the saved step that ends `point` does as recorded, and what it should do.

        That is to be taken, with its class of message, and to change each of its fields. Values do
        not count, because a bug may now need a later term or a longer log.
        """
        step, match, fields = point.step, point.match, self._fields[point.step.id]
        done = 0
        if match is not None and point.parent is not None:
            done = 1 + (match.message == NOWHERE or self._label(match.message) == step.label)
            if fields and match.node != NOWHERE:
                states = (each.world.state_number(match.node) for each in (point.parent, point))
                done += len(fields & self._changed(match.node, *states))
        return done, 2 + len(fields)

    # -- plans -----------------------------------------------------------------------------------

    def follow(self, at: Point, plan: Sequence[Step], style: Style) -> Point:
        """Continue the run `at` with the steps of `plan`, and return the longer run."""
        left, postponed = [*plan], list[Step]()
        misses = {Fit.SAME: 0, Fit.SIMILAR: 0 if style.is_lenient else style.misses}
        while left:
            step = left.pop(0)
            after = self._attempt(at, step, left, style.prefers_newest)
            is_known = after is not None and step.cause != NO_CAUSE and after.match is not None
            for fit, count in misses.items():
                if step.id >= 0 and count < style.misses and not (is_known or _fits(after, fit)):
                    detour = self._detour_to(at, step, fit, left, style)
                    after, misses[fit] = detour or after, count + (detour is None)
            if after is None:
                postponed = [*postponed[1 - _POSTPONED_MAX :], step]
                at = Point(at, step, Fit.MISSED, None, at.world, at.origins, at.effects)
                continue
            before, at = at, after
            if style.is_eager:
                at = self.spread(at, self.caused_by(at), self.is_new, _DETOUR_STEPS)
            if style.seeks_effects and step.id >= 0:
                at = self._detour_to_effect(at, step, left, style) or at
            for each in [*postponed]:
                if (late := self._attempt(at, each, left)) and late.match:
                    postponed.remove(each)
                    at = late
            taken = {each.step.id for each in at.since(before)}
            left = [each for each in left if each.id not in taken] if taken - {step.id} else left
        return at

    def _attempt(
        self, at: Point, step: Step, later: Sequence[Step], prefers_newest: bool = False
    ) -> Point | None:
        """Take `step` with the message that fits best, unless a `later` step has a better claim."""
        self.work += 1
        if step.choice.kind not in OF_MESSAGES:
            if step.node == NOWHERE and step.choice.node:
                return None
            return self.take(at, step, NOWHERE) or self._renamed_event(at, step)
        if NOWHERE in (step.source, step.node):
            return None
        ranked = []
        for message, _ in self.tables.network.waiting(self._inbox(at, step.node)):
            source, label = self._envelope(message).source, self._label(message)
            is_caused = at.origins.get(message, NO_CAUSE) == step.cause != NO_CAUSE
            is_direct, is_alike = source == step.source, label == step.label
            if not (is_direct or is_alike):
                continue
            if is_direct + is_alike + is_caused < 2:
                # A renamed message keeps its link, and one that is now relayed keeps its values.
                is_renamed = is_direct and (label,) not in self._named
                is_relayed = is_alike and not self._lost(step.choice.what, message)
                if not (is_renamed or is_relayed) or (source, step.node, label) in self._routes:
                    continue
            lost, age = self._lost(step.choice.what, message), _age(at, message)
            is_same = is_direct and is_alike and not lost
            if is_same or is_caused or prefers_newest or not self._claim_on(message, later):
                gained = 0 if lost else len(self._envelope(message).text)
                # A class that was split off has only saved values, and may lack some.
                agrees = not lost or (not is_alike and self._is_part(step.choice.what, message))
                is_close = is_direct and (is_alike or agrees)
                rank = is_close, prefers_newest * age, is_caused, agrees, is_alike, -lost, -gained
                ranked.append((rank, age, message, is_same))
        if not ranked:
            return self._redirected(at, step)
        *_, message, is_same = max(ranked)
        for ahead in self.matcher.ahead_of(message, at.world):
            at = self.take(at, self._claim_on(ahead, later) or self.delivery(ahead), ahead) or at
        after = self.take(at, step, message, Fit.SAME if is_same else Fit.SIMILAR)
        return after if is_same or (after and after.match) else None

    def _redirected(self, at: Point, step: Step) -> Point | None:
        """Deliver the message of `step` to another node, if its cause now sends it only there."""
        if step.cause == NO_CAUSE:
            return None
        sent = [
            e for e, by in at.origins.items() if by == step.cause and self._label(e) == step.label
        ]
        if len(sent) != 1 or (node := self._envelope(sent[0]).target) == step.node:
            return None
        after = self.take(at, step._replace(node=node), sent[0], Fit.SIMILAR)
        return after if after and after.match else None

    def _renamed_event(self, at: Point, step: Step) -> Point | None:
        """Take the timer or action that has replaced that of `step`, or has gained arguments."""
        kind, what = step.choice.kind, step.choice.what
        if kind not in (Kind.FIRE, Kind.ACT):
            return None
        others = [
            self.take(
                at, step._replace(choice=replace(step.choice, what=name)), NOWHERE, Fit.SIMILAR
            )
            for each in self.events(at, step.node)
            if (name := each.choice.what) != what
            if each.choice.kind is kind and not _values_in(what) - _values_in(each.choice.what)
            if _name_of(each) == _name_of(step) or (step.id in self._stale and self.is_new(each))
        ]

        def rank(point: Point) -> tuple[int, int, float]:
            done = self.progress(point)[0] if step.id >= 0 else 0
            awaited = sum(self._claim_on(e, self.saved) is not None for e in self.caused_by(point))
            return done, awaited, SequenceMatcher(None, what, point.step.choice.what).ratio()

        return max(filter(None, others), key=rank, default=None)

    def _claim_on(self, message: int, steps: Iterable[Step]) -> Step | None:
        """Return the first of `steps` that delivers exactly `message`, or None."""
        source, node = self._envelope(message)[:2]
        route = Kind.DELIVER, source, node, self._label(message)
        alike = (e for e in steps if (e.choice.kind, e.source, e.node, e.label) == route)
        return next((each for each in alike if not self._lost(each.choice.what, message)), None)

    # -- detours ---------------------------------------------------------------------------------

    def _detour_to(
        self, at: Point, step: Step, fit: Fit, later: list[Step], style: Style
    ) -> Point | None:
        """Return the run `at` with the steps that `step` needs to `fit`, and with it; or None."""

        def goal(point: Point) -> Point | None:
            after = self._attempt(point, step, later)
            return after if _fits(after, fit) else None

        nodes = [each for each in (step.source, step.node) if each != NOWHERE]
        found = self._detour(at, goal, nodes, style, None)
        return found or (self._detour(at, goal, nodes, style, later) if style.is_wide else None)

    def _detour_to_effect(
        self, at: Point, step: Step, later: list[Step], style: Style
    ) -> Point | None:
        effect = self._effects[step.id]
        if effect & at.effects == effect:
            return None

        def goal(point: Point) -> Point | None:
            return point if effect & point.effects == effect else None

        found = self._detour(at, goal, [step.node], style, None)
        return found or (
            self._detour(at, goal, [step.node], style, later) if style.is_wide else None
        )

    def _detour(
        self,
        start: Point,
        goal: Callable[[Point], Point | None],
        nodes: Sequence[int],
        style: Style,
        later: Sequence[Step] | None,
    ) -> Point | None:
        """Take steps from `start` until `goal` returns a run, and return that. `nodes` go first.

        If the `later` steps of the plan are given, those and any others may be taken. Otherwise
        only steps that the trace never names are.
        """

        def is_allowed(step: Step) -> bool:
            return later is not None or self.is_new(step)

        def order(message: int) -> tuple[object, ...]:
            source, target = self._envelope(message)[:2]
            is_near = source in nodes or target in nodes
            is_wanted = later is not None and self._claim_on(message, later) is not None
            peer = source if target in nodes else target
            place = 0 if peer in nodes and turn % 2 == 0 else 1 + (peer + turn // 2) % len(slots)
            return not is_near, is_wanted == (turn % 4 < 2), -_sent_at(at, message), place

        slots, turn = range(len(start.world.cells)), style.turn
        near_first = [*nodes, *(each for each in slots if each not in nodes and later is None)]
        events = [e for slot in near_first for e in self.events(start, slot) if is_allowed(e)]
        for event in (None, *events[: _DETOUR_EVENTS * style.adds_events]):
            at, tried = start, set[int]()
            own = [] if event is None else [event] * _TICKS
            if event is not None:
                tried.update(self.deliverable(start))
            for _ in range(_DETOUR_STEPS):
                waiting = [e for e in self.deliverable(at) if e not in tried]
                if waiting := [each for each in waiting if is_allowed(self._route_of(each))]:
                    message = min(waiting, key=order)
                    tried.add(message)
                    step = self._claim_on(message, later or ()) or self.delivery(message)
                    after = self.take(at, step, message)
                elif own:
                    after = self.take(at, own.pop()._replace(id=self.matcher.new_id()), NOWHERE)
                else:
                    break
                if after is None or after.match is None:
                    continue
                # A timer that the detour has set is part of it.
                known = {_name_of(each) for each in self.events(at, after.step.node)}
                fresh = (e for e in self.events(after, after.step.node) if self.is_new(e))
                own += [each for each in fresh if _name_of(each) not in known]
                at = after
                if found := goal(at):
                    return self._sliced(start, at, found, goal) or found
        return None

    def _sliced(
        self, start: Point, end: Point, found: Point, goal: Callable[[Point], Point | None]
    ) -> Point | None:
        """Repeat the detour from `start` to `end` with only the steps that `found` depends on."""
        causes, nodes = {found.step.cause, end.step.id}, set[int]()
        kept = []
        for point in reversed(end.since(start)):
            step, parent = point.step, point.parent
            assert parent is not None
            has_changed = point.world.state_number(step.node) != parent.world.state_number(
                step.node
            )
            if step.id in causes or (step.node in nodes and has_changed):
                kept.append(point)
                causes.add(step.cause)
                nodes.add(step.node)
        at: Point | None = start
        for point in reversed(kept):
            at = at and point.match and self.take(at, point.step, point.match.message)
        return at and goal(at)

    def spread(
        self, at: Point, messages: Iterable[int], arrives: Callable[[Step], bool], steps_max: int
    ) -> Point:
        """Deliver those of `messages` that `arrives` accepts, and likewise all that they cause."""
        queue = [*messages]
        while queue and steps_max:
            step = self.delivery(message := queue.pop(0))
            if arrives(step):
                steps_max -= 1
                for ahead in self.matcher.ahead_of(message, at.world):
                    at = self.take(at, self.delivery(ahead), ahead) or at
                if (after := self.take(at, step, message)) and after.match:
                    at, queue = after, [*queue, *after.match.sent]
        return at

    # -- single steps ----------------------------------------------------------------------------

    def take(self, at: Point, step: Step, message: int, fit: Fit = Fit.SAME) -> Point | None:
        """Take `step` with `message`, or with `NOWHERE`. Return None if that is impossible."""
        self.work += 1
        world = at.world
        if message != NOWHERE:
            step = step._replace(cause=at.origins.get(message, NO_CAUSE))
        try:
            match = self.matcher.match(step, message, world)
        except NoClock:
            return None
        if match is None:
            is_ignored = step.choice.kind is Kind.DELIVER and self._can_arrive(at, message)
            return Point(at, step, fit, None, world, at.origins, at.effects) if is_ignored else None
        if isinstance(match.move, Move) and match.move.raised is not None:
            self.raising.append([*at.schedule, match.choice])
            return None
        world = world.take(match.choice, match.node, match.move)
        if self._within is not None and not self._within(world):
            return None
        origins, effects = at.origins, at.effects
        if match.sent:
            origins = origins.copy()
            for each in match.sent:
                origins.pop(each, None)
                origins[each] = step.id
        if match.node != NOWHERE:
            effects |= self._shown(match.node, world.state_number(match.node))
        return Point(at, step, fit, match, world, origins, effects)

    def caused_by(self, at: Point) -> tuple[int, ...]:
        """Return the messages that the last step of `at` has sent."""
        return at.match.sent if at.match else ()

    def delivery(self, message: int) -> Step:
        """Return a new step that delivers `message`."""
        choice = Choice(Kind.DELIVER, what=self._envelope(message).text)
        return self._route_of(message)._replace(id=self.matcher.new_id(), choice=choice)

    def events(self, at: Point, node: int) -> list[Step]:
        """Return a new step for each timer, action and request that `node` has enabled."""
        choices = self._events(node, at.world.state_number(node))
        return [Step(self.matcher.new_id(), each, node) for each in choices]

    def _events_in(self, node: int, state: int) -> list[Choice]:
        found = []
        with suppress(NoClock):
            for event in self.tables.events(node, state):
                what = str(event.what) if event.kind in ("fire", "act") else ""
                found.append(Choice(Kind(event.kind), what=what))
        return found

    def deliverable(self, at: Point) -> Iterator[int]:
        """Yield the messages that can arrive next."""
        self.work += 2
        world, tables = at.world, self.tables
        for node, cell in enumerate(world.cells):
            state, inbox = tables.cells[node].values[cell]
            if inbox and tables.receives(node, state):
                for message in tables.network.heads(inbox):
                    if not tables.blocked(world.ledger, self._envelope(message).source, node):
                        yield message

    def alike(self, at: Point, step: Step) -> list[int]:
        """Return the messages of the link and class of `step` that can arrive, newest first."""
        route = Step(NO_CAUSE, _DELIVERY, step.node, step.source, step.label)
        found = [each for each in self.deliverable(at) if self._route_of(each) == route]
        return sorted(found, key=lambda each: -_age(at, each))

    def _can_arrive(self, at: Point, message: int) -> bool:
        source, node = self._envelope(message)[:2]
        return (
            message in self.tables.network.heads(self._inbox(at, node))
            and self.tables.receives(node, at.world.state_number(node))
            and not self.tables.blocked(at.world.ledger, source, node)
        )

    def _route_of(self, message: int) -> Step:
        source, node = self._envelope(message)[:2]
        return Step(NO_CAUSE, _DELIVERY, node, source, self._label(message))

    def _inbox(self, at: Point, node: int) -> tuple[int, ...]:
        return self.tables.cells[node].values[at.world.cells[node]].inbox  # type: ignore[no-any-return]

    def _shown_by(self, node: int, state: int) -> int:
        """Return the bits of the recorded values that `node` has in its local `state`."""
        name = self.tables.names[node]
        fields = self.tables.state_text(node, state) if self._bits else ()
        return sum({self._bits.get((f"{name}.{field}", text), 0) for field, text in fields})

    def _changed_between(self, node: int, before: int, after: int) -> set[str]:
        """Return the fields in which two local states of `node` differ."""
        texts = ({*self.tables.state_text(node, each)} for each in (before, after))
        return {field for field, _ in set.symmetric_difference(*texts)}

    def _is_part(self, saved: str, message: int) -> bool:
        """Return whether `message` has values, and the text `saved` has all of them."""
        values = _values_in(self._envelope(message).text)
        return bool(values) and values <= _values_in(saved)

    def _values_lost(self, saved: str, message: int) -> int:
        """Return how many of the values in the text `saved` are not in `message`."""
        text = self._envelope(message).text
        return 0 if text == saved else (_values_in(saved) - _values_in(text)).total()


def _fits(point: Point | None, fit: Fit) -> bool:
    if point is None:
        return False
    return point.fit >= fit and (point.match is not None or fit is Fit.SIMILAR)


def _name_of(step: Step) -> tuple[object, ...]:
    """Return the message class, timer or action of `step`, or the client whose request it is."""
    if step.label:
        return (step.label,)
    kind = step.choice.kind
    return kind, step.choice.what.partition("(")[0] if kind in (Kind.FIRE, Kind.ACT) else step.node


def _age(at: Point, message: int) -> int:
    """Return a number that is greater the later `message` was sent in the run `at`."""
    return [*at.origins].index(message) if message in at.origins else -1


def _sent_at(at: Point, message: int) -> int:
    """Like `_age`, but equal for all the messages of one step."""
    return [*at.origins.values()].index(at.origins[message]) if message in at.origins else -1


def _class_of(text: str) -> str:
    """Return the class of the message `text`, or of the library's message that it wraps."""
    return message_class(text.removeprefix(_FOREIGN))


@lru_cache(_TEXTS_MAX)
def _values_in(text: str) -> Counter[str]:
    fields = text.removeprefix(_FOREIGN).removeprefix(_class_of(text))
    return Counter([*_BINDING.findall(fields), *_WORD.findall(fields)])
