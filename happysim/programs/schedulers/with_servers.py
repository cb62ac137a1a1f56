"""A search of programs together with real servers.

A request is a packet to its server, so the order of requests and their loss are ordinary choices.
A reply takes no time. It is an event of its own only if something could come between the request's
execution and the reply's arrival: a fault, or another event of the same program.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.choice import Faults
from happysim.model.program_control import Variety
from happysim.programs import packets
from happysim.programs.config import Start, seconds
from happysim.programs.engine import ServerError
from happysim.programs.net.server_link import unpacked
from happysim.programs.packets import Packet
from happysim.programs.schedulers.global_state import Moment
from happysim.programs.schedulers.pauses import PausingChange, PausingSystem
from happysim.programs.schedulers.picks import Picks
from happysim.programs.schedulers.search import ENDS, Reached
from happysim.programs.schedulers.timeline import EPOCH, Event
from happysim.programs.schedulers.transition import Change
from happysim.programs.servers.machine import Input
from happysim.programs.servers.states import ServerLocal, ServerStates, input_of, wall_start_us
from happysim.programs.states.local_state import Local
from happysim.programs.states.transition_cache import States
from happysim.sandbox.intercept import surrounded

_TICKS = (
    "each reading of a clock took a microsecond, and readings within one step were tried in one "
    "order"
)


def _is_request(each: Any, start: Start) -> bool:
    return type(each) is Packet and each.kind == packets.DATA and each.end.owner in start.servers


def faults_with_servers(
    faults: Faults, servers: Sequence[str], names: Sequence[str], has_nodes: bool, is_timed: bool
) -> Faults:
    """Return `faults` for a world with `servers`. Raises `ScenarioError` if it is not supported."""
    clients = tuple(name for name in names if name not in servers)
    if is_timed:
        raise ScenarioError(
            f"a world with the real server {servers[0]} cannot be simulated; search it with "
            "Faults(...), use by=uniform() for random runs, or call run_programs()"
        )
    if has_nodes or not clients:
        raise ScenarioError(
            f"a world with the real server {servers[0]} needs at least one program(), and cannot "
            "have nodes or scripts; write its clients as programs"
        )
    for name in set(faults.crashable).intersection(servers):
        raise ScenarioError(f"Faults(crashable=...): {name!r} is a real server, and cannot crash")
    return replace(faults, crashable=faults.crashable or clients)


class ServedChange(PausingChange):
    """See the module."""

    def crash_client(self, name: str) -> None:
        """Its requests in flight are lost, as if it had crashed just before it sent them."""
        self.crash(name)
        lost = [e for e in self._packets() if _is_request(e, self._start) and e.end.client == name]
        self.held = [each for each in self.held if each not in lost]
        self._remove(lost.__contains__)
        self._forget()

    def rest(self) -> None:
        self.is_over = True

    def end(self) -> None:
        """A request that was sent is still served after its sender has ended."""
        self.is_over = not any(_is_request(e.packet, self._start) for e in self.timeline.events)

    def clock(self, is_exact: bool) -> int:
        """The clocks start after all that the setups have read."""
        servers = (each for each in self.states.values() if type(each) is ServerStates)
        return super().clock(is_exact) + max(each.initial.now - each.origin for each in servers)

    def tick(self) -> None:
        self._start.remarks.fixed.add(_TICKS)
        self.clock(False)
        at = self.timeline.events.index(EPOCH)
        self._move(at, at, -1)

    def _step(self, name: str, kind: str, what: Any) -> None:
        states = self.states[name]
        if type(states) is not ServerStates:
            super()._step(name, kind, what)
            return
        self._start, self.picks.drawer = states.start, states.start.names.index(name)
        try:
            step = states.step(self.programs[name], (kind, what), self)
        except ServerError as error:
            if not _is_request(what, states.start):
                raise
            at = what.host and f" ({what.host})"
            raise ServerError(f"program {what.end.client}{at}: {error}") from None
        self._take_over(name, step)
        for reply in step.sent:
            flying = [each.packet for each in self.timeline.events]
            is_due = not self._is_busy and reply in flying and not self._may_drop(reply)
            if is_due and self.is_alone(reply):
                self.happen(flying.index(reply))

    def _may_drop(self, reply: Packet) -> bool:
        return self._has("drops") and reply.end not in self.programs[reply.end.client].waits.spared

    def is_alone(self, reply: Packet) -> bool:
        """Return whether other events commute with the arrival and with the loss of `reply`."""
        name = reply.end.client
        start, local = self.states[name].start, self.programs[name]
        may_crash = self._has("crashes") and name in start.faults.crashable
        may_stall = self._has("pauses") and local.waits.reads_clock
        if may_crash or may_stall or start.cuts or start.cancels or self._has("partitions"):
            return False
        on_link = [each for each in self._packets() if each.end in (reply.end, reply.end.other)]
        is_pipelined = any(_is_request(each, start) for each in on_link)
        if self.is_paused(name) or (is_pipelined and self._may_drop(reply)):
            return False
        if not local.waits.has_one_source:
            return False
        rivals = [self.timeline.event(at).packet for at in self.timeline.enabled(name)]
        flying = [e for e in self._packets() if e.end.client == name and e.end != reply.end.other]
        return rivals == flying == [reply]

    def _send(self, packet: Packet) -> None:
        is_reply = packet.end.server in self._start.servers and not packet.end.serves
        if is_reply and not self._crosses(packet):
            self._add(self._arrival(packet), 0, 0)
        else:
            super()._send(packet)

    def _forget(self) -> None:
        """Also leave out the closing of a connection for which its server holds no state."""
        super()._forget()
        found, servers = self._packets(), self._start.servers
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


class ServedSystem(PausingSystem):
    """The state space of programs and servers."""

    change = ServedChange

    def __init__(self, starts: Sequence[Start], renumbers: bool = False) -> None:
        self._origin = wall_start_us(list(starts))
        super().__init__(starts, renumbers)
        self._servers = {n: e for n, e in self.states.items() if type(e) is ServerStates}
        # By state, choice and next state, or "" for any: the replies in that step.
        self._replies: dict[tuple[str, str, str], str] = {}

    def _states_of(self, start: Start, renumbers: bool) -> States:
        if start.server is None:
            return super()._states_of(start, renumbers)
        return ServerStates(start, self._origin)

    def event(self, name: str, picks: Picks) -> str:
        """Without overlaps, threads run on to their next request, and a pause ends in a lull."""
        if not picks.leaves_out(Variety.OVERLAPS):
            return super().event(name, picks)
        moment, options = self.known[name][1:3]
        if usual := self._first_local(name):
            drop = Change.drop, options[usual][2]
            some = [usual, *(text for text, each in options.items() if each[1:] == drop)]
            some += [text for text, each in options.items() if each[1] is ServedChange.crash_client]
        else:
            due = [moment.timeline.event(e[2]) for e in options.values() if e[1] is Change.happen]
            is_lull = not any(_is_request(each.packet, self._world) for each in due)
            left_out: list[object] = [] if is_lull else [PausingChange.resume]
            # If the only client stalls as a whole, nobody is left to overtake it.
            has_one_client = len(self.states) == len(self._servers) + 1
            if has_one_client and any(e[1] is PausingChange.delay for e in options.values()):
                left_out.append(PausingChange.pause)
            some = [text for text, each in options.items() if each[1] not in left_out]
        if len(some) == len(options):
            return super().event(name, picks)
        return picks.event_among(some, Variety.OVERLAPS)

    def _first_local(self, name: str) -> str:
        """Return the first choice in the state `name` that delivers a reply or runs a thread."""
        moment, options = self.known[name][1:3]
        programs = dict(zip(self.states, moment.programs, strict=True))
        for text, (_, method, *arguments) in options.items():
            event = moment.timeline.event(arguments[0]) if method is Change.happen else None
            if event is None or event.owner in self._servers:
                continue
            if event.packet and event.packet.end.server in self._servers:
                return text
            if not event.packet and programs[event.owner].pending[event.place].is_thread:
                return text
        return ""

    def after(self, name: str, text: str, picks: Picks) -> tuple[Reached, Change]:
        for each in self._servers.values():
            each.last = None
        reached = ""
        try:
            found = super().after(name, text, picks)
            reached = found[0].name
            if self.mode.below is None and self.mode.given is None:
                self._compute_ahead(found[0])
            return found
        finally:
            for each in self._servers.values():
                if each.last is not None:
                    replies = each.machine.replies_text(each.last.given, each.last.effect)
                    self._replies[name, text, reached] = replies

    def _compute_ahead(self, reached: Reached) -> None:
        for name, each in self._servers.items():
            if each.last is not None and each.machine.is_at(each.last.after):
                timeline, state = reached.moment.timeline, each.last.after
                due = (e[2] for e in reached.options.values() if e[1] is Change.happen)
                events = [e for e in map(timeline.event, due) if e.owner == name]
                inputs = [input_of(e.packet) for e in events if e.packet]
                inputs += [Input(event=e) for e in state.survey.events if e.at is None]
                each.machine.compute_ahead(state, inputs)

    def detail(self, before: str, text: str, after: str) -> str:
        """Return the replies in a step, and the line of the user's code that sent its request."""
        packet: Any = self.packet_of(before, text)
        line = packet.host if _is_request(packet, self._world) else ""
        replies = self._replies.get((before, text, after), "")
        return f"{replies and f' => {replies}'}{line and f' ({line})'}"

    def _packet_text(self, event: Event) -> str:
        packet: Any = event.packet
        end = packet.end
        if end.server not in self._servers or packet.kind != packets.DATA:
            return event.text
        kind = self._servers[end.server].machine.kind
        if end.serves:
            return f"{end.client} -> {end.server}: {kind.describe(unpacked(packet.data)[1])}"
        return f"{end.server} -> {end.client}: {kind.describe_reply(packet.data)}"

    def _options(self, moment: Moment) -> list[Any]:
        programs = dict(zip(self.states, moment.programs, strict=True))
        events = [each for each in moment.timeline.events if each.owner]
        is_idle = not moment.unstarted and not any(each.is_busy for each in moment.programs)
        is_idle = is_idle and all(_is_passive(programs, each) for each in events)
        # A run does not go on only to let its keys expire.
        if is_idle and events and not any(self._repairs(moment)):
            self._check_rest(moment)
            faults = [*self._faults(moment)]
            return [*[(ENDS, ServedChange.rest)] * bool(faults), *faults]
        options = super()._options(moment)
        return self._independent(moment, options) or options

    def _independent(self, moment: Moment, options: list[Any]) -> list[Any]:
        """Return the arrival and the loss of a packet that commutes with all other `options`."""
        prompt = [end for each in moment.programs for end in each.waits.prompt]
        if not (prompt or self.faults.drops) or any(each.is_busy for each in moment.programs):
            return []
        of_packets = [each for each in options if each[1] in (Change.happen, Change.drop)]
        change = ServedChange(self.states, moment, Picks.__new__(Picks))  # It takes no step.
        for _, _, at in of_packets:
            packet = moment.timeline.event(at).packet
            is_reply = packet and packet.end.server in self._servers and not packet.end.serves
            if packet and (change.is_alone(packet) if is_reply else packet.end in prompt):
                return [each for each in of_packets if each[2] == at]
        return []

    def _faults_of_packet(
        self, moment: Moment, packet: Packet, text: str, at: int
    ) -> Iterator[Any]:
        client = moment.programs[self._world.names.index(packet.end.client)]
        if packet.end._replace(serves=False) in client.waits.spared:
            return
        if packet.end.owner not in self._servers:
            yield from super()._faults_of_packet(moment, packet, text, at)
        else:
            found = super()._faults_of_packet(moment, packet._replace(data=b""), text, at)
            yield from (each for each in found if each[1] is Change.drop)

    def _faults(self, moment: Moment) -> Iterator[Any]:
        for text, method, *arguments in super()._faults(moment):
            yield text, ServedChange.crash_client if method is Change.crash else method, *arguments

    def _leases(self, programs: dict[str, Local]) -> list[int]:
        states = [each.state for each in programs.values() if type(each) is ServerLocal]
        return [at - e.now for e in states if e for at in e.survey.leases if at > e.now]

    @contextmanager
    def confirming(self) -> Iterator[None]:
        for each in self._servers.values():
            each.moves = []
        with super().confirming():
            yield
        for each in self._servers.values():
            way = each.moves[:1]
            for move in each.moves[1:]:
                way += [move] * (move.before.name == way[-1].after.name)
            if way:
                surrounded(None, each.machine.confirm, way)

    def assumptions(self) -> list[str]:
        found = super().assumptions()
        found += [
            f"program {name} lost requests and replies only inside {', '.join(names)}"
            for name in self.states
            if (names := self._start(name).droppable)
        ]
        for name, each in self._servers.items():
            least, most = each.start.latency
            found.append(
                f"server {name} never failed; a request reached it after {seconds(least)}"
                + f" to {seconds(most)}" * (least != most)
                + ", and a program with nothing else to do handled the reply in the same step"
            )
        return found


def _is_passive(programs: dict[str, Local], each: Event) -> bool:
    local = programs[each.owner]
    return each.place >= 0 and type(local) is ServerLocal and local.events[each.place].is_passive
