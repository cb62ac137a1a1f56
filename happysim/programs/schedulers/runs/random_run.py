"""The scheduler of one random run, which neither hashes nor stores states.

Each delay is drawn when it starts, and the same seed gives the same run.
"""

from __future__ import annotations

import heapq
import math
from collections import defaultdict
from itertools import count
from random import Random  # noqa: TID251 - it is seeded, and `random()` is the same in all versions
from typing import Any

from happysim.programs import packets
from happysim.programs.horizon import Progress
from happysim.programs.net import os_rules
from happysim.programs.packets import End, Packet, Port
from happysim.programs.scheduler import Scheduler
from happysim.programs.shims.files.virtual_disk import first_disk
from happysim.programs.states.deadlock import deadlock_of
from happysim.programs.states.instance import BEGIN, DUE, GO_ON, PACKET, Instance
from happysim.programs.states.replay import raised_in
from happysim.sandbox.intercept import sandboxed


class RandomRun(Scheduler):
    """One run of the program instances `runs` together, with a schedule drawn from `seed`."""

    def __init__(self, runs: list[Instance], seed: int) -> None:
        self.runs = {each.config.name: each for each in runs}
        self.random = Random(seed).random
        self.now, self.epoch = 0, -1
        self.inside: Any = None
        # The event queue: time, random tie-breaker, sequence number, program and event.
        self.event_queue: list[tuple[int, float, int, Instance, Any]] = []
        self.numbers, self.connections = count(), count()
        # By end: when its last packet is due, and the bytes in flight.
        self.last: dict[End, tuple[int, float]] = {}
        self.flying = defaultdict[End, int](int)
        self.awaited = sum(not each.config.daemon for each in runs) or math.inf
        self._progress = Progress()

    def to_the_end(self, until: float) -> dict[str, Any]:
        for run in self.runs.values():
            self._step(run, BEGIN, first_disk(run.config.folder) if run.config.folder else ())
        has_daemons, is_cut = bool(self.inside.config.daemons), False
        while self.event_queue and (self.awaited or has_daemons):
            at, _, _, run, what = self.event_queue[0]
            busy = self.inside
            if busy.is_busy and not busy.is_done:
                is_late = busy.loop.has_fired_timer and not _is_timer(run, what)
                if run is not busy or at > self.now or is_late or self.random() < 0.7:
                    is_cut = self._reaches_horizon(is_timer=False)
                    if is_cut:
                        break
                    self._step(busy, GO_ON, None)
                    continue
            heapq.heappop(self.event_queue)
            if type(what) is Packet or what in run.loop.pending:
                if at > until and self.awaited:
                    raise TimeoutError(
                        "the programs are still running; increase `seconds`, or set daemon=True"
                    )
                is_cut = at > until or self._reaches_horizon(_is_sleep(run, what))
                if is_cut:
                    break
                self.now = at
                self._happen(run, what)
            elif not self.event_queue and run.is_busy and not run.is_done:
                self._step(run, GO_ON, None)
        for run in self.runs.values():
            # A thread of a daemon that the horizon has cut may yet get the lock that it waits for.
            failure = Instance.unawaited if is_cut else deadlock_of
            if not run.is_done and (error := failure(run)):
                raise error
        return {name: run.main._result for name, run in self.runs.items()}

    def _reaches_horizon(self, is_timer: bool) -> bool:
        """Count the next step if only daemons are left, and return whether it is one too many."""
        if self.awaited:
            return False
        self._progress = self._progress.after_step(is_timer)
        return self._progress.is_beyond(self.inside.config.horizon)

    def _happen(self, run: Instance, what: Any) -> None:
        is_packet = type(what) is Packet
        if is_packet:
            self.flying[what.end] -= len(what.data) if what.kind == packets.DATA else 0
        if not run.is_done:
            self._step(run, PACKET if is_packet else DUE, what)
        elif is_packet:
            for reply in os_rules.replies_while_down(what):
                self._send(reply)

    def _enter(self, run: Instance | None) -> None:
        """Swap in the globals of the program instance `run`, or the real globals for None.

        They stay in effect until another program runs.
        """
        if self.inside is not run:
            if self.inside is not None:
                self.inside.__exit__()
            self.inside = run and run.__enter__()

    def _step(self, run: Instance, kind: str, what: Any) -> None:
        self._enter(run)
        loop, event_queue = run.loop, self.event_queue
        first, open_ends = loop.expected, [*loop.network.ends]
        is_tied = (
            event_queue
            and event_queue[0][0] == self.now
            and event_queue[0][3] is run
            and kind != BEGIN
        )
        run.happen(kind, what, True if is_tied else None, None, self)
        if (error := raised_in(run)) is not None:
            raise error
        for key in range(first + 1, loop.expected + 1):
            if key in loop.pending:
                _, least, most, is_timer, is_thread = loop.pending[key][0]
                most = least if is_thread and self.sample(4) else most
                at, tie = self._when(least, most)
                if is_timer and not run.config.reorders_timers:
                    tie = 0
                heapq.heappush(event_queue, (at, tie, next(self.numbers), run, key))
        for packet in loop.network.sent:
            self._send(packet)
        if run.is_done:
            sandboxed(None, run.isolation.check)
            self.awaited -= not run.config.daemon
            loop.pending.clear()
            for packet in os_rules.closes_at_exit(open_ends, loop.network.sent):
                self._send(packet)

    def _when(self, least: int, most: int) -> tuple[int, float]:
        # Short delays are more likely, as on a real network.
        return self.now + least + int((most - least) * self.random() ** 3), self.random()

    def _send(self, packet: Packet) -> None:
        end = packet.end
        run = self.runs[end.owner]
        when = self._when(*run.config.latency)
        if packet.kind != packets.DATAGRAM:
            when = self.last[end] = max(when, self.last.get(end, when))
        self.flying[end] += len(packet.data) if packet.kind == packets.DATA else 0
        heapq.heappush(self.event_queue, (*when, next(self.numbers), run, packet))

    def close(self) -> None:
        try:
            for run in self.runs.values():
                self._enter(run)
                run.close()
        finally:
            self._enter(None)

    # -- Scheduler -------------------------------------------------------------------------------

    def sample(self, outcomes: int) -> int:
        return outcomes * int(self.random() * 2**53) >> 53

    def clock(self, is_exact: bool) -> int:
        self.epoch = self.now if self.epoch < 0 else self.epoch
        return self.now - self.epoch

    def port_owner(self, is_datagram: bool, port: Port) -> str:
        runs = self.runs.items()
        bound = ((name, run.loop.network.bound) for name, run in runs if not run.is_done)
        return os_rules.port_owner(os_rules.owners_of(bound), is_datagram, port)

    def connection_number(self, server: str, port: Port) -> int:
        return next(self.connections)

    def is_window_full(self, end: End, room: int) -> bool:
        sock = self.runs[end.owner].loop.network.ends.get(end)
        return self.flying[end] + (0 if sock is None else len(sock.buffer)) > room


def _is_sleep(run: Instance, what: Any) -> bool:
    return _is_timer(run, what) or (
        what in run.loop.pending and run.loop.pending[what][0].least > 0
    )


def _is_timer(run: Instance, what: Any) -> bool:
    return what in run.loop.pending and run.loop.pending[what][0].is_timer
