"""How each strategy checks a world that declares a `Timing`. Five searches take turns:

- The untimed search (`untimed.py`) allows every timed run, so what holds in it is proved. One of
  its violations counts only if its steps can be given times. Otherwise it is of no more use for
  that property.
- The search over zones (`search/zones/`) proves or breaks small models that read no clock.
- The proof for any clock (`any_clock.py`) takes over if a handler reads one.
- Live runs (`sim/adversary/`) have the cheapest steps.
- Guided runs (`guided_runs.py`) restart from rare states, and inject every kind of fault. For a
  liveness property they are the only runs, and are continued without faults (`stuck_runs.py`).

The default has all, `state_sets()` the first three, any other exhaustive strategy the first two, a
random one the last two, and the rest only the first.
Turns are measured in work (`search/runs/work.py`), so no result depends on
the machine.

Only live runs show the time to a property. The others try one that reads it with a stopped clock
(`stopped_clock.py`).
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, ClassVar, cast

from happysim.content.plain_text import count_of
from happysim.errors import ProtocolError, ScheduleError, reads_clock
from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice
from happysim.model.note import Note, doubt, origin, unexplored
from happysim.search.checked_search import CheckedSearch, Progress
from happysim.search.engines import TIMED_RUNS
from happysim.search.exhaustive.outlook import Frontier
from happysim.search.liveness.stalls import Violation, shortest
from happysim.search.liveness.temporal_search import unwaited_notes
from happysim.search.liveness.walk import Lasso
from happysim.search.property_checker import Finding
from happysim.search.runs.work import SECOND
from happysim.search.schedule import follow_under
from happysim.search.strategies.portfolio import portfolio
from happysim.search.strategies.replay import Replay
from happysim.search.strategies.state_sets import StateSets
from happysim.search.timing.any_clock import AnyClock
from happysim.search.timing.liveness import TimedStalls, examined
from happysim.search.timing.plans import Follower, Manner, timed_like
from happysim.search.timing.searches import Guided, Search, Zones
from happysim.search.timing.side_runs import SideRuns, timed_runs
from happysim.search.timing.stopped_clock import StoppedClock, with_stopped_clocks
from happysim.search.timing.stuck_runs import with_lasso
from happysim.search.timing.untimed import Untimed, UntimedInTurns
from happysim.search.timing.validation import forbidden_by_timing
from happysim.search.turn_loop import TurnLoop, Turns
from happysim.spec.budget import Outlook
from happysim.spec.convergence.answers import Answer, notes_on
from happysim.spec.liveness.stall import Suspicion
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import HANDLER_RAISED, OTHERS_DECIDED, after_runs, stop_in
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Course, Unknown, Verdict, found_after
from happysim.spec.witness import in_runs, is_companion

# The work of all runs if nothing else limits them, and the number of a random strategy's runs.
_WORK_OF_RUNS, _RUNS = 100 * SECOND, 2000
# The work that is spent on the hidden checks for vacuity, once the other properties are decided.
_WORK_FOR_WITNESSES = SECOND // 2


def _not_replayed(prop: Property) -> Note:
    text = f"a timed run that decided {prop.name} did not replay, so it does not count"
    # An exception concerns every property.
    if prop.sort is Sort.NO_RAISE:
        note, waiver = unexplored(text), "unrepeated-exception"
    else:
        note, waiver = unexplored(text, subject=prop.name), f"unrepeated-run:{prop.name}"
    return doubt(note, "check it with by=simulated()", waiver="" if prop.is_in_suite else waiver)


@dataclass(frozen=True)
class UnderTiming:
    """The policy for a job under a `Timing`. `untimed` would check it without, for `chosen`."""

    untimed: Policy
    chosen: Policy

    confirms_schedules: ClassVar[bool] = True  # See `Capabilities`.

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        return TimedCheck(self, CheckedSearch(scenario, properties, bounds), progress).report()


class TimedCheck(TurnLoop):
    """Lets the searches of `policy` take turns until the properties of `search` are decided."""

    def __init__(
        self, policy: UnderTiming, search: CheckedSearch, progress: Progress | None
    ) -> None:
        super().__init__(search, progress)
        self.search = search
        chosen = policy.chosen
        self.verdicts: dict[Property, Verdict] = {}
        can, own, bounds = capabilities(chosen), TIMED_RUNS.arguments(chosen), search.bounds
        is_default = can.has_all_searches
        self.untimed = Untimed(search, policy.untimed, is_alone=not can.uses_tables)
        if is_default and hasattr(policy.untimed, "turn_loop"):
            self.untimed = UntimedInTurns(search, policy.untimed, self)
        self.proofs: list[Search] = [] if can.is_sampling else [self.untimed]
        if can.uses_tables and not can.is_sampling:
            self.proofs.append(Zones(search, is_alone=not is_default))
        self.samplers = (
            timed_runs(search, own.get("seed", 1)) if is_default or can.is_sampling else []
        )
        self._any_clock = AnyClock(self.untimed, self.samplers)
        if is_default or isinstance(chosen, StateSets):
            self.proofs.append(self._any_clock)
        self._side = SideRuns(search, chosen)
        self.cleanup.callback(self._side.jobs.close)
        self._stopped_proofs = self._proofs_with_stopped_clocks(own.get("seed", 1))
        self._stopped_runs = [
            stopped
            for runs in self.samplers
            if isinstance(runs, Guided)
            for stopped in with_stopped_clocks(runs, runs.like)
        ]
        self.participants += [*self.proofs, *self._stopped_proofs, *self._all_runs]
        self._replay = cast("Replay", chosen) if can.has_schedule else None
        self._replay_reason = "not violated on this schedule, at times that are possible"
        has_limit = bounds.max_worlds or bounds.has_time_limit or "runs" in own
        self._work_max = math.inf if has_limit else _WORK_OF_RUNS
        self._runs_max = own.get("runs", _RUNS if can.is_sampling and not has_limit else math.inf)
        self._witnesses_until = math.inf
        # The properties with a run that did not replay. It had possible times, so that is odd.
        self._unconfirmed = set[Property]()
        self._suspicions: dict[Property, Suspicion | None] = {}

    def _proofs_with_stopped_clocks(self, seed: int) -> list[Search]:
        found: list[Search] = []
        for proof in self.proofs:
            if isinstance(proof, Zones):
                found += with_stopped_clocks(proof, partial(Zones, is_alone=False))
            elif isinstance(proof, UntimedInTurns):
                # Not the user's own policy, whose checkpoints are of the real property.
                engine = partial(UntimedInTurns, policy=portfolio(seed=seed), check=self)
                found += with_stopped_clocks(proof, engine)
        return found

    def undecided(self) -> list[Property]:
        """Return the properties without a verdict, with `no_handler_raises` last."""
        return [each for each in self.search.properties if each not in self.verdicts]

    @property
    def _all_runs(self) -> list[Search]:
        return [*self.samplers, *self._stopped_runs, self._side]

    @property
    def _has_raised(self) -> bool:
        """Whether a handler has raised in a possible run, which leaves states unexplored."""
        verdict = self.verdicts.get(self.search.properties[-1])
        return verdict is not None and verdict.broken

    def conclude(self) -> Report:
        # Without times, a witness against vacuity is still better than none.
        self.verdicts = {
            p: e for p, e in self.untimed.impossible.items() if is_companion(p)
        } | self.verdicts
        verdicts = {
            prop: self.verdicts[prop]
            if prop in self.verdicts
            else self._unknown(prop, self.stopped)
            for prop in self.search.properties
        }
        undecided = self.undecided()
        explored = replace(self.counts(), stopped=self.stopped or "done")
        complete = [proof for proof in self.proofs if proof.is_complete]
        if complete and not undecided:
            if complete[-1] is self.untimed:
                return replace(self.untimed.report, verdicts=verdicts, seconds=self.seconds)
            explored = complete[-1].explored
        handlers = {
            name: True for each in (*self.proofs, *self._all_runs) for name in each.handlers
        }
        warnings: list[str] = [note for proof in self.proofs for note in proof.warnings]
        for prop in undecided:
            if suspicion := self._suspicions.get(prop):
                warnings.append(suspicion.note_on(prop))
            if prop in self._unconfirmed:
                warnings.append(_not_replayed(prop))
        if not is_of_suite(self.search.scenario):
            for prop in self.search.properties:
                if prop.is_of_liveness and not verdicts[prop].broken:
                    warnings += self._unwaited(prop)
        warnings += self._missing_repairs()
        report = self.search.report(explored, verdicts, warnings)
        return replace(report, runs=self.runs, handlers=handlers)

    def _missing_repairs(self) -> list[Note]:
        """Return the untimed search's warnings that replicas had no repair, if runs gave none."""
        noted = {note.subject for note in notes_on(self.search.checker.answers)}
        causes = Answer.NEEDS_WRITE, Answer.OTHER_TIMING, Answer.UNDONE, Answer.UNCOMPARED
        notes = [note for note in self.untimed.vacuity if note.detail in causes]
        return [note for note in notes if note.subject not in noted]

    def _unwaited(self, prop: Property) -> list[Note]:
        """Return the notes that the liveness property `prop` has had nothing to wait for."""
        has_trigger = prop.liveness.when is not None or prop.sort is Sort.MONITOR
        if has_trigger and self.runs and self.stopped in ("runs", "budget"):
            marks = 0
            for runs in self._all_runs:
                marks |= runs.seen_marks
            return unwaited_notes(prop, marks, in_runs(self.runs))
        return [note for note in self.untimed.vacuity if note.subject == prop.name]

    def counts(self) -> Exploration:
        every = [each.explored for each in (*self.proofs, *self._all_runs)]
        worlds, steps = sum(each.worlds for each in every), sum(each.steps for each in every)
        return Exploration(worlds, steps, max(each.depth for each in every))

    # -- turns -------------------------------------------------------------------------------------

    def turns(self) -> Turns:
        """Give the search that is furthest behind its share a turn, again and again."""
        if self._replay is not None:
            self._follow(self._replay)
            self.stop("schedule")
        while wanted := self._wanted():
            yield
            limit = self._limit_of_runs()
            searches = [*self.proofs]
            if not limit:
                searches += [*self.samplers, *self._stopped_runs]
            if limit in ("", "worlds"):  # They have the same limit on their own states.
                searches += self._stopped_proofs
            able = [search for search in searches if search.can_check(wanted)]
            if not able:
                stops = (proof.explored.stopped for proof in self.proofs)
                limits = (stop for stop in stops if stop in ("worlds", "memory", "seconds"))
                self.stop(next(limits, limit or "done"))
            self._give_turn(self._next_of(able), self.undecided())
        self.stop("done")

    def take_last_findings(self) -> None:
        """End the untimed search, which may have proofs or bounds for some of the properties."""
        untimed = self.untimed
        if (
            isinstance(untimed, UntimedInTurns)
            and untimed.loop
            and untimed.can_check(self._wanted())
        ):
            self._give_turn(untimed, self.undecided())

    def _wanted(self) -> list[Property]:
        """Return the undecided properties that are worth another turn."""
        asked = self.search.properties[:-1] or self.search.properties
        wanted = [prop for prop in asked if prop not in self.verdicts]
        if self._has_raised:
            wanted = [prop for prop in wanted if prop.must_break]
        if not all(map(is_companion, wanted)):
            return wanted
        work = sum(search.work for search in (*self.proofs, *self._all_runs))
        self._witnesses_until = min(self._witnesses_until, work + _WORK_FOR_WITNESSES)
        is_broken = any(verdict.broken for verdict in self.verdicts.values())
        if self._any_clock.proved and not is_broken:
            return wanted  # That proof has reached no witness, so they get the work of a sample.
        return [] if is_broken or work >= self._witnesses_until else wanted

    def outlook(self) -> Outlook:
        """Return the best outlook of the searches that may still prove a property."""
        outlooks = {each.outlook() for each in self._able_proofs()}
        return next((each for each in Outlook if each in outlooks), Outlook.ENDLESS)

    def frontiers(self) -> list[Frontier]:
        return [frontier for each in self._able_proofs() for frontier in each.frontiers()]

    def _able_proofs(self) -> list[Search]:
        *asked, no_raise = self.search.properties
        wanted = [each for each in asked if each not in self.verdicts and not is_companion(each)]
        return [each for each in self.proofs if each.can_check(wanted or [no_raise])]

    def _next_of(self, able: list[Search]) -> Search:
        """Return the search that is furthest behind its share. The jobs share that of the runs."""
        own = sum(each.work for each in self.samplers)
        factor = 1 + self._side.work / max(1, own)
        due = min(able, key=lambda e: (e.work * factor if e in self.samplers else e.work) / e.share)
        return self._side if due in self.samplers and self._side.jobs.is_due(own) else due

    def _limit_of_runs(self) -> str:
        """Return the limit that ends the runs, as a value of `Report.stopped`, or ""."""
        most, every = self.search.bounds.max_worlds, self._all_runs
        if most is not None and self.samplers and sum(e.explored.steps for e in every) >= most:
            return "worlds"
        if self.bounds.budget is not None and self.bounds.budget.used < 1:
            return ""
        work, runs = sum(each.work for each in every), sum(each.runs for each in every)
        return (
            "runs" if self.samplers and (work >= self._work_max or runs >= self._runs_max) else ""
        )

    def _give_turn(self, search: Search, asked: list[Property]) -> None:
        try:
            search.advance([each for each in asked if each not in search.declined])
        except (ProtocolError, PropertyError) as error:
            if not search.declines(error, reads_clock(error)):
                raise
        for prop, raised in [each for run in self.samplers for each in run.errors.items()]:
            if all(prop in each.declined for each in self.samplers):
                raise raised
        self._confirm_hits(search)
        for prop in [each for each in asked if each.is_of_liveness]:
            self._suspicions[prop] = shortest(self._suspicions.get(prop), search.suspicion)
        if not self._has_raised:
            for prop, verdict in search.proved.items():
                self.verdicts.setdefault(prop, verdict)

    def _confirm_hits(self, search: Search) -> None:
        for prop, start, schedule in search.new_hits():
            if prop in self.verdicts:
                continue
            if search not in self.proofs and self._leaves_constraint(prop, start, schedule):
                search.reject(prop)
            elif not self._confirm(prop, start, schedule, search.name):
                search.reject(prop)
                is_of_run = search in (*self.samplers, self._side)
                if is_of_run and not (prop.is_of_liveness or is_companion(prop)):
                    self._unconfirmed.add(prop)

    def _follow(self, replay: Replay) -> None:
        start = next(iter(self.search.starts)) if replay.start is None else replay.start
        times = replay.times or [None] * len(replay.schedule)
        parsed: list[Choice] = []
        for text, at in zip(replay.schedule, times, strict=True):
            choice = Choice.parse(text, at)
            if choice is None:
                raise ScheduleError(
                    f"step {len(parsed) + 1}, `{text}`, is not the text of a step; "
                    "write it as `str(choice)` does"
                )
            parsed.append(choice)
        for prop in self.search.properties:
            self._confirm(prop, start, tuple(parsed), "")
        world = self.search.starts[start]
        is_broken = any(verdict.broken for verdict in self.verdicts.values())
        if not is_broken and forbidden_by_timing(world, parsed, False):
            follower = Follower(world, self.search.properties[-1], RunRules(RunKind.TIMED))
            if step := _first_left_out(follower, parsed):
                self._replay_reason = f"not violated on the closest timed run, which lacks {step}"

    # -- verdicts ----------------------------------------------------------------------------------

    def _leaves_constraint(self, prop: Property, start: str, schedule: Sequence[Choice]) -> bool:
        """Return whether `schedule` decides `prop` only outside the state constraint.

        A run may have missed that, because it forgets messages that a `World` still has in flight.
        """
        within = self.bounds.within
        if within is None or prop.is_of_liveness or prop.sort is Sort.NO_RAISE:
            return False
        world = self.search.starts[start]
        if _is_decided_by(schedule, Follower(world, prop, RunRules(RunKind.TIMED, within))):
            return False
        return _is_decided_by(schedule, Follower(world, prop, RunRules(RunKind.TIMED)))

    def _confirm(self, prop: Property, start: str, schedule: tuple[Choice, ...], by: str) -> bool:
        """Decide `prop` if `schedule`, or the timed run closest to it, violates or reaches it."""
        search, world = self.search, self.search.starts[start]
        rules = RunRules(RunKind.TIMED, search.bounds.within)
        if prop.is_of_liveness:
            found = examined(world, prop, rules, partial(self._stuck, schedule, by))
            if isinstance(found, Lasso):
                broken = Broken(prop, start=start, within=rules.constraint, run_kind=rules.kind)
                return self._decide(prop, with_lasso(broken, found), by)
            if found is None:
                return False
            schedule, no_raise = found.schedule, search.properties[-1]
            if no_raise not in self.verdicts:
                self._confirm(no_raise, start, schedule, by)
        is_untimed = by == self.untimed.name and not prop.is_of_liveness
        if is_untimed or forbidden_by_timing(world, schedule, prop.is_of_liveness):
            schedule = timed_like(Follower(world, prop, rules), schedule)
        run = follow_under(rules.unconstrained(), world, schedule, prop)
        if run.wrong is None or prop.sort is Sort.EVENTUALLY:
            return False
        schedule = schedule[: len(run.schedule)]
        verdict = search.verdict(prop, Finding(0, run.wrong), schedule, start, kind=rules.kind)
        if isinstance(verdict, Broken) and prop.sort is Sort.NO_RAISE and rules.constraint:
            # A handler may raise in the continuation of a stuck run, which ignores the bound.
            follower = Follower(world, prop, rules)
            if not _is_decided_by(schedule, follower):
                verdict = replace(verdict, within=rules.assumption)
        return self._decide(prop, verdict, by)

    def _stuck(
        self, schedule: Sequence[Choice], by: str, stalls: TimedStalls
    ) -> Lasso | Violation | None:
        prop = stalls.space.prop
        untimed = self.untimed.impossible.get(prop) if by == self.untimed.name else None
        found = stalls.violation(schedule, getattr(untimed, "cycle", 0) or 0)
        self._suspicions[prop] = shortest(self._suspicions.get(prop), stalls.suspicion)
        return found

    def _decide(self, prop: Property, verdict: Verdict, by: str) -> bool:
        if isinstance(verdict, Broken) and verdict.schedule:
            notes = (origin(f"found by {by}"),) if by else ()
            verdict = replace(verdict, course=Course(verdict.schedule[-1].at or 0), notes=notes)
        self.verdicts[prop] = self.found[prop] = self._with_size(verdict, by)
        self.take_findings()
        return True

    def _with_size(self, verdict: Verdict, by: str) -> Verdict:
        """Return `verdict` with the work so far of the search named `by`, or of all runs."""
        for proof in self.proofs:
            if proof.name == by:
                return found_after(verdict, proof.explored.worlds, Unit.STATES)
        if by in ("", StoppedClock.name):
            return verdict
        return found_after(verdict, self.runs, Unit.RUNS)

    def _unknown(self, prop: Property, stopped: str | None) -> Unknown:
        no_raise = self.search.properties[-1]
        if self._replay is not None:
            return Unknown(prop, reason=self._replay_reason)
        if prop is not no_raise and self._has_raised:
            return Unknown(prop, reason=HANDLER_RAISED)
        if (
            stopped == "done"
            and (prop is no_raise or is_companion(prop))
            and self.undecided() != self.search.properties
        ):
            return Unknown(prop, reason=OTHERS_DECIDED)
        runs = sum(each.runs for each in self.samplers if prop not in each.declined)
        runs += self._side.runs if runs else 0
        said = "not reached" if prop.sort is Sort.REACHABLE else "no violation"
        if runs:
            said += f" in {count_of(runs, 'timed run')}"
        elif prop.sort is not Sort.REACHABLE:
            said += " was found"
        why = next((e.why_not(prop) for e in reversed(self.proofs) if e.why_not(prop)), "")
        more = ""
        if stopped == "budget" and (depth := self._depth_in_full(prop)) > 0:
            more += f"; no violation in any run of up to {count_of(depth, 'step')}"
        if not self.samplers and stopped == "done":
            more += "; the default strategy makes timed runs"
        notes = (*self.untimed.notes.get(prop, ()), *self._any_clock.notes_on(prop))
        if why:
            more = f"; {'only sampled' if runs else 'not proved'}, because {why}{more}"
        reason = after_runs(said, stopped, more, runs)
        if why and (stop := stop_in(reason)):
            reason = replace(stop, obstacle=why).reason
        return Unknown(prop, reason=reason, notes=notes)

    def _depth_in_full(self, prop: Property) -> int:
        """Return the most steps up to which every run was checked for the invariant `prop`."""
        if prop.sort.is_of_runs or prop.sort is Sort.QUIESCENT:
            return 0
        return max((e.depth_in_full for e in self.proofs if prop not in e.declined), default=0)


def _is_decided_by(schedule: Sequence[Choice], follower: Follower) -> bool:
    """Return whether `follower` violates or reaches its property along `schedule`."""
    points = follower.run(*follower.plan_for(schedule), Manner(is_patient=True))
    return points[-1].wrong is not None


def _first_left_out(follower: Follower, schedule: Sequence[Choice]) -> str:
    """Describe the first step of `schedule` that the closest timed run lacks, or return ""."""
    last = follower.run(*follower.plan_for(schedule), Manner(is_patient=True))[-1]
    run = follower.steps.schedule_of(last.moment)
    taken = Counter(str(replace(choice, reading="")) for choice in run)
    for number, choice in enumerate(schedule, 1):
        text = str(replace(choice, reading=""))
        if not (taken[text] or choice.kind.is_timed):
            return f"step {number}, `{choice}`"
        taken[text] -= 1
    return ""
