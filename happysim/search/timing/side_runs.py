"""The timed runs of a check, and the jobs that repeat them on workers; see `runs/side_jobs.py`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from happysim.errors import ProtocolError, reads_clock
from happysim.kernel.contract import Exploration
from happysim.search.checked_search import CheckedSearch
from happysim.search.liveness.probe_limit import ProbeLimit
from happysim.search.liveness.stalls import shortest
from happysim.search.runs.side_jobs import SideJobs, SideRun
from happysim.search.timing.searches import Guided, Live, Search
from happysim.search.timing.stuck_runs import Stuck
from happysim.spec.policy import Policy
from happysim.spec.property import Property, PropertyError
from happysim.spec.scenario import Bounds, Scenario


def timed_runs(search: CheckedSearch, seed: int, limit: ProbeLimit | None = None) -> list[Search]:
    """Return the kinds of run that check the properties of `search`.

    The `limit` on their probes is by default that of its budget.
    """
    limit = limit or ProbeLimit(search.bounds.budget)
    of_liveness = [prop for prop in search.properties if prop.is_of_liveness]
    stuck: list[Search] = [Stuck(search, prop, seed, limit) for prop in of_liveness]
    live = Live(search, seed)
    return stuck or [live, Guided(search, seed, live)]


class SideRuns(Search):
    """The runs of the `jobs` for `policy`. They get some turns of the other runs."""

    name = "a run with another seed"

    def __init__(self, search: CheckedSearch, policy: Policy) -> None:
        super().__init__(search)
        self.jobs = SideJobs(search, replace(search.bounds, by=None), policy)
        self._asked: list[Property] = []

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        no_raise = self.search.properties[-1]
        if (asked := [each for each in properties if each is not no_raise]) != self._asked:
            self._asked = asked
            self.jobs.close()
        limit = ProbeLimit(self.search.bounds.budget).for_jobs()
        series = partial(_series, self.search.scenario, asked, limit)
        if (run := self.jobs.next_run(series)) is None:
            return
        runs, steps, depth = run.counts
        self.work, self.runs, steps = self.jobs.work, self.runs + runs, self.explored.steps + steps
        self.explored = Exploration(steps, steps, max(self.explored.depth, depth))
        self.suspicion = shortest(self.suspicion, run.suspicion)
        self.seen_marks |= run.seen_marks
        self.handlers |= run.handlers
        self._hits = [([*asked, no_raise][at], start, found) for at, start, found in run.found]


def _series(
    scenario: Scenario, properties: Sequence[Property], limit: ProbeLimit, bounds: Bounds, seed: int
) -> Iterator[SideRun]:
    """Yield runs as `TimedCheck` makes them. A hit has its property's index."""
    search = CheckedSearch(scenario.with_new_tables(), properties, bounds)
    kinds, asked = timed_runs(search, seed, limit), search.properties
    reported: set[str] = set()
    while able := [each for each in kinds if each.can_check(properties or asked)]:
        kind = min(able, key=lambda each: each.work / each.share)
        work, runs, steps = kind.work, kind.runs, kind.explored.steps
        try:
            kind.advance([each for each in asked if each not in kind.declined])
        except (ProtocolError, PropertyError) as error:
            if not kind.declines(error, reads_clock(error)):
                raise
        counts = kind.runs - runs, kind.explored.steps - steps, kind.explored.depth
        hits = [(asked.index(prop), start, found) for prop, start, found in kind.new_hits()]
        work = max(1, kind.work - work)
        handlers = frozenset(kind.handlers - reported)
        reported |= handlers
        yield SideRun(
            work,
            counts,
            (*hits,),
            kind.suspicion,
            seen_marks=kind.seen_marks,
            handlers=handlers,
            notes=search.tables.step_notes,
        )
