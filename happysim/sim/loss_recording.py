"""The simulation of `simulate` and of the strategies, which must explain its run afterwards."""

from __future__ import annotations

from dataclasses import replace

from happysim.model.choice import Choice, Kind
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.segment import (
    Segment,
    is_outdated,
    text_of,
)
from happysim.sim.simulation import Simulation
from happysim.spec.property import Property

# The most messages in flight that are kept at the end of a run.
_COMING_MAX = 50


class LossRecordingSimulation(Simulation):
    """A simulation whose recorded schedule also includes lost messages."""

    _keeps_losses = True
    # The time up to which the period of faults was extended, or 0.
    faults_until = 0
    # When and why the run was ended early, or "".
    cut_short = ""
    # Whether the faults in force at a violation have ends, which a longer run would show.
    has_planned_ends = True

    def run_with_faults(self, seconds: float) -> None:
        """Run the first phase, in which faults are injected."""
        self.run(seconds)

    def violations(self) -> list[tuple[Property, str]]:
        """Return each property that the last step has violated, with its message."""
        return [] if self._checker is None else [*self._checker.violations.items()]

    def monitors_aliasing_state(self) -> list[Property]:
        """Return the monitors that keep a reference to live node state instead of a copy."""
        return [] if self._checker is None else self._checker.monitors_aliasing_state()

    def unseen_arrivals(self) -> tuple[tuple[Choice, int], ...]:
        """Return the `Course.arrivals` of the segments of `tcp()` whose times no step shows.

        Without them, a replay could deliver what a notice has overtaken. Equal messages that left
        together are all listed, because a replay tells them apart only by their order.
        """
        alike: dict[tuple[Choice, int], list[Segment]] = {}
        for name, sockets in self.cluster.sockets.items():
            for source, segment in sockets.log or ():
                if segment.due >= 0:
                    choice = Choice(Kind.DELIVER, name, source, text_of(segment, segment.operation))
                    alike.setdefault((choice, segment.sent), []).append(segment)
        # The steps do not show when the messages of a slow node or disk have left.
        is_slow = not self.struck.isdisjoint((Kind.SLOW, Kind.DISK))
        found = []
        for (choice, sent), segments in alike.items():
            if is_slow or any(segment.delivered_at != segment.due for segment in segments):
                found += [(replace(choice, at=segment.due), sent) for segment in segments]
        return tuple(found)

    def coming(self) -> tuple[Choice, ...]:
        """Return the next pending deliveries, each with its time."""
        found: list[Choice] = []
        for at, _, call, message, operation, epoch in self.event_queue.queue.entries():
            # A delivery is a method of its route. A broken link has begun a new epoch.
            route = getattr(call, "__self__", None)
            if is_outdated(message, at):
                continue
            if isinstance(route, Route) and epoch == route.epoch and len(found) < _COMING_MAX:
                text = text_of(message, operation)
                found.append(Choice(Kind.DELIVER, route.target.name, route.source, text, at=at))
        return tuple(found)
