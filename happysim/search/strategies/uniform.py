"""The uniform strategy: random walks in which every enabled choice is equally likely."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from happysim.content.prng import Random
from happysim.content.wrong_calls import explained_with
from happysim.search.runs.random_runs import (
    RandomRuns,
    check_arguments,
)
from happysim.search.runs.walk import Enabled, Picker
from happysim.spec.policy import register_policy


@dataclass(frozen=True)
class Uniform(RandomRuns):
    """Random runs: every enabled choice equally likely at each step."""

    seed: int
    runs: int
    steps: int
    workers: int | None = field(default=None, compare=False, repr=False)

    @property
    def native_picker(self) -> tuple[str, int]:
        return "uniform", 0

    def picker(self, random: Random, steps: int) -> Picker:
        """See `RandomRuns`."""
        return _EquallyLikely(random)


class _EquallyLikely(Picker):
    def __init__(self, random: Random) -> None:
        self.random = random

    def pick(self, enabled: Sequence[Enabled]) -> int:
        return self.random.below(len(enabled))


@register_policy
@explained_with(is_setup=True)
def uniform(
    seed: int = 1, runs: int = 1000, steps: int = 100, *, workers: int | None = None
) -> Uniform:
    """Return the random-walk strategy, in which each enabled step is equally likely.

    It is good at bugs that need many timers and faults close together. The verdict is `Unknown` if
    no violation is found.

    For a liveness property, each random strategy looks for a fair cycle along its runs. A run that
    ends while the goal is unmet continues fairly for 1,000 steps, or `steps` if that is more. If
    the goal is still unmet, it is reported as a violation, with a note that no cycle proves it.

    Args:
        seed: The same seed gives the same runs on every machine, Python version and hash seed.
        runs: The number of runs.
        steps: The most steps per run.
        workers: The number of processes; by default one per CPU. They start after a few seconds,
            and change no result. Programs, external nodes, monitors, liveness properties and
            `coverage=True` use only the calling process.

    Raises:
        ScenarioError: If a count is below 1, or the seed is not an integer.
    """
    check_arguments("uniform", seed, workers, runs=runs, steps=steps)
    return Uniform(seed, runs, steps, workers)
