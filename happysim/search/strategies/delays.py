"""Randomized delay-bounded scheduling: a healthy network, except for a few long delays.

If all choices are equally likely, timers fire so often that a protocol seldom makes progress, and
no message stays in flight for long. Many bugs need both: a stale reply that arrives after a long
healthy run.

**Source**: Emmi, Qadeer and Rakamarić, "Delay-bounded scheduling", POPL 2011. Here the delays are
drawn at random, not enumerated.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from happysim.content.prng import Random
from happysim.content.wrong_calls import explained_with
from happysim.model.program_runs import Guide
from happysim.search.programs.strand_schedulers import StrandDelays
from happysim.search.runs.random_runs import (
    RandomRuns,
    check_arguments,
)
from happysim.search.runs.walk import Enabled, Picker
from happysim.spec.policy import register_policy
from happysim.worlds.tables.rows import Move

# One time in this many, a fault may be picked instead of a timer, an action or a request.
_FAULTS_RARITY = 4

# The receiver of a message, its sender, and its text.
_Message = tuple[int, int, str]


@dataclass(frozen=True)
class Delays(RandomRuns):
    """Random runs in which messages arrive oldest first, except for at most `depth` of them."""

    seed: int
    runs: int
    depth: int
    steps: int
    workers: int | None = field(default=None, compare=False, repr=False)

    @property
    def native_picker(self) -> tuple[str, int]:
        return "delays", self.depth

    def picker(self, random: Random, steps: int) -> Picker:
        """See `RandomRuns`."""
        return _Oldest(random, self.depth, steps)

    def guide(self, random: Random) -> Guide:
        """See `RandomRuns`."""
        return StrandDelays(random, self.depth, self.steps)


class _Oldest(Picker):
    """Picks messages oldest first, except that up to `depth` of them are delayed at random."""

    def __init__(self, random: Random, depth: int, steps: int) -> None:
        self.random, self.holds_left, self.steps = random, depth, steps
        # One message in `holds_rarity` is delayed. One step in `haste_rarity` skips due messages.
        self.holds_rarity = 2 << random.below(4)
        self.haste_rarity = 4 << random.below(4)
        self.now = 0
        self.due: dict[_Message, int] = {}

    def pick(self, enabled: Sequence[Enabled]) -> int:
        due, own, others = dict[int, int](), list[int](), list[int]()
        for place, step in enumerate(enabled):
            message = _delivered(step)
            if message is not None:
                due[place] = self.due_at(message)
                continue
            others.append(place)
            if isinstance(step[2], Move) and not step[2].cost:
                own.append(place)
        first, below = min(due.values(), default=self.now + 1), self.random.below
        if first <= self.now and below(self.haste_rarity):
            places = []
        else:
            places = own if below(_FAULTS_RARITY) else others
        places = places or [place for place, at in due.items() if at == first] or others
        return places[below(len(places))]

    def due_at(self, message: _Message) -> int:
        if message not in self.due:
            self.due[message] = self.now
            if self.holds_left and not self.random.below(self.holds_rarity):
                self.holds_left -= 1
                self.due[message] += 1 + self.random.below(self.steps)
        return self.due[message]

    def took(self, step: Enabled, steps: int) -> None:
        self.now = steps
        message = _delivered(step)
        if message is not None:
            del self.due[message]


def _delivered(step: Enabled) -> _Message | None:
    """Return the message that `step` delivers, or None if there is none or it is ignored."""
    choice, slot, move = step
    if isinstance(move, Move) and move.source >= 0 and not move.cost:
        return slot, move.source, choice.what
    return None


@register_policy
@explained_with(is_setup=True)
def delays(
    seed: int = 1, runs: int = 1000, depth: int = 3, steps: int = 100, *, workers: int | None = None
) -> Delays:
    """Return a randomized delay-bounded strategy: messages arrive oldest first, except for a few.

    A delayed message waits for up to `steps` steps while later ones overtake it. Timers, actions,
    requests and faults happen when no message is due, and occasionally sooner. This is good at bugs
    that need a stale reply after a long healthy run. The verdict is `Unknown` if no violation is
    found.

    In a world of programs and servers, events happen oldest first, and a delay holds back one
    thread, task or connection, or a whole program.

    Args:
        seed: The same seed gives the same runs on every machine, Python version and hash seed.
        runs: The number of runs.
        depth: The most messages that are delayed per run.
        steps: The most steps per run.
        workers: The number of processes; by default one per CPU. They start after a few seconds,
            and change no result. Programs, external nodes, monitors, liveness properties and
            `coverage=True` use only the calling process.

    Raises:
        ScenarioError: If a count is below 1, or the seed is not an integer.
    """
    check_arguments("delays", seed, workers, runs=runs, depth=depth, steps=steps)
    return Delays(seed, runs, depth, steps, workers)
