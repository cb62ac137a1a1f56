"""ZoneSearch: proves or breaks safety properties under a world's `Timing`.

A zone cannot say that a clock keeps its rate, so each timer drifts on its own. That allows more
runs, and a violation counts only once constant rates and times are found for it. If there are none,
the range of a node's rates is halved, and both halves are searched.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Generator, Iterator, Sequence

from happysim.errors import NoClock, reads_clock
from happysim.model.choice import Choice
from happysim.model.timing import Timing
from happysim.search.timing.validation import forbidden_by_timing
from happysim.search.zones.checks import Checks
from happysim.search.zones.graph import Counts, Visit, ZoneGraph
from happysim.search.zones.limits import Limits, Rates
from happysim.search.zones.steps import Steps
from happysim.search.zones.times import constraints_of, corner_rates, drifting_nodes, timed_schedule
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.scenario import Bounds, Scenario

# The most searches of ranges of rates, and the most paths that each tries for a property.
_SEARCHES, _PATHS = 32, 16
# The work of solving one constraint.
_CONSTRAINT = 5
_UNDECIDED = "zones allow a violation for which no constant clock rates were found"


class ZoneSearch:
    """An exhaustive search for `properties`, which include `no_handler_raises`, in turns.

    Attributes:
        counts: What it has done so far.
        found: For each violated or reached property: the name of the initial state, a timed
            schedule, and the property's message.
        declined: Why it cannot decide a property.
        is_complete: Whether each property that is in neither holds, or is unreachable.
        is_over: Whether it has ended, which it also does once no requested property is open.
    """

    def __init__(self, scenario: Scenario, properties: Sequence[Property], bounds: Bounds) -> None:
        self.scenario, self.declared = scenario, scenario.tables.declared
        self.checks, self.counts = Checks(scenario, properties, bounds, self.declared), Counts()
        self.found: dict[Property, tuple[str, tuple[Choice, ...], str]] = {}
        self.declined = self.checks.declined
        added = [prop for prop in properties if prop.sort is Sort.NO_RAISE][-1:]
        self._requested = [prop for prop in properties if prop not in added] or added
        self.is_complete, self.is_over = False, not self._wanted()
        self._turns = self._search_all_rates()

    def advance(self, work: int) -> None:
        """Go on until `counts.work` is at least `work`, or the search is over.

        Raises `HistoryNotKept` or `IgnoredNotUsedUp` if it must start over with other bounds.
        """
        try:
            while not self.is_over and self.counts.work < work:
                self.is_over = next(self._turns, True) or not self._wanted()
        except (NoClock, PropertyError) as error:
            if not reads_clock(error):
                raise
            who = "a handler" if isinstance(error, NoClock) else "`within`"
            if isinstance(error, PropertyError):
                self.checks.time_readers.update(self.checks.open)
            self.checks.decline(self.checks.open, f"{who} reads the clock")
            self.is_over = True

    def keep_only(self, properties: Sequence[Property]) -> None:
        """Stop checking all but `properties`, because another search has decided the others."""
        self.checks.open = [each for each in self.checks.open if each in properties]

    def _wanted(self) -> list[Property]:
        return [prop for prop in self._requested if prop in self.checks.open]

    def _search_all_rates(self) -> Iterator[None]:
        timing = self.declared.timing or Timing()
        nodes = next(iter(self.checks.starts.values())).node_classes
        drifts = {name: timing.drift_of(name) for name in nodes}
        whole: Rates = {name: (1 - drift, 1 + drift) for name, drift in drifts.items()}
        # The ranges that are left, each with the properties that are not proved for it.
        left = deque([(whole, self.checks.open)])
        failed: list[Property] = []
        involved: dict[str, None] = {}
        for _ in range(_SEARCHES):
            if not left:
                break
            rates, _ = left.popleft()
            suspects, names = yield from self._search(rates)
            involved |= names
            if suspects and names:
                name = max(names, key=lambda each: rates[each][1] - rates[each][0])
                low, high = rates[name]
                halves = (low, (low + high) / 2), ((low + high) / 2, high)
                left += [({**rates, name: half}, suspects) for half in halves]
            else:
                failed += suspects
        failed += [prop for _, suspects in left for prop in suspects]
        # A path that needs changing rates may have hidden one that does not.
        if left:
            for corner in [*corner_rates(whole, [*involved])][:_SEARCHES]:
                yield from self._search({name: (rate, rate) for name, rate in corner.items()})
        self.checks.decline([prop for prop in self.checks.open if prop in failed], _UNDECIDED)
        self.is_complete = True

    def _search(
        self, rates: Rates
    ) -> Generator[None, None, tuple[list[Property], dict[str, None]]]:
        """Search with clocks within `rates`.

        Return the properties that are neither proved nor broken, and the nodes that drift on the
        paths that violate those.
        """
        checks, tries, names = self.checks, Counter[Property](), dict[str, None]()
        steps = Steps(checks.tables, Limits(self.declared, rates), checks.sees_messages)
        for violations in ZoneGraph(steps, checks, self.counts).explore():
            for prop, reason, visit in violations:
                if prop in checks.open and tries[prop] < _PATHS:
                    tries[prop] += 1
                    names |= dict.fromkeys(self._confirm(prop, reason, visit, rates))
            yield
            if all(tries[prop] == _PATHS for prop in self._wanted()):
                return checks.open, names
        return [prop for prop in checks.open if tries[prop]], names

    def _confirm(self, prop: Property, reason: str, visit: Visit, rates: Rates) -> list[str]:
        """Record the path to `visit` if it is a run. If not, return the nodes that drift on it."""
        constraints = constraints_of(visit.path())
        names, world = drifting_nodes(constraints, rates), self.scenario.worlds[visit.start]
        for constant in corner_rates(rates, names):
            self.counts.work += _CONSTRAINT * (len(constraints.bounds) + len(constraints.spans))
            schedule = timed_schedule(constraints, self.declared, constant)
            if schedule is not None and forbidden_by_timing(world, schedule) is None:
                self.found[prop] = visit.start, schedule, reason
                self.checks.open = [each for each in self.checks.open if each is not prop]
                return []
        return names
