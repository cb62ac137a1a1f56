"""Who is alive, for servers whose own protocol does not say: they ping each other in rounds.

A follower hears its leader alone, and few leaders hear their followers. So this takes messages of
its own, and is off unless a server is given `roll_call=RollCall()`.

**Source**: Chandra and Toueg, *Unreliable failure detectors for reliable distributed systems*,
JACM 1996: whoever is down is suspected in the end, and so may be one that is slow or cut off.

**Assumes**: a round trip takes less than `rounds` rounds. No decision of a server rests on it.

**Deviates**: the timeout does not grow after a wrong suspicion.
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
    """Ping the others every `seconds`; who has answered in none of `rounds` rounds is not alive.

    It is for runs in time: in an exhaustive search the rounds have no bound.
    Raises `ProtocolError` where either is not above 0.
    """

    seconds: float = 0.25
    rounds: int = 4
    number: int = 0  # of the round under way
    answered: tuple[tuple[str, int], ...] = ()  # who is alive, and the last round that it answered

    def __post_init__(self) -> None:
        if not all(
            isinstance(each, int | float) and each > 0 for each in (self.seconds, self.rounds)
        ):
            raise ProtocolError(
                f"RollCall(seconds={self.seconds!r}, rounds={self.rounds!r}): give numbers above 0"
            )

    def next_round(self) -> RollCall:
        """Without those whose last answer is too old by then."""
        kept = tuple(each for each in self.answered if self.number - each[1] < self.rounds)
        return replace(self, number=self.number + 1, answered=kept)

    def with_answer(self, server: str, number: int) -> RollCall:
        """A late answer, or a copy, says that the server was up in its round, and not now."""
        if not 0 <= self.number - number <= self.rounds:
            return self
        answered = dict(self.answered)
        answered[server] = max(number, answered.get(server, number))
        return replace(self, answered=tuple(sorted(answered.items())))


def check_roll_call(name: str, roll_call: object) -> None:
    """Raise `ProtocolError` for a setting that is no roll call."""
    if roll_call is not None and not isinstance(roll_call, RollCall):
        raise ProtocolError(f"{name}: roll_call={roll_call!r}; write RollCall(seconds=0.25)")


class CallsTheRoll(TellsStatus):
    """What nodes with a field `roll_call` have in common. Their `on_start` calls `call_roll`."""

    name: str
    roll_call: RollCall | None

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Whom to ping."""
        raise NotImplementedError

    def status(self) -> ServerStatus:
        """Nobody leads."""
        return ServerStatus(None, self.found_alive())

    def found_alive(self) -> tuple[str, ...] | None:
        """This server and those that have answered of late, by name; None where it asks nobody."""
        if self.roll_call is None:
            return None
        return tuple(sorted((self.name, *dict(self.roll_call.answered))))

    @on.timer("roll call")
    def call_roll(self, host: Host) -> None:
        """Any node answers these pings, whether it calls the roll itself or not."""
        if self.roll_call is not None:
            self.roll_call = self.roll_call.next_round()
            host.broadcast(HostPing(self.roll_call.number, self.name), to=self.on_the_roll(host))
            host.set_timer("roll call", self.roll_call.seconds)

    @on(HostPong)
    def note_present(self, host: Host, server: str, pong: HostPong) -> None:
        """The server was up in that round."""
        if self.roll_call is not None:
            self.roll_call = self.roll_call.with_answer(server, pong.sequence)
