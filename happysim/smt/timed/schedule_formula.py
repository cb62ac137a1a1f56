"""The timing constraints of one schedule, as a linear formula.

Each step has a time, in the order of the schedule, such that:

- each message arrives within its latency of a step that sent it, and no copy arrives twice;
- each timer fires within its delay of the step that set it, measured on its node's clock;
- no timer is overdue when it is reset or cancelled, or when the schedule ends;
- each clock reading has the value that the schedule records.

Each constraint has a description, so that conflicting ones can be reported.
"""

from __future__ import annotations

from collections.abc import Sequence
from fractions import Fraction
from typing import Any, NamedTuple

from happysim.model.choice import Kind
from happysim.model.timing import seconds_text
from happysim.search.timing.precedence import total_order
from happysim.smt.timed.timing_terms import TimingTerms
from happysim.worlds.schedule_steps import MessageContent, ScheduleStart, ScheduleStep, timer_spans


class SentCopy(NamedTuple):
    """One copy of a message: the step that sent it (0 for the initial state), and when."""

    step: int
    at: Any


class Arrival(NamedTuple):
    """A step that receives a message, and each copy that it may receive, with its condition."""

    step: int
    content: MessageContent
    copies: tuple[tuple[SentCopy, Any], ...]


class TimerRun(NamedTuple):
    """A timer's lifetime, from the step that set it to the step that ended it."""

    node: str
    timer: str
    set_by: int
    at: Any
    ended_by: int
    fires: bool
    # The minimum and maximum real duration, if the delay is known.
    least: Any
    most: Any


class ScheduleFormula:
    """The timing constraints of a schedule, on the z3 times `at` of its steps. `at[0]` is time 0.

    `pairs` lists the steps that must stay in order; by default all do. A timer that does not fire
    must still have at least `spare` seconds left at the step that ends it.
    """

    def __init__(
        self,
        terms: TimingTerms,
        start: ScheduleStart,
        steps: Sequence[ScheduleStep],
        at: Sequence[Any],
        *,
        duplicates: bool = False,
        spare: Any = 0,
        pairs: Sequence[tuple[int, int]] | None = None,
    ) -> None:
        self.z3, self.terms, self.start = terms.z3, terms, start
        self.steps, self.at, self.duplicates = steps, at, duplicates
        self.spare = spare
        self.pairs = total_order(len(steps)) if pairs is None else pairs
        self._own: list[tuple[Any, str]] = []
        # Maps the text of each "not overdue" constraint to its node and timer.
        self.deadlines: dict[str, tuple[str, str]] = {}
        self.arrivals: list[Arrival] = []
        self.timer_runs: list[TimerRun] = []
        self.sent: dict[MessageContent, list[SentCopy]] = {}
        self.offsets: dict[str, Any] = {}
        self._messages()
        self._timers()
        self._readings()

    @property
    def rules(self) -> list[tuple[Any, str]]:
        """All constraints except the order of the steps, each with its description."""
        return [*self.terms.rules, *self._own]

    @property
    def order(self) -> list[Any]:
        """The constraints on the order of the steps."""
        return [self.at[0] == 0, *(self.at[other] >= self.at[one] for one, other in self.pairs)]

    def step_text(self, number: int) -> str:
        """Describe step `number` for the text of a constraint."""
        return "the beginning" if not number else f"step {number} ({self.steps[number - 1].choice})"

    def _rule(self, rule: Any, text: str) -> None:
        self._own.append((rule, text))

    def _before(self, name: str) -> Any:
        """Return the z3 time at which `name`, a message or timer of the initial state, began."""
        if self.start.is_fresh:
            return self.at[0]
        moment = self.z3.Real(f"before {name}")
        self._rule(moment <= self.at[0], f"{name} existed in the initial state")
        return moment

    # -- messages --------------------------------------------------------------------------------

    def _messages(self) -> None:
        for number, content in enumerate(self.start.in_flight):
            copy = SentCopy(0, self._before(f"message {number}"))
            self.sent.setdefault(content, []).append(copy)
        copied: dict[MessageContent, int] = {}
        for number, step in enumerate(self.steps, 1):
            if step.receives is not None:
                if step.choice.kind is Kind.DUPLICATE:
                    copied[step.receives] = copied.get(step.receives, 0) + 1
                elif step.choice.kind is Kind.DELIVER:
                    self._receive(number, step.receives)
            for content in step.sends:
                self.sent.setdefault(content, []).append(SentCopy(number, self.at[number]))
        if not self.duplicates:
            self._no_copy_twice(copied)

    def _receive(self, number: int, content: MessageContent) -> None:
        z3, low, high, text = self.z3, *self.terms.latency(content.source, content.target)
        copies = self.sent[content]
        chosen = [(copy, z3.Bool(f"{number} is {at}")) for at, copy in enumerate(copies)]
        if len(copies) == 1:
            chosen = [(copies[0], z3.BoolVal(True))]
        self.arrivals.append(Arrival(number, content, tuple(chosen)))
        ways = []
        for copy, is_it in chosen:
            within = [self.at[number] - copy.at >= low]
            if high is not None:
                within.append(self.at[number] - copy.at <= high)
            ways.append(z3.And(is_it, *within))
        senders = " or ".join(dict.fromkeys(self.step_text(copy.step) for copy in copies))
        rule = f"{self.step_text(number)} arrives {text} after {senders} sent it"
        self._rule(z3.Or(ways) if len(ways) > 1 else ways[0], rule)

    def _no_copy_twice(self, copied: dict[MessageContent, int]) -> None:
        """Require that each sent message arrives at most once, plus its duplicates in `copied`."""
        z3 = self.z3
        taken: dict[tuple[MessageContent, int], list[Any]] = {}
        for arrival in self.arrivals:
            for at, (_, is_it) in enumerate(arrival.copies):
                taken.setdefault((arrival.content, at), []).append(is_it)
        extra: dict[MessageContent, list[Any]] = {}
        for (content, _), literals in taken.items():
            if len(literals) > 1:
                more = z3.Sum([z3.If(each, 1, 0) for each in literals]) - 1
                extra.setdefault(content, []).append(z3.If(more > 0, more, 0))
        for content, each in extra.items():
            text = f"no copy of what {content.source} sent to {content.target} arrives twice"
            self._rule(z3.Sum(each) <= copied.get(content, 0), text)

    # -- timers ----------------------------------------------------------------------------------

    def _timers(self) -> None:
        for node, timer, seconds, set_by, ended_by, fires in timer_spans(self.start, self.steps):
            at = self.at[set_by] if set_by else self._before(f"timer {timer} of {node}")
            least = most = None
            if seconds is not None or self.terms.timing.overrides(timer):
                least, most, _ = self.terms.timer(node, timer, seconds or (0, 0))
            self._end_timer(TimerRun(node, timer, set_by, at, ended_by, fires, least, most))

    def _end_timer(self, run: TimerRun) -> None:
        self.timer_runs.append(run)
        number, fires = run.ended_by, run.fires
        passed = self.at[number] - run.at
        set_by = f"{self.step_text(run.set_by)} set it"
        if fires and run.least is not None:
            text = f"{self.step_text(number)} comes no earlier than its delay after {set_by}"
            self._rule(passed >= run.least, text)
        if run.most is not None:
            name = f"timer {run.timer} of {run.node}"
            text = f"{name} is not overdue at {self.step_text(number)}, after {set_by}"
            self.deadlines[text] = run.node, run.timer
            self._rule(self._in_time(run, number, 0 if fires else self.spare), text)

    def _in_time(self, run: TimerRun, number: int, spare: Any) -> Any:
        """Return the rule that the timer `run` has `spare` seconds left at step `number`."""
        return self.at[number] - run.at + spare <= run.most

    # -- clocks ----------------------------------------------------------------------------------

    def _readings(self) -> None:
        for number, step in enumerate(self.steps, 1):
            for reading in step.readings:
                second, ahead = self.terms.second[step.node], self._ahead(step.node)
                shown = 10**9 * (self.at[number] + ahead)
                self._rule(
                    self.z3.And(reading * second <= shown, shown < (reading + 1) * second),
                    f"{step.node}'s clock shows {seconds_text(Fraction(reading, 10**9))} s at "
                    f"{self.step_text(number)}",
                )

    def _ahead(self, node: str) -> Any:
        """Return a z3 variable for the initial offset of the clock of `node`, in real seconds."""
        if node not in self.offsets:
            ahead = self.offsets[node] = self.z3.Real(f"{node} is ahead")
            low, high = self.terms.timing.offsets
            second = self.terms.second[node]
            self._rule(
                ahead >= self.terms.number(low) * second,
                f"{node}'s clock offset is at least its minimum",
            )
            if high is not None:
                most = self.terms.number(high) * second
                self._rule(ahead <= most, f"{node}'s clock offset is at most its maximum")
        return self.offsets[node]
