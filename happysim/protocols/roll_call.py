"""An optional ping-based failure detector, which lets a server report which peers are alive.

A follower hears only from its leader, and few leaders hear from all followers. So this needs
messages of its own, and is off unless a server has `roll_call=RollCall()`.

**Source**: Chandra and Toueg, *Unreliable failure detectors for reliable distributed systems*, JACM
1996: a crashed server is eventually suspected, and a slow or partitioned one may be too.

**Assumes**: a round trip takes less than `rounds` rounds. No protocol decision depends on it.

**Deviates**: the timeout does not grow after a false suspicion.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.node import on
from happysim.protocols.status import ServerStatus, TellsStatus


@dataclass(frozen=True)
class RollCall:
    """Settings and state of the periodic pings behind `ServerStatus.alive`.

    Use it in simulations only, because the rounds make the state space infinite.

    Args:
        seconds: The interval between rounds of pings.
        rounds: A peer counts as alive if it has responded in any of this many recent rounds.

    Raises:
        ProtocolError: If either is not positive.
    """

    seconds: float = 0.25
    rounds: int = 4
    number: int = 0  # of the current round
    answered: tuple[tuple[str, int], ...] = ()  # (live peer, last round that it answered)

    def __post_init__(self) -> None:
        if not all(
            isinstance(each, int | float) and each > 0 for each in (self.seconds, self.rounds)
        ):
            raise ProtocolError(
                f"RollCall(seconds={self.seconds!r}, rounds={self.rounds!r}): both must be positive"
            )

    def next_round(self) -> RollCall:
        """Return a copy for the next round of pings, without peers silent for too long."""
        kept = tuple(each for each in self.answered if self.number - each[1] < self.rounds)
        return replace(self, number=self.number + 1, answered=kept)

    def with_answer(self, server: str, number: int) -> RollCall:
        """Return a copy that records the response of `server` to round `number` of the pings.

        The round may be an earlier one. A response that is too old changes nothing.
        """
        if not 0 <= self.number - number <= self.rounds:
            return self
        answered = dict(self.answered)
        answered[server] = max(number, answered.get(server, number))
        return replace(self, answered=tuple(sorted(answered.items())))


def check_roll_call(name: str, roll_call: object) -> None:
    """Raise `ProtocolError` if `roll_call` is neither a `RollCall` nor None."""
    if roll_call is not None and not isinstance(roll_call, RollCall):
        raise ProtocolError(f"{name}: roll_call={roll_call!r}; use RollCall(seconds=0.25)")


class CallsTheRoll(TellsStatus):
    """A mixin for nodes with a `roll_call` field. Their `on_start` must call `call_roll`."""

    name: str
    roll_call: RollCall | None

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Return the names of the peers that the failure detector pings. Subclasses define this."""
        raise NotImplementedError

    def status(self) -> ServerStatus:
        """Return a `ServerStatus` with no leader, and the servers that recently answered pings."""
        return ServerStatus(None, self.found_alive())

    def found_alive(self) -> tuple[str, ...] | None:
        """Return this server and the peers that responded recently; None if `roll_call` is off."""
        if self.roll_call is None:
            return None
        return tuple(sorted((self.name, *dict(self.roll_call.answered))))

    @on.timer("roll call")
    def call_roll(self, host: Host) -> None:
        """Start a round of pings. Every node responds to them, even without a `roll_call`."""
        if self.roll_call is not None:
            self.roll_call = self.roll_call.next_round()
            host.broadcast(HostPing(self.roll_call.number, self.name), to=self.on_the_roll(host))
            host.set_timer("roll call", self.roll_call.seconds)

    @on(HostPong)
    def note_present(self, host: Host, server: str, pong: HostPong) -> None:
        """Record that `server` was alive in the round of pings that `pong` answers."""
        if self.roll_call is not None:
            self.roll_call = self.roll_call.with_answer(server, pong.sequence)
