"""The strategy of `server_lock`: planned runs and then random ones, without a state search.

Hashing the objects of a driver costs more than the runs do, and a search of contenders that poll
does not end. `pct` and `delays` place most faults in the first steps of a run.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar

from happysim.content.prng import Random
from happysim.search.programs.mixed_scheduler import MixedScheduler, Profile
from happysim.search.strategies.uniform import Uniform
from happysim.suites.server_lock.planned_run import Opening, PlannedRun


class _LongPauses(MixedScheduler):
    """Draws the start and the length of a pause uniformly: an early or short one ends no lease."""

    def _scale_free(self, most: int) -> int:
        return self.random.below(most + 1)


@dataclass(frozen=True)
class LockRuns(Uniform):
    """The runs of `openings`, and then random ones that place their faults over their length.

    A slow client gets too few runs to leave the first ones to chance. The name of the `scenario` is
    mixed into `seed`, so that no two scenarios repeat their runs.
    """

    scenario: str = field(default="", repr=False)
    has_pauses: bool = field(default=False, repr=False)
    openings: Sequence[Opening] = field(default=(), compare=False, repr=False)
    _schedulers: "_Schedulers | None" = field(default=None, compare=False, repr=False)

    # See `Capabilities`.
    samples_draws: ClassVar[bool] = True

    def explore(self, *arguments: Any, **options: Any) -> Any:
        """See `Policy`."""
        seeded = replace(self, seed=Random(self.seed, self.scenario).below(1 << 32))
        policy = replace(seeded, _schedulers=_Schedulers(seeded))
        return Uniform.explore(policy, *arguments, **options)

    def guide(self, random: Random) -> MixedScheduler:
        """See `RandomRuns`."""
        return (self._schedulers or _Schedulers(self)).next(random)


class _Schedulers:
    """Makes the scheduler of each run of one search by `policy`."""

    def __init__(self, policy: LockRuns) -> None:
        self._policy = policy
        self._openings = [*policy.openings]
        self._skips = 0
        self._known = Profile()
        self._runs = 0
        self._last: MixedScheduler | None = None

    def next(self, random: Random) -> MixedScheduler:
        """Return the scheduler of the next run."""
        # `RandomRuns` also asks for one just to see whether there is any.
        if self._last is not None and self._last.seen.steps:
            self._count(self._last)
        arguments = random, self._known, self._runs, self._policy.seed
        if self._openings:
            self._last = PlannedRun(self._openings[0], self._skips, *arguments)
        elif self._policy.has_pauses:
            self._last = _LongPauses(*arguments)
        else:
            self._last = MixedScheduler(*arguments)
        return self._last

    def _count(self, run: MixedScheduler) -> None:
        self._known |= run.seen
        self._runs += 1
        if isinstance(run, PlannedRun):
            self._skips += 1
            if not run.has_acted or self._skips == run.opening.packets:
                del self._openings[0]
                self._skips = 0
