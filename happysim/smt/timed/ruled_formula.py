"""The constraints of one schedule under all rules of a world's `Timing` (`model/timing.py`).

The order of the steps is fixed, so it is known after each step which links are closed and which
nodes are paused. Each deadline is then a term over the times of the steps that have moved it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from math import ceil, inf
from typing import Any

from happysim.model.choice import Choice, Kind
from happysim.model.declared import Declared
from happysim.model.latency import NS_PER_S
from happysim.model.timing import Timing
from happysim.smt.timed.schedule_formula import Arrival, ScheduleFormula, SentCopy, TimerRun
from happysim.smt.timed.timing_terms import TimingTerms
from happysim.step.local_step import DOWN, FAILING, NEW, UP
from happysim.worlds.schedule_steps import (
    MessageContent,
    ScheduleStep,
    schedule_start,
    schedule_steps,
)
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World

PAUSES = (Kind.PAUSE, Kind.RESUME)
_OPEN, _HELD, _CLOSED = range(3)


def obeys_rules(world: World, timing: Timing) -> bool:
    """Return whether all rules apply. If not, any message may be lost, and no node pauses."""
    return world.tables.declared.timing is not None or not timing.loses


class Timeline:
    """The `steps` of a schedule, with the `worlds` and the `paused` nodes before and after each."""

    def __init__(self, world: World, schedule: Sequence[Choice], declared: Declared) -> None:
        self.declared, self.worlds, self.paused = declared, [world], [frozenset[str]()]
        self.steps: list[ScheduleStep] = []
        start = schedule_start(world)
        timers: dict[str, Any]
        timers = {n: {t: e or (1, 1) for t, e in each.items()} for n, each in start.timers.items()}
        self.start = start._replace(is_fresh=True, timers=timers)
        for choice in schedule:
            step, paused = ScheduleStep(choice), self.paused[-1]
            if choice.kind not in PAUSES:
                [step], found = schedule_steps(world, [choice]), find(world, choice)
                assert found is not None
                stays = is_ignored(found[2]) and declared.network.kind == "duplicating"
                world = world if stays or getattr(found[2], "raised", None) else world.take(*found)
            if choice.kind is Kind.PAUSE:
                paused |= {choice.node}
            elif choice.kind is Kind.RESUME or choice.is_crash:
                paused -= {choice.node}
            self.steps.append(step)
            self.worlds.append(world)
            self.paused.append(paused)

    def status(self, number: int, name: str) -> str:
        """Return the status of process `name` after step `number`."""
        world = self.worlds[number]
        slot = world.tables.slot_of[name]
        return getattr(world.tables.states[slot].values[world.state_number(slot)], "status", UP)

    def link(self, number: int, content: MessageContent) -> int:
        """Return whether the link of `content` is open after step `number`, paused or closed."""
        tables = self.worlds[number].tables
        ends = tables.slot_of[content.source], tables.slot_of[content.target]
        is_cut = tables.blocked(self.worlds[number].ledger, *ends)
        if is_cut or self.status(number, content.target) == DOWN:
            return _CLOSED
        return _HELD if content.target in self.paused[number] else _OPEN


class RoundedTerms(TimingTerms):
    """The bounds in whole nanoseconds. With `rates`, each node's second has that length.

    With `slack`, a timer on such a clock, or on one that may drift, can be off by that much.
    """

    def __init__(
        self, z3: Any, line: Timeline, rates: Mapping[str, Fraction] | None, slack: Fraction
    ) -> None:
        super().__init__(z3, line.worlds[0].node_classes, line.declared.timing or Timing())
        self.declared, self.rates, self.slack = line.declared, rates, slack
        if rates is not None:
            self.second = {name: self.number(rates.get(name, Fraction(1))) for name in self.second}

    def seconds(self, ns: float) -> Any:
        """Return `ns` as a z3 constant in seconds, or None if it is infinite."""
        return None if ns == inf else self.number(Fraction(int(ns), NS_PER_S))

    def latency(self, source: str, target: str) -> tuple[Any, Any | None, str]:
        low, high = map(self.seconds, self.declared.latency_ns(source, target))
        return low, high, super().latency(source, target)[2]

    def timer(self, node: str, timer: str, seconds: tuple[Any, Any]) -> tuple[Any, Any | None, str]:
        def lasts(ns: float, sign: int) -> Any:
            slack = self.number(sign * self.slack)
            if self.rates is not None:
                return self.seconds(ceil(int(ns) * self.rates.get(node, 1))) + slack
            drifts = node in self.second and self.timing.drift_of(node)
            return self.seconds(ns) * self.second[node] + slack if drifts else self.seconds(ns)

        low, high = self.declared.delay_ns(timer, *seconds)
        return lasts(low, -1), None if high == inf else lasts(high, 1), ""


@dataclass(eq=False)
class _Trip:
    """The copy `index` of `content`. If it `is_there`, it may arrive from `first` to `last`.

    `is_due` is false once it has arrived on a duplicating network.
    """

    content: MessageContent
    index: int
    first: Any
    last: Any
    is_there: Any
    is_due: Any


class RuledFormula(ScheduleFormula):
    """The constraints of the steps of `line`. `due` has the message of each rule that it arrive."""

    def __init__(self, terms: RoundedTerms, line: Timeline, at: Sequence[Any], spare: Any) -> None:
        self.line, self.kind = line, line.declared.network.kind
        self.due: dict[str, MessageContent] = {}
        super().__init__(terms, line.start, line.steps, at, spare=spare)
        low, high = terms.timing.offsets
        for name in terms.second:
            if low > 0 or (high is not None and high < 0):
                self._ahead(name)
            since = 0
            for number in range(1, len(at)):
                if line.status(number - 1, name) in (NEW, FAILING):
                    text = f"no time passes until {name} has started or crashed"
                    self._rule(at[number] == at[number - 1], f"{text}, at {self.step_text(number)}")
                if name not in line.paused[number - 1]:
                    since = number
                elif name not in line.paused[number] or number == len(at) - 1:
                    text = f"{self.step_text(since)} lasts no longer than pause_max"
                    longest = terms.seconds(line.declared.pause_max_ns)
                    self._rule(at[number] - at[since] <= longest, text)

    def _later(self, one: Any, other: Any) -> Any:
        return self.z3.If(one > other, one, other)

    def _in_time(self, run: TimerRun, number: int, spare: Any) -> Any:
        paused, last, rules = self.line.paused, run.at + run.most, []
        for each in range(run.set_by + 1, number + 1):
            if run.node in paused[each - 1]:
                last = last if run.node in paused[each] else self._later(last, self.at[each])
            elif run.node in paused[each] or each == number:
                rules.append(self.at[each] + spare <= last)
        return self.z3.And(rules)

    def _messages(self) -> None:
        trips = [self._trip(content, 0) for content in self.start.in_flight]
        timely: dict[tuple[MessageContent, int], list[Any]] = {}
        for number, step in enumerate(self.steps, 1):
            for trip in [each for each in trips if each.last is not None]:
                timely.setdefault((trip.content, trip.index), []).extend(self._wait(trip, number))
            if step.receives is not None:
                trips = self._take(trips, number, step.receives)
            if step.choice.is_crash and self.kind == "ordered":
                kept = {each[:2] for each in step.sends if each.target != step.node}
                kept |= {(step.node, target) for target in step.choice.spared}
                trips = [
                    e for e in trips if step.node not in e.content[:2] or e.content[:2] in kept
                ]
            trips += [self._trip(content, number) for content in step.sends]
        for (content, index), rules in [each for each in timely.items() if each[1]]:
            sender = self.step_text(self.sent[content][index].step)
            text = f"the message that {sender} sent to {content.target} must arrive in time"
            self.due[text] = content
            self._rule(self.z3.And(rules), text)

    def _trip(self, content: MessageContent, number: int) -> _Trip:
        copies, at = self.sent.setdefault(content, []), self.at[number]
        copies.append(SentCopy(number, at))
        low, high, _ = self.terms.latency(content.source, content.target)
        last, yes = None if high is None else at + high, self.z3.BoolVal(True)
        return _Trip(content, len(copies) - 1, at + low, last, yes, yes)

    def _wait(self, trip: _Trip, number: int) -> list[Any]:
        """Let time pass for `trip` until step `number`. Return the rule that it is not overdue."""
        z3, line, now, content = self.z3, self.line, self.at[number], trip.content
        was, then = line.link(number - 1, content), line.link(number, content)
        rules = []
        if was == _OPEN and (self.kind == "ordered" or not self.terms.timing.loses):
            rules.append(z3.Implies(z3.And(trip.is_there, trip.is_due), now <= trip.last))
        if was != then and self.kind == "ordered" and was == _CLOSED:
            trip.last = now + self.terms.latency(content.source, content.target)[1]
        elif (was, then) == (_HELD, _OPEN):
            trip.last = self._later(trip.last, now)
        elif was != then and self.kind != "ordered":
            trip.is_there = z3.And(trip.is_there, now <= trip.last)
        return rules

    def _take(self, trips: list[_Trip], number: int, content: MessageContent) -> list[_Trip]:
        """Return `trips` after step `number` has delivered, dropped or duplicated `content`."""
        z3, kind, now = self.z3, self.steps[number - 1].choice.kind, self.at[number]
        like = [each for each in trips if each.content == content]
        like = like[:1] if self.kind == "ordered" else like
        picks = [z3.Bool(f"{number} is {at}") for at in range(len(like))]
        picks = picks if like[1:] else [z3.BoolVal(True)]
        pairs = [*zip(like, picks, strict=True)]
        rules = [] if self.kind == "duplicating" else [z3.AtMost(*picks, 1)]
        if kind is Kind.DELIVER:
            rules.append(z3.Or(picks))
            for trip, pick in pairs:
                in_time = pick if trip.last is None else now <= trip.last
                rules.append(z3.Implies(pick, z3.And(trip.is_there, trip.first <= now, in_time)))
            copies = enumerate(self.sent[content])
            whose = [(copy, z3.Or([p for e, p in pairs if e.index == at])) for at, copy in copies]
            self.arrivals.append(Arrival(number, content, tuple(whose)))
            text = f"arrives {self.terms.latency(*content[:2])[2]} after it was sent, or is held up"
        else:
            text = "concerns one copy"
        self._rule(z3.And(rules), f"{self.step_text(number)} {text}")
        for trip, pick in pairs:
            if kind is Kind.DUPLICATE:
                trips.insert(trips.index(trip), replace(trip, is_there=z3.And(trip.is_there, pick)))
            elif self.kind == "duplicating" and kind is Kind.DELIVER:
                trip.is_due = z3.And(trip.is_due, z3.Not(pick))
            elif self.kind == "duplicating" or len(like) == 1:
                trips.remove(trip)
            else:
                trip.is_there = z3.And(trip.is_there, z3.Not(pick))
        return trips
