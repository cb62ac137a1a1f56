"""One search for a liveness property or a monitor: its findings and random runs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property

from happysim.content.prng import Random
from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice, Kind
from happysim.model.network import reject_causal
from happysim.model.note import Note, hint, vacuous
from happysim.sandbox.watchdog import cause_of
from happysim.search.checked_search import CheckedSearch, Progress
from happysim.search.liveness.explorer import new_graph
from happysim.search.liveness.graph import ASKED, HOT
from happysim.search.liveness.hot_runs import is_too_brief, only_suspected
from happysim.search.liveness.monitor_state import shared_by
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import Offer, ProductSpace
from happysim.search.liveness.stalls import Stalls, Violation, shortest
from happysim.search.liveness.walk import HOT_STEPS, Lasso, Walk
from happysim.search.property_checker import Finding
from happysim.search.runs.walk import Picker, RandomStrategy
from happysim.search.vacuity.observed_runs import ObservedRuns
from happysim.spec.evidence import count_run
from happysim.spec.evidence_rule import nothing_to_check, vacuity_doubt
from happysim.spec.exception_rule import is_ignored_exception
from happysim.spec.gate import Evaluator
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.liveness.dead_states import PHASES, Trial
from happysim.spec.liveness.stall import Suspicion
from happysim.spec.property import Property, PropertyError
from happysim.spec.report import Report
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.suite import advice, is_of_suite
from happysim.spec.verdict import Broken, Unknown, Verdict, found_after, lacks_size
from happysim.worlds.confirmation import confirm
from happysim.worlds.start_crashes import weighted_starts

_TOO_EARLY = "the goal is reached from here if timers keep their delays"
_SYNCHRONY = "; fair=eventual_synchrony() rules out runs in which they keep firing too early"


def unwaited_notes(prop: Property, marks: int, scope: str) -> list[Note]:
    """Return a note unless the `marks` of the states in `scope` show a wait for a goal."""
    if marks == ASKED | HOT:
        return []
    lack = "its goal was never false" if marks & ASKED else "it never had anything to wait for"
    return [nothing_to_check(prop.name, lack, scope)]


class TemporalSearch(CheckedSearch):
    """The context of the search for one liveness property or monitor `prop`.

    `found` holds the counterexamples so far, to that property and to `no_handler_raises`.
    """

    def __init__(
        self, scenario: Scenario, prop: Property, bounds: Bounds, progress: Progress | None
    ) -> None:
        # A message that arrives too early and is ignored must be consumed, not redelivered later.
        super().__init__(scenario, [prop], replace(bounds, uses_up=True))
        self.prop, self.no_raise = self.properties
        if prop.is_of_liveness or prop.liveness.rules:
            instead = f"its counters hide cycles, so state {prop.name} with @quiescent"
            reject_causal(self.tables.network, "a liveness search", instead)
        if prop.liveness.is_synchronous and self.tables.has_programs:
            raise PropertyError(
                f"{prop.name}: eventual_synchrony() is for nodes, and this scenario has programs; "
                "write fair=weakly_fair('restart', 'heal'), or check it by=simulated()"
            )
        self.shared = shared_by(prop.function)
        self.progress, self.graph = progress, new_graph()
        self.space = space = ProductSpace(
            prop, self.tables, bounds.within, self.history, self.graph
        )
        self.initial_states = [
            (name, space.first(world))
            for name, world in self.starts.items()
            if space.is_inside(world)
        ]
        self.exploration = Exploration(outside=len(self.initial_states) < len(self.starts))
        self.found: dict[Property, Verdict] = {}
        self.runs, self._observed = 0, ObservedRuns.of(self)
        # A run that may be stuck, but that is no evidence.
        self.suspicion: Suspicion | None = None
        # Under `eventual_synchrony`: whether the graph has a cycle with a timer or a fault in it.
        self.has_untimely_cycle = False
        # The marks of the states of all random runs; see `graph.py`.
        self.marks_in_runs = 0

    def note_size(self, amount: int, unit: Unit) -> None:
        """Record this size of the search for each counterexample that has none yet."""
        for prop, verdict in self.found.items():
            if lacks_size(verdict):
                self.found[prop] = found_after(verdict, amount, unit)

    def note_lasso(self, start: str, lasso: Lasso) -> None:
        confirm(self.starts[start], lasso.schedule)
        text = _TOO_EARLY + advice(self.prop.scenario, _SYNCHRONY)
        notes = (hint(text),) if self._is_due_to_early_timers(start, lasso) else ()
        self.found[self.prop] = Broken(
            self.prop,
            start=start,
            within=self.bounds.within,
            run_kind=RunKind.UNTIMED,
            notes=notes,
            **lasso._asdict(),
        )

    def _is_due_to_early_timers(self, start: str, lasso: Lasso) -> bool:
        """Return whether `lasso` needs a timer, and recovers if timers keep their delays."""
        cycle = lasso.schedule[len(lasso.schedule) - lasso.cycle :]
        if self.tables.has_programs or lasso.stall or any(each.is_fault for each in cycle):
            return False
        if not (lasso.hot or any(each.kind is Kind.FIRE for each in cycle)):
            return False
        space = ProductSpace(self.prop, self.tables, self.bounds.assumption, self.history)
        prefix = Prefix(space, space.first(self.starts[start])).along(lasso.schedule)
        return prefix is not None and Stalls(space).recovers(prefix)

    def note_finding(self, start: str, found: Lasso | Violation) -> None:
        """Record a finding of the search for dead states, unless its run is not fair."""
        if isinstance(found, Lasso):
            self.note_lasso(start, found)
            return
        walk = Walk(self.space, self.space.first(self.starts[start]))
        for choice in found.schedule:
            if walk.states[-1].wrong is None:
                walk.choose(choice)
        if walk.states[-1].wrong is not None:
            self.note_monitor_violation(start, walk)
        elif offer := walk.raising():
            self.note_raise(start, walk, offer)

    def probe(self, start: str, schedule: Sequence[Choice]) -> None:
        """Let the faults stop after `schedule`, and record a violation if that leads to one."""
        space = self._stalls.space
        prefix = Prefix(space, space.first(self.starts[start])).along(schedule)
        prefix = prefix and prefix.repaired()
        trial = Trial(self.runs % PHASES, is_strict=self.runs % PHASES == 0)
        if prefix and (found := self._stalls.probe(prefix, trial, self.runs)):
            self.note_finding(start, found)
        self.suspect(self._stalls.suspicion)

    def suspect(self, suspicion: Suspicion | None) -> None:
        """Keep `suspicion` for a warning, if its run is the shortest so far."""
        self.suspicion = shortest(self.suspicion, suspicion)

    @cached_property
    def _stalls(self) -> Stalls:
        # The graph must not get the fairness labels of steps that it does not have.
        return Stalls(ProductSpace(self.prop, self.tables, self.bounds.within, self.history))

    def note_monitor_violation(self, start: str, walk: Walk, shortest: bool = False) -> None:
        """Record that the last step of `walk` violates the monitor."""
        finding = Finding(0, reason_or_empty(walk.states[-1].wrong))
        self.found[self.prop] = self.verdict(self.prop, finding, walk.schedule, start, shortest)

    def note_raise(self, start: str, walk: Walk, offer: Offer) -> None:
        """Record that the handler of `offer`, a step after `walk`, raises."""
        finding, schedule = Finding(0, offer.raised or ""), (*walk.schedule, offer.choice)
        if not is_ignored_exception(self.no_raise, finding.reason):
            self.found[self.no_raise] = self.verdict(self.no_raise, finding, schedule, start)

    def random_run(self, policy: RandomStrategy, *, needs_proof: bool) -> int:
        """Make the next random run of `policy`, record any violation, and return the run's length.

        A run that ends while it waits for the goal is continued fairly. With `needs_proof`, only a
        real cycle counts as a violation, and a long wait does not.
        """
        random = Random(policy.seed, f"run {self.runs}")
        self.runs += 1
        indexes = weighted_starts(self.starts[name] for name, _ in self.initial_states)
        start, first = self.initial_states[indexes[random.below(len(indexes))]]
        walk, picker = Walk(self.space, first), policy.picker(random, policy.steps)
        lasso = walk.closed()
        while lasso is None and len(walk.taken) < policy.steps and self._step(start, walk, picker):
            lasso = walk.closed()
        if self._observed is not None:
            seen = self._observed.along([each.world for each in walk.states], walk.schedule)
            count_run(self.bounds, seen)
        if lasso is None and not self.found and self.space.is_synchronous:
            self.probe(start, walk.schedule)
        elif lasso is None and not self.found:
            lasso = walk.continue_fairly(
                policy.steps if needs_proof else max(policy.steps, HOT_STEPS)
            )
            if not needs_proof and (suspicion := only_suspected(walk, lasso, is_new=True)):
                self.suspect(suspicion)
                lasso = None
            elif not needs_proof and lasso is not None and is_too_brief(walk, lasso):
                self.probe(start, lasso.schedule)
                lasso = None
        self._note_marks(walk)
        if walk.states[-1].wrong is not None:
            self.note_monitor_violation(start, walk)
        elif lasso is not None and not (lasso.hot and needs_proof):
            self.note_lasso(start, lasso)
        elif not self.found and (offer := walk.raising()):
            self.note_raise(start, walk, offer)
        return len(walk.taken)

    def _note_marks(self, walk: Walk) -> None:
        if (
            self.prop.is_of_liveness
            and not self.space.asks_at_start
            and self.marks_in_runs != ASKED | HOT
        ):
            for state in walk.states:
                self.marks_in_runs |= self.space.marks(state)

    def never_waited(self, marks: int, scope: str, is_proved: bool = False) -> list[Note]:
        """Return a note if the property never had to wait for its goal.

        `marks` has the flags of `graph.py` that some state had, and `scope` says which states were
        visited. The note is a doubt if those were all, and the property `is_proved` on them.
        """
        prop, space = self.prop, self.space
        is_interrupted = cause_of(self.exploration.stopped) == "interrupt"
        if self.found or not prop.is_of_liveness or is_interrupted:
            return []
        if space.asks_at_start:
            if space.stays or any(
                space.unmet_reason(state) is not None for _, state in self.initial_states
            ):
                return []
            # A goal is due again after each fault, and recovery is all that a suite asks of it.
            if is_of_suite(prop.scenario) and not space.ends_when_good:
                return []
            lack = "true from the start"
            if space.ends_when_good:
                unchecked = "no later state was checked"
            else:
                unchecked = "only the recovery from faults was checked, and no run without a fault"
            note = vacuous(f"{prop.name} is {lack}, so {unchecked}", lack, prop.name)
            return [vacuity_doubt(note, prop, "use leads_to to check that it recurs")]
        notes = unwaited_notes(prop, marks, scope)
        return [vacuity_doubt(note, prop) for note in notes] if is_proved else notes

    def _step(self, start: str, walk: Walk, picker: Picker) -> bool:
        """Extend `walk` by a random step within the bounds. Return False if the run is over."""
        if walk.states[-1].wrong is not None or (self.space.ends_when_good and walk.since is None):
            return False
        if getattr(picker, "has_ended", False):  # A user's picker need not be a subclass.
            return False
        offers = [offer for offer in walk.offers[-1] if not offer.is_held]
        while offers:
            offer = offers.pop(picker.pick([each[:3] for each in offers]))
            if offer.raised is not None:
                self.note_raise(start, walk, offer)
                return False
            if walk.take(offer):
                picker.took(offer[:3], len(walk.taken))
                return True
        return False

    def check_monitor_class(self) -> None:
        """Raise `PropertyError` if a monitor has changed a container of its class."""
        for name, text in shared_by(self.prop.function).items():
            if text != self.shared.get(name):
                raise PropertyError(
                    f"the monitor {self.prop.name} changed `{name}` of its class, which all runs "
                    f"share; set self.{name} in __init__"
                )

    @property
    def evaluators(self) -> list[Evaluator]:
        """See `CheckedSearch`."""
        return [*super().evaluators, self.space.inside, self.space.good, self.space.asks]

    def conclude(self, otherwise: Verdict, *warnings: str) -> Report:
        """Return the report. `otherwise` is the verdict if there is no counterexample."""
        self.check_monitor_class()
        self.note_size(self.exploration.worlds, Unit.STATES)
        if self.suspicion and not self.found and isinstance(otherwise, Unknown):
            warnings = (*warnings, self.suspicion.note_on(self.prop))
        report = self.report(self.exploration, {self.prop: otherwise, **self.found}, warnings)
        return replace(report, evaluations=self.space.good.evaluations)
