"""The searches that take turns under a `Timing`, behind one interface; see `strategy.py`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from types import FunctionType
from typing import Any

from happysim.content.plain_text import count_of
from happysim.errors import HappysimError, ScenarioError
from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice
from happysim.model.faults import unlimited
from happysim.model.note import Note, assumption
from happysim.search.checked_search import CheckedSearch
from happysim.search.exhaustive.outlook import Frontier
from happysim.search.runs import work as prices
from happysim.search.stages.coverage import title_of_users_handler
from happysim.search.stages.option_notes import symmetry_notes
from happysim.search.timing.guided_runs import GuidedRuns
from happysim.search.vacuity.sources import attributes_read_by
from happysim.search.zones.checks import looks_ahead
from happysim.search.zones.search import ZoneSearch
from happysim.spec import gate
from happysim.spec.budget import Outlook
from happysim.spec.evidence import count_run, sometimes_of
from happysim.spec.judging.errors import NotInSimulation
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.liveness.stall import Suspicion
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.verdict import Verdict
from happysim.worlds.schedule_steps import schedule_start

_TURN = prices.SECOND // 50
# Beside runs, the search over zones gives up after this many states.
_ZONES_MAX = 400_000
# After this much work, it gets only half of its share.
_SMALL_PROOF = prices.SECOND // 3
# Guided runs get their whole share if live runs have at most this many steps on average.
_SHORT_RUN = 220
READS_CLOCK = "a handler reads its clock"
_RECOVERS_UNTIMED = "@recovers cannot give a handler its clock; use @eventually"
_JUST_SET = assumption(
    "the timers and messages of the initial state count as set and sent at time 0"
)

Hit = tuple[Property, str, tuple[Choice, ...]]


class Search:
    """One way to search for the properties of `search`. It gets work in proportion to its `share`.

    `proved` has its verdicts that need no confirmation, and `declined` says why it cannot decide a
    property. `errors` has those that it raised for a declined one. It `is_complete` if it has
    visited every state. Its `suspicion` is a run that may be stuck. `time_readers` are declined
    because they or the state constraint read the time. `handlers` has the titles of those that ran.
    `warnings` go into the report.
    """

    name, share = "", 1.0

    def __init__(self, search: CheckedSearch) -> None:
        self.search = search
        self.work = self.runs = 0
        self.is_over = self.is_complete = False
        self.explored = Exploration()
        self.handlers: set[str] = set()
        self.time_readers: set[Property] = set()
        # It stays empty, because the check must confirm each of `new_hits` first.
        self.found: dict[Property, Verdict] = {}
        self.proved: dict[Property, Verdict] = {}
        self.declined: dict[Property, str] = {}
        self.errors: dict[Property, PropertyError] = {}
        self.suspicion: Suspicion | None = None
        self.warnings: list[Note] = []
        self.seen_marks = 0  # See `ProductSpace`.
        self._hits: list[Hit] = []

    @property
    def budget_work(self) -> int:
        """What the default budget counts for its turns so far."""
        return self.work

    def outlook(self) -> Outlook:
        """Return whether it will end with a proof, if it can still check a property."""
        return Outlook.ENDLESS

    def frontiers(self) -> list[Frontier]:
        """Return the frontiers from which it has its `outlook`."""
        return []

    @property
    def depth_in_full(self) -> int:
        """The most steps up to which it has checked every run, for properties not `declined`."""
        return 0

    def can_check(self, properties: Sequence[Property]) -> bool:
        """Return whether a further turn may decide one of `properties`."""
        return not self.is_over and any(each not in self.declined for each in properties)

    def advance(self, properties: list[Property]) -> None:
        """Take a turn for `properties`."""
        raise NotImplementedError

    def new_hits(self) -> Iterator[Hit]:
        """Yield each new schedule that violates or reaches a property, with its initial state."""
        hits, self._hits = self._hits, []
        return iter(hits)

    def reject(self, prop: Property) -> None:
        """Note that the last schedule for `prop` is not possible in time."""

    def declines(self, error: HappysimError, is_about_time: bool) -> bool:
        """Give up what has raised `error` in a turn. Return False if it is the user's to see."""
        if (
            is_about_time
            and isinstance(error, PropertyError)
            and error.of in self.search.properties
        ):
            is_of_future = any(recoveries_in(error.of))
            self.declined[error.of] = _RECOVERS_UNTIMED if is_of_future else "it reads the time"
            if not is_of_future:
                self.time_readers.add(error.of)
        elif is_about_time:
            if isinstance(error, PropertyError):
                self.time_readers.update(self.search.properties)
            reader = (
                "a property reads the time" if isinstance(error, PropertyError) else READS_CLOCK
            )
            self.declined = dict.fromkeys(self.search.properties, reader) | self.declined
        return is_about_time

    def why_not(self, prop: Property) -> str:
        """Return why this search has not proved `prop`, or "" if there is nothing to say."""
        return self.declined.get(prop, "")


class Zones(Search):
    """The exhaustive search over zones. Unless it `is_alone`, it gives up on a large model."""

    name, share = "the search over zones", 2.0

    def __init__(self, search: CheckedSearch, is_alone: bool) -> None:
        super().__init__(search)
        self._zones: ZoneSearch | None = None
        self._states_max = search.bounds.max_worlds or (unlimited if is_alone else _ZONES_MAX)
        self.declined = {each: "" for each in search.properties if looks_ahead(each)}
        self._frontier = Frontier()

    @property
    def depth_in_full(self) -> int:
        """See `Search`. With drift, it may not have searched all rates of the clocks yet."""
        timing = self.search.tables.declared.timing
        has_drift = timing is not None and any(map(timing.drift_of, self.search.tables.names))
        return 0 if has_drift else self.explored.depth - 2

    def outlook(self) -> Outlook:
        """See `Search`. So few zones fit a budget that even an endless frontier falls behind."""
        return self._frontier.outlook if self._frontier.is_slowing else Outlook.UNCLEAR

    def frontiers(self) -> list[Frontier]:
        """See `Search`."""
        return [self._frontier]

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        search = self.search
        zones = self._zones = self._zones or ZoneSearch(search.scenario, properties, search.bounds)
        zones.keep_only(properties)
        zones.advance(self.work + _TURN)
        counts = zones.counts
        expanded = max(0, counts.states - counts.waiting)
        self._frontier.record(expanded, counts.waiting, counts.depth, counts.calls)
        self.work, self.is_complete = counts.work, zones.is_complete
        self.share = Zones.share if self.work < _SMALL_PROOF else Zones.share / 2
        self.is_over = zones.is_over or counts.states >= self._states_max
        stopped = None if zones.is_complete else "done"
        if self.is_over and not zones.is_over and search.bounds.max_worlds is not None:
            stopped = "worlds"
        self.explored = Exploration(counts.states, counts.steps, counts.depth, stopped=stopped)
        self.declined |= zones.declined
        self.time_readers |= zones.checks.time_readers
        self._hits = [(prop, *hit[:2]) for prop, hit in zones.found.items() if prop in properties]
        has_raised = any(each.sort is Sort.NO_RAISE for each in zones.found)
        if zones.is_complete and not has_raised:
            rest = [prop for prop in properties if prop not in {*zones.found, *zones.declined}]
            self.proved |= gate.verdicts_on(rest, self._covered(zones))

    def _covered(self, zones: ZoneSearch) -> gate.Covered:
        search = self.search
        depth = search.bounds.max_depth
        limits = [f"depth {depth}"] if depth is not None else []
        if search.bounds.within is not None:
            limits.append("the state constraint")
        notes = symmetry_notes(search.scenario, search.bounds, "under a timing")
        if not all(schedule_start(each).is_fresh for each in search.starts.values()):
            notes += (_JUST_SET,)
        if zones.checks.tables is not search.tables:  # A report has only the notes of the latter.
            notes += gate.notes_on_steps(zones.checks.tables)
        under = f"under {search.tables.declared.timing}"
        return gate.Covered(
            scenario=search.scenario,
            tables=zones.checks.tables,
            evaluators=zones.checks.evaluators,
            has_start=zones.counts.states > 0,
            has_raised=False,
            bounds=" and ".join(limits) if zones.counts.was_cut else "",
            assumed=under,
            unreached=f"no state satisfies it {under}",
            notes=notes,
        )

    def why_not(self, prop: Property) -> str:
        """See `Search`."""
        if self._zones is None or prop in self.declined:
            return super().why_not(prop)
        states = count_of(self._zones.counts.states, "state")
        return f"the exhaustive search had not ended after {states}"


def _reads_in_flight(prop: Property) -> bool:
    function = prop.function
    return isinstance(function, FunctionType) and "in_flight" in attributes_read_by(function)


class Live(Search):
    """Live runs, which check neither liveness nor quiescent states."""

    name, share = "a live run", 4.0

    def __init__(self, search: CheckedSearch, seed: int) -> None:
        super().__init__(search)
        self._seed, self._series = seed, dict[str, Any]()
        self._handlers: set[tuple[type, str]] = set()
        self.declined = {each: "" for each in search.properties if looks_ahead(each)}
        if search.tables.network.kind == "duplicating":
            # A delivered message stays in flight there, but not in a live run.
            self.declined |= {prop: "" for prop in search.properties if _reads_in_flight(prop)}

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        from happysim.sim.adversary.runs import LiveRuns  # noqa: PLC0415 - only under a timing

        search, no_raise = self.search, self.search.properties[-1]
        starts = [*search.scenario.given_worlds]
        start = starts[self.runs % len(starts)]
        try:
            if start not in self._series:
                world, within = search.starts[start], search.bounds.within
                self._series[start] = LiveRuns(world, no_raise, self._seed, within)
        except ScenarioError:
            self.is_over = True  # Guided runs can start from any state.
            return
        asked = [each for each in properties if each is not no_raise]
        result = self._series[start].run(asked, sometimes_of(search.scenario))
        count_run(search.bounds, result.seen)
        self.work, self.runs = self.work + result.work, self.runs + 1
        for handler in result.handlers - self._handlers:
            self._handlers.add(handler)
            if title := title_of_users_handler(*handler):
                self.handlers.add(title)
        steps = self.explored.steps + max(1, result.steps)
        self.explored = Exploration(steps, steps, max(self.explored.depth, result.steps))
        self._hits = [(prop, start, schedule) for prop, schedule in result.hits.items()]

    def declines(self, error: HappysimError, is_about_time: bool) -> bool:
        """See `Search`. A property may read what only a `World` has, such as `choices`."""
        if isinstance(error, NotInSimulation) and error.of not in self.search.properties:
            self.is_over = True  # The state constraint has read it, which each run needs.
            return True
        if not isinstance(error, PropertyError) or error.of not in self.search.properties:
            return False
        self.declined[error.of] = ""
        self.errors[error.of] = error
        return True


class Guided(Search):
    """Guided runs with concrete times.

    They are short, so their share falls if the `live` runs show that a timeout takes many steps.
    """

    name, share = "a guided run", 4.0

    def __init__(self, search: CheckedSearch, seed: int, live: Live) -> None:
        super().__init__(search)
        self._seed = seed
        self._live = live
        self._series = GuidedRuns(search, seed)
        self.declined = {each: "" for each in search.properties if each.is_of_liveness}

    def like(self, search: CheckedSearch) -> Guided:
        """Return new runs with the same seed for `search`."""
        return Guided(search, self._seed, self._live)

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        series, no_raise = self._series, self.search.properties[-1]
        series.run([*(each for each in properties if each is not no_raise), no_raise])
        count_run(self.search.bounds, series.seen)
        self.work, self.runs, self.handlers = series.work, series.runs, series.handlers
        self.explored = Exploration(series.steps, series.steps, series.depth)
        part = _SHORT_RUN * (1 + self._live.runs) / (1 + self._live.explored.steps)
        self.share = Guided.share * max(0.08, min(1.0, part * part))
        self._hits = [(prop, *hit) for prop, hit in series.hits.items() if prop in properties]

    def reject(self, prop: Property) -> None:
        """See `Search`."""
        self._series.forget(prop)
