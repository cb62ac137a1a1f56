"""Moves some random crashes earlier, so that they hit a node in the middle of a handler.

Handlers take no virtual time, so a crash at a random time would never fall inside one. Instead,
every other random crash is offered to the handlers that run before it is due. A handler takes it,
half of the time, if a crash inside it has a new outcome (`happysim.model.crash_point`).

All draws come from one stream of their own, so a run without such a handler does not change.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import chain

from happysim.content.prng import Random
from happysim.model.crash_point import HandlerRun
from happysim.model.program_node import is_program
from happysim.sim.faults import Fault, FaultTarget, aimed
from happysim.sim.runtime.node import LiveNode, StepDetails

# Tracking durable fields makes a handler several times slower. If no disk of the run does that
# anyway, a crash is offered to only this many handler calls.
_CALLS_WITHOUT_DISKS = 32


@dataclass(eq=False)
class _Offer:
    fault: Fault
    nodes: Sequence[LiveNode]
    since: int
    begin: Callable[..., None]
    calls_left: int = _CALLS_WITHOUT_DISKS


class EarlyCrashes:
    """The planned crashes of one run that may be moved earlier, into the middle of a handler."""

    def __init__(self, target: FaultTarget, random: Random) -> None:
        self._target, self._random = target, random
        self._offers: list[_Offer] = []

    def offer(
        self, fault: Fault, nodes: Sequence[LiveNode], since: int, begin: Callable[..., None]
    ) -> Callable[[], None]:
        """Let the planned crash `fault` hit a handler of one of `nodes`, from the time `since` on.

        Half of the crashes stay as planned. Returns the callback for the planned time. `begin` is
        called once: by that callback, or earlier with the fault that has crashed a node.
        """
        if self._random.below(2):
            return begin
        offer = _Offer(fault, nodes, since, begin)
        self._offers.append(offer)
        self.watch()

        def when_due() -> None:
            if offer in self._offers:
                self._withdraw(offer)
                begin()

        return when_due

    def stop(self) -> None:
        """Stop moving crashes into handlers, and drop the planned crashes that wait for one."""
        self._offers = []
        self.watch()

    def watch(self) -> None:
        """Install the crash hook on the nodes that may now crash early, and remove it elsewhere."""
        for live in self._target.nodes:
            is_offered = self._offer_to(live) is not None
            if is_offered != (live.interrupt == self._interrupt):
                self._target.watch(live, self._interrupt if is_offered else None)

    def _offer_to(self, live: LiveNode) -> _Offer | None:
        now = self._target.event_queue.now
        offers = (each for each in self._offers if each.calls_left and each.since <= now)
        return next((each for each in offers if live in each.nodes), None)

    def _withdraw(self, offer: _Offer) -> None:
        self._offers.remove(offer)
        self.watch()

    def _interrupt(self, live: LiveNode, step: StepDetails) -> bool:
        offer = self._offer_to(live)
        assert offer is not None
        fault = self._crash(offer.fault, live, step)
        if fault is not None:
            self._withdraw(offer)
            offer.begin(fault)
            return True
        offer.calls_left -= live.borrows_disk
        if not offer.calls_left:
            self.watch()
        return False

    def _crash(self, fault: Fault, live: LiveNode, step: StepDetails) -> Fault | None:
        """Randomly crash the node `live` inside the handler that it has just run for `step`.

        Return `fault` with that node's name filled in, or None if the node did not crash.
        """
        target, random, held, disk = self._target, self._random, live.host.held, live.host.disk
        assert held is not None
        assert disk is not None
        partial = live.process.faults.partial_sends > 0
        if not held.may_crash(disk, partial) or disk.has_lied or random.below(2):
            return None
        drawn = aimed(fault, target, random, live.name)
        run = held.run(disk, any_fault=False)
        if is_program(live.kind):  # Its files lose their unsynced writes when it restarts.
            run = _without_disk_faults(run)
        points = run.new_crashes(partial, self._one_omission)
        if drawn is None or not points:
            return None
        point = random.choice(points)
        spared = target.drawn_spared(live.name, run.reached(point))
        target.crash_inside(live, step, run, point._replace(spared=spared))
        return drawn

    def _one_omission(self, links: Sequence[Sequence[int]]) -> list[tuple[int, ...]]:
        """Draw one set of a handler's messages that a crash keeps from being sent, in a list.

        `links` has the numbers of the messages to each receiver, and a random suffix of each is
        lost. There are too many such sets to enumerate (`all_omissions`).
        """
        suffixes = [link[self._random.below(len(link) + 1) :] for link in links]
        return [tuple(sorted(chain(*suffixes)))]


def _without_disk_faults(run: HandlerRun) -> HandlerRun:
    stops = [stop._replace(disks={"": stop.disks[""]}) for stop in run.stops]
    return run._replace(before={"": run.before[""]}, stops=stops)
