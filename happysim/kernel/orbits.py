"""Symmetry reduction: computes the canonical member of the orbit of a state.

Two states are in the same orbit if a permutation of the symmetric processes maps one to the other.
To find the *canonical* member, sort those processes in an order that does not depend on their
names, and take the numerically smallest arrangement. Processes that tie are tried in each position,
unless swapping them leaves the state unchanged. Graph canonizers work the same way (McKay,
*Practical graph isomorphism*, 1981): refine a colouring until it is stable, then individualize one
vertex.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import factorial, prod

from happysim.kernel.contract import Numbers, Symmetry

# A colour for each slot. Processes that have not been distinguished yet share a colour. Processes
# that are not symmetric have colour 0.
Colours = list[int]


class Orbits:
    """Symmetry reduction for one model: maps worlds that differ only by a permutation to one."""

    def __init__(self, symmetry: Symmetry, slots: int) -> None:
        self.symmetry, self.slots = symmetry, slots
        self.sets = symmetry.sets
        # The first swap of each set. Swap `first + k` exchanges its members k and k + 1.
        sizes = [len(each) for each in self.sets]
        self.first_swap = [sum(sizes[:at]) - at for at in range(len(sizes))]
        self.permutations = prod(map(factorial, sizes))
        self.moving = [slot for each in self.sets for slot in each]
        self.fixed = [slot for slot in range(slots) if slot not in self.moving]

    def canonical(self, numbers: Numbers) -> tuple[Numbers, int]:
        """Return the representative of the worlds symmetric to `numbers`, and how many they are.

        A world without a history has -1 for it, both in `numbers` and in the result.
        """
        colours = [0] * self.slots
        for slots in self.sets:
            for slot in slots:
                colours[slot] = self.symmetry.signature(slot, numbers[slot], slot)
        best, same = numbers, 0
        for arranged, times in self.arrangements(numbers, colours):
            if not same or arranged < best:
                best, same = arranged, times
            elif arranged == best:
                same += times
        # Orbit-stabilizer theorem: `same` permutations give the same world.
        return best, self.permutations // same

    def arrangements(self, numbers: Numbers, colours: Colours) -> Iterator[tuple[Numbers, int]]:
        """Yield the permutations of the world `numbers` that could be its canonical form.

        `colours` has a sort key for each process that does not depend on its name. Each result
        comes with the number of permutations that give it.
        """
        numbers = self.sorted(numbers, colours)
        tie, colour_count = self.first_tie(colours), 0
        while tie is not None and colour_count < len(set(colours)):
            colour_count = len(set(colours))
            colours = self.refined(numbers, colours)
            numbers = self.sorted(numbers, colours)
            tie = self.first_tie(colours)
        if tie is None:
            yield numbers, 1
            return
        at, first, end = tie
        slots = self.sets[at]
        chains = self.twins(numbers, at, first, end)
        if len(chains) == 1:
            # Every order of these processes gives the same world.
            for place in range(first, end):
                colours[slots[place]] = colours[slots[place]] * self.slots + place
            times = factorial(end - first)
            yield from ((each, more * times) for each, more in self.arrangements(numbers, colours))
            return
        for chosen, times in chains:
            apart = [2 * colour + 1 for colour in colours]
            apart[slots[chosen]] -= 1
            yield from ((each, more * times) for each, more in self.arrangements(numbers, apart))

    def sorted(self, numbers: Numbers, colours: Colours) -> Numbers:
        """Return the world `numbers` with its symmetric processes permuted into sorted order.

        `colours` has the sort key of each process, and is permuted in place to match.
        """
        for slots, first in zip(self.sets, self.first_swap, strict=True):
            for end in range(1, len(slots)):
                at = end
                while at and colours[slots[at - 1]] > colours[slots[at]]:
                    one, other = slots[at - 1], slots[at]
                    numbers = self.symmetry.world(first + at - 1, numbers)
                    colours[one], colours[other] = colours[other], colours[one]
                    at -= 1
        return numbers

    def first_tie(self, colours: Colours) -> tuple[int, int, int] | None:
        """Find the first adjacent symmetric processes whose sort keys in `colours` are equal.

        Return the index of their symmetric set and their start and end in it, or None if there is
        no tie. The world must already be sorted by `colours`.
        """
        for at, slots in enumerate(self.sets):
            for first in range(len(slots) - 1):
                colour, end = colours[slots[first]], first + 1
                while end < len(slots) and colours[slots[end]] == colour:
                    end += 1
                if end > first + 1:
                    return at, first, end
        return None

    def refined(self, numbers: Numbers, colours: Colours) -> Colours:
        """Return finer sort keys than `colours`, by how the processes refer to each other.

        This is one round of colour refinement, on the world `numbers`.
        """
        signature = self.symmetry.signature
        seen = {}
        for at, slots in enumerate(self.sets):
            for slot in slots:
                cell = numbers[slot]
                others = sorted(
                    (
                        colours[other],
                        signature(other, numbers[other], slot),
                        signature(slot, cell, other),
                    )
                    for other in self.moving
                    if other != slot
                )
                fixed = [signature(other, numbers[other], slot) for other in self.fixed]
                seen[slot] = (at, colours[slot], fixed, others)
        ranks: list[object] = []
        made = [0] * self.slots
        for slot in sorted(seen, key=seen.__getitem__):
            if not ranks or ranks[-1] != seen[slot]:
                ranks.append(seen[slot])
            made[slot] = len(ranks)
        return made

    def twins(self, numbers: Numbers, at: int, first: int, end: int) -> list[tuple[int, int]]:
        """Split tied processes into chains whose members can be swapped without changing `numbers`.

        The tied ones are `first` to `end` of the symmetric set `at`. Return the start and the
        length of each chain. Only neighbours are compared, so some chains that could be merged are
        tried separately. The canonical form is the same.
        """
        chains = [(first, 1)]
        for place in range(first + 1, end):
            if self.symmetry.world(self.first_swap[at] + place - 1, numbers) == numbers:
                chains[-1] = (chains[-1][0], chains[-1][1] + 1)
            else:
                chains.append((place, 1))
        return chains
