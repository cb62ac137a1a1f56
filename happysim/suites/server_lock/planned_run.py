"""The runs with which a scenario of `server_lock` begins: wait for a victim, and then hit it.

A world with a real server cannot be simulated, so such a run chooses among the steps of a search.
"""

import enum
from collections.abc import Callable, Hashable, Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Any

from happysim.model.program_runs import Offer, OfferKind, PickKind
from happysim.search.programs.mixed_scheduler import MixedScheduler
from happysim.suites.server_lock.rules import NAMES
from happysim.worlds.world import World

# The most steps for which an event is held back, because a program that spins lets no time pass.
_WAIT_STEPS = 200
# The steps after a plan's end: enough for late packets, and for a few requests of each contender.
_LAST_STEPS = 30
# The turn of an event that goes before all others. Steps count from 1.
_AT_ONCE = 0


class Action(enum.Enum):
    """What happens to the victim. Each value has the `Offer.strand`s of its fault."""

    CUT_OFF = ("partition",)
    KILL = ("crash", "crash_client")
    PAUSE = ("pause",)
    DROP = ("drop",)
    # Its request takes as long as the latency allows, which needs no fault.
    DELAY = ()


class Packet(enum.Enum):
    """A packet that the victim has sent, or is about to receive."""

    REQUEST = enum.auto()
    REPLY = enum.auto()


@dataclass(frozen=True)
class Opening:
    """The plan of a run. Apart from its `action`, all contenders go in lockstep, without delays.

    Attributes:
        action: What happens to the victim, if anything.
        victims: Returns the names of the contenders that may be hit in a state.
        at: If set, the action waits until such a packet is in flight.
        slow: Instead of `at`: a contender that falls behind the others at one of its requests.
        packets: The run is repeated for each further such packet, up to so many in all.
        until: Whether the action may end in a state. Without an action, whether the run may.
            By default a fault ends at once, and such a run takes its whole time.
    """

    action: Action | None = None
    victims: Callable[[World], Sequence[str]] = lambda _: ()
    _: KW_ONLY
    at: Packet | None = None
    slow: str = ""
    packets: int = 1
    until: Callable[[World], bool] | None = None


class PlannedRun(MixedScheduler):
    """Schedules a run by `opening`, whose action lets `skips` of the victim's packets pass.

    It collects the statistics by which random runs place their faults, so that they need no run
    without a fault. The other `arguments` are those of `MixedScheduler`.
    """

    def __init__(self, opening: Opening, skips: int, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.opening = opening
        self.skips = skips
        self.has_acted = False
        self._victims: Sequence[str] = ()
        self._packets = 0
        self._may_repair = False
        self._delayed: Offer | None = None
        self._fault_step = 0
        self._last_step: int | None = None
        # The types of the faults that were last on offer.
        self._faults: list[Hashable] = []

    @property
    def is_done(self) -> bool:
        """Whether the rest of the run is not worth its steps."""
        return self._last_step is not None and self.seen.steps >= self._last_step

    def look(self, world: World) -> None:
        """Note the state from which the next step is taken."""
        until = self.opening.until
        if self.has_acted:
            self._may_repair = self._may_repair or until is None or until(world)
            return
        if self.opening.action is None and self._last_step is None and until and until(world):
            self._last_step = self.seen.steps + _LAST_STEPS
        self._victims = self.opening.victims(world)
        if self.skips and self._packets and not self._victims:  # Earlier runs had all its packets.
            self._last_step = self.seen.steps

    def pick(self, kind: PickKind, count: int, site: Hashable) -> int:
        """See `Guide`."""
        if kind is PickKind.VALUE:
            return self.random.below(count)
        if kind is PickKind.CLOCK and self._delayed:
            return count - 1
        if kind is PickKind.PREEMPTION:
            self.seen.lines[site] += 1
        return 0

    def event(self, offers: Sequence[Offer]) -> int:
        """See `Guide`."""
        faults = [offer for offer in offers if offer.kind is OfferKind.FAULT]
        repairs = [offer for offer in offers if offer.kind is OfferKind.REPAIR]
        events = [offer for offer in offers if offer.kind in (OfferKind.EVENT, OfferKind.TIMER)]
        if not self.has_acted:
            self._faults = [fault.strand for fault in faults]
        # Without its fault, the run would have had about as many on offer up to its end.
        self.seen.faults.update(self._faults)

        if not self.has_acted and (fault := self._act(events, faults)):
            return offers.index(fault)
        if repairs and (self._may_repair or not events):
            # The victim may need as many steps to come back as it needed to start.
            self._last_step = self.seen.steps + self._fault_step + _LAST_STEPS
            return offers.index(repairs[0])
        if not events:
            return 0
        event = events[super().event(events)]
        if event == self._delayed:
            self._delayed = None
        if self._is_slow(event) or any(self._is_awaited(event, victim) for victim in self._victims):
            self._packets += 1
        return offers.index(event)

    def _act(self, events: list[Offer], faults: list[Offer]) -> Offer | None:
        """Take the action if it is due. Return the one of `faults` that it needs, if any."""
        if self.opening.at and self._packets < self.skips:
            return None
        for victim in self._victims:
            packets = [event for event in events if self._is_awaited(event, victim)]
            if self.opening.at and not packets:
                continue
            if self.opening.action is Action.DELAY:
                self.has_acted = True
                self._delayed = packets[0]
                return None
            for fault in faults:
                if self._hits(fault, victim):
                    self.has_acted = True
                    self._fault_step = self.seen.steps
                    return fault
        return None

    def _is_awaited(self, offer: Offer, victim: str) -> bool:
        """Return whether `offer` is about a packet of `victim` at which the action may come."""
        if self.opening.at is Packet.REQUEST:
            return offer.sender == victim
        return self.opening.at is Packet.REPLY and offer.receiver == victim

    def _is_slow(self, offer: Offer) -> bool:
        return bool(offer.sender) and offer.sender == self.opening.slow

    def _hits(self, fault: Offer, victim: str) -> bool:
        action = self.opening.action
        if action is None or fault.strand not in action.value:
            return False
        if action is Action.DROP:
            return self._is_awaited(fault, victim)
        return fault.program == victim or fault.side == (victim,)

    def _best(self, offers: Sequence[Offer], events: list[int]) -> int:
        return min(events, key=lambda at: self._turn(offers[at]))

    def _turn(self, offer: Offer) -> tuple[int, float]:
        """Return the sort key of `offer`. The oldest event is first, and the seed breaks ties."""
        since = self._since[offer.key]
        rank = self._rank_of(offer.key)
        if offer.sender in self._victims and not self.has_acted:
            rank = 0  # The victim wins each tie, so that it has the same packets in each run.
        if offer == self._delayed:
            return _AT_ONCE if self._may_repair else since + _WAIT_STEPS, rank
        if self._is_slow(offer) and self._packets >= self.skips:
            return since + _WAIT_STEPS, rank
        # Before one of them falls behind, contenders that wake together must be in lockstep.
        if offer.kind is not OfferKind.TIMER or self.opening.slow:
            return since, rank
        if self.opening.action is Action.DELAY and not self._may_repair:
            # The latency leaves the order of near timers open. Contenders are to come by name,
            # and a server is to end the lease during the delay.
            if offer.program in NAMES:
                return self.seen.steps + 1, NAMES.index(offer.program)
            if self._delayed:
                return _AT_ONCE, rank
        return since + _WAIT_STEPS, rank
