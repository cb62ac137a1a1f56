"""Adapts a real server to a search of programs, as one more program with states and events."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim.model.note import NoteKind, kind_of
from happysim.programs import packets
from happysim.programs.config import ProgramConfig, whole_milliseconds
from happysim.programs.net.server_link import unpacked
from happysim.programs.packets import End, Packet
from happysim.programs.pending_event import Pending
from happysim.programs.scheduler import Scheduler
from happysim.programs.server_engine import Event
from happysim.programs.servers.machine import Input, Machine, Move, State
from happysim.programs.shims.files.virtual_disk import Disk
from happysim.programs.states.instance import BEGIN, DUE
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.replay import Recorded, Step
from happysim.programs.states.transition_cache import TransitionCache
from happysim.sandbox.virtual_system import WALL_START_NS


def wall_start_us(configs: list[ProgramConfig]) -> int:
    """Return the time at which the wall clocks of a world start, in microseconds since 1970."""
    real = (each.real_clocks.wall_ns for each in configs if each.real_clocks)
    return next(real, WALL_START_NS) // 1000


def input_of(packet: Packet) -> Input:
    """Convert a client's `packet` to a server input: a request, or the connection's closing."""
    if packet.kind != packets.DATA:
        return Input(packet.end)
    handshake, request = unpacked(packet.data)
    return Input(packet.end, request, handshake)


def replies_of(move: Move) -> list[Packet]:
    """Return the packets that a server sends in `move`."""
    return [
        Packet(packets.DATA if data else packets.CLOSE, end.other, data)
        for end, data in move.effect.replies
    ]


def delay_of(event: Event, now: int) -> int:
    """Return the microseconds from `now` until `event` happens."""
    return 0 if event.at is None else whole_milliseconds(max(0, event.at - now))


class _Sessions(dict[End, int]):
    """A server's table of connections, for which `in` is always true.

    A connection is opened by its first request, so a packet may arrive for an unknown one.
    """

    def __contains__(self, end: object) -> bool:
        return True


@dataclass(eq=False)
class ServerLocal(LocalState):
    """The state of a real server, as schedulers see it. `state` is None before the world begins."""

    state: State | None = None

    @property
    def events(self) -> tuple[Event, ...]:
        return () if self.state is None else self.state.survey.events


class ServerCache(TransitionCache):
    """The visited states of a real server and the steps between them, as a search uses them.

    `origin` is the time at which the world starts, in microseconds since 1970.
    """

    def __init__(self, config: ProgramConfig, origin: int) -> None:
        super().__init__(config)
        self.machine: Machine = config.server
        self.origin: int = origin
        self.initial: State = self.machine.initial(origin)
        # The last move, and all since `taken` was set.
        self.last: Move | None = None
        self.moves: list[Move] = []

    def down(self, disk: Disk) -> LocalState:
        return self.known.setdefault("down", ServerLocal("down", ends=_Sessions()))

    def step(self, local: Any, step_input: tuple[Any, ...], scheduler: Scheduler) -> Step:
        kind, what = step_input[:2]
        if kind == BEGIN:
            if self.initial.may_hold_times(self.origin):
                scheduler.clock(False)
            return self._step(local, self.initial, [])
        given = Input(event=local.events[what]) if kind == DUE else input_of(what)
        if kind != DUE and not given.request and given.end not in local.state.survey.sessions:
            return self._step(local, local.state, [])

        def clock(ticks: bool) -> int:
            return self.origin + (scheduler.stamp() if ticks else scheduler.clock(True))

        if given.request and self.machine.kind.lists_peers(given.request):
            given = given._replace(peers=scheduler.connections_to(self.config.name))
        move = self.machine.step(local.state, given, clock, scheduler.sample, scheduler.vary)
        self.last = move
        for note in move.effect.notes:
            notes = self.config.notes
            (notes.gaps if kind_of(note) is NoteKind.SAMPLED else notes.assumptions).add(note)
        if self.taken is not None:
            self.moves.append(move)
        return self._step(local, move.after, replies_of(move), given.event)

    def _step(
        self, before: ServerLocal, state: State, sent: list[Packet], fired: Event | None = None
    ) -> Step:
        after = self.known.get(state.name) or self._local(state)
        places = {each: at for at, each in enumerate(before.events) if each != fired}
        origins = tuple(places.get(each, -1) for each in state.survey.events)
        return Step(after, Recorded(before, after, (), (), [], {}), origins, sent)

    def _local(self, state: State) -> LocalState:
        survey = state.survey
        made = self.known[state.name] = ServerLocal(state.name, is_up=True, state=state)
        delays = [delay_of(each, state.now) for each in survey.events]
        made.pending = tuple(
            Pending(each.text, delay, delay, each.at is not None)
            for each, delay in zip(survey.events, delays, strict=True)
        )
        made.keys, made.tasks = tuple(range(len(delays))), survey.lines
        made.ends = _Sessions.fromkeys(survey.sessions, 0)
        return made

    def keep_apart(self, why: str) -> None:
        """Ignore a request to stop merging states: a server's fingerprint misses no state."""
