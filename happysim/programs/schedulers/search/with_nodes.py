"""A search of programs together with nodes and scripts. Each program is a node.

The programs share one global state and one clock. Nodes and scripts are untimed, so their messages
may arrive at any moment. `happysim.worlds.tables.joint_tables` is the other half of this.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from typing import Any, ClassVar

from happysim.model.host import Host
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.node import on
from happysim.model.note import assumption, joined
from happysim.model.script import Response
from happysim.programs.blame import own_errors_rejected
from happysim.programs.net.node_messages import letter, send_letter
from happysim.programs.packets import LETTER, Packet
from happysim.programs.schedulers.member import Member, check_alive
from happysim.programs.schedulers.search.global_state import GlobalState
from happysim.programs.schedulers.search.picks import Picks
from happysim.programs.schedulers.search.program_search import BEGINS, ENDS, ProgramSearch
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.states.local_state import LocalState

_UNTIMED = assumption(
    "nodes and scripts are untimed, so any timeout may fire while a program waits for one of "
    "them; deadlocks were checked only in quiescent states",
    "untimed nodes",
)
# The world counts these.
_UNCOUNTED = ("partitions", "heals")


class _JointTransition(Transition):
    # None in a trial step, which sends no messages to nodes.
    host: Any = None

    def deliver(self, packet: Packet) -> None:
        self.happen(self._add(self._arrival(packet), 0, math.inf))

    def end(self) -> None:
        """Keep a daemon running if scripts may need it."""
        self.is_over = not self._start.scripts

    def _send(self, packet: Packet) -> None:
        if packet.kind != LETTER:
            super()._send(packet)
        elif self.host is not None:
            send_letter(self.host._of(packet.end.client), packet)

    def _at_once(self, name: str, may_overlap: bool) -> tuple[bool | None, bool | None]:
        may_ring, may_arrive = super()._at_once(name, may_overlap)
        local = self.programs[name]
        is_open = bool(local.awaits or local.reads or local.ports)
        return may_ring, may_arrive if may_arrive is None else may_arrive or is_open


class JointSearch(ProgramSearch):
    """Programs beside nodes. The world, not this class, decides on quiescence and partitions."""

    def _options(self, moment: GlobalState) -> list[Any]:
        for each in moment.programs:
            check_alive(each)
        of_world = Transition.partition, Transition.heal
        found = super()._options(moment)
        return [each for each in found if each[0] != ENDS and each[1] not in of_world]

    def _check_rest(self, moment: GlobalState) -> None:
        for name, each in zip(self.states, moment.programs, strict=True):
            if each.is_up and each.stuck is None and not self._start(name).is_app:
                self.remarks.fixed.add(
                    assumption(
                        f"program {name} was treated as a server, so waiting forever is not a "
                        "deadlock",
                        f"{name} may wait forever",
                    )
                )

    def assumptions(self) -> list[str]:
        return [*super().assumptions(), _UNTIMED]

    def _unused_budgets(self) -> list[str]:
        """The budgets are shared with the nodes, so the search reports unused ones."""
        return []


class JointProgram(Member):
    """A program beside nodes. `state` names the global state, and is empty until they start."""

    happysim_is_searched: ClassVar[bool] = True
    happysim_is_costly: ClassVar[bool] = True
    happysim_hidden: ClassVar[frozenset[str]] = frozenset({"own", "state"})
    _system: ClassVar[JointSearch]
    _place: ClassVar[int]

    options: tuple[str, ...] = ()
    state: str = ""

    @classmethod
    def _moment(cls, state: str) -> GlobalState:
        system = cls._system
        return system.known[state].moment if state else GlobalState(system.first)

    @classmethod
    def _options(cls, state: str) -> dict[str, tuple[Any, ...]]:
        """Return the options of this program in `state`."""
        if not state:
            return {} if cls._place else {BEGINS: (BEGINS, Transition.begin, False)}
        timeline, name = cls._moment(state).timeline, cls._states.start.name
        return {
            text: each
            for text, each in cls._system.known[state].options.items()
            if name == (each[2] if isinstance(each[2], str) else timeline.event(each[2]).owner)
        }

    @classmethod
    def happysim_at(cls, state: str) -> tuple[dict[str, Any], set[str]]:
        """Return its fields in `state`, and its kinds of choices plus "down" and "waiting"."""
        moment, options = cls._moment(state), cls._options(state)
        local: LocalState = moment.programs[cls._place]
        name = cls._states.start.name
        has_begun = bool(state) and not moment.unstarted
        rests = has_begun and not any(each.is_busy for each in moment.programs)
        has_room = moment.burst.overlaps < cls._states.start.overlaps and not local.has_rung
        is_down = has_begun and not local.is_up and not local.is_done
        flags = {
            "crash": options.pop(f"crash {name}", None),
            "restart": options.pop(f"restart {name}", None),
            "fire": options,
            "deliver": (rests and not is_down) or (has_begun and local.is_busy and has_room),
            "partition": rests and not cls._place and not moment.side,
            "heal": rests and not cls._place and moment.side,
            "down": is_down,
            "waiting": (local.awaits or moment.held) and not moment.is_over,
        }
        fields = {"tasks": local.tasks, "own": local.name, "options": (*options,), "state": state}
        return fields, {flag for flag, holds in flags.items() if holds}

    @classmethod
    def happysim_step(cls, host: Host, state: str, kind: str, what: Any, paid: list[str]) -> str:
        """Return the state after a choice. Its faults are added to `paid` even if it raises."""
        with own_errors_rejected(cls._states.start.name):
            return cls._step(host, state, kind, what, paid)

    @classmethod
    def _step(cls, host: Host, state: str, kind: str, what: Any, paid: list[str]) -> str:
        moment, name = cls._moment(state), cls._states.start.name
        change = _JointTransition(cls._system.states, moment, Picks(host, cls._system.mode))
        change.host, change.is_over = host, moment.is_over
        try:
            if kind == "fire":
                options = cls._options(state)
                text = change.picks.event(cls.happysim_at(state)[0]["options"], faults=0)
                _, method, *arguments = options[text]
                method(change, *arguments)
            elif kind != "deliver":
                getattr(change, kind)(*{"partition": [what], "heal": []}.get(kind, [name]))
            elif cls._heeds(host, moment, what):
                change.deliver(letter(host._sender or "", name, what, host.operation))
            else:
                return state
        finally:
            paid += (Counter(change.spent) - Counter(moment.spent)).elements()
        change.spent = [each for each in change.spent if each not in _UNCOUNTED]
        for record in change.records:
            host._record_for(*record)
        return cls._system._reached(change).name

    @classmethod
    def _heeds(cls, host: Host, moment: GlobalState, message: Any) -> bool:
        local = moment.programs[cls._place]
        if type(message) is HostPing:
            host.reply(HostPong(message.sequence, message.origin))
            return False
        is_late = type(message) is Response and message.number not in local.awaits
        return local.is_up and not moment.is_over and not is_late

    @on.timer("next")
    def go_on(self, host: Host) -> None:
        """Only declares the timer: the engine calls `happysim_step`."""

    @classmethod
    def happysim_held_fixed(cls) -> Sequence[str]:
        return () if cls._place else cls._system.assumptions()

    @classmethod
    def happysim_gap(cls) -> str:
        return "" if cls._place else joined(cls._system.remarks.gaps)
