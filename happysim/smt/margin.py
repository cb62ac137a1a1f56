"""Finds the value of a timing bound at which a property starts to fail.

One bound, such as the clock drift, becomes a variable, and the solver looks for any value and run
that violate the property. That run is replayed, and a linear program gives the exact minimum value
for its schedule. The query is repeated below that value until it is unsatisfiable. The last value
is the margin, and its run is the counterexample.

The timing constraints are not strict, so the minimum is attained, with two steps at the same time.
The property holds below it. If larger values are safer, as with the length of a lease, the maximum
is computed instead.

`timed/zone_margin.py` takes the scenarios that cannot be encoded, or only slowly.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from dataclasses import astuple, dataclass, replace
from fractions import Fraction
from functools import partial, wraps
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError, ScheduleError
from happysim.model.choice import Choice
from happysim.model.note import Note, answered, info
from happysim.model.timing import Timing, exact
from happysim.sandbox.signals import ctrl_c_passed_on
from happysim.search.property_checker import bound
from happysim.search.schedule import Run, follow_under
from happysim.smt.errors import NotCoveredError, TooLargeError
from happysim.smt.local.closure import RAISED, Closure, build_closure
from happysim.smt.local.copy_bounds import are_copies_bounded, build_closure_with_copy_bounds
from happysim.smt.local.property_evaluator import PropertyEvaluator
from happysim.smt.local.state_products import merge_boxes
from happysim.smt.local.violations import violating_boxes
from happysim.smt.realise import Realised, realise_schedule
from happysim.smt.runs.encoding import ModelStep
from happysim.smt.runs.model_replay import SpuriousModel, schedule_of
from happysim.smt.solver import SolverMissingError, fresh_z3, z3_error
from happysim.smt.timed.ruled_formula import obeys_rules
from happysim.smt.timed.schedule_formula import ScheduleFormula
from happysim.smt.timed.timed_encoding import NotTimedError, TimedEncoding
from happysim.smt.timed.timing_terms import Parameter, TimingTerms
from happysim.smt.timed.zone_margin import ZoneMargin, extreme
from happysim.smt.verdicts import covered_by_solver
from happysim.spec import gate
from happysim.spec.constraint import combined, constraint_text
from happysim.spec.determinism.hidden_state import record_hidden_state
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import UNTIMED, RunKind
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken
from happysim.step.local_step import NEW
from happysim.worlds.assembly import require_timer
from happysim.worlds.schedule_steps import schedule_start, schedule_steps
from happysim.worlds.tables.renumber import renumber, with_faults
from happysim.worlds.world import World

# The limits of the first turns: local steps for z3, and zones.
_FIRST_STEPS, _FIRST_ZONES = 2_000, 30_000


@dataclass(frozen=True)
class Margin:
    """The result of `margin`: the value of a timing parameter at which a property starts to fail.

    Attributes:
        parameter: The timing parameter, such as `"drift"`.
        value: The exact threshold, at which the property can be violated. None if it holds for
            every value. It holds for no value if this is `least` (safe below) or infinite (safe
            above).
        broken: A counterexample that can happen at `value`, or None. If the world has a `Timing`,
            it has times, and its scenario has that value, or one just beyond if rounding needs it.
        safe: Whether the property holds `"below"` or `"above"` the threshold.
        bounds: The bounds that limited the search, or `""`.
        least: The smallest value that the parameter can have.
        notes: What the steps of the nodes have assumed; see `happysim.notes.Note`.
    """

    parameter: str
    value: Fraction | float | None
    broken: Broken | None = None
    safe: str = "below"
    bounds: str = ""
    least: Fraction = Fraction(0)
    notes: tuple[Note, ...] = ()

    def __str__(self) -> str:
        within = f" within {self.bounds}" if self.bounds else ""
        if self.value is None:
            return f"{self.parameter}: safe for every value{within}"
        if self.value == (self.least if self.safe == "below" else math.inf):
            least = f"; its minimum is {self.least}" if self.least else ""
            return f"{self.parameter}: never safe{least}"
        return f"{self.parameter}: safe {self.safe} {self.value}{within}"


@dataclass(frozen=True)
class NoMargin:
    """The result of `margin` if it could not determine the threshold.

    Attributes:
        parameter: The timing parameter.
        reason: Why the threshold is unknown.
    """

    parameter: str
    reason: str

    def __str__(self) -> str:
        return f"{self.parameter}: unknown ({self.reason})"


class _NoMarginError(Exception):
    """The margin could not be determined. The message says why."""


@explained
@ctrl_c_passed_on()
def margin(
    prop: Property,
    parameter: str,
    timing: Timing | None = None,
    *,
    safe: str = "below",
    within: Callable[[World], bool] | None = None,
    seconds: float = 60.0,
    steps_max: int = 200_000,
) -> Margin | NoMargin:
    """Find the exact clock drift, latency or timer delay at which an invariant starts to fail.

    It considers all schedules, with z3 or by a search over zones. For example,
    `margin(prop, "drift")` returns 1/19 for a client that trusts a 10 s lease for 9 s. If the world
    has a `Timing`, all of its rules apply, and the counterexample has times.

    The result is `NoMargin` if a handler reads its clock or raises, or if a limit is reached.

    Args:
        prop: An `always` property.
        parameter: `"drift"`, `"latency"` (the maximum latency), or `"timer NAME"` (the delay of
            that timer, which is named as in `Timing.timers`).
        timing: The other timing bounds, by default the world's. Its value for `parameter` is
            ignored, except for the overrides in `links` and `drifts`.
        safe: `"below"` finds the smallest value that allows a violation. `"above"` finds the
            largest, for a parameter such as a lease duration for which more is safer.
        within: A state constraint. The default is that of the scenario.
        seconds: The wall-clock limit.
        steps_max: The limit on the local steps of the nodes for z3, and on the zones.

    Raises:
        ScenarioError: If `parameter` or `safe` is invalid, or no node has that timer.
    """
    opened = Parameter.of(parameter)
    if safe not in ("below", "above"):
        raise ScenarioError(f'margin(safe={safe!r}): expected "below" or "above"')
    deadline = time.perf_counter() + seconds
    try:
        search = _MarginFinder(prop, opened, timing, safe, within, deadline, steps_max)
        return search.run()
    except (_NoMarginError, SolverMissingError, TooLargeError, NotTimedError) as error:
        return NoMargin(parameter, str(error))
    except KeyboardInterrupt:
        return NoMargin(parameter, "interrupted")
    except z3_error() as error:
        return NoMargin(parameter, f"the solver failed: {error}")


def _with_timing(scenario: Scenario, timing: Timing) -> Scenario:
    """Return `scenario` with `timing` in place of that of its worlds."""

    @wraps(scenario.function)
    def function(**arguments: Any) -> dict[str, World]:
        made = scenario.function(**arguments)
        worlds = {"": made} if isinstance(made, World) else made
        old = next(iter(worlds.values())).tables
        tables = with_faults(old, old.faults)
        moved = {name: renumber(each, tables) for name, each in worlds.items()}
        tables.declared = replace(old.declared, timing=timing)
        return moved

    return replace(scenario, function=function)


class _MarginFinder:
    def __init__(
        self,
        prop: Property,
        parameter: Parameter,
        timing: Timing | None,
        safe: str,
        within: Callable[[World], bool] | None,
        deadline: float,
        steps_max: int,
    ) -> None:
        self.prop, self.parameter, self.safe = prop, parameter, safe
        self.starts = prop.scenario.afresh().worlds
        self.first = next(iter(self.starts.values()))
        self.timing = timing or self.first.tables.declared.timing or Timing()
        if parameter.kind == "timer":
            require_timer(self.first.tables, parameter.name, f'margin("{parameter}")')
        self.is_ruled = obeys_rules(self.first, self.timing)
        declared = prop.scenario.bounds
        self.bounds = Bounds(within=combined(within or declared.within, declared.assuming))
        self.within = None if self.bounds.within is None else bound(self.bounds.within)
        self.deadline, self.steps_max = deadline, steps_max
        self.z3 = fresh_z3()
        self.best: tuple[Fraction | float, Broken] | None = None
        self.outside = False
        # What the search that has ended has covered.
        self.covered: gate.Covered | None = None

    @property
    def seconds(self) -> float:
        return self.deadline - time.perf_counter()

    def run(self) -> Margin:
        if self.prop.sort is not Sort.ALWAYS:
            raise _NoMarginError(
                f"{self.prop.sort.value} properties have no margin; use an @always invariant"
            )
        self._find()
        bounds = constraint_text(self.bounds.within) if self.outside else ""
        # The maximum latency cannot be less than the minimum latency.
        latency = self.parameter.kind == "latency"
        least = exact(self.timing.latency[0], "latency") if latency else Fraction(0)
        value, broken = self.best or (None, None)
        assert self.covered is not None
        tables = self.covered.tables
        notes = tuple(answered(note, tables.allows) for note in gate.notes_on_steps(tables))
        doubts = [f"{note}; {note.answer}" for note in notes if note.is_doubt]
        objection = gate.objection_to(self.covered) or "; ".join(doubts)
        is_never_safe = value == (least if self.safe == "below" else math.inf)
        if objection and not is_never_safe:
            raise _NoMarginError(objection)
        if value is not None and broken is not None and self.is_ruled:
            broken = self._timed(broken, value)
        return Margin(str(self.parameter), value, broken, self.safe, bounds, least, notes)

    def _turns(self) -> list[tuple[Callable[[int], None], int]]:
        """Return the methods that follow the right rules, in order, each with its limit."""
        tables, starts, most = self.first.tables, self.starts.values(), self.steps_max
        declared, faults = replace(tables.declared, timing=self.timing), tables.faults
        is_fresh = all(schedule_start(each).is_fresh for each in starts)
        if (
            tables.has_programs
            or tables.network.name in ("causal", "tcp")
            or not (is_fresh or self.is_ruled)
        ):
            return [(self._by_z3, most)]
        if not self.is_ruled:
            declared = replace(declared, faults=replace(faults, pauses=0, pause_max=None))
        finder = ZoneMargin(self.z3, self.prop, self.parameter, self.safe, declared)
        zones = partial(self._by_zones, finder)
        slots = [tables.slot_of[name] for name in self.first.node_classes]
        starts_late = any(each.read(("status", slot)) == NEW for each in starts for slot in slots)
        is_plain = is_fresh and self.timing.loses and not (faults.pauses or faults.fills)
        if self.is_ruled and (starts_late or declared.is_ordered or not is_plain):
            return [(zones, most)]
        first: list[tuple[Callable[[int], None], int]]
        first = [(self._by_z3, min(_FIRST_STEPS, most)), (zones, min(_FIRST_ZONES, most))]
        # On an ordered link z3 lets a message be lost, so its answer comes first at any size.
        return [*([] if declared.is_ordered else first), (self._by_z3, most), (zones, most)]

    def _find(self) -> None:
        """Try z3 and zones in turn, first with small limits."""
        reasons, ended = dict[object, str](), set[object]()
        for find, limit in self._turns():
            try:
                if find not in ended:
                    return find(limit)
            except NotCoveredError as error:
                reasons[find] = f"it reads {error}, and z3 only supports local states"
                ended.add(find)
            except (_NoMarginError, TooLargeError, NotTimedError) as error:
                reasons[find] = str(error)
                if limit >= self.steps_max or not isinstance(error, TooLargeError):
                    ended.add(find)
        raise _NoMarginError("; over zones, ".join(dict.fromkeys(reasons.values())))

    def _by_zones(self, zones: ZoneMargin, states_max: int) -> None:
        self.outside = zones.run(self.bounds, states_max, self.deadline)
        self.best = zones.best
        self.covered = zones.covered()

    def _by_z3(self, steps_max: int) -> None:
        self.best, self.outside = None, False
        scenario = self.prop.scenario.afresh()
        record_hidden_state(scenario, scenario.tables, [self.prop])
        has_start = False
        for name, start in scenario.worlds.items():
            if self.within is None or self.within(start) is None:
                has_start = True
                self._find_from(name, start, steps_max)
            else:
                self.outside = True
        self.covered = covered_by_solver(scenario, has_start)

    def _timed(self, broken: Broken, value: Fraction | float) -> Broken | None:
        """Return `broken` with times, at `value` or as little beyond it as whole ones need."""
        timing, (kind, name) = self.timing, astuple(self.parameter)
        for more in (0, Fraction(1, 10**6), Fraction(1, 10**3)):
            at: Any = (
                None
                if value == math.inf
                else max(0, value + (more if self.safe == "below" else -more))
            )
            if kind == "drift":
                timing = replace(timing, drift=min(1 - Fraction(1, 10**6), 1 if at is None else at))
            elif kind == "latency":
                timing = replace(timing, latency=(timing.latency[0], at))
            else:
                timing = replace(timing, timers={**timing.timers, name: (at or 0, at)})
            found = realise_schedule(self.starts[broken.start], broken.schedule, timing)
            if isinstance(found, Realised):
                note = info(f"this run needs {timing}")
                of = replace(self.prop, scenario=_with_timing(self.prop.scenario, timing))
                return replace(
                    broken, of=of, schedule=found.schedule, notes=(note,), run_kind=RunKind.TIMED
                )
        return None

    def _closure(self, start: World, steps_max: int) -> Closure:
        how = build_closure_with_copy_bounds if are_copies_bounded(start) else build_closure
        made = how(start, self.within, effects_max=steps_max, deadline=self.deadline)
        if not made.is_separable:
            raise _NoMarginError("the bound `within` relates the states of several processes")
        if made.only_errors() is not None:
            raise _NoMarginError("a handler fails in some local state, so its steps are unknown")
        self.outside = self.outside or made.is_cut
        return made

    def _find_from(self, name: str, start: World, steps_max: int) -> None:
        closure = self._closure(start, steps_max)
        self._check_parameter(closure)
        evaluator = PropertyEvaluator(closure.tables, self.prop.judge, self.deadline)
        boxes = violating_boxes(evaluator.boxes(closure.space))
        if boxes is None:
            raise _NoMarginError("it reads too many combinations of local states")
        may_raise = any(edge.target == RAISED for graph in closure.graphs for edge in graph.edges)
        if not (boxes or may_raise):
            return
        terms = TimingTerms(self.z3, start.node_classes, self.timing, self.parameter)
        encoding = TimedEncoding(closure, terms, schedule_start(start))
        if boxes:
            goal = self.z3.Or([encoding.ends_in(box) for box in merge_boxes(boxes)])
            while (steps := self._safe_run(encoding, terms, goal)) is not None:
                self._add_run(name, start, encoding, steps)
        if may_raise and self._safe_run(encoding, terms, encoding.raises()) is not None:
            raise _NoMarginError("a handler may raise, so its steps are unknown")

    def _safe_run(
        self, encoding: TimedEncoding, terms: TimingTerms, goal: Any
    ) -> list[ModelStep] | None:
        """Return a run to `goal` at a value that still counts as safe, if there is one."""
        if self.best is not None and math.isinf(self.best[0]):
            return None
        steps = encoding.solve([goal, *self._better(terms)], self.seconds)
        if isinstance(steps, str):
            raise _NoMarginError(steps)
        return steps

    def _better(self, terms: TimingTerms) -> list[Any]:
        """Return the constraint that the timing parameter beats the best threshold so far."""
        if self.best is None:
            return []
        best = terms.number(Fraction(self.best[0]))
        return [terms.open < best if self.safe == "below" else terms.open > best]

    def _add_run(
        self, name: str, start: World, encoding: TimedEncoding, steps: list[ModelStep]
    ) -> None:
        """Replay the solver's `steps`, and record the threshold of the timing parameter for them.

        If they are not a real run or do not improve on the best threshold, refine `encoding`
        instead. `name` is the name of the initial state `start`.
        """
        choices = schedule_of(encoding.closure, steps)
        if isinstance(choices, SpuriousModel):
            if not sum(encoding.count_copies(envelope) for envelope in choices.missing_copies):
                raise _NoMarginError("a run needs more copies of a message than are sent")
            return
        try:
            run = follow_under(UNTIMED, start, choices, self.prop)
        except ScheduleError:
            raise _NoMarginError("the solver's run could not be replayed") from None
        if run.wrong is None:
            raise _NoMarginError("the solver's run does not violate the property when replayed")
        value = self._extreme_value(start, run)
        sign = 1 if self.safe == "below" else -1
        if value is None or (self.best is not None and sign * value >= sign * self.best[0]):
            # The model may have taken two copies of a message from one send.
            received = {step.edge.receives for step in steps} - {-1}
            if not sum([encoding.pair_copies(envelope) for envelope in sorted(received)]):
                raise _NoMarginError("the formula and the schedule disagree about timing")
            return
        broken = Broken(
            self.prop,
            reason=run.wrong,
            schedule=run.schedule,
            start=name,
            within=self.bounds.within,
            run_kind=run.kind,
        )
        self.best = value, broken

    def _extreme_value(self, start: World, run: Run) -> Fraction | float | None:
        """Return the timing parameter's least value at which `run` can happen; None if it cannot.

        If larger values are safer, return the greatest value instead.
        """
        z3 = self.z3
        schedule: tuple[Choice, ...] = run.schedule
        terms = TimingTerms(z3, start.node_classes, self.timing, self.parameter)
        at = [z3.Real(f"t{number}") for number in range(len(schedule) + 1)]
        formula = ScheduleFormula(
            terms,
            schedule_start(start),
            list(schedule_steps(start, schedule)),
            at,
            duplicates=start.tables.network.kind == "duplicating",
        )
        rules = [*formula.order, *(rule for rule, _ in formula.rules)]
        return extreme(z3, rules, terms.open, self.safe, self.seconds)

    def _check_parameter(self, closure: Closure) -> None:
        """Reject a timer's delay as the parameter if its node has other timers and clock drift."""
        if self.parameter.kind != "timer":
            return
        for slot, graph in enumerate(closure.graphs):
            name = closure.tables.names[slot]
            timers = [
                timer
                for vertex in graph.vertices
                for timer in getattr(closure.tables.states[slot].values[vertex.state], "timers", ())
            ]
            others = ", ".join(self.parameter.timers_beside(timers, self.timing))
            if others and self.timing.drift_of(name):
                raise _NoMarginError(f"{name} has other timers ({others}) on a clock that drifts")
