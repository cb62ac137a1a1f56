"""One random run of programs together with real servers."""

from __future__ import annotations

import heapq
from collections.abc import Sequence
from typing import Any

from happysim.programs import packets
from happysim.programs.config import ProgramConfig
from happysim.programs.net.server_link import peers_of
from happysim.programs.packets import End, Packet, Peers
from happysim.programs.scheduler import Variant
from happysim.programs.schedulers.runs.random_run import RandomRun
from happysim.programs.server_engine import Event
from happysim.programs.servers.machine import Input, Move, State
from happysim.programs.servers.server_cache import delay_of, input_of, replies_of, wall_start_us
from happysim.programs.states.instance import Instance

_EVENT = "event"


class ServerRun(RandomRun):
    """A `RandomRun` in which the programs also talk to the real `servers`.

    `states` has the current state of each server, by name.
    """

    def __init__(
        self,
        runs: list[Instance],
        seed: int,
        servers: Sequence[ProgramConfig] = (),
        first: State | None = None,
    ) -> None:
        """Create a run of the programs `runs`, whose schedule is drawn from `seed`.

        If `first` is given, the only server starts in that state, and its clock is frozen except
        for a microsecond per reading.
        """
        super().__init__(runs, seed)
        self.servers, self._is_frozen = {each.name: each for each in servers}, first is not None
        self._origin = wall_start_us([each.config for each in runs])
        self.states = {each.name: first or each.server.initial(self._origin) for each in servers}
        self._ticks = max((each.now - self._origin for each in self.states.values()), default=0)
        # The servers' events in the event queue, indexed by the number of their packet.
        self._events: list[tuple[str, Event]] = []
        if any(each.may_hold_times(self._origin) for each in self.states.values()):
            self.clock(False)

    def finish(self) -> None:
        """Serve the requests that are still in flight, and close all connections."""
        for *_, what in sorted(self.event_queue):
            if type(what) is Packet and what.end.owner in self.servers and what.kind != _EVENT:
                self._take_packet(what)
        for name in self.servers:
            for end in self.states[name].survey.sessions:
                self._take_packet(Packet(packets.CLOSE, end))
            if (now := self._time(name)) > self.states[name].now:
                self.states[name] = self.servers[name].server.moved(self.states[name], now)

    def clock(self, is_exact: bool) -> int:
        return super().clock(is_exact) + self._ticks

    def stamp(self) -> int:
        now = self.clock(True)
        self._ticks += 1
        return now

    def vary(self, variants: Sequence[Variant]) -> str:
        """Pick the outcome of a server request: a text from `variants`, or "" for the usual.

        A server's setup, and a function that a property runs, always get the usual outcome.
        """
        settled = [each.text for each in variants if each.is_settled]
        options = settled or ["", *(each.text for each in variants)]
        return "" if self._is_frozen else self.choose(options)

    def connections_to(self, server: str) -> Peers:
        found = (each for run in self.runs.values() for each in peers_of(run.loop.network))
        return tuple(each for each in found if each[0].server == server)

    def _outlives_sender(self, what: Any) -> bool:
        """Return whether the queued event `what` reaches its server even if the client crashes."""
        return type(what) is Packet and what.end.owner in self.servers and what.kind != packets.DATA

    def _time(self, name: str) -> int:
        elapsed = self._ticks if self._is_frozen else self.clock(True)
        return max(self.states[name].now, self._origin + elapsed)

    def _happen(self, run: Instance, what: Any) -> None:
        if type(what) is not Packet or what.end.owner not in self.servers:
            super()._happen(run, what)
        elif what.kind != _EVENT:
            self._take_packet(what)
        else:
            name, event = self._events[what.end.number]
            self._events[what.end.number] = "", event
            if event in self.states[name].survey.events:
                self._serve(name, Input(event=event))

    def _take_packet(self, packet: Packet) -> None:
        name, given = packet.end.owner, input_of(packet)
        while due := [e for e in self.states[name].survey.events if self._is_past(name, e)]:
            self._serve(name, Input(event=due[0]))
        if given.request or given.end in self.states[name].survey.sessions:
            self._serve(name, given, packet.host)

    def _is_past(self, name: str, event: Event) -> bool:
        """Return whether `event` of the server `name` is due, and is one that no client waits for.

        Such events are not queued, so that they keep no run going.
        """
        return event.is_passive and event.at is not None and event.at <= self._time(name)

    def _serve(self, name: str, given: Input, line: str = "") -> Move:
        config = self.servers[name]
        if given.request and config.server.kind.lists_peers(given.request):
            given = given._replace(peers=self.connections_to(name))
        move: Move = config.server.step(
            self.states[name], given, lambda ticks: self._time(name), self.sample, self.vary
        )
        self.states[name] = move.after
        self._ticks += move.effect.ticks
        config.notes.assumptions.update(move.effect.notes)
        for packet in replies_of(move):
            self._send(packet)
        for event in move.after.survey.events:
            if not event.is_passive and (name, event) not in self._events:
                delay = 0 if event.at is None else delay_of(event, self._time(name))
                end = End(name, name, 0, len(self._events), True)
                self._events.append((name, event))
                self._schedule(self._when(delay, delay), Packet(_EVENT, end))
        return move

    def _send(self, packet: Packet) -> None:
        end = packet.end
        if end.server not in self.servers:
            super()._send(packet)
            return
        when = self._when(*self.servers[end.server].latency) if end.serves else self._when(0, 0)
        when = self.last[end] = max(when, self.last.get(end, when))
        if end.client in self.runs:
            self._schedule(when, packet)

    def _schedule(self, when: tuple[int, float], packet: Packet) -> None:
        run = self.runs.get(packet.end.client) or next(iter(self.runs.values()))
        heapq.heappush(self.event_queue, (*when, next(self.numbers), run, packet))
