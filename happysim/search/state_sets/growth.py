"""The bound that the search chooses if the scenario has none: each size may grow by at most n."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from happysim.search.state_sets.sizes import Quantity, Sizes


@dataclass(frozen=True)
class Growth:
    """Lets each quantity exceed its `initial` size by `level`, or reach its size in `allowed`.

    The first larger size of a quantity is always allowed. So a register that goes from 0 to 42 is
    not cut, and at level 0 each counter can take one step.
    """

    sizes: Sizes
    initial: Mapping[Quantity, int]
    level: int = 0
    allowed: dict[Quantity, int] = field(default_factory=dict)

    @classmethod
    def uniform(cls, sizes: Sizes, starts: Iterable[tuple[int, ...]], level: int = 0) -> Growth:
        """Return a bound that lets each quantity grow by `level` from the local states `starts`."""
        initial: dict[Quantity, int] = {}
        for states in starts:
            for slot, state in enumerate(states):
                for quantity, size in sizes.of(slot, state):
                    initial[quantity] = max(size, initial.get(quantity, 0))
        return cls(sizes, initial, level)

    def limit(self, quantity: Quantity) -> int:
        """Return the largest size of `quantity` that is inside the bound."""
        # A number inside a container often follows another, as the next index follows a length.
        growth = self.level + quantity.is_nested
        return max(self.initial.get(quantity, 0) + growth, self.allowed.get(quantity, 0))

    def excess(self, slot: int, state: int) -> tuple[Quantity, int] | None:
        """Return the first quantity that is too large in a local `state`, with its size."""
        found = None
        for quantity, size in self.sizes.of(slot, state):
            if size > self.initial.get(quantity, 0):
                self.allowed.setdefault(quantity, size)
                if found is None and size > self.limit(quantity):
                    found = quantity, size
        return found

    def raised(self, cuts: Mapping[Quantity, int], levels: int) -> Growth:
        """Return a bound that is at least `levels` higher, and wider for one of `cuts`.

        `cuts` has the smallest size of each quantity that this bound has cut.
        """
        jumps = {each: size for each, size in cuts.items() if size > self.limit(each) + 1}
        wider = replace(self, level=self.level + levels, allowed=self.allowed | jumps)
        if any(wider.limit(each) > self.limit(each) for each in cuts):
            return wider
        needed = min(size - self.initial.get(e, 0) - e.is_nested for e, size in cuts.items())
        return replace(wider, level=needed)
