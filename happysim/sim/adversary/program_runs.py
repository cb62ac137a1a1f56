"""The strategy for programs in virtual time: runs of the adversary, over their time scales.

A probe without faults shows the scales: the programs' sleeps and timeouts, and their silence before
the first message. Code that polls its clock hides its deadlines, so multiples of the longest count
too. Each run has one scale as its unit and lasts several, and each unit gets about as many steps.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, ClassVar

from happysim.content.prng import Random
from happysim.errors import HandlerRaised
from happysim.model.latency import uniform_latency
from happysim.model.link import Link
from happysim.sandbox.intercept import patched
from happysim.sim.adversary.program_adversary import STEPS_MAX, ProgramAdversary
from happysim.sim.error_counterexample import noted_errors
from happysim.sim.faults.network import Partition
from happysim.sim.faults.node import Crash, Pause
from happysim.sim.nemesis import Randomly
from happysim.sim.overtime import DefaultCalm
from happysim.sim.run_series import RunSeries
from happysim.sim.runtime.event_queue import NS
from happysim.sim.simulation import Simulation
from happysim.sim.single_run import Knobs, start_of
from happysim.sim.swarm import Swarm

# The steps of the probe, and those after which a start is over.
_PROBE, _START = 300, 60
_SCALE_MIN, _SCALE_MAX = 1_000_000, 2**50  # a millisecond and 13 days, in nanoseconds
# No message is later than so many units.
_HORIZON = 8


class Draws:
    """Draws the configuration of each run of `scenario` for `policy`, after a probe.

    It has found the `scales`, and the steps per nanosecond (`rate`), which are 0 if its run ended.
    """

    @patched()
    def __init__(self, policy: Adversarial, scenario: Any) -> None:
        run, delays, silence = Simulation(start_of(scenario, 0)[1]), set[int](), 0
        self._policy, self._declared, self._started = policy, run.cluster.declared, 0
        with suppress(HandlerRaised, *noted_errors(run)):  # A real run will report it.
            while run.handled < _PROBE and run.now < _SCALE_MAX and run.step():
                self._started = run.now if run.handled <= _START else self._started
                silence = silence or run.now * any(run.routes())
                for live in run.nodes:
                    of_program = getattr(live.node, "happysim_delays", None)
                    delays.update(of_program() if of_program else [live.host.longest_delay])
        self.rate = (run.handled >= _PROBE) * _PROBE / (1 + run.now)
        self._end = _SCALE_MAX if self.rate else run.now
        found = (each for each in sorted({silence, *delays}) if _SCALE_MIN <= each <= _SCALE_MAX)
        self.scales = [*{(ns * ns).bit_length(): ns for ns in found}.values()] or [NS // 10]
        shares = {8 * self.scales[-1]: 0.3, 64 * self.scales[-1]: 0.1}
        self._units = self.scales[:1]
        for unit, share in (dict.fromkeys(self.scales, 1.0) | shares).items():
            self._units += [unit] * round(share * STEPS_MAX / max(_PROBE, 5 * unit * self.rate))

    def __call__(self, number: int) -> Knobs:
        declared, faults, seed = self._declared, self._declared.faults, self._policy.seed_of(number)
        random = Random(seed, "knobs")
        unit = random.choice(self._units)
        scales = [*(each for each in self.scales if each < unit), unit]
        until = self._started + unit * random.choice((2, 3, 4, 6, 10))
        is_lossy = bool(declared.timing and declared.timing.loses and not random.below(3))
        # These are only limits, for the validation and the shrinker. A rate of 1 would allow no
        # message to arrive.
        loss = 0.5 if is_lossy or faults.drops else 0.0
        duplicate = 0.5 if faults.duplicates else 0.0
        link = Link(uniform_latency(0, _HORIZON * unit / NS), loss=loss, duplicate=duplicate)
        kinds: list[Any] = [Partition()] * bool(faults.partitions)
        kinds += [Partition(one_way=True)] * bool(faults.cuts)
        for name in faults.crashable or ("",):
            kinds += [Crash(name, faults.down_max)] * bool(faults.crashes)
            kinds += [Pause(name)] * bool(faults.pauses)
        return Knobs(
            seed,
            until=0,
            calm=DefaultCalm(30),
            core="",
            link=lambda _: link,
            description=f"an adversary with a time scale of {unit / NS:.3g} s",
            checks_liveness=not is_lossy,
            simulation=partial(ProgramAdversary, scales, until, min(until, self._end), is_lossy),
            allowed=tuple(Randomly(e, 1, lasting_max_ns=declared.pause_max_ns) for e in kinds),
        )


@dataclass(frozen=True)
class Adversarial(Swarm):
    """Makes adversarial runs of a world whose programs obey a timing."""

    series: ClassVar = RunSeries
    # The reason of the verdict on a property that no single run can check.
    without_search: ClassVar[str] = "programs with timing= or cuts= only get runs; use @eventually"

    def drawer(self, scenario: Any) -> Callable[[int], Knobs]:
        """See `Simulated`."""
        return Draws(self, scenario)
