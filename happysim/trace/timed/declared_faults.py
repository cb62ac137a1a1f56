"""Decides from a simulation's declared faults which of them shrinking may move.

- A fault of `at` keeps its times. So does a user-defined fault, which may depend on the time.
- A fault of `randomly` may start at any time and last for any time, because both are exponentially
  distributed. With `at_work` it must still start right after a step.
- The clogs of a `Swizzle` keep their distance.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf

from happysim.model.choice import Choice, Kind
from happysim.sim.faults.disk import SlowDisk
from happysim.sim.faults.network import Swizzle
from happysim.sim.nemesis import At, Randomly, is_built_in
from happysim.sim.replay.fault_events import FAULT_KINDS
from happysim.sim.runtime.event_queue import ns_of
from happysim.spec.policy import capabilities
from happysim.spec.verdict import Broken
from happysim.trace.timed.fault_episodes import Episode, episodes_of


class DeclaredFaults:
    """The fault plans behind the counterexample `broken`. If they are unknown, no fault moves."""

    def __init__(self, broken: Broken) -> None:
        plans = None if broken.course is None else broken.course.plans
        can = capabilities(broken.of.scenario.bounds.by)
        if plans is None and can.is_timed:
            # A saved trace does not record them.
            plans = (*can.faults, *(Randomly(fault, every=1) for fault in can.drawn_faults or ()))
        self._plans: Sequence[At | Randomly] = plans or ()
        random = [each for each in self._plans if isinstance(each, Randomly)]
        self._at_work = any(each.at_work for each in random)
        self._swizzles = any(isinstance(each.fault, Swizzle) for each in random)
        self._fixed = list(self._fixed_spans()) if random else [(0, inf)]

    def _fixed_spans(self) -> Iterator[tuple[int, float]]:
        for plan in self._plans:
            if isinstance(plan, Randomly):
                if not is_built_in(plan.fault):
                    yield 0, inf
                continue
            start = ns_of(plan.seconds)
            if is_built_in(plan.fault) and not isinstance(plan.fault, Swizzle):
                yield start, start
            else:
                # It may inject more events for as long as it lasts.
                yield start, inf if plan.lasting is None else start + ns_of(plan.lasting)

    def is_fixed(self, episode: Episode) -> bool:
        """Return whether shrinking must keep all events of the fault `episode` at their times."""
        times = [each.at or 0 for each in episode.choices]
        return any(low <= at <= high for at in times for low, high in self._fixed)

    def is_rigid(self, episode: Episode) -> bool:
        """Return whether shrinking may shift the fault `episode`, but must keep its duration."""
        return self._swizzles and episode.first.kind is Kind.CLOG

    def off_step(self, schedule: Sequence[Choice]) -> set[tuple[Kind, str]]:
        """Return the kind and node of each movable fault that does not start right after a step.

        The result is empty unless a fault is declared with `randomly(at_work=True)`, which requires
        such a start.
        """
        if not self._at_work:
            return set()
        busy = {step.at for step in schedule if step.kind not in FAULT_KINDS}
        starts = (each.first for each in episodes_of(schedule) if not self.is_fixed(each))
        return {(each.kind, each.node) for each in starts if each.at not in busy}

    def sync_seconds(self, node: str) -> tuple[float, float] | None:
        """Return the least and most seconds that a sync takes on `node` while its disk is slow.

        Returns None unless exactly one `SlowDisk` fault is declared for it.
        """
        faults = (each.fault for each in self._plans)
        slow = [e.seconds for e in faults if isinstance(e, SlowDisk) and e.node in ("", node)]
        if len(slow) != 1:
            return None
        (seconds,) = slow
        low, high = seconds if isinstance(seconds, tuple) else (seconds, seconds)
        return float(low), float(high)
