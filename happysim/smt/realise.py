"""Decides whether a schedule can happen within bounds on latency and clocks.

A search is untimed, so its counterexample may need an unrealistically slow message or clock. A
schedule is *realised* by times for its steps that satisfy all bounds. If there are no such times,
the result is a minimal unsatisfiable core: constraints that conflict, but not if any one of them is
removed.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any

from happysim.errors import ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.clock import clock_of, is_clock_start
from happysim.model.network import reject_causal, reject_tcp
from happysim.model.timer import is_wake
from happysim.model.timing import Timing
from happysim.sandbox.signals import ctrl_c_passed_on
from happysim.search.schedule import follow, initial_world
from happysim.search.timing.precedence import precedence
from happysim.search.timing.validation import forbidden_by_timing
from happysim.smt.solver import Effort, SolverMissingError, fresh_z3, z3_error
from happysim.smt.timed.ruled_formula import (
    PAUSES,
    RoundedTerms,
    RuledFormula,
    Timeline,
    obeys_rules,
)
from happysim.smt.timed.schedule_formula import ScheduleFormula
from happysim.smt.timed.timed_run import ModelReader, Realised, fraction_of
from happysim.smt.timed.timing_terms import TimingTerms
from happysim.spec.property import Property
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.worlds.omitted_wakes import with_all_wakes
from happysim.worlds.schedule_steps import (
    ScheduleStep,
    hidden_timer_resets,
    schedule_start,
    schedule_steps,
)
from happysim.worlds.step_lookup import find, is_skipped
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World

_NS = 10**9
# The gap between steps to aim for, in seconds.
_GAP_MAX = Fraction(1, 1000)
# The most seconds by which rounding changes how long a timer runs.
_SLACK = Fraction(3, _NS)


@dataclass(frozen=True)
class Unrealisable:
    """The result of `realise` if the schedule cannot happen within the timing bounds.

    Attributes:
        clash: A minimal set of conflicting constraints, as text (an unsatisfiable core).
    """

    clash: tuple[str, ...]

    def __str__(self) -> str:
        return "\n".join(
            ["cannot happen; these constraints conflict:", *(f"  {rule}" for rule in self.clash)]
        )


@dataclass(frozen=True)
class Undecided:
    """The result of `realise` if it could not decide whether the schedule can happen.

    Attributes:
        reason: Why, such as a timeout or a missing z3.
        omits_wake: Whether the schedule lets time pass before a woken handler has gone on.
    """

    reason: str
    omits_wake: bool = False

    def __str__(self) -> str:
        return f"undecided: {self.reason}"


Realisation = Realised | Unrealisable | Undecided


def realise(
    found: Verdict, timing: Timing | None = None, *, seconds: float = 60.0, reorder: bool = False
) -> Realisation:
    """Decide whether a counterexample or a witness can happen within given timing bounds.

    A search is untimed, so its counterexample may need an unrealistic latency or clock drift.
    Ruling out one schedule does not prove the property; `margin` considers all schedules. If the
    schedule omits the step of a woken handler, which no timing delays, that step is added.

    If the world has a `Timing`, all of its rules apply, also with other bounds. The question is
    then whether the steps can happen in their order, with their pauses and clock readings.

    Args:
        found: A verdict with a schedule.
        timing: The bounds on latency, clocks and timers. By default they are the world's.
        seconds: The wall-clock limit for the solver.
        reorder: Whether steps of different processes may be reordered, provided that the run ends
            in the same state with the same history. The result is then `Unrealisable` only if all
            those orders are impossible.

    Returns:
        `Realised` with a time for each step, `Unrealisable` with the conflicting constraints, or
            `Undecided`.

    Raises:
        ValueError: If the verdict has no schedule.
        ScheduleError: If the schedule cannot be followed in the verdict's scenario.
    """
    if not isinstance(found, Broken | Holds) or found.schedule is None:
        raise ValueError(f"{found.of.name} has no schedule: {found}")
    world = initial_world(found.of.scenario, found.start)
    return realise_run(found.of, world, found.schedule, timing, seconds=seconds, reorder=reorder)


def realise_run(
    prop: Property,
    world: World,
    schedule: Sequence[Choice],
    timing: Timing | None,
    *,
    seconds: float,
    reorder: bool,
) -> Realisation:
    """Realise `schedule`, which violates or reaches `prop`, with the woken handlers that it omits.

    A shortest run has no step that the property does not need, but a woken handler goes on before
    any time passes. So its steps are added, provided that the run still shows `prop`.
    """
    found = realise_schedule(world, schedule, timing, seconds=seconds, reorder=reorder)
    if not isinstance(found, Undecided) or not found.omits_wake:
        return found
    try:
        completed = with_all_wakes(world, [*map(str, schedule)])
        run = follow(world, completed, prop, within=prop.scenario.bounds.assumption)
    except ScheduleError:
        return found
    if run.wrong is None:
        return found
    return realise_schedule(world, run.schedule, timing, seconds=seconds, reorder=reorder)


@ctrl_c_passed_on()
def realise_schedule(
    world: World,
    schedule: Sequence[Choice | str],
    timing: Timing | None = None,
    *,
    seconds: float = 60.0,
    reorder: bool = False,
    effort: int | None = None,
) -> Realisation:
    """Decide whether a schedule can happen within given timing bounds, as `realise` does.

    A schedule with the timing faults of a simulation (`cut`, `pause`, `clock` and so on) already
    has its times, and gives `Undecided`.

    Args:
        world: The state in which the schedule starts.
        schedule: The steps, as choices or their texts.
        timing: The bounds on latency, clocks and timers. By default they are the world's.
        seconds: The wall-clock limit for the solver.
        reorder: Whether independent steps may be reordered; see `realise`.
        effort: The limit on the solver's work, in z3's resource units. Unlike `seconds`, it does
            not depend on the machine's load.
    """
    reject_causal(world.tables.network, "the SMT solver", "its schedules cannot be given times")
    reject_tcp(world.tables.network, "the SMT solver", "search it with World.of(timing=...)")
    timing = timing or world.tables.declared.timing or Timing()
    is_ruled = obeys_rules(world, timing)
    for choice in schedule:
        parsed = choice if isinstance(choice, Choice) else Choice.parse(choice)
        if is_ruled and parsed is not None and _is_declared(parsed, world):
            continue
        if parsed is not None and parsed.link and not is_skipped(parsed, world):
            return Undecided(
                f"{choice} holds messages back, but a cut in virtual time drops them; search "
                "without Faults(cuts=...) to get a schedule that can be given times"
            )
        if isinstance(choice, Choice) and choice.kind.is_timed:
            return Undecided(f"{choice} is a timing fault, so the schedule already has its times")
    deadline, kind = time.perf_counter() + seconds, _RuledRealiser if is_ruled else _Realiser
    try:
        realiser = kind(world, schedule, timing, deadline, Effort(effort))
        return realiser.in_any_order() if reorder else realiser.run()
    except (_UndecidedError, SolverMissingError) as error:
        return Undecided(str(error))
    except KeyboardInterrupt:
        return Undecided("interrupted")
    except z3_error() as error:
        return Undecided(f"the solver failed: {error}")


def _is_declared(choice: Choice, world: World) -> bool:
    """Return whether `choice` is a timing fault that a search under a `Timing` has too."""
    is_cut = bool(choice.link) and not is_skipped(choice, world)
    return is_cut or choice.kind in PAUSES or is_clock_start(choice)


class _UndecidedError(Exception):
    """The solver could not decide."""


class _NotWholeError(_UndecidedError):
    """The steps can happen, but not at whole nanoseconds."""


class _Realiser:
    def __init__(
        self,
        world: World,
        schedule: Sequence[Choice | str],
        timing: Timing,
        deadline: float,
        effort: Effort,
    ) -> None:
        self.world, self.timing, self.deadline, self.effort = world, timing, deadline, effort
        self.start, self.steps = schedule_start(world), self._steps_of(schedule)
        self.z3 = fresh_z3()

    def _steps_of(self, schedule: Sequence[Choice | str]) -> list[ScheduleStep]:
        return list(schedule_steps(self.world, schedule))

    def _times(self) -> list[Any]:
        """Return the z3 variables of the start and of each step's time."""
        return [self.z3.Real(f"t{number}") for number in range(len(self.steps) + 1)]

    def run(self) -> Realisation:
        formula = self._formula(self._times())
        clash = self._minimal_unsat_core(formula)
        if clash is not None:
            return self._result_of_conflict(formula, clash)
        exact_clocks = self._exact_clocks(formula)
        value = self._widest(exact_clocks)
        self.widest_rates = {node: value(each) for node, each in formula.terms.second.items()}
        return self._in_nanoseconds(exact_clocks, value(self.z3.Real("gap")))

    def in_any_order(self) -> Realisation:
        """Like `run`, but allow independent steps to be reordered."""
        at, pairs = self._times(), precedence(self.world, self.steps)
        formula = self._formula(at, pairs=pairs)
        clash = self._minimal_unsat_core(formula)
        if clash is not None:
            return self._result_of_conflict(formula, clash, in_any_order=True)
        value = self._widest((), pairs)
        order = sorted(range(1, len(at)), key=lambda number: value(at[number]))
        self.steps = self._steps_of([self.steps[number - 1].choice for number in order])
        return self.run()

    def _result_of_conflict(
        self, formula: ScheduleFormula, clash: tuple[str, ...], *, in_any_order: bool = False
    ) -> Realisation:
        """Return `Unrealisable` for the conflicting constraints `clash`, or `Undecided`.

        It is undecided if a delivery that the schedule omits could reset a timer in `clash`, or if
        one of those timers is that of a woken handler whose step it omits.
        """
        choices = [step.choice for step in self.steps]
        for run in formula.timer_runs:
            is_omitted = is_wake(run.timer) and not run.fires
            if is_omitted and (run.node, run.timer) in map(formula.deadlines.get, clash):
                reason = f"the schedule omits `fire {run.node} {run.timer}`, which happens at once"
                return Undecided(reason, omits_wake=True)
        resets = hidden_timer_resets(self.world, choices, in_any_order=in_any_order)
        for node, timer in sorted(resets):
            if (node, timer) in map(formula.deadlines.get, clash):
                return Undecided(
                    f"a delivery that changes nothing else may reset timer {timer} of {node}"
                )
        return Unrealisable(clash)

    def _formula(
        self, at: Sequence[Any], spare: Any = 0, pairs: Sequence[tuple[int, int]] | None = None
    ) -> ScheduleFormula:
        return ScheduleFormula(
            TimingTerms(self.z3, self.world.node_classes, self.timing),
            self.start,
            self.steps,
            at,
            duplicates=self.world.tables.network.kind == "duplicating",
            spare=spare,
            pairs=pairs,
        )

    # -- queries ---------------------------------------------------------------------------------

    def _check(self, solver: Any, *assumed: Any) -> bool:
        found = self.effort.check(solver, self.deadline - time.perf_counter(), *assumed)
        if isinstance(found, str):
            raise _UndecidedError(found)
        return found

    def _minimal_unsat_core(self, formula: ScheduleFormula) -> tuple[str, ...] | None:
        """Return a minimal unsatisfiable core as text, or None if `formula` is satisfiable."""
        solver = self.z3.Solver()
        solver.add(*formula.order)
        rules = [(self.z3.Bool(f"rule {at}"), *rule) for at, rule in enumerate(formula.rules)]
        for flag, rule, _ in rules:
            solver.add(self.z3.Implies(flag, rule))
        if self._check(solver, *(flag for flag, _, _ in rules)):
            return None
        core = {str(flag) for flag in solver.unsat_core()}
        kept = [rule for rule in rules if str(rule[0]) in core]
        at = 0
        while at < len(kept):
            rest = [*kept[:at], *kept[at + 1 :]]
            if self._check(solver, *(flag for flag, _, _ in rest)):
                at += 1
            else:
                kept = rest
        return tuple(text for _, _, text in kept)

    def _exact_clocks(self, formula: ScheduleFormula) -> list[Any]:
        """Greedily choose nodes whose clocks need not drift. Return the constraint for each."""
        solver = self.z3.Solver()
        solver.add(*formula.order, *(rule for rule, _ in formula.rules))
        exact_clocks = []
        for second in formula.terms.second.values():
            solver.push()
            solver.add(second == 1)
            if self._check(solver):
                exact_clocks.append(second == 1)
            else:
                solver.pop()
        return exact_clocks

    def _widest(
        self, exact_clocks: Sequence[Any], pairs: Sequence[tuple[int, int]] | None = None
    ) -> Callable[[Any], Fraction]:
        """Maximize the variable "gap", up to `_GAP_MAX`, between the steps that stay in order.

        Those are `pairs`, and by default all. Return a function that evaluates terms there.
        """
        optimize, gap, at = self.z3.Optimize(), self.z3.Real("gap"), self._times()
        formula = self._formula(at, gap, pairs)
        optimize.add(*formula.order, *(rule for rule, _ in formula.rules), *exact_clocks)
        optimize.add(gap >= 0, gap <= formula.terms.number(_GAP_MAX))
        optimize.add(*(at[other] - at[one] >= gap for one, other in formula.pairs))
        optimize.maximize(gap)
        self._check(optimize)
        model = optimize.model()
        return lambda term: fraction_of(model.eval(term, model_completion=True))

    # -- the run ---------------------------------------------------------------------------------

    def _in_nanoseconds(self, exact_clocks: Sequence[Any], gap: Fraction) -> Realisation:
        """Assign each step the earliest possible time in whole nanoseconds.

        Steps stay half of `gap` seconds apart, and the clocks in `exact_clocks` do not drift.
        """
        z3 = self.z3
        whole = [z3.Int(f"ns{number}") for number in range(len(self.steps) + 1)]
        # Use half of the gap, to leave room for rounding.
        least = int(gap * _NS / 2)
        formula = self._formula([z3.ToReal(each) / _NS for each in whole], _in_seconds(z3, least))
        optimize = z3.Optimize()
        optimize.add(whole[0] == 0, *(rule for rule, _ in formula.rules), *exact_clocks)
        optimize.add(*(whole[other] - whole[one] >= least for one, other in formula.pairs))
        optimize.minimize(z3.Sum(whole))
        if not self._check(optimize):
            raise _NotWholeError("it can happen, but not at whole nanoseconds")
        return ModelReader(optimize.model(), formula, [*whole]).realised()


class _RuledRealiser(_Realiser):
    """Obeys all rules of a `Timing`, and checks its result against them.

    A timer on a drifting clock is rounded to nanoseconds, so a conflict counts only if it remains
    with some slack.
    """

    rates: dict[str, Fraction] | None = None
    slack = Fraction(0)

    def _steps_of(self, schedule: Sequence[Choice | str]) -> list[ScheduleStep]:
        given: list[Any] = [Choice.parse(e) if isinstance(e, str) else e for e in schedule]
        if None in given:
            raise ScheduleError(f"{schedule[given.index(None)]!r} is not a step")
        self.given = given
        self.is_timed = bool(given) and all(each.at is not None for each in self.given)
        choices = [replace(each, at=None) for each in self.given if each.kind is not Kind.CLOCK]
        declared = replace(self.world.tables.declared, timing=self.timing)
        self.line = Timeline(self.world, choices, declared)
        return self.line.steps

    def _formula(
        self, at: Sequence[Any], spare: Any = 0, pairs: Sequence[tuple[int, int]] | None = None
    ) -> RuledFormula:
        terms = RoundedTerms(self.z3, self.line, self.rates, self.slack)
        return RuledFormula(terms, self.line, at, spare)

    def run(self) -> Realisation:
        if self.is_timed and not forbidden_by_timing(self.world, self.given, timing=self.timing):
            return self._as_given()
        try:
            found = super().run()
        except _NotWholeError:
            self.rates = self.widest_rates
            found = super().run()
            if not isinstance(found, Realised):
                raise
        if isinstance(found, Realised):
            step = forbidden_by_timing(self.world, found.schedule, timing=self.timing)
            return Undecided(f"the times that were found break a rule: {step}") if step else found
        self.slack = _SLACK
        formula = self._formula(self._times())
        if (clash := self._minimal_unsat_core(formula)) is None:
            return Undecided("it depends on how timers are rounded to nanoseconds")
        return self._result_of_conflict(formula, clash)

    def in_any_order(self) -> Realisation:
        declared, choices = self.line.declared, [step.choice for step in self.steps]
        found = self.run()
        if not isinstance(found, Unrealisable):
            return found
        has_timed_faults = any(each.kind.is_timed for each in choices)
        waits = declared.is_ordered and any(each.is_fault for each in choices)
        # Without pauses and messages that wait, the plain rules allow all that these do.
        if not (has_timed_faults or waits or declared.network.kind == "duplicating"):
            plain = _Realiser(self.world, choices, self.timing, self.deadline, self.effort)
            other = plain.in_any_order()
            if not isinstance(other, Realised):
                return other
            self.steps, self.slack = self._steps_of([e for e, _ in other.steps]), Fraction(0)
            if isinstance(found := self.run(), Realised):
                return found
        return Undecided("it cannot happen in this order, and not all others were tried")

    def _as_given(self) -> Realised:
        """Return the run with the times and the clocks that it has."""
        clocks = {e.node: clock_of(e) for e in self.given if e.kind is Kind.CLOCK}
        rates = {name: 1 + each.drift for name, each in clocks.items() if each and each.drift}
        self.rates, self.slack = {name: 1 / rate for name, rate in rates.items()}, _SLACK
        times = [0, *(each.at for each in self.given if each.kind is not Kind.CLOCK)]
        formula, solver = self._formula([_in_seconds(self.z3, e) for e in times]), self.z3.Solver()
        solver.add(*(rule for rule, _ in formula.rules[len(formula.terms.rules) :]))
        if not self._check(solver):
            raise _UndecidedError("its own times are possible, but the solver does not agree")
        made = ModelReader(solver.model(), formula, [*map(self.z3.IntVal, times)]).realised()
        return replace(
            made, offsets={e: each.ahead for e, each in clocks.items() if each and each.ahead}
        )

    def _result_of_conflict(
        self, formula: Any, clash: tuple[str, ...], *, in_any_order: bool = False
    ) -> Realisation:
        if self.is_timed:  # It omits no delivery.
            return Unrealisable(clash)
        for content in filter(None, map(formula.due.get, clash)):
            arrival = Choice(Kind.DELIVER, content.target, content.source, content.text)
            if any((e := find(each, arrival)) and is_ignored(e[2]) for each in self.line.worlds):
                return Undecided(f"the schedule may have omitted {arrival}, which changes nothing")
        return super()._result_of_conflict(formula, clash)


def _in_seconds(z3: Any, ns: int) -> Any:
    return z3.RealVal(str(Fraction(ns, _NS)))


__all__ = ["Realisation", "Realised", "Undecided", "Unrealisable", "realise", "realise_schedule"]
