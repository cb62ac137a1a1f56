"""The strategy of `server_lock`: the default's random runs of programs, without its state search.

Hashing the objects of a driver costs more than the runs do, and a search of contenders that poll
does not end. `pct` and `delays` place most faults in the first steps of a run.
"""

from dataclasses import dataclass, field, replace
from operator import or_
from typing import Any

from happysim.content.prng import Random
from happysim.search.programs.mixed_scheduler import MixedScheduler, Profile
from happysim.search.strategies.uniform import Uniform


class _LongPauses(MixedScheduler):
    """Draws the start and the length of a pause uniformly: an early or short one ends no lease."""

    def _scale_free(self, most: int) -> int:
        return self.random.below(most + 1)


@dataclass(frozen=True)
class LockRuns(Uniform):
    """Random runs that each place their faults over the length of the runs before them.

    The name of the `scenario` is mixed into `seed`, so that no two scenarios repeat their runs.
    """

    scenario: str = field(default="", repr=False)
    has_pauses: bool = field(default=False, repr=False)
    # For each run so far: the statistics of the runs before it, and its own.
    _earlier: list[tuple[Profile, Profile]] = field(default_factory=list, compare=False, repr=False)

    def explore(self, *arguments: Any, **options: Any) -> Any:
        """See `Policy`."""
        seed = Random(self.seed, self.scenario).below(1 << 32)
        return Uniform.explore(replace(self, seed=seed, _earlier=[]), *arguments, **options)

    def guide(self, random: Random) -> MixedScheduler:
        """See `RandomRuns`."""
        known = or_(*self._earlier[-1]) if self._earlier else Profile()
        kind = _LongPauses if self.has_pauses else MixedScheduler
        made = kind(random, known, len(self._earlier), self.seed)
        self._earlier.append((known, made.seen))
        return made
