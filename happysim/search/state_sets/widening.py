"""Chooses the next bound of a scenario that has none.

From a proved bound, each quantity that it has cut gives one candidate, in which that alone is
raised. The candidate with the least weighted cost gets the next turn, and the first that finishes
is the next proved bound. The weights prefer a quantity that missing evidence needs, and then one
that was raised less often. So a costly field does not hold back the others, and a cheap one does
not run away from them. Data that cannot grow is admitted before anything else.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from happysim.search.runs.work import SECOND
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.bound_evidence import Need
from happysim.search.state_sets.growth import Group, Growth
from happysim.search.state_sets.modes import RegionSearch
from happysim.search.state_sets.run_sizes import Ceiling
from happysim.search.state_sets.sizes import Quantity
from happysim.spec.property import Property

# A limit rises by one, or by one for each so many that it has risen, so that few proofs are redone.
_GROWTH_PER_STEP = 3
# Until it is measured, raising a quantity is taken to multiply the work by this.
_FIRST_FACTOR = 4.0
# Each raise of a quantity multiplies its weight by this, because most bugs need only small sizes.
_WEIGHT_PER_RAISE = 8.0
# The weight of a length. A further round or term shows more bugs than a further item does.
_WEIGHT_OF_LENGTH = 2.0
# The weight of a candidate that missing evidence needs.
_WEIGHT_IF_NEEDED = 1 / 64
# A proof without some timer or action still says something. So that gets no preference if it seems
# to need more work than this, which is most of the prover's part of the default budget.
_AFFORDABLE_WORK = 4 * SECOND
# The work of a candidate that loses is wasted. So one that has begun may be this much costlier.
_PATIENCE = 4.0


@dataclass
class _Candidate:
    """A bound in which the quantities `raised` have higher limits, and its search once begun."""

    growth: Growth | None
    raised: Collection[Quantity] = ()
    weight: float = 1
    expected_work: float = 0
    search: RegionSearch | None = None

    @property
    def cost(self) -> float:
        if self.search is None:
            return self.weight * self.expected_work
        return self.weight * max(self.expected_work, self.search.work) / _PATIENCE

    @property
    def work_left(self) -> float:
        if self.search is None:
            return self.expected_work
        return max(self.expected_work, self.search.estimated_work()) - self.search.work


class Widening:
    """Checks the properties `wanted` in the bound of `search`, and after `widen` in wider ones.

    `search_within` returns a new search in a bound.

    Attributes:
        wanted: The properties that have not been closed.
        search: The search that had the last turn.
        least_raises: How often each limit of the last proved bound was raised, at least.
    """

    def __init__(
        self,
        search: RegionSearch,
        wanted: Sequence[Property],
        search_within: Callable[[Growth | None, Sequence[Property]], RegionSearch],
    ) -> None:
        self.wanted = list(wanted)
        self.search = search
        self.least_raises = 0
        self._search_within = search_within
        self._current = _Candidate(search.region.growth, search=search)
        self._candidates = [self._current]
        self._raises: Counter[Quantity] = Counter()
        # By how much the last raise of each quantity has multiplied the work, at least.
        self._factors: dict[Quantity, float] = {}
        self._last_work = 1
        self._first_limits: dict[Quantity, int] = {}
        # If all that is cut seems to stop growing, the bound that would cut nothing.
        self._whole: _Candidate | None = None

    @property
    def searches(self) -> list[RegionSearch]:
        """The searches that have begun since the last `widen`."""
        return [candidate.search for candidate in self._candidates if candidate.search]

    @property
    def is_active(self) -> bool:
        """Whether more work may decide a wanted property."""
        return bool(self.wanted) and all(search.is_active for search in self.searches)

    def close(self, properties: Collection[Property]) -> None:
        """Stop looking for a run or a proof for `properties`."""
        self.wanted = [prop for prop in self.wanted if prop not in properties]
        for search in self.searches:
            search.close(properties)

    def work_left(self) -> float:
        """Estimate the further work until it has finished the next bound."""
        return self._next_candidate().work_left

    def worth(self) -> float:
        """Return the part of the prover's budget that the next bound is worth.

        A second term or item shows the most bugs. A later raise of one of several limits adds
        little, and makes the others costlier.
        """
        raised = self._next_candidate().raised
        if not any(self._raises[quantity] for quantity in raised):
            return 1
        return 1 / len(self._candidates) ** 2

    def take_turn(self) -> Attempt | None:
        """See `RegionSearch`."""
        candidate = self._current = self._next_candidate()
        if candidate.search is None:
            candidate.search = self._search_within(candidate.growth, self.wanted)
        self.search = candidate.search
        return self.search.take_turn()

    def _next_candidate(self) -> _Candidate:
        return min(self._candidates, key=lambda candidate: candidate.cost)

    def widen(
        self,
        cuts: Mapping[Quantity, int],
        need: Need,
        ceilings: Mapping[Quantity, Ceiling],
    ) -> None:
        """Go on from the bound that has just been finished, which has cut the sizes `cuts`.

        `need` has the limits that would admit a run to missing evidence.
        """
        growth = self._current.growth
        assert growth is not None
        self._learn_costs()
        whole = None if self._whole is self._current else self._whole
        self._whole = None
        groups = growth.groups(cuts)
        self.least_raises = min(max(self._raises[key] for key in group) for group in groups)
        for quantity in cuts:
            self._first_limits.setdefault(quantity, growth.limit(quantity))
        # A cut above a ceiling shows that the guess was wrong.
        tops = {key: top.size for key, top in ceilings.items() if top.size >= cuts.get(key, 0)}
        data = {quantity: size for quantity, size in tops.items() if ceilings[quantity].is_data}
        if not data.keys().isdisjoint(cuts):
            self._candidates = [_Candidate(growth.raised(data, cuts))]
            return
        self._candidates = []
        for group in groups:
            limits = {key: max(cuts[key], self._next_limit(growth, key)) for key in group}
            factor = max(self._factors.get(key, _FIRST_FACTOR) for key in group)
            if need.limits.keys() == group and need.limits.items() <= tops.items():
                # As a timeout in ticks, it must count to its end before anything happens.
                factor *= max(tops[key] / limits[key] for key in group) ** 2
                limits = dict(need.limits)
            wider = growth.raised(data | limits, cuts)
            work = factor * self._last_work
            needed = need.limits if need.is_essential or work <= _AFFORDABLE_WORK else {}
            self._candidates.append(_Candidate(wider, group, self._weight(group, needed), work))
        if tops.keys() >= cuts.keys() and not need.limits:
            self._whole = whole or _Candidate(growth.raised(tops, cuts))
            self._whole.weight = _PATIENCE * self._next_candidate().weight
            self._candidates.append(self._whole)

    def _learn_costs(self) -> None:
        for candidate in self._candidates:
            if candidate.search is None:
                continue
            for quantity in candidate.raised:
                factor = max(1, candidate.search.work / self._last_work)
                if candidate is not self._current:
                    factor = max(factor, self._factors.get(quantity, _FIRST_FACTOR))
                self._factors[quantity] = factor
        self._raises.update(self._current.raised)
        self._last_work = max(self._last_work, self.search.work)

    def _next_limit(self, growth: Growth, quantity: Quantity) -> int:
        limit = growth.limit(quantity)
        return limit + (limit - self._first_limits[quantity]) // _GROWTH_PER_STEP

    def _weight(self, group: Group, needed: Mapping[Quantity, int]) -> float:
        if needed.keys() == group:
            return _WEIGHT_IF_NEEDED
        lead = max(self._raises[quantity] for quantity in group) - self.least_raises
        weight = _WEIGHT_PER_RAISE**lead
        if any(quantity.is_length for quantity in group):
            weight *= _WEIGHT_OF_LENGTH
        if needed.keys() > group:
            weight *= _WEIGHT_IF_NEEDED
        return weight
