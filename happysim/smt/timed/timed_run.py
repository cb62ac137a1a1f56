"""A schedule with a time for each step, and its extraction from a z3 model."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

from happysim.model.choice import Choice
from happysim.model.clock import clock_start
from happysim.model.timing import seconds_text
from happysim.model.waiting.text import value_text
from happysim.smt.timed.schedule_formula import ScheduleFormula
from happysim.worlds.schedule_steps import MessageContent

_NS = 10**9


@dataclass(frozen=True)
class Travel:
    """A message's trip from step number `sent_by` to step `taken_by`, in `ns` nanoseconds.

    `taken_by` and `ns` are None if the message was lost.
    """

    source: str
    target: str
    text: str
    sent_by: int
    taken_by: int | None
    ns: int | None

    def __str__(self) -> str:
        way = f"{self.source} -> {self.target} {self.text}, sent by step {self.sent_by}"
        return f"{way}: lost" if self.ns is None else f"{way}: {_shown(self.ns)} s"


@dataclass(frozen=True)
class Delay:
    """A timer and its delay `ns` in nanoseconds on its node's clock.

    `set_by` and `fired_by` are step numbers. `fired_by` is None if it did not fire.
    """

    node: str
    timer: str
    set_by: int
    fired_by: int | None
    ns: int

    def __str__(self) -> str:
        return f"{self.node} {self.timer}, set by step {self.set_by}: {_shown(self.ns)} s"


@dataclass(frozen=True)
class Realised:
    """The result of `realise` if the schedule can happen: a run with a time for each step.

    Attributes:
        steps: Each choice, with its time in nanoseconds.
        travels: Each message, with its latency `ns`, which is None if it was lost.
        delays: Each timer, with its delay `ns` on its node's clock.
        rates: Clock seconds per real second, for each node whose clock drifts.
        offsets: The clock's reading at the start in seconds, for each node for which it is not 0.
    """

    steps: tuple[tuple[Choice, int], ...]
    travels: tuple[Travel, ...] = ()
    delays: tuple[Delay, ...] = ()
    rates: dict[str, Fraction] = field(default_factory=dict)
    offsets: dict[str, Fraction] = field(default_factory=dict)

    @property
    def schedule(self) -> tuple[Choice, ...]:
        """The timed choices, for `replay_in_time`.

        They start with a choice at time 0 for each clock that has a drift or an offset.
        """
        clocks = (_clock(node, self) for node in dict.fromkeys([*self.offsets, *self.rates]))
        return (*clocks, *(replace(choice, at=ns) for choice, ns in self.steps))

    def __str__(self) -> str:
        lines = [f"{_shown(ns)} {choice}" for choice, ns in self.steps]
        lines += [f"clock of {node}: rate {rate}" for node, rate in self.rates.items()]
        lines += [
            f"clock of {node}: {seconds_text(offset)} s ahead"
            for node, offset in self.offsets.items()
        ]
        return "\n".join(lines)


class ModelReader:
    """Reads the step times, latencies and timer delays of a run from a z3 `model`."""

    def __init__(self, model: Any, formula: ScheduleFormula, whole: Sequence[Any]) -> None:
        self.model, self.formula = model, formula
        self.ns = [int(self._value(each)) for each in whole]

    def _value(self, term: Any) -> Fraction:
        return fraction_of(self.model.eval(term, model_completion=True))

    def realised(self) -> Realised:
        formula = self.formula
        seconds = {node: self._value(each) for node, each in formula.terms.second.items()}
        offsets = {
            node: self._value(ahead) / seconds[node] for node, ahead in formula.offsets.items()
        }
        return Realised(
            tuple((step.choice, ns) for step, ns in zip(formula.steps, self.ns[1:], strict=True)),
            tuple(self._travels()),
            tuple(self._delays(seconds)),
            {node: 1 / second for node, second in seconds.items() if second != 1},
            {node: offset for node, offset in offsets.items() if offset},
        )

    def _travels(self) -> list[Travel]:
        """Return the trip of every message, in order of sending."""
        taken: dict[tuple[MessageContent, int], list[int]] = {}
        for arrival in self.formula.arrivals:
            for at, (_, is_it) in enumerate(arrival.copies):
                if self._is_true(is_it):
                    taken.setdefault((arrival.content, at), []).append(arrival.step)
                    break
        made = []
        copies: dict[MessageContent, int] = {}
        sends = [self.formula.start.in_flight, *(step.sends for step in self.formula.steps)]
        for number, contents in enumerate(sends):
            for content in contents:
                at = copies[content] = copies.get(content, -1) + 1
                sent = self._value(self.formula.sent[content][at].at) * _NS
                steps = taken.get((content, at), [])
                made += [
                    _travel(content, number, step, self.ns[step] - round(sent)) for step in steps
                ] or [_travel(content, number, None, None)]
        return made

    def _is_true(self, literal: Any) -> bool:
        return str(self.model.eval(literal, model_completion=True)) == "True"

    def _delays(self, seconds: dict[str, Fraction]) -> list[Delay]:
        made = []
        for run in self.formula.timer_runs:
            second = seconds.get(run.node, Fraction(1))
            passed = Fraction(self.ns[run.ended_by], _NS) - self._value(run.at)
            if not run.fires and run.most is not None:
                passed = self._value(run.most)
            elif not run.fires and run.least is not None:
                # The delay has no maximum, so choose one that outlasts the timer's lifetime.
                passed = max(passed + 1, self._value(run.least))
            elif not run.fires:
                continue
            ns = round(passed / second * _NS)
            fired = run.ended_by if run.fires else None
            made.append(Delay(run.node, run.timer, run.set_by, fired, ns))
        return sorted(made, key=lambda delay: (delay.set_by, delay.node, delay.timer))


def fraction_of(value: Any) -> Fraction:
    """Convert a z3 number to an exact `Fraction`."""
    return Fraction(str(value))


def _clock(node: str, run: Realised) -> Choice:
    """Return the choice that gives the clock of `node` its initial offset and drift."""
    ahead, drift = run.offsets.get(node, Fraction(0)), run.rates.get(node, Fraction(1)) - 1
    return clock_start(node, ahead, drift)


def _travel(content: MessageContent, sent_by: int, taken_by: int | None, ns: int | None) -> Travel:
    text = value_text(content.message)
    return Travel(content.source, content.target, text, sent_by, taken_by, ns)


def _shown(ns: int) -> str:
    return seconds_text(Fraction(ns, _NS))
