"""A search of programs together with real servers.

A request is a packet to its server, so the order of requests and their loss are ordinary choices.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any, cast

from happysim.content.overriding import overriding
from happysim.errors import ScenarioError
from happysim.model.faults import Faults
from happysim.model.note import assumption
from happysim.programs import packets
from happysim.programs.config import ProgramConfig, seconds
from happysim.programs.net.server_link import unpacked
from happysim.programs.packets import Packet
from happysim.programs.schedulers.search.global_state import GlobalState, Visited
from happysim.programs.schedulers.search.option import Option
from happysim.programs.schedulers.search.pauses import PausingSearch
from happysim.programs.schedulers.search.picks import Picks
from happysim.programs.schedulers.search.program_search import BEGINS, ENDS, due_events
from happysim.programs.schedulers.search.server_transition import ServerTransition, is_start
from happysim.programs.schedulers.search.timeline import Event
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.servers.machine import Input
from happysim.programs.servers.server_cache import ServerCache, ServerLocal, input_of, wall_start_us
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.threads.thread import without_address
from happysim.sandbox.intercept import sandboxed


def faults_with_servers(
    faults: Faults, servers: Sequence[str], names: Sequence[str], has_nodes: bool, is_timed: bool
) -> Faults:
    """Return `faults` restricted to the clients, for a world with real `servers`.

    Raises `ScenarioError` if the world is simulated, has nodes or no client, or lets a server
    crash.
    """
    clients = tuple(name for name in names if name not in servers)
    if is_timed:
        raise ScenarioError(
            f"a world with the real server {servers[0]} cannot be simulated, or have a timing= or "
            "cuts=; search it with other Faults(...), use by=uniform(), or call run_programs()"
        )
    if has_nodes or not clients:
        raise ScenarioError(
            f"a world with the real server {servers[0]} needs at least one program(), and cannot "
            "have nodes or scripts; write its clients as programs"
        )
    for name in set(faults.crashable).intersection(servers):
        raise ScenarioError(f"Faults(crashable=...): {name!r} is a real server, and cannot crash")
    return replace(faults, crashable=faults.crashable or clients)


class ServerSearch(PausingSearch):
    """The state space of programs together with real servers, such as Redis."""

    transition_class = ServerTransition

    def __init__(self, configs: Sequence[ProgramConfig], renumbers: bool = False) -> None:
        self._origin = wall_start_us(list(configs))
        super().__init__(configs, renumbers)
        self._servers = {n: e for n, e in self.caches.items() if type(e) is ServerCache}
        self.servers = configs[0].servers
        # The server's replies in each step, by state, choice and next state ("" if the step
        # raised).
        self.replies: dict[tuple[str, str, str], str] = {}

    def _cache_of(self, config: ProgramConfig, renumbers: bool) -> TransitionCache:
        if config.server is None:
            return super()._cache_of(config, renumbers)
        return ServerCache(config, self._origin)

    def after(self, name: str, text: str, picks: Picks) -> tuple[Visited, Transition]:
        for each in self._servers.values():
            each.last = None
        visited = ""
        try:
            found = super().after(name, text, picks)
            visited = found[0].name
            if self.mode.below is None and self.mode.given is None and picks.journal is None:
                self._compute_ahead(found[0])
            return found
        finally:
            for each in self._servers.values():
                if each.last is not None and not (picks.journal and picks.journal.is_live):
                    replies = each.machine.replies_text(each.last.given, each.last.effect)
                    self.replies[name, text, visited] = replies

    def _visit(self, transition: Any) -> Visited:
        transition.serve_handshakes()
        return super()._visit(transition)

    def try_option(self, state: GlobalState, option: Option, picks: Picks) -> Transition:
        transition: Any = super().try_option(state, option, picks)
        transition.serve_handshakes()
        return cast("Transition", transition)

    @contextmanager
    def looking_ahead(self) -> Iterator[None]:
        with super().looking_ahead(), ExitStack() as stack:
            for server in self._servers.values():
                stack.enter_context(overriding(server, "last", None))
                stack.enter_context(overriding(server, "moves", []))
            yield

    def _compute_ahead(self, visited: Visited) -> None:
        for name, each in self._servers.items():
            if each.last is not None and each.machine.is_at(each.last.after):
                timeline, state = visited.state.timeline, each.last.after
                due = due_events(visited.options.values())
                events = [e for e in map(timeline.event, due) if e.owner == name]
                inputs = [input_of(e.packet) for e in events if e.packet]
                inputs += [Input(event=e) for e in state.survey.events if e.at is None]
                each.machine.compute_ahead(state, inputs)

    def _packet_text(self, event: Event) -> str:
        packet: Any = event.packet
        end = packet.end
        if is_start(packet):
            return self._of(end.owner, BEGINS)
        if end.server not in self._servers:
            return event.text
        kind = self._servers[end.server].machine.kind
        if packet.kind != packets.DATA:
            text = "a reset" if packet.kind == packets.RESET else "close the connection"
        elif end.serves:
            text = kind.describe(unpacked(packet.data)[1])
        else:
            text = kind.describe_reply(packet.data)
        return f"{end.other.owner} -> {end.owner}: {without_address(text)}"

    def _options(self, state: GlobalState) -> list[Option]:
        programs = dict(zip(self.caches, state.programs, strict=True))
        events = [each for each in state.timeline.events if each.owner]
        is_idle = not state.unstarted and not any(each.is_busy for each in state.programs)
        is_idle = is_idle and all(_is_passive(programs, each) for each in events)
        # A run does not go on only to let its keys expire.
        if is_idle and events and not any(self._repairs(state)):
            self._check_quiescence(state)
            faults = [*self._faults(state)]
            return [Option(ENDS, ServerTransition.rest), *faults] if faults else []
        starting = [(Transition.restart, each.owner) for each in events if is_start(each.packet)]
        options = [e for e in super()._options(state) if (e.method, e.subject) not in starting]
        return self._independent(state, options) or options

    def _independent(self, state: GlobalState, options: list[Option]) -> list[Option]:
        """Partial-order reduction: return the options of one packet that commutes with the rest.

        Those are its arrival and its loss. Return [] if `options` have no such packet.
        """
        prompt = [end for each in state.programs for end in each.waits.prompt]
        if not (prompt or self.faults.drops) or any(each.is_busy for each in state.programs):
            return []
        of_packets = [e for e in options if e.method in (Transition.happen, Transition.drop)]
        transition = ServerTransition(self.caches, state, Picks.__new__(Picks))  # It takes no step.
        for option in of_packets:
            packet = state.timeline.event(option.subject).packet
            is_reply = packet and packet.end.server in self._servers and not packet.end.serves
            if packet and (transition.is_alone(packet) if is_reply else packet.end in prompt):
                return [each for each in of_packets if each.subject == option.subject]
        return []

    def _faults_of_packet(
        self, state: GlobalState, packet: Packet, text: str, at: int
    ) -> Iterator[Option]:
        client = state.programs[self._world.names.index(packet.end.client)]
        if is_start(packet) or packet.end._replace(serves=False) in client.waits.spared:
            return
        if packet.end.owner not in self._servers:
            yield from super()._faults_of_packet(state, packet, text, at)
        else:
            found = super()._faults_of_packet(state, packet._replace(data=b""), text, at)
            yield from (each for each in found if each.method is Transition.drop)

    def _faults(self, state: GlobalState) -> Iterator[Option]:
        for each in super()._faults(state):
            is_crash = each.method is Transition.crash
            yield each._replace(method=ServerTransition.crash_client) if is_crash else each

    def _may_pause(self, local: LocalState, event: Event) -> bool:
        return local.is_up or is_start(event.packet)

    def _leases(self, programs: dict[str, LocalState]) -> list[int]:
        found = [each.state for each in programs.values() if type(each) is ServerLocal]
        return [at - e.now for e in found if e for at in e.survey.leases if at > e.now]

    @contextmanager
    def confirming(self) -> Iterator[None]:
        for each in self._servers.values():
            each.moves = []
        with super().confirming():
            yield
        for each in self._servers.values():
            path = each.moves[:1]
            for move in each.moves[1:]:
                if move.before.name == path[-1].after.name:
                    path.append(move)
            if path:
                sandboxed(None, each.machine.confirm, path)

    def assumptions(self) -> list[str]:
        found = super().assumptions()
        found += [
            assumption(
                f"program {name} lost requests and replies only inside {', '.join(names)}",
                "drops only where droppable",
            )
            for name in self.caches
            if (names := self._config(name).droppable)
        ]
        for name, each in self._servers.items():
            least, most = each.config.latency
            took = seconds(least) if least == most else f"{seconds(least)} to {seconds(most)}"
            text = (
                f"server {name} never failed; a request reached it after {took}, and a program "
                "with nothing else to do handled the reply in the same step"
            )
            found.append(assumption(text, f"requests take {took}"))
        return found


def _is_passive(programs: dict[str, LocalState], each: Event) -> bool:
    local = programs[each.owner]
    return each.place >= 0 and type(local) is ServerLocal and local.events[each.place].is_passive
