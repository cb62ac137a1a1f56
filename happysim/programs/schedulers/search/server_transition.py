"""One step of a world with real servers.

A reply takes no time. It is an event of its own only if something could come between the request's
execution and the reply's arrival: a fault, or another event of the same program.

Readings of the clock are ordered, so steps with one do not commute. A reply or a program's start
is therefore also an event of its own if it leads to a reading.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from happysim.model.host import UNNAMED
from happysim.model.note import assumption
from happysim.programs import packets
from happysim.programs.config import US_PER_S, ProgramConfig, without_ticks
from happysim.programs.packets import End, Packet, Peers
from happysim.programs.scheduler import Variant
from happysim.programs.schedulers.search.pauses import PausingTransition
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.machine import Move
from happysim.programs.servers.server_cache import ServerCache, ServerLocal
from happysim.programs.states.local_state import LocalState

# A program's delayed start is modelled as a datagram to this port, which no socket can have.
_START = -3
# The resolutions to which programs round the time, as `int(time.time())` does.
_RESOLUTIONS_US = 1000, US_PER_S
# An entry of `spent`: a program has read the time, or the result of a request has depended on it.
_TIME_MATTERS = "time"
_TICKS = assumption(
    "each reading of a clock took a microsecond, and none came between two in one step",
    "1 microsecond per clock reading",
)
_FEW_TIMES = assumption(
    "after a pause or a crash, clocks were read at only four times: the earliest, a millisecond "
    "and a second after it, and the latest",
    "four times after a pause or a crash",
)


def is_start(packet: Packet | None) -> bool:
    """Return whether the arrival of `packet` starts its program."""
    return packet is not None and packet.end.port == _START


def is_request(each: Any, config: ProgramConfig) -> bool:
    """Return whether `each` is a packet with a request to one of the servers in `config`."""
    return type(each) is Packet and each.kind == packets.DATA and each.end.owner in config.servers


def _has_several_clients(config: ProgramConfig) -> bool:
    return len(config.names) > len(config.servers) + 1


def _used_time(move: Move | None) -> bool:
    """Return whether the server's `move` used the time for more than the timeout of a request."""
    return move is not None and move.effect.reads_clock and bool(move.effect.replies)


class ServerTransition(PausingTransition):
    """A `Transition` in a world with real servers.

    A reply is delivered in the step of its request, unless something could come between the two.
    """

    _stamps = 0

    def crash_client(self, name: str) -> None:
        """Crash `name`. Its requests in flight are lost, as if it had crashed before sending."""
        self.crash(name)
        lost = [e for e in self._packets() if is_request(e, self._config) and e.end.client == name]
        self.held = [each for each in self.held if each not in lost]
        self._remove(lost.__contains__)
        self._prune_packets()

    def rest(self) -> None:
        self.is_over = True

    def end(self) -> None:
        """End the run, unless a request is in flight: it is served even if its sender has ended."""
        self.is_over = not any(is_request(e.packet, self._config) for e in self.timeline.events)

    # -- the clock -------------------------------------------------------------------------------

    def clock(self, is_exact: bool) -> int:
        """Return the time in microseconds, which starts after the setup of all servers.

        Unless `is_exact`, it is the earliest possible time, rounded down to a millisecond.
        """
        servers = (each for each in self.caches.values() if type(each) is ServerCache)
        now = super().clock(is_exact) + max(each.initial.now - each.origin for each in servers)
        return now if is_exact else without_ticks(now)

    @property
    def _ignores_time(self) -> bool:
        """Leave the time out if nothing has observed it, so that an idle daemon forms a cycle.

        Otherwise each timeout of a blocking request would lead to a new state.
        """
        is_unobserved = self._config.is_endless and _TIME_MATTERS not in self.spent
        return is_unobserved or super()._ignores_time

    def _timeless_name(self, local: LocalState) -> bytes:
        if type(local) is not ServerLocal:
            return super()._timeless_name(local)
        if local.state is None or local.state.survey.events or local.state.survey.leases:
            return b""
        return local.state.survey.identity or b""

    def _keep_time(self) -> None:
        self.is_open = True
        if self._config.is_endless and _TIME_MATTERS not in self.spent:
            self.spent.append(_TIME_MATTERS)

    def stamp(self) -> int:
        self._keep_time()
        self._config.notes.assumptions.add(_TICKS)
        early, late = self._elapsed()
        if {*self.spent} - {_TIME_MATTERS} and late - early > US_PER_S:
            self._config.notes.assumptions.add(_FEW_TIMES)
            self._pick_time(early, late, *(early + each for each in _RESOLUTIONS_US))
        now, at = self.clock(True), self._epoch()
        self._move(at, at, -1)
        self._stamps += 1
        return now

    def _trial(
        self, name: str, take: Callable[[ServerTransition], None]
    ) -> ServerTransition | None:
        """Try the step `take` of the program `name` on a copy of this transition.

        Return the copy if the step may read the clock, and otherwise None.
        """
        trial = self._trial_copy(name, take)
        after = trial.programs[name]
        may_read = after.waits.reads_clock or self.programs[name].waits.reads_clock
        is_open = may_read and (trial.picks.has_picked or after.is_busy)
        return trial if trial._stamps > self._stamps or is_open else None

    def _begin(self, name: str, has_crashed: bool) -> None:
        """Start the program `name`, or make its start an event if it reads the clock.

        A program that listens on a port always starts at once, because others expect that.
        """
        world = self.caches[name].config
        if not has_crashed and world.server is None and _has_several_clients(world):
            trial = self._trial(name, lambda each: Transition._begin(each, name, False))
            if trial is not None and not trial.programs[name].ports:
                packet = Packet(packets.DATAGRAM, End(name, name, _START, 0, True))
                self._add(self._arrival(packet), 0, 0)
                return
        super()._begin(name, has_crashed)

    def _deliver(self, name: str, packet: Packet) -> None:
        if is_start(packet):
            super()._begin(name, has_crashed=False)
        else:
            super()._deliver(name, packet)

    # -- requests and replies --------------------------------------------------------------------

    def _step(self, name: str, kind: str, what: Any) -> None:
        cache = self.caches[name]
        if type(cache) is not ServerCache:
            super()._step(name, kind, what)
            return
        self._config, self.picks.drawer = cache.config, cache.config.names.index(name)
        try:
            step = cache.step(self.programs[name], (kind, what), self)
        except ServerError as error:
            if not is_request(what, cache.config):
                raise
            at = what.host and f" ({what.host})"
            raise ServerError(f"program {what.end.client}{at}: {error}") from None
        if _used_time(cache.last):
            self._keep_time()
        self._apply(name, step)
        for reply in step.sent:
            flying = [each.packet for each in self.timeline.events]
            is_due = not self._is_busy and reply in flying and not self._may_drop(reply)
            if is_due and self.is_alone(reply):
                self.happen(flying.index(reply))

    def vary(self, variants: Sequence[Variant]) -> str:
        if settled := [each.text for each in variants if each.is_settled]:
            return settled[0]
        texts = [each.text for each in variants if not each.needs_rival or self._has_rival()]
        picked = self.picks.choose([UNNAMED, *texts]) if texts else UNNAMED
        return "" if picked == UNNAMED else picked

    def _has_rival(self) -> bool:
        """Return whether an event or a fault may lead to another request at this very instant."""
        configs = (each.config for each in self.caches.values())
        if "crashes" in self.spent or self.held or self._has("crashes"):
            return True
        if self.unstarted or any(each.cancels for each in configs):
            return True
        return any(self.timeline.bound(0, at) >= 0 for at in self.timeline.enabled(""))

    def connections_to(self, server: str) -> Peers:
        return tuple(
            (end, handshake)
            for each in self.programs.values()
            for end, handshake in each.waits.peers
            if end.server == server and end.other in each.ends
        )

    def serve_handshakes(self) -> None:
        """Serve the due queries by which a framework inspects a new connection, as one step."""
        while not (self._is_busy or self.unstarted) and (due := self._prompt_requests()):
            packet: Any = self.timeline.event(due[0]).packet
            server: Any = self.caches[packet.end.server]
            last = server.last
            self.happen(due[0])
            server.last = last

    def _prompt_requests(self) -> list[int]:
        prompt = [end for each in self.programs.values() for end in each.waits.prompt]
        events = enumerate(self.timeline.events if prompt else ())
        found = [at for at, each in events if each.packet and each.packet.end in prompt]
        return [at for at in found if not self.timeline.bound(at, 0)]

    def _may_drop(self, reply: Packet) -> bool:
        return self._has("drops") and reply.end not in self.programs[reply.end.client].waits.spared

    def is_alone(self, reply: Packet) -> bool:
        """Return whether the server's `reply` can be delivered in the same step as its request.

        It can if all other events commute with the arrival and with the loss of the reply.
        """
        name = reply.end.client
        config, local = self.caches[name].config, self.programs[name]
        may_crash = self._has("crashes") and name in config.faults.crashable
        may_stall = self._has("pauses") and local.waits.reads_clock
        may_fail = (
            may_crash or may_stall or config.cuts or config.cancels or self._has("partitions")
        )
        if may_fail and reply.end.other not in local.waits.prompt:
            return False
        on_link = [each for each in self._packets() if each.end in (reply.end, reply.end.other)]
        is_pipelined = any(is_request(each, config) for each in on_link)
        if self.is_paused(name) or (is_pipelined and self._may_drop(reply)):
            return False
        if not local.waits.has_one_source:
            return False
        rivals = [self.timeline.event(at).packet for at in self.timeline.enabled(name)]
        flying = [e for e in self._packets() if e.end.client == name and e.end != reply.end.other]
        if not rivals == flying == [reply]:
            return False
        if local.is_live:  # A trial would use up the instance. This is one of the possible orders.
            return True
        at = [each.packet for each in self.timeline.events].index(reply)
        return not (
            _has_several_clients(config) and self._trial(name, lambda each: each.happen(at))
        )

    def _send(self, packet: Packet) -> None:
        is_reply = packet.end.server in self._config.servers and not packet.end.serves
        if is_reply and not self._crosses(packet):
            self._add(self._arrival(packet), 0, 0)
        else:
            super()._send(packet)

    def _prune_packets(self) -> None:
        """Remove undeliverable packets, and closes of connections that have no server state."""
        super()._prune_packets()
        found, servers = self._packets(), self._config.servers
        busy = {each.end for each in found if each.kind == packets.DATA}
        idle = [
            each
            for each in found
            if each.end.owner in servers
            and each.end not in busy
            and each.end not in self.programs[each.end.owner].ends.keys()  # noqa: SIM118
        ]
        if idle:
            self.held = [each for each in self.held if each not in idle]
            self._remove(idle.__contains__)
