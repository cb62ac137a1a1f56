"""The strategy of `server_lock`: the default's random runs of programs, without its state search.

Hashing the objects of a driver costs more than the runs do, and a search of contenders that poll
does not end. `pct` and `delays` place most faults in the first steps of a run.
"""

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field, replace
from functools import partial
from operator import or_
from typing import Any

from happysim.content.prng import Random
from happysim.search.programs.mixed_scheduler import MixedScheduler, Profile
from happysim.search.strategies.uniform import Uniform
from happysim.worlds.world import World


class _LongPauses(MixedScheduler):
    """Draws the start and the length of a pause uniformly: an early or short one ends no lease."""

    def _scale_free(self, most: int) -> int:
        return self.random.below(most + 1)


class _Aimed(MixedScheduler):
    """Injects a fault only while the world `is_ripe` for it, and then soon."""

    def __init__(self, is_ripe: Callable[[World], bool], *arguments: Any) -> None:
        super().__init__(*arguments)
        self._is_ripe, self._may_strike = is_ripe, False

    def look(self, world: World) -> None:
        """Note the state from which the next step is taken."""
        self._may_strike = self._is_ripe(world)

    def _is_due(self, fault: Hashable) -> bool:
        self.seen.faults[fault] += 1
        return self._may_strike and bool(self.random.below(2))


@dataclass(frozen=True)
class LockRuns(Uniform):
    """Random runs that each place their faults over the length of the runs before them.

    The name of the `scenario` is mixed into `seed`, so that no two scenarios repeat their runs.
    With `is_ripe`, the second run has its fault in such a state, because a slow client gets too few
    runs to leave that to chance.
    """

    scenario: str = field(default="", repr=False)
    has_pauses: bool = field(default=False, repr=False)
    is_ripe: Callable[[World], bool] | None = field(default=None, compare=False, repr=False)
    # For each run so far: the statistics of the runs before it, and its own.
    _earlier: list[tuple[Profile, Profile]] = field(default_factory=list, compare=False, repr=False)

    def explore(self, *arguments: Any, **options: Any) -> Any:
        """See `Policy`."""
        seed = Random(self.seed, self.scenario).below(1 << 32)
        return Uniform.explore(replace(self, seed=seed, _earlier=[]), *arguments, **options)

    def guide(self, random: Random) -> MixedScheduler:
        """See `RandomRuns`."""
        known = or_(*self._earlier[-1]) if self._earlier else Profile()
        kind: Callable[..., MixedScheduler] = _LongPauses if self.has_pauses else MixedScheduler
        if self.is_ripe and len(self._earlier) == 1:
            kind = partial(_Aimed, self.is_ripe)
        made = kind(random, known, len(self._earlier), self.seed)
        self._earlier.append((known, made.seen))
        return made
