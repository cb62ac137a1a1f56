"""The set of visited states, with or without symmetry reduction."""

from __future__ import annotations

from happysim.kernel.contract import Model, Plan
from happysim.kernel.orbits import Orbits
from happysim.kernel.packed.packing import Packing


class SeenOrbits(set[int]):
    """The visited set under symmetry reduction. It holds the canonical member of each orbit."""

    def __init__(self, orbits: Orbits, packing: Packing) -> None:
        super().__init__()
        self._orbits = orbits
        self._packing = packing
        # The number of states that the visited ones stand for.
        self.in_full = 0
        # A search asks about one state several times in a row, so the last answer is cached.
        self._last_key = -1
        self._last_canonical = -1
        self._last_orbit_size = 0

    def canonical(self, key: int) -> int:
        """Return the key of the canonical member of the orbit of `key`."""
        if key != self._last_key:
            numbers, self._last_orbit_size = self._orbits.canonical(self._packing.numbers(key))
            self._last_canonical = self._packing.key(numbers)
            self._last_key = key
        return self._last_canonical

    def __contains__(self, key: object) -> bool:
        assert isinstance(key, int)
        return super().__contains__(self.canonical(key))

    def add(self, key: int) -> None:
        super().add(self.canonical(key))
        self.in_full += self._last_orbit_size


def empty_seen_set(model: Model, plan: Plan, packing: Packing) -> set[int]:
    """Return a set for keys. With symmetry reduction, it takes symmetric states to be equal."""
    if plan.symmetric and model.symmetry is not None:
        return SeenOrbits(Orbits(model.symmetry, packing.slots), packing)
    return set()


def count_without_symmetry(seen: set[int]) -> int | None:
    """Return how many states those in `seen` stand for, or None without symmetry reduction."""
    return seen.in_full if isinstance(seen, SeenOrbits) else None
