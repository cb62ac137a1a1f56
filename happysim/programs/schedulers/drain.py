"""Draining: decides how long daemons go on after all other programs have ended.

A run always waits for the requests that are in flight to a daemon. It also lets a daemon work on a
request that it has not answered, or that it may have got through a server. Such work cannot be told
from polling or from heartbeats, so that wait is bounded. If a daemon has answered every request,
its timers no longer fire, but its packets arrive and its running work goes on, within a bound too.
"""

from __future__ import annotations

from typing import NamedTuple

from happysim.programs import packets
from happysim.programs.config import US_PER_S, ProgramConfig
from happysim.programs.packets import Packet

# The most timers, and the most events of any kind, that happen after the other programs have ended.
_TIMERS_MAX, _EVENTS_MAX = 32, 512
# The most events if no daemon is working on a request.
_SETTLING_MAX = 128
# A longer timer is taken for an expiry or an idle timeout, and is not waited for.
LONG_US = 10 * US_PER_S
_PAYLOADS = packets.DATA, packets.DATAGRAM


class Drain(NamedTuple):
    """The daemons and servers that may be `working` on a request, in sorted order.

    `timers` and `events` count what has happened since the other programs ended. Each `config`
    below is that of any program of the world.
    """

    working: tuple[str, ...] = ()
    timers: int = 0
    events: int = 0

    def after_arrival(self, packet: Packet, config: ProgramConfig) -> Drain:
        """Return the state after `packet` has arrived."""
        sender, receiver = packet.end.other.owner, packet.end.owner
        if packet.kind not in _PAYLOADS or receiver in config.awaited:
            return self
        is_to_server = receiver in config.servers
        # Earlier packets among daemons do not count, or every heartbeat would be work.
        is_passed_on = sender in self.working and (is_to_server or self.events > 0)
        if sender not in config.awaited and not is_passed_on:
            return self
        reached = config.daemons if is_to_server else ()
        return self._replace(working=tuple(sorted({*self.working, receiver, *reached})))

    def after_sending(self, packet: Packet, config: ProgramConfig) -> Drain:
        """Return the state after a program has sent `packet`, which may answer a request."""
        sender = packet.end.other.owner
        is_answer = packet.kind in _PAYLOADS and packet.end.owner in config.awaited
        if not is_answer or self.events or sender in config.servers:
            return self
        return self._replace(working=tuple(each for each in self.working if each != sender))

    def after_event(self, is_timer: bool) -> Drain:
        """Return the state after an event that follows the end of the other programs."""
        return Drain(self.working, self.timers + is_timer, self.events + 1)

    def waits_for_packet(self, packet: Packet, config: ProgramConfig) -> bool:
        """Return whether the run goes on because `packet` is in flight."""
        sender, receiver = packet.end.other.owner, packet.end.owner
        if receiver in config.awaited:
            return False
        is_needed = packet.kind in _PAYLOADS if sender in config.awaited else self.is_settling
        return is_needed or self.waits_for(sender) or self.waits_for(receiver)

    @property
    def is_settling(self) -> bool:
        """True if the run goes on for whatever daemons can do without a timer."""
        return self.events < _SETTLING_MAX

    def waits_for(self, name: str, delay_us: float = 0) -> bool:
        """Return whether the run goes on for a step of the program `name` that takes `delay_us`."""
        has_room = self.timers < _TIMERS_MAX and self.events < _EVENTS_MAX
        return has_room and name in self.working and delay_us <= LONG_US
