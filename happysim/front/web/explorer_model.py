"""The model behind the explorer: a path through a scenario's states, and the enabled choices.

A path is a list of choice texts, as in a trace. Each is looked up among the enabled choices, so a
request can take steps of this scenario and nothing else. Under a `Timing` and in a simulated run,
each text starts with the time of its step, as in `1.5 s: fire a lease`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

from happysim.content.plain_text import count_of, plain
from happysim.errors import HappysimError, NoClock, ScheduleError
from happysim.front.reporting.aftermath import with_aftermath
from happysim.front.web.explorer_traces import save_finding
from happysim.front.web.run_page import lasso_data, legible, page_data, reported
from happysim.front.web.simulated_steps import steps_after
from happysim.model.choice import Choice, Kind
from happysim.model.latency import NS_PER_S
from happysim.model.timing import seconds_text
from happysim.search.constrained_crashes import list_crashes_for
from happysim.search.explore import explore
from happysim.search.liveness.lassos import follow_stall, lasso_of
from happysim.search.run_checker import checker_of
from happysim.search.schedule import Run, follow, follow_under, initial_world
from happysim.search.shrinking.shrink import shrink
from happysim.search.stages.checkpoints import without_checkpoint
from happysim.search.strategies.bfs import Bfs
from happysim.search.timing.by_hand import next_steps, point_after, violation_from
from happysim.search.timing.liveness import stuck_run
from happysim.search.timing.plans import Follower
from happysim.search.timing.validation import forbidden_by_timing
from happysim.search.verdict_run import run_of
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.refinement import from_any_state
from happysim.spec.run_rules import SIMULATED, TIMED, UNTIMED, RunKind, rules_of_scenario
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, Holds, goal_reached
from happysim.trace.changes import raised
from happysim.trace.file.format import Trace
from happysim.trace.render.captions import Detail, Look, captions
from happysim.worlds.schedule_steps import schedule_step
from happysim.worlds.step_lookup import find, is_skipped
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.timed_world import at_time
from happysim.worlds.world import World

_Step = tuple[Choice, int, Any]


class ExploreError(HappysimError):
    """The explorer cannot carry out a request. The message says why."""


class Subject(NamedTuple):
    """A scenario, the properties to check in it, and the path that is shown first.

    `verdict` is the counterexample or witness that `path` comes from, if any.
    """

    scenario: Scenario
    properties: Sequence[Property] = ()
    start: str = ""
    path: Sequence[Choice | str] = ()
    verdict: Broken | Holds | None = None


class ExplorerModel:
    """Answers the explorer's requests about a scenario: show a path, search on, or save it."""

    def __init__(
        self, subject: Subject, folder: Path, seconds: float, hosted: Trace | None = None
    ) -> None:
        scenario, properties, self.start, path, verdict = subject
        # With `errors`, a bug in a handler or a property is shown at the step that hits it.
        pasts = (past for prop in properties for past in prop.scenario.pasts)
        self.scenario = scenario.keeping(pasts).collecting_errors()
        self.properties = {prop.name: prop for prop in properties}
        self.folder, self.seconds, self._hosted = folder, seconds, hosted
        # A path alone does not show that a goal stayed unmet, so the verdicts are kept.
        self._verdicts: dict[tuple[str, ...], Broken | Holds] = {}
        # Moving along a path asks for it again and again.
        self._view = lru_cache(1)(self._viewed)
        self.path = path if verdict is None else self._noted(verdict)

    def look(self, start: str, path: Sequence[str] | None, at: int) -> dict[str, Any]:
        """Return the run along `path`, and the choices after step `at` or why there are none.

        `start` names the initial state, and defaults to the first. If `path` is None, the subject's
        path is used. Raises `HappysimError` if a choice in `path` is not enabled.
        """
        start = (self.start if path is None else start) or next(iter(self.scenario.worlds))
        if path is None:
            path = [*map(_text, self._follow(start, self.path, is_exact=False).schedule)]
            at = len(path)
        run, view = self._view(start, tuple(path))
        at = min(max(at, 0), len(run.schedule))
        choices, ended = self._next(run, at)
        return {**view, "at": at, "choices": choices, "ended": legible(ended)}

    def _viewed(self, start: str, path: Sequence[str]) -> tuple[Run, dict[str, Any]]:
        """Return the run along `path`, and the page's data that is the same at each step."""
        run = self._follow(start, path)
        shown = [_property_data(e, self._verdict(e, start, run)) for e in self.properties.values()]
        first = next((each for each in shown if each["report"]), {})
        judged = replace(run, judged=self.properties.get(first.get("name", "")))
        data = page_data(judged, str(self.scenario), "broken", first.get("report"))
        broken = [each for each in shown if each["at"] is not None and not each["is_wanted"]]
        wrong = [each["at"] for each in broken if not (each["lasso"] and each["lasso"]["cycle"])]
        return run, {
            "run": {**data, "wrong": sorted({*data["wrong"], *wrong})},
            "start": start,
            "starts": list(self.scenario.worlds),
            "path": [*map(_text, run.schedule)],
            "properties": shown,
        }

    def _verdict(self, prop: Property, start: str, run: Run) -> Broken | Holds | None:
        """Return the verdict for the first steps of `run` that violate or reach `prop`, if any."""
        if (key := (prop.name, start, *map(_text, run.schedule))) in self._verdicts:
            return self._verdicts[key]
        if (found := _violation(prop, run)) is None:
            return None
        prop = replace(prop, scenario=self.scenario, case_of=prop)
        if prop.sort is Sort.REACHABLE:
            return goal_reached(prop, found.schedule, start, found.kind)
        broken = Broken(
            prop,
            reason=reason_or_empty(found.wrong),
            schedule=found.schedule,
            start=start,
            run_kind=found.kind,
        )
        stall = found.stall and replace(found.stall, aftermath=())
        return replace(broken, cycle=found.cycle, hot=found.hot, stall=stall)

    def _noted(self, verdict: Broken | Holds) -> list[str]:
        """Keep `verdict`, and return its path. That of a stuck run goes on until it has settled."""
        path = [*map(_text, with_aftermath(run_of(verdict), verdict).schedule)]
        start = verdict.start or next(iter(self.scenario.worlds))
        self._verdicts[verdict.of.name, start, *path] = verdict
        self._view.cache_clear()
        return path

    def find(self, start: str, path: Sequence[str], name: str) -> dict[str, Any]:
        """Search on from `path` for a state that violates or reaches the property `name`.

        `path` is a list of choice texts from the initial state `start`. Returns the longer path
        under the key "path", or if there is none the search's verdict under "said".
        """
        prop, bounds = self._property(name), self.scenario.bounds
        run = self._follow(start, path)
        if run.schedule and self._is_timed:
            return self._find_in_time(start, run, prop)
        # A timed counterexample needs faults that this scenario may not have.
        policy = Bfs() if capabilities(bounds.by).is_simulated else bounds.by
        if run.schedule:
            prop = from_any_state(prop.over(run.world, name))
        report = explore(
            prop.scenario,
            prop,
            by=without_checkpoint(policy),
            max_depth=bounds.max_depth,
            max_worlds=bounds.max_worlds,
            seconds=self.seconds,
            within=bounds.within,
            assuming=bounds.assuming,
            past_exceptions=False,
            beyond_bound=False,
            symmetry=not run.schedule,
        )
        verdict = report[prop]
        if not verdict.broken and prop.sort is not Sort.REACHABLE:
            raising = (each for each in report.verdicts.values() if each.of.sort is Sort.NO_RAISE)
            verdict = next((each for each in raising if each.broken), verdict)
        if isinstance(verdict, Broken) and verdict.schedule is not None and not verdict.shortest:
            verdict = shrink(verdict)
        if not isinstance(verdict, Broken | Holds) or verdict.schedule is None:
            origin = ", from this state" if run.schedule else ""
            return {"said": legible(f"{name}{origin}: {verdict}")}
        start, schedule = start if run.schedule else verdict.start, run.schedule + verdict.schedule
        if verdict.of.is_of_liveness:
            whole = replace(verdict, of=self._property(name), start=start, schedule=schedule)
            return {"start": start, "path": self._noted(whole)}
        return {"start": start, "path": [*map(_text, schedule)]}

    def _find_in_time(self, start: str, run: Run, prop: Property) -> dict[str, Any]:
        if prop.is_of_liveness:
            raise ExploreError("under a timing, a search for liveness starts in the initial state")
        follower = Follower(run.worlds[0], prop, rules_of_scenario(self.scenario, RunKind.TIMED))
        found, runs = violation_from(follower, point_after(follower, run.schedule), self.seconds)
        if found is None:
            return {
                "said": f"{prop.name}, from this state: not found in {count_of(runs, 'timed run')}"
            }
        return {"start": start, "path": [*map(_text, follower.steps.schedule_of(found.moment))]}

    def keep(self, start: str, path: Sequence[str], name: str) -> str:
        """Save a trace for each property that `path` violates, and for `name` if it is reached.

        Each trace ends with the step that decides its property. Returns the text for the user.
        Raises `ExploreError` if there is no such property, because a trace would test nothing.
        """
        selected = self._property(name)
        run = self._follow(start, path)
        lines = []
        for prop in self.properties.values():
            is_goal = prop.sort is Sort.REACHABLE
            if is_goal and prop is not selected:
                continue
            if (verdict := self._verdict(prop, start, run)) is None:
                continue
            steps = len(verdict.schedule or ())
            extent = f"{prop.name}, up to step {steps}, where it is "
            extent += "reached" if is_goal else "violated"
            if later := len(run.schedule) - steps:
                extent += f", without the {count_of(later, 'step')} after that"
            lines += [extent, save_finding(verdict, self.folder, self._hosted)]
        if not lines:
            unreached = f" and does not reach {name}" if selected.sort is Sort.REACHABLE else ""
            raise ExploreError(
                f"not saved: this path violates no property{unreached}, so its trace would test "
                "nothing; take more steps, or search from here"
            )
        return plain("\n".join(lines))

    def _property(self, name: str) -> Property:
        if name in self.properties:
            return self.properties[name]
        if not self.properties:
            raise ExploreError(
                f"{self.scenario} has no properties, and a search or a trace needs one; "
                "define one with @always(scenario)"
            )
        raise ExploreError(f"unknown property {name!r}; choose from {', '.join(self.properties)}")

    @property
    def _is_timed(self) -> bool:
        return self.scenario.tables.declared.timing is not None and not self.scenario.loose

    def _follow(self, start: str, path: Sequence[Choice | str], is_exact: bool = True) -> Run:
        """Follow `path`. Unless it `is_exact`, a timing may move, add and skip steps."""
        world = initial_world(self.scenario, start)
        list_crashes_for(self.scenario.bounds.constraint, world.tables)
        schedule = [*map(_timed_choice, map(_text, path))]
        if not self._is_timed:  # A search from a simulated run adds steps without times.
            if _has_times(schedule):
                return follow_under(SIMULATED, world, schedule)
            return follow_under(UNTIMED, world, map(str, schedule))
        follower = Follower(world, no_handler_raises(self.scenario), TIMED)
        timed = follower.steps.schedule_of(point_after(follower, schedule).moment)
        clocks = [each for each in timed if each.kind is Kind.CLOCK]
        wanted = [*clocks, *(each for each in schedule if each.kind is not Kind.CLOCK)]
        if (forbidden := forbidden_by_timing(world, wanted)) and is_exact:
            raise ExploreError(f"the timing forbids this path: {forbidden}")
        return follow_under(TIMED, world, timed if forbidden else wanted)

    def _next(self, run: Run, at: int) -> tuple[list[dict[str, Any]], str]:
        """Return the choices after step `at` of `run`, or the reason why they are unavailable."""
        if at == len(run.worlds):
            return [], f"The run ends here: {raised(run)}"
        try:
            steps = self._timed_steps(run, at) if self._is_timed else _steps(run, at)
            return list(self._choices(run.worlds[at], steps)), ""
        except NoClock as error:
            return [], str(error)

    def _timed_steps(self, run: Run, at: int) -> Iterator[_Step]:
        """Yield each step that the timing allows after step `at`; a pause or clock has no move."""
        world = run.worlds[at]
        follower = Follower(run.worlds[0], no_handler_raises(self.scenario), TIMED)
        moment = point_after(follower, run.schedule[:at]).moment
        for (bare, time), after in next_steps(follower, moment).items():
            reading = replace(bare, reading=str(after.path and after.path.reading))
            with world.tables.using_up(True):
                found = find(world, bare) or (None if bare.is_timed else find(world, reading))
            choice, slot, move = found or (bare, -1, None)
            yield replace(choice, at=time), slot, move

    def _choices(self, world: World, steps: Iterable[_Step]) -> Iterator[dict[str, Any]]:
        """Yield each of the `steps` that are enabled in `world`, with its effects."""
        for choice, slot, move in steps:
            if is_ignored(move) and choice.at is None:
                continue
            shown: dict[str, Any] = {
                "choice": _text(choice),
                "label": legible(_text(choice)),
                "kind": choice.kind.value,
                "fault": choice.is_fault or choice.kind in (Kind.CLOCK, Kind.PAUSE),
                "raises": "",
            }
            if isinstance(move, Move) and move.raised is not None:
                yield {**shown, "raises": legible(str(move.raised))}
                continue
            after = world
            if move is not None:
                after = at_time(world.take(choice, slot, move), choice.at, world)
            run = Run((replace(choice, at=None),), (world, after), kind=RunKind.UNTIMED)
            (caption,) = captions(run, world.tables.names, Look(detail=Detail.STATES))
            sends = [] if move is None else _sent(world, after, choice, slot)
            yield {
                **shown,
                "notes": list(caption.notes),
                "sends": [legible(text) for text in sends],
                "breaks": list(self._broken_by(world, choice, after)),
            }

    def _broken_by(self, before: World, choice: Choice, after: World) -> Iterator[dict[str, Any]]:
        """Yield a JSON record for each property that `choice` alone violates or reaches."""
        for name, prop in self.properties.items():
            if prop.sort.is_of_runs:
                continue
            said = checker_of(prop).step(before, choice, after)
            if said is not None:
                is_wanted = prop.sort is Sort.REACHABLE
                yield {"name": name, "is_wanted": is_wanted, "reason": legible(said)}


def properties_over(scenario: Scenario, stated: Sequence[Property]) -> list[Property]:
    """Return the user's properties `stated` plus `no_handler_raises`; [] if there are none."""
    return [*stated, no_handler_raises(scenario)] if stated else []


def _steps(run: Run, at: int) -> Iterable[_Step]:
    """Return the steps after step `at` of `run`, with times if a simulation can follow it."""
    world = run.worlds[at]
    with suppress(ScheduleError):
        if run.kind.has_times and run.schedule:
            steps = {_text(each): each for each in steps_after(run, at)}.values()
            moves = [(e, (e, -1, None) if is_skipped(e, world) else find(world, e)) for e in steps]
            return [(step, found[1], found[2]) for step, found in moves if found]
    return world.enabled()


def _has_times(schedule: Sequence[Choice]) -> bool:
    return bool(schedule) and all(each.at is not None for each in schedule)


def _text(choice: Choice | str) -> str:
    if isinstance(choice, str) or choice.at is None:
        return str(choice)
    return f"{seconds_text(Fraction(choice.at, NS_PER_S))} s: {choice}"


def _timed_choice(text: str) -> Choice:
    match = re.fullmatch(r"(\d+(?:\.\d+)?) s: (.*)", text, re.DOTALL)
    at = int(Fraction(match[1]) * NS_PER_S) if match else None
    if (choice := Choice.parse(match[2] if match else text, at)) is None:
        raise ExploreError(f"{text!r} is not a step, such as `1.5 s: fire a lease`")
    return choice


def _property_data(prop: Property, verdict: Broken | Holds | None) -> dict[str, Any]:
    """Return the page's data for `prop`. `verdict` says where it was violated or reached."""
    run, report = (None, None) if verdict is None else reported(verdict)
    return {
        "name": prop.name,
        "is_wanted": prop.sort is Sort.REACHABLE,
        "promise": plain((prop.__doc__ or "").strip().partition("\n")[0]),
        "at": report and report["at"],
        "reason": legible((run and run.wrong) or ""),
        "lasso": run and lasso_data(run, report),
        "report": report,
    }


def _violation(prop: Property, run: Run) -> Run | None:
    """Return `run` as far as its first step that violates or reaches `prop`, or None."""
    if prop.sort is not Sort.EVENTUALLY:  # A goal need not hold yet where a path ends.
        found = follow(run.worlds[0], run.schedule, prop)
        if found.wrong is not None:
            return found
    may_be_stuck = prop.is_of_liveness and not prop.scenario.loose and not raised(run)
    return (lasso_of(run, prop) or _stall(prop, run)) if may_be_stuck else None


def _stall(prop: Property, run: Run) -> Run | None:
    """Return `run` with the evidence that its last state is dead, or None."""
    first, found = run.worlds[0], None
    rules = rules_of_scenario(prop.scenario, run.kind)
    with suppress(NoClock):
        if first.tables.declared.timing is not None:
            found = stuck_run(rules, first, prop, run.schedule, 0)
        elif prop.liveness.is_synchronous:
            found = follow_stall(rules, first, run.schedule, prop)
    return found if found and found.stall and found.schedule == run.schedule else None


def _sent(before: World, after: World, choice: Choice, slot: int) -> list[str]:
    """Return the messages that the step `choice` of process `slot` sends, with their counts."""
    tables, sent = before.tables, Counter[tuple[int, int]]()
    for content in schedule_step(before, after, choice, slot).sends:
        ends = tables.slot_of[content.source], tables.slot_of[content.target]
        number = tables.envelopes.sent(*ends, content.message, content.operation)
        sent[ends[1], tables.envelopes.on_connection(number, content.connection)] += 1
    return [tables.in_flight_lines[to].text((each, count)) for (to, each), count in sent.items()]
