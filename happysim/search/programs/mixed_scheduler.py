"""The scheduler of the default strategy's random runs: each run draws its own mix of biases.

A *strand* is a thread, task or connection, and a *site* is a place in the code. The biases are:

- An *order* of events: uniform draws, or priorities for strands with a few change points, as in
  PCT.
- In most runs a *stall*: one site is drawn among those that earlier runs have seen, and a strand
  that comes there waits for as long as virtual time allows. So a line that runs once is as likely
  to be the place of a race as one in a loop.
- The places of a preemption and of each fault, drawn over the length of earlier runs. Most
  preemptions go to the lines that touch what several threads share.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import compress

from happysim.content.prng import Random
from happysim.model.program_node import RunPhase
from happysim.model.program_runs import Offer, OfferKind, PickKind
from happysim.search.programs.strand_schedulers import BiasedPicks
from happysim.worlds.world import World

# A program that polls never lets time pass, so all biases are dropped after at least this many
# steps.
_FAIR_AFTER = 64
_CHANGE_POINTS_MAX = 2
# The tiers of events, highest first: ordinary ones, timers in a run that delays them, stalled ones.
_USUAL, _PATIENT, _STALLED = 2, 1, 0
_EVERY_VISIT = 0
# One run in so many may preempt at any line, because not all sharing is seen. The number is odd,
# because the order of events alternates between runs.
_ANY_LINE_EVERY = 5
_WORD, _GOLDEN = 1 << 64, 0x9E3779B97F4A7C15


@dataclass
class Profile:
    """Statistics of earlier runs, by which a new run places its pauses, preemptions and faults.

    Each count is the maximum over single runs. The order of the keys is deterministic.
    """

    steps: int = 0
    # Events by site; lines before which a thread could be preempted; offers by type of fault.
    sites: Counter[Hashable] = field(default_factory=Counter)
    lines: Counter[Hashable] = field(default_factory=Counter)
    faults: Counter[Hashable] = field(default_factory=Counter)
    # Those of `lines` that touch a variable which threads share.
    shared: Counter[Hashable] = field(default_factory=Counter)

    def __or__(self, other: Profile) -> Profile:
        counts = self.sites | other.sites, self.lines | other.lines, self.faults | other.faults
        return Profile(max(self.steps, other.steps), *counts, self.shared | other.shared)


class MixedScheduler(BiasedPicks):
    """Schedules the run `number` of programs with a random mix of biases. It implements `Guide`.

    `known` has the statistics of earlier runs, and `seen` collects those of this one.
    `seen_with_clients` is a copy from the moment when only daemons were left, or None before it.
    """

    def __init__(self, random: Random, known: Profile, number: int, seed: int) -> None:
        super().__init__(random)
        self._known, self.seen = known, Profile()
        self.seen_with_clients: Profile | None = None
        # The last step at which this run came to a site for the first time.
        self.last_novelty = 0
        below = random.below
        self._rank = self._by_strand if number % 2 else self._uniform
        # Whether stalled strands go on oldest first, so that all meet at the site again and again.
        self._is_barrier = bool(below(2))
        self._ranks: dict[Hashable, float] = {}
        count = below(_CHANGE_POINTS_MAX + 1)
        self._change_points = {1 + below(max(1, known.steps)) for _ in range(count)}
        self._timers = _PATIENT if below(2) else _USUAL
        # Multiples of the golden ratio cover all sites sooner than independent draws do.
        place = (Random(seed).next64() + number * _GOLDEN) % _WORD
        lines = known.shared if known.shared and number % _ANY_LINE_EVERY else known.lines
        self._line = self._visit(lines, place) if lines and below(8) else None
        stalls = known.sites and below(8) >= (6 if self._line else 1)
        place = random.next64() if self._line else place
        self._stall = self._visit(known.sites, place) if stalls else None
        self._is_preempted = False
        self._last: Hashable = None
        # The site at which each strand began, and that of the strands that are all held back.
        self._origins: dict[Hashable, Hashable] = {}
        self._held_origin: Hashable = None
        # Of each pending event: its tier, and the step at which it was first offered.
        self._tiers: dict[Hashable, int] = {}
        self._since: dict[Hashable, int] = {}
        # By type of fault: the offers to let pass. By repair: the step at which it is due.
        self._countdowns: dict[Hashable, int] = {}
        self._repairs: dict[Hashable, int] = {}

    def look(self, world: World) -> None:
        """See the state before a step, and note when only daemons are left in it."""
        if self.seen_with_clients is None and world.happysim_phase() is not RunPhase.AWAITING:
            self.seen_with_clients = Profile() | self.seen

    def note_shared(self, sites: Iterable[Hashable]) -> None:
        """Note the `sites` of the lines at which this run has touched a shared variable."""
        lines = self.seen.lines
        self.seen.shared = Counter({site: lines[site] for site in sites if site in lines})

    def pick(self, kind: PickKind, count: int, site: Hashable) -> int:
        """See `Guide`."""
        if kind is PickKind.FAULT:
            return int(self._is_due("disk"))
        if kind is not PickKind.PREEMPTION:
            return super().pick(kind, count, site)
        self.seen.lines[site] += 1
        self._is_preempted = _is_at(self._line, site, self.seen.lines)
        if self._is_preempted and self._line == (site, _EVERY_VISIT):
            # There may be no preemption left for the others that run this code, so they wait too.
            self._held_origin = self._origins.get(self._last)
        return int(self._is_preempted)

    def event(self, offers: Sequence[Offer]) -> int:
        """See `Guide`."""
        step = self.seen.steps = self.seen.steps + 1
        if not step % max(_FAIR_AFTER, self._known.steps):
            self._ranks.clear()
            self._held_origin = None
            self._tiers = dict.fromkeys(self._tiers, _USUAL)
        events, repairs, due = [], [], []
        for at, offer in enumerate(offers):
            if offer.kind is OfferKind.FAULT:
                if self._is_due(offer.strand):
                    due.append(at)
            elif offer.kind is OfferKind.REPAIR:
                repairs.append(at)
                if offer.key not in self._repairs:
                    self._repairs[offer.key] = step + self._scale_free(self._known.steps)
                if self._repairs[offer.key] <= step:
                    due.append(at)
            else:
                events.append(at)
                if offer.key not in self._tiers:
                    self._tiers[offer.key], self._since[offer.key] = self._tier(offer), step
        self._is_preempted = False
        if due or not events:
            at = self.random.choice(due or repairs or range(len(offers)))
            self._repairs.pop(offers[at].key, None)
            return at
        at = self._best(offers, events) if events[1:] else events[0]
        self._took(offers[at], step)
        return at

    def _best(self, offers: Sequence[Offer], events: list[int]) -> int:
        tiers = [self._tiers[offers[at].key] for at in events]
        if (held := self._held_origin) is not None:
            are_held = (self._origins.get(offers[at].strand) == held for at in events)
            tiers = [_STALLED if is_held else e for is_held, e in zip(are_held, tiers, strict=True)]
        top = max(tiers)
        rank = self._by_age if top == _STALLED and self._is_barrier else self._rank
        return max(compress(events, map(top.__eq__, tiers)), key=lambda at: rank(offers[at]))

    def _took(self, offer: Offer, step: int) -> None:
        del self._tiers[offer.key], self._since[offer.key]
        self._ranks.pop(offer.key, None)
        self._last = offer.strand
        if step in self._change_points:
            self._ranks[offer.strand] = -step

    def _tier(self, offer: Offer) -> int:
        """Return the priority class of the newly enabled event `offer`, and count its code site.

        It is `_STALLED` if this run holds the event back, and may be `_PATIENT` for a timer.
        """
        site, sites = offer.site, self.seen.sites
        if site is not None:
            if site not in sites:
                self.last_novelty = self.seen.steps
            sites[site] += 1
            self._origins.setdefault(offer.strand, site)
            is_preempted = self._is_preempted and offer.strand == self._last
            if is_preempted or _is_at(self._stall, site, sites):
                return _STALLED
        return self._timers if offer.kind is OfferKind.TIMER else _USUAL

    def _is_due(self, fault: Hashable) -> bool:
        """Count one opportunity for this type of `fault`, and return whether to inject it now."""
        self.seen.faults[fault] += 1
        if not self._known.steps:  # The first run counts the offers of a whole run.
            return False
        if fault not in self._countdowns:
            # Twice the known offers, so that some runs are without this fault.
            most = self._known.faults[fault] or _FAIR_AFTER
            is_uniform = self.random.below(2)
            self._countdowns[fault] = (
                self.random.below(2 * most) if is_uniform else self._scale_free(most)
            )
        self._countdowns[fault] -= 1
        if self._countdowns[fault] >= 0:
            return False
        del self._countdowns[fault]
        return True

    def _scale_free(self, most: int) -> int:
        """Return a number up to about `most`, with each order of magnitude equally likely."""
        low = 1 << self.random.below(most.bit_length() + 1) >> 1
        return low and low + self.random.below(low)

    def _visit(self, counts: Counter[Hashable], place: int) -> tuple[Hashable, int]:
        """Choose a code site from `counts` by the 64-bit number `place`, and when to pause there.

        `counts` has how often earlier runs came to each site. The second result is n for the n-th
        arrival, often 1, or `_EVERY_VISIT`.
        """
        site = [*counts][place * len(counts) // _WORD]
        return site, self.random.choice((_EVERY_VISIT, 1, 1 + self.random.below(counts[site])))

    # -- orders: the offer with the greatest result is taken ---------------------------------------

    def _uniform(self, offer: Offer) -> tuple[float, ...]:
        return (self.random.unit(),)

    def _by_age(self, offer: Offer) -> tuple[float, ...]:
        return -self._since[offer.key], self._rank_of(offer.key)

    def _by_strand(self, offer: Offer) -> tuple[float, ...]:
        return self._rank_of(offer.strand), self._rank_of(offer.key)

    def _rank_of(self, who: Hashable) -> float:
        rank = self._ranks.get(who)
        if rank is None:
            rank = self._ranks[who] = self.random.unit()
        return rank


def _is_at(visit: tuple[Hashable, int] | None, site: Hashable, counts: Counter[Hashable]) -> bool:
    return visit is not None and visit[0] == site and visit[1] in (_EVERY_VISIT, counts[site])
