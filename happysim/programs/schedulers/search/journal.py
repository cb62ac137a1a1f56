"""Records the choices of a random run, and repeats them in the state search.

Both use `ProgramSearch` and `Transition`, so they have the same events. But the search orders equal
events and numbers connections by fingerprint, which a live run does not have, and so the texts of
their choices may differ. A journal therefore names each event by its origin: a timer or a thread by
the step that made it pending, and a connection by how many were opened before it.
"""

from __future__ import annotations

import re
from abc import abstractmethod
from collections import Counter, deque
from collections.abc import Callable, Hashable, Mapping
from contextlib import AbstractContextManager
from typing import Any

from happysim.model.program_runs import Decisions, Guide, Offer, OfferKind, PickKind
from happysim.programs import packets
from happysim.programs.config import ProgramConfig
from happysim.programs.net.connection_numbers import renumbered
from happysim.programs.packets import End
from happysim.programs.schedulers.search.global_state import GlobalState
from happysim.programs.schedulers.search.option import Option
from happysim.programs.schedulers.search.timeline import Event
from happysim.programs.states.replay import Step
from happysim.programs.states.waiters import thread_strand, traced_line
from happysim.programs.threads.shared_lines import SharedLines
from happysim.sandbox.intercept import here

# The names of the methods of `Transition` that are options, other than faults.
_HAPPEN = "happen"
_OF_LOOPS = frozenset({"go_on", "start", "end", "rest"})
_REPAIRS = frozenset({"restart", "heal", "resume"})
# Numbers and identifiers, which are removed from a text to make it name a place in the code.
_VALUE = re.compile(r"[0-9a-f]*\d[0-9a-f]*")
_SITE_CHARACTERS = 80
# The name of an option: that of its method, and the name of its event or else its arguments.
_Name = tuple[str, Hashable]


class Journal:
    """Identifies the events of one run by their origin, so that a search can repeat a random run.

    It is the base of `Recording` and `Repeating`, and implements `GuidedRun`. `in_mode` returns a
    context in which the programs' steps take their choices from it.
    """

    # Whether the programs take live steps, instead of cached ones.
    is_live = is_over = False

    def __init__(
        self, decisions: Decisions, in_mode: Callable[[Journal], AbstractContextManager[None]]
    ) -> None:
        self.decisions, self._in_mode = decisions, in_mode
        self.shared_lines: dict[Hashable, None] = {}
        # By program: the number of its steps so far, and the names of its pending events.
        self._steps = Counter[str]()
        self._pending: dict[str, list[Hashable]] = {}
        # By the client's end of a connection: how many its client had opened before it.
        self._connections: dict[End, int] = {}
        self._opened = Counter[str]()

    def stepping(self) -> AbstractContextManager[None]:
        """Return a context in which the programs' steps take their choices from this journal."""
        return self._in_mode(self)

    @abstractmethod
    def decide(self, state: GlobalState, options: Mapping[str, Option]) -> str:
        """Return the text of the option to take among the `options` of `state`."""

    @abstractmethod
    def pick(self, program: int, kind: PickKind, count: int) -> int:
        """Choose from `range(count)` inside a step of the program with the index `program`."""

    @abstractmethod
    def _took(self, name: Hashable) -> None:
        """Note that the option or event called `name` has happened."""

    def happened(self, event: Event) -> None:
        """Record that `event` has happened, as a choice or as a part of another event's step."""
        self._took((_HAPPEN, self._name(event)))

    def dialled(self, end: End) -> None:
        """Number the new connection whose client side is `end`."""
        self._opened[end.client] += 1
        self._connections[end] = self._opened[end.client]

    def stepped(self, program: str, step: Step) -> None:
        """Update the names of the pending events and connections of `program` after `step`."""
        self._steps[program] += 1
        old, count = self._pending.get(program, []), self._steps[program]
        order = step.move.order or range(len(step.origins))
        self._pending[program] = [
            old[at] if at >= 0 else (program, count, new)
            for at, new in zip(step.origins, order, strict=True)
        ]
        if numbering := step.numbering:
            ends = self._connections.items()
            self._connections = {renumbered(end, numbering, program): n for end, n in ends}

    def _name(self, event: Event) -> Hashable:
        packet = event.packet
        if packet is None:
            return self._pending[event.owner][event.place]
        if packet.kind == packets.DATAGRAM:
            return packet
        return self._connection(packet.end), "request" if packet.end.serves else "reply"

    def _connection(self, end: End) -> Hashable:
        """Return the name of the connection that has this `end`."""
        return end.client, self._connections.get(end.other if end.serves else end)

    def _option_name(self, state: GlobalState, option: Option) -> _Name:
        if option.is_of_event:
            return option.method.__name__, self._name(state.timeline.event(option.subject))
        return option.method.__name__, option.arguments

    def _chose(self, option: Option, name: Hashable) -> None:
        if option.method.__name__ != _HAPPEN:  # `happened` notes events.
            self._took(name)


class Recording(Journal):
    """Records a random run whose choices `guide` makes. Its steps bypass the transition cache."""

    is_live = True

    def __init__(
        self,
        guide: Guide,
        sample: int,
        configs: dict[str, ProgramConfig],
        in_mode: Callable[[Journal], AbstractContextManager[None]],
    ) -> None:
        super().__init__(Decisions(sample, [], {}), in_mode)
        self._guide, self._starts = guide, configs
        self._places = {name: at for at, name in enumerate(configs)}
        self._offers: dict[Hashable, Offer] = {}

    def decide(self, state: GlobalState, options: Mapping[str, Option]) -> str:
        offers, known = [], self._offers
        for option in options.values():
            name = self._option_name(state, option)
            if (offer := known.get(name)) is None:
                offer = known[name] = self._offer(state, option, name)
            offers.append(offer)
        at = self._guide.event(offers)
        text = [*options][at]
        self._chose(options[text], offers[at].key)
        return text

    def pick(self, program: int, kind: PickKind, count: int) -> int:
        site = None
        if kind is PickKind.PREEMPTION:
            site = traced_line()
            sandbox: Any = here.sandbox
            threads = sandbox.loop.threads
            threads.shared_lines = threads.shared_lines or SharedLines(self.shared_lines)
        picked = self._guide.pick(kind, count, site)
        self.decisions.picks.setdefault(program, []).append(picked)
        return picked

    def _took(self, name: Hashable) -> None:
        self.decisions.events.append(name)
        self._offers.pop(name, None)  # The next packet of a connection has the same name.

    def _offer(self, state: GlobalState, option: Option, name: _Name) -> Offer:
        method = option.method.__name__
        if method == _HAPPEN:
            event = state.timeline.event(option.subject)
            if event.packet is not None:
                return self._arrival(event.packet, option.text, name)
            local: Any = state.programs[self._places[event.owner]]
            offer = _pending(event, local, name)
            # A server's event for one connection, such as a commit, belongs to its client.
            key = () if local.is_live else local.events[event.place].key
            if type(key) is tuple and key and type(end := key[0]) is End:
                offer = offer._replace(program=end.client, strand=self._client_of(end))
            return offer
        program = option.subject if type(option.subject) is str else ""
        if method in _OF_LOOPS:
            return Offer(OfferKind.EVENT, name, program, (program, "loop"))
        if method in _REPAIRS:
            return Offer(OfferKind.REPAIR, name, program, method)
        fault = Offer(OfferKind.FAULT, name, program, method)
        if method == "partition":
            return fault._replace(side=option.subject)
        if option.is_of_event and (packet := state.timeline.event(option.subject).packet):
            return fault._replace(sender=packet.end.other.owner, receiver=packet.end.owner)
        return fault

    def _arrival(self, packet: packets.Packet, text: str, name: _Name) -> Offer:
        """Describe the arrival of `packet` as an option for the strategy that guides the run.

        A request to a server is attributed to its sender, and any other packet to its receiver.
        """
        end, program = packet.end, packet.end.owner
        strand: Hashable = program, self._connection(end)
        if packet.kind == packets.DATAGRAM:
            strand = program, "from", end.client
        elif self._starts[end.server].server is not None:
            program, strand = end.client, self._client_of(end)
        shape = _VALUE.sub("", text[:_SITE_CHARACTERS].removesuffix(")")).removesuffix(" (")
        site = packet.host, shape
        return Offer(OfferKind.EVENT, name, program, strand, site, end.other.owner, end.owner)

    def _client_of(self, end: End) -> Hashable:
        """Return an identifier for the client of the server connection `end`, to schedule it by.

        That is the thread that uses the connection, or for an event loop the connection itself.
        """
        thread = int(end.port) - self._starts[end.server].server.kind.port
        if thread or self._starts[end.client].is_plain:
            return end.client, thread_strand(thread)
        return self._connection(end)


def _pending(event: Event, local: Any, name: Hashable) -> Offer:
    is_timer = event.is_timer or (event.least > 0 and event.least == event.most)
    kind, program = OfferKind.TIMER if is_timer else OfferKind.EVENT, event.owner
    if local.is_live:
        strand, site = local.waiters[event.place]
        return Offer(kind, name, program, (program, strand), site)
    return Offer(kind, name, program, (program, event.text), _VALUE.sub("", event.text))


class Repeating(Journal):
    """Repeats the recorded `decisions` of a random run in the state search.

    A server's reply that the random run handled within another step may be a separate step here, so
    each recorded event is crossed off whenever it happens.
    """

    def __init__(
        self, decisions: Decisions, in_mode: Callable[[Journal], AbstractContextManager[None]]
    ) -> None:
        super().__init__(decisions, in_mode)
        self._events = deque(decisions.events)
        self._picks = {program: iter(each) for program, each in decisions.picks.items()}

    def decide(self, state: GlobalState, options: Mapping[str, Option]) -> str:
        wanted = self._events[0] if self._events else None
        for text, option in options.items():
            if self._option_name(state, option) == wanted:
                self._chose(option, wanted)
                return text
        # The run has diverged, and is marked as over. Any option is a valid step of the search.
        self.is_over = True
        return next(iter(options))

    def pick(self, program: int, kind: PickKind, count: int) -> int:
        return min(count - 1, next(self._picks.get(program, iter(())), 0))

    def _took(self, name: Hashable) -> None:
        if name in self._events:
            self._events.remove(name)
