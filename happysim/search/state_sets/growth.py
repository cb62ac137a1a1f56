"""The bound that the search chooses if the scenario has none: a limit for each quantity."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from happysim.search.state_sets.sizes import Quantity, Sizes, keep_largest

Group = frozenset[Quantity]


@dataclass(frozen=True)
class Growth:
    """Lets each quantity exceed its `initial` size by `level`, or reach its size in `allowed`.

    The first larger size of a quantity is always allowed. So a register that goes from 0 to 42 is
    not cut, and at level 0 each counter can take one step. The answer for a state never changes.
    """

    sizes: Sizes
    initial: Mapping[Quantity, int]
    level: int = 0
    allowed: dict[Quantity, int] = field(default_factory=dict)
    # The largest sizes in the states it was asked about, by the quantities that were too large.
    _largest: dict[Group, dict[Quantity, int]] = field(default_factory=dict, init=False)
    # The sizes above the initial one in the states that were inside.
    _inside: dict[Quantity, set[int]] = field(default_factory=dict, init=False)

    @classmethod
    def uniform(cls, sizes: Sizes, starts: Iterable[tuple[int, ...]], level: int = 0) -> Growth:
        """Return a bound that lets each quantity grow by `level` from the local states `starts`."""
        initial: dict[Quantity, int] = {}
        for states in starts:
            for slot, state in enumerate(states):
                keep_largest(initial, sizes.of(slot, state))
        return cls(sizes, initial, level)

    def limit(self, quantity: Quantity) -> int:
        """Return the largest size of `quantity` that is inside the bound."""
        # A number inside a container often follows another, as the next index follows a length.
        growth = self.level + quantity.is_nested
        return max(self.initial.get(quantity, 0) + growth, self.allowed.get(quantity, 0))

    def limits(self, quantities: Iterable[Quantity]) -> dict[Quantity, int]:
        """Return the `limit` of each of `quantities`."""
        return {quantity: self.limit(quantity) for quantity in quantities}

    def excess(self, slot: int, state: int) -> tuple[Quantity, int] | None:
        """Return the first quantity that is too large in a local `state`, with its size."""
        grown = []
        too_large = {}
        for quantity, size in self.sizes.of(slot, state):
            if size > self.initial.get(quantity, 0):
                grown.append((quantity, size))
                self.allowed.setdefault(quantity, size)
                if size > self.limit(quantity):
                    too_large[quantity] = size
        keep_largest(self._largest.setdefault(frozenset(too_large), {}), grown)
        if not too_large:
            for quantity, size in grown:
                self._inside.setdefault(quantity, set()).add(size)
        return next(iter(too_large.items()), None)

    def grows_twice(self, quantity: Quantity) -> bool:
        """Return whether `quantity` has had two sizes above its initial one inside this bound."""
        return len(self._inside.get(quantity, ())) > 1

    def groups(self, cuts: Collection[Quantity]) -> list[Group]:
        """Return the smallest sets of `cuts` whose limits must all rise to admit a further state.

        Most have one quantity. They have more if a step makes several grow at once.
        """
        groups = {group.intersection(cuts) for group in self._largest} - {frozenset()}
        smallest = [group for group in groups if not any(other < group for other in groups)]
        return sorted(smallest, key=lambda group: sorted(map(Quantity.sort_key, group)))

    def raised(self, limits: Mapping[Quantity, int], cuts: Collection[Quantity]) -> Growth:
        """Return a bound with the higher `limits`, after a search has cut the quantities `cuts`.

        One that was not cut may only follow another, as the term of an entry follows the term of
        its leader. So it gets room to grow as much as the raised ones.
        """
        raised = [quantity for quantity in limits if quantity in cuts]
        room = max((limits[quantity] - self.limit(quantity) for quantity in raised), default=0)
        followers = {}
        for quantity, size in self._largest.get(frozenset(), {}).items():
            # It at most doubles, in case it is a counter of its own.
            followers[quantity] = size + min(room, size)
        for group, largest in self._largest.items():
            if group.intersection(cuts).issubset(raised):
                keep_largest(followers, largest.items())
        allowed = dict(self.allowed)
        keep_largest(allowed, (item for item in followers.items() if item[0] not in cuts))
        keep_largest(allowed, limits.items())
        return Growth(self.sizes, self.initial, self.level, allowed)
