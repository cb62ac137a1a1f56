"""Probabilistic concurrency testing (PCT): random priorities with a few change points.

It finds bugs that uniformly random choices miss.

**Source**: Burckhardt, Kothari, Musuvathi and Nagarakatte, "A randomized scheduler with
probabilistic guarantees of finding bugs", ASPLOS 2010. Its threads are called *strands* here.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from happysim.content.prng import Random
from happysim.content.wrong_calls import explained_with
from happysim.model.program_runs import Guide
from happysim.search.programs.strand_schedulers import StrandPriorities
from happysim.search.runs.random_runs import (
    RandomRuns,
    check_arguments,
)
from happysim.search.runs.walk import Enabled, Picker
from happysim.spec.policy import register_policy
from happysim.worlds.tables.rows import Move

Strand = tuple[int, int, int]


@dataclass(frozen=True)
class Pct(RandomRuns):
    """Probabilistic concurrency testing: random priorities that change `depth - 1` times a run."""

    seed: int
    runs: int
    depth: int
    steps: int
    workers: int | None = field(default=None, compare=False, repr=False)

    @property
    def native_picker(self) -> tuple[str, int]:
        return "pct", self.depth

    def picker(self, random: Random, steps: int) -> Picker:
        """See `RandomRuns`."""
        return Priorities(random, self.depth, steps)

    def guide(self, random: Random) -> Guide:
        """See `RandomRuns`."""
        return StrandPriorities(random, self.depth, self.steps)


def strand(slot: int, move: Move | int) -> Strand:
    """Return a key for the PCT thread that the step `move` of process `slot` belongs to.

    A thread is a link, a node's timers and actions, one kind of fault of a node, or the network's
    faults.
    """
    if not isinstance(move, Move):
        return 3, 0, 0
    if move.source >= 0:
        return 0, move.source, slot
    if move.cost:
        return 2, move.cost, slot
    return 1, slot, 0


class Priorities(Picker):
    """The PCT scheduler of one run. Each strand (thread) gets a random priority when first enabled.

    At the i-th of `depth - 1` change points, which are drawn at the start, the strand that has just
    moved drops below all others, to priority `depth - i`. A strand's choices are equally likely.
    """

    def __init__(self, random: Random, depth: int, steps: int) -> None:
        self.random = random
        self.change_points = [random.below(steps) + 1 for _ in range(1, depth)]
        self.of: dict[Strand, tuple[bool, int]] = {}

    def pick(self, enabled: Sequence[Enabled]) -> int:
        strands = [strand(slot, move) for _, slot, move in enabled]
        for each in strands:
            if each not in self.of:
                self.of[each] = True, self.random.next64()
        highest = max(strands, key=self.of.__getitem__)
        places = [place for place, each in enumerate(strands) if each == highest]
        return places[self.random.below(len(places))]

    def took(self, step: Enabled, steps: int) -> None:
        for at, point in enumerate(self.change_points):
            if point == steps:
                self.of[strand(*step[1:])] = False, len(self.change_points) - at


@register_policy
@explained_with(is_setup=True)
def pct(
    seed: int = 1, runs: int = 1000, depth: int = 3, steps: int = 100, *, workers: int | None = None
) -> Pct:
    """Return the strategy of probabilistic concurrency testing (PCT; Burckhardt et al. 2010).

    Each link, each node's own steps, each kind of fault of a node, and the network's faults act as
    a thread with a random priority. The enabled thread with the highest priority takes the next
    step. At `depth - 1` random steps, the thread that has just run drops to the lowest priority.
    This is good at bugs that need a stalled node or link.

    In a world of programs and servers, each thread, task and connection has its own priority, and
    so has each type of fault.

    With n threads that each have one choice at a time, and runs of at most k = `steps` steps, a run
    finds a bug of depth d with probability at least 1 / (n k^(d-1)). The verdict is `Unknown` if no
    violation is found.

    Args:
        seed: The same seed gives the same runs on every machine, Python version and hash seed.
        runs: The number of runs.
        depth: The bug depth to aim for: the number of ordering constraints that trigger the bug.
        steps: The most steps per run. It should be no larger than the runs really are.
        workers: The number of processes; by default one per CPU. They start after a few seconds,
            and change no result. Programs, external nodes, monitors, liveness properties and
            `coverage=True` use only the calling process.

    Raises:
        ScenarioError: If a count is below 1, or the seed is not an integer.
    """
    check_arguments("pct", seed, workers, runs=runs, depth=depth, steps=steps)
    return Pct(seed, runs, depth, steps, workers)
