"""A search of programs together with nodes and scripts. Each program is a node.

The programs share one global state and one clock. Nodes and scripts are untimed, so their messages
may arrive at any moment. `happysim.worlds.tables.joint_tables` is the other half of this.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, ClassVar

from happysim.content.freeze import Frozen, freeze
from happysim.model.host import Host
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.node import on
from happysim.model.note import assumption, joined
from happysim.model.program_node import RunPhase
from happysim.model.script import Response
from happysim.programs.internal_errors import own_errors_rejected
from happysim.programs.net.node_messages import letter, send_letter
from happysim.programs.packets import LETTER, Packet
from happysim.programs.schedulers.member import Member, check_alive
from happysim.programs.schedulers.search.global_state import GlobalState
from happysim.programs.schedulers.search.option import Option
from happysim.programs.schedulers.search.picks import Picks
from happysim.programs.schedulers.search.program_search import BEGINS, ENDS, ProgramSearch
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.states.local_state import LocalState

_UNTIMED = assumption(
    "nodes and scripts are untimed, so any timeout may fire while a program waits for one of "
    "them; deadlocks were checked only in quiescent states",
    "untimed nodes",
)
# The budgets that the world counts itself.
_UNCOUNTED = ("partitions", "heals")


class _JointTransition(Transition):
    # None in a trial step, which sends no messages to nodes.
    host: Any = None

    def deliver(self, packet: Packet) -> None:
        if self._config.daemons and self.has_only_daemons and not self._config.scripts:
            self.daemons = self.daemons._replace(messages=self.daemons.messages + 1)
        self.happen(self._add(self._arrival(packet), 0, math.inf))

    def end(self) -> None:
        """End the run, unless the world has scripts, which may still need a daemon program."""
        self.is_over = not self._config.scripts

    def _send(self, packet: Packet) -> None:
        if packet.kind != LETTER:
            super()._send(packet)
            return
        self.is_open = True
        if self.host is not None:
            send_letter(self.host._of(packet.end.client), packet)

    def _enabled_now(self, name: str, may_overlap: bool) -> tuple[bool | None, bool | None]:
        may_fire, may_arrive = super()._enabled_now(name, may_overlap)
        local = self.programs[name]
        is_open = bool(local.awaits or local.reads or local.ports)
        return may_fire, may_arrive if may_arrive is None else may_arrive or is_open


class JointSearch(ProgramSearch):
    """The state space of programs in a world that also has nodes or scripts.

    The world, not this class, decides when a run is over, and injects and heals partitions.
    """

    transition_class = _JointTransition

    def _options(self, global_state: GlobalState) -> list[Option]:
        for each in global_state.programs:
            check_alive(each)
        of_world = Transition.partition, Transition.heal
        found = super()._options(global_state)
        return [each for each in found if each.text != ENDS and each.method not in of_world]

    def _check_quiescence(self, global_state: GlobalState) -> None:
        for name, each in zip(self.caches, global_state.programs, strict=True):
            if each.deadlock is None:
                self._note_if_server(name, each)

    def assumptions(self) -> list[str]:
        return [*super().assumptions(), _UNTIMED]

    def _unused_budgets(self) -> list[str]:
        """Return no notes about unused fault budgets: the world reports those for all nodes."""
        return []


class JointProgram(Member):
    """One program as a node, in a search that also has ordinary nodes or scripts.

    `state` names the global state of all programs, and is empty until they start.
    """

    happysim_is_searched: ClassVar[bool] = True
    happysim_is_costly: ClassVar[bool] = True
    happysim_hidden: ClassVar[frozenset[str]] = frozenset({"own", "state"})
    _search: ClassVar[JointSearch]
    _place: ClassVar[int]

    options: tuple[str, ...] = ()
    state: str = ""

    @classmethod
    def _global_state(cls, state: str) -> GlobalState:
        search = cls._search
        return search.known[state].state if state else GlobalState(search.first)

    @classmethod
    def _options(cls, state: str) -> dict[str, Option]:
        """Return this program's enabled choices in the global state named `state`, by text."""
        if not state:
            return {} if cls._place else {BEGINS: Option(BEGINS, Transition.begin, (False,))}
        timeline, name = cls._global_state(state).timeline, cls._cache.config.name
        return {
            text: each
            for text, each in cls._search.known[state].options.items()
            if name == (timeline.event(each.subject).owner if each.is_of_event else each.subject)
        }

    @classmethod
    def happysim_at(cls, state: str) -> tuple[dict[str, Any], set[str]]:
        """Return this node's fields in the global state named `state`, and a set of flags.

        The flags are the kinds of choices that are enabled, and "down" and "waiting" if they apply.
        """
        global_state, options = cls._global_state(state), cls._options(state)
        local: LocalState = global_state.programs[cls._place]
        name = cls._cache.config.name
        has_begun = bool(state) and not global_state.unstarted
        rests = has_begun and not any(each.is_busy for each in global_state.programs)
        has_room = (
            global_state.burst.overlaps < cls._cache.config.overlaps and not local.has_fired_timer
        )
        is_down = has_begun and not local.is_up and not local.is_done
        flags = {
            "crash": options.pop(f"crash {name}", None),
            "restart": options.pop(f"restart {name}", None),
            "fire": options,
            "deliver": (rests and not is_down) or (has_begun and local.is_busy and has_room),
            "partition": rests and not cls._place and not global_state.side,
            "heal": rests and not cls._place and global_state.side,
            "down": is_down,
            "waiting": (local.awaits or global_state.held) and not global_state.is_over,
        }
        shown = global_state.shown[cls._place]
        fields = {"tasks": shown.tasks, "own": shown.name, "options": (*options,), "state": state}
        return fields, {flag for flag, holds in flags.items() if holds}

    def happysim_phase(self) -> RunPhase:
        return self._search.phase_of(self.state)

    def happysim_cycle(self) -> Iterator[tuple[Frozen, ...]]:
        for visited in self._search.cycle_of(self.state):
            values, _ = self.happysim_at(visited.name)
            yield tuple(freeze(values[name]) for name in self.happysim_fields)

    @classmethod
    def happysim_step(cls, host: Host, state: str, kind: str, what: Any, paid: list[str]) -> str:
        """Apply a choice in the global state named `state`, and return the next state's name.

        `kind` is the type of choice, such as "deliver", and `what` its argument. The budget name of
        each injected fault is appended to `paid`, even if the program raises.
        """
        with own_errors_rejected(cls._cache.config.name):
            return cls._step(host, state, kind, what, paid)

    @classmethod
    def _step(cls, host: Host, state: str, kind: str, what: Any, paid: list[str]) -> str:
        global_state, name = cls._global_state(state), cls._cache.config.name
        if global_state.daemons.ended_in:  # A node's message or a fault takes them out of a cycle.
            global_state = cls._global_state(global_state.daemons.ended_in)
        transition = _JointTransition(
            cls._search.caches, global_state, Picks(host, cls._search.mode)
        )
        transition.host, transition.is_over = host, global_state.is_over
        try:
            if kind == "fire":
                options = cls._options(state)
                text = transition.picks.event(cls.happysim_at(state)[0]["options"], faults=0)
                options[text].method(transition, *options[text].arguments)
            elif kind != "deliver":
                getattr(transition, kind)(*{"partition": [what], "heal": []}.get(kind, [name]))
            elif cls._accepts(host, global_state, what):
                transition.deliver(letter(host._sender or "", name, what, host.operation))
            else:
                return state
        finally:
            paid += (Counter(transition.spent) - Counter(global_state.spent)).elements()
        transition.spent = [each for each in transition.spent if each not in _UNCOUNTED]
        for record in transition.records:
            host._record_for(*record)
        return cls._search._visit(transition).name

    @classmethod
    def _accepts(cls, host: Host, global_state: GlobalState, message: Any) -> bool:
        local = global_state.programs[cls._place]
        if type(message) is HostPing:
            host.reply(HostPong(message.sequence, message.origin))
            return False
        is_late = type(message) is Response and message.number not in local.awaits
        return local.is_up and not global_state.is_over and not is_late

    @on.timer("next")
    def go_on(self, host: Host) -> None:
        """Declare the timer "next". The engine never calls this, but `happysim_step` instead."""

    @classmethod
    def happysim_held_fixed(cls) -> Sequence[str]:
        return () if cls._place else cls._search.assumptions()

    @classmethod
    def happysim_gap(cls) -> str:
        return "" if cls._place else joined(cls._search.notes.gaps)
