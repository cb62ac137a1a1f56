"""The schedulers of `pct` and `delays` for programs, and the biases that all schedulers share."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from happysim.content.prng import Random
from happysim.model.program_runs import Offer, OfferKind, PickKind

# For each kind of decision, a run draws one n from these, and takes the unusual outcome with
# probability 1/n. 0 means never.
_OVERLAP_RARITIES, _LATE_RARITIES = (0, 1, 1, 2, 8), (0, 0, 2, 8)
_PREEMPTION_RARITIES, _FAULT_RARITIES = (2, 8, 32, 128), (2, 4, 16)
# One time in this many, `delays` considers a fault in place of a timer.
_FAULT_RARITY = 4


class BiasedPicks:
    """Makes the random decisions inside the steps of one run, with biases drawn once for the run.

    This is swarm testing (Groce et al., 2012). With a fair coin at each decision, a run's one
    allowed preemption would be spent on its first lines of code, and random timeouts would seldom
    all be equal.
    """

    def __init__(self, random: Random) -> None:
        self.random = random
        self._rarities = {
            PickKind.OVERLAP: random.choice(_OVERLAP_RARITIES),
            PickKind.CLOCK: random.choice(_LATE_RARITIES),
            PickKind.PREEMPTION: random.choice(_PREEMPTION_RARITIES),
            PickKind.FAULT: random.choice(_FAULT_RARITIES),
        }
        self.has_equal_values = not random.below(2)

    def pick(self, kind: PickKind, count: int, site: Hashable) -> int:
        """See `Guide`."""
        below = self.random.below
        if (rarity := self._rarities.get(kind)) is not None:
            return 1 + below(count - 1) if rarity and not below(rarity) else 0
        return count // 2 if kind is PickKind.VALUE and self.has_equal_values else below(count)


class StrandPriorities(BiasedPicks):
    """PCT: each thread, task, connection and type of fault has a priority; see `pct`."""

    def __init__(self, random: Random, depth: int, steps: int) -> None:
        super().__init__(random)
        self._change_points = [random.below(steps) + 1 for _ in range(1, depth)]
        self._priorities: dict[Hashable, int] = {}
        self._step = 0

    def event(self, offers: Sequence[Offer]) -> int:
        """See `Guide`."""
        priorities = self._priorities
        for each in offers:
            if each.strand not in priorities:
                priorities[each.strand] = self.random.next64()
        highest = max((each.strand for each in offers), key=priorities.__getitem__)
        self._step += 1
        for at, point in enumerate(self._change_points, 1):
            if point == self._step:
                priorities[highest] = -at
        return self.random.choice([at for at, each in enumerate(offers) if each.strand == highest])


class StrandDelays(BiasedPicks):
    """Delay-bounded scheduling of programs: events happen oldest first, with `depth` exceptions.

    Each exception holds back one thread, task or connection (a *strand*), or a whole program.
    """

    def __init__(self, random: Random, depth: int, steps: int) -> None:
        super().__init__(random)
        self._holds_left, self._steps = depth, steps
        self._hold_rarity, self._haste_rarity = 2 << random.below(4), 4 << random.below(4)
        self._step = 0
        # The step at which each event was first offered, and until which each strand is held.
        self._since: dict[Hashable, int] = {}
        self._held: dict[Hashable, int] = {}

    def event(self, offers: Sequence[Offer]) -> int:
        """See `Guide`."""
        below = self.random.below
        self._step += 1
        due = {
            at: self._due(each) for at, each in enumerate(offers) if each.kind is OfferKind.EVENT
        }
        first = min(due.values(), default=self._step + 1)
        others: list[int] = []
        if first > self._step or not below(self._haste_rarity):
            others = [at for at in range(len(offers)) if at not in due]
            if below(_FAULT_RARITY):
                others = [at for at in others if offers[at].kind is not OfferKind.FAULT]
        oldest = [at for at, step in due.items() if step == first]
        taken = self.random.choice(others or oldest or range(len(offers)))
        self._since.pop(offers[taken].key, None)
        return taken

    def _due(self, offer: Offer) -> int:
        below, held = self.random.below, self._held
        if offer.key not in self._since:
            self._since[offer.key] = self._step
            if self._holds_left and not below(self._hold_rarity):
                self._holds_left -= 1
                who = offer.strand if below(2) else offer.program
                held[who] = self._step + 1 + below(self._steps)
        return max(self._since[offer.key], held.get(offer.strand, 0), held.get(offer.program, 0))
