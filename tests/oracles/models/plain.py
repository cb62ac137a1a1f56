"""Random protocols as tables, and their state graphs by a plain enumeration without any shortcut.

Every delivery is a step, every crash point is a step, and no two states are merged unless they are
equal. The enumeration reads only the tables, and follows `docs/faults.md` and `docs/liveness.md`.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from itertools import pairwise, product
from random import Random
from typing import Any, NamedTuple

from happysim import (
    Faults,
    Host,
    Node,
    World,
    duplicating,
    durable,
    message,
    on,
    ordered,
    unordered,
)

NETWORKS = {"unordered": unordered(), "ordered": ordered(), "duplicating": duplicating()}
_NARROW_NETWORKS = {
    "unordered": unordered(loses=False),
    "ordered": ordered(outlives_sender=False),
    "duplicating": duplicating(),
}
STATES = range(3)
# An effect is a list of ("go", state), ("keep", value), ("mark", value), ("sync",), ("set",),
# ("tell", kind) to all peers, and ("reply", kind). Its cause is "timer", the kind of a message, or
# "start" or "restart" for an `on_start` that finds `kept` empty or not.
Effect = tuple[tuple[Any, ...], ...]
Rules = tuple[tuple[tuple[str | int, int], Effect], ...]


@message
class Note:
    kind: int


class Ruled(Node):
    """Does what its `rules` list for a cause and its `state`, and ignores any other cause."""

    rules: Rules
    has_timer: bool
    state: int = 0
    kept: int = durable(0)
    marked: int = durable(0)

    def on_start(self, host: Host) -> None:
        if self.has_timer:
            host.set_timer("timer")
        self._react(host, "restart" if self.kept else "start")

    @on.timer("timer")
    def fire(self, host: Host) -> None:
        self._react(host, "timer")

    @on(Note)
    def receive(self, host: Host, sender: str, note: Note) -> None:
        self._react(host, note.kind)

    def _react(self, host: Host, cause: str | int) -> None:
        for step in dict(self.rules).get((cause, self.state), ()):
            match step:
                case "go", state:
                    self.state = state
                case "keep", value:
                    self.kept = value
                case "mark", value:
                    self.marked = value
                case ("sync",):
                    host.sync()
                case ("set",):
                    host.set_timer("timer")
                case "tell", kind:
                    host.broadcast(Note(kind))
                case "reply", kind:
                    host.reply(Note(kind))


class Protocol(NamedTuple):
    """The rules of each node, and whether it starts with a timer. A third is like the second.

    With `is_narrow`, it has each option that leaves a kind of fault out.
    """

    nodes: tuple[tuple[Rules, bool], ...]
    network: str
    crashes: int
    restarts: int
    partial_sends: int
    drops: int
    in_flight_max: int | None
    unsynced_loss: bool = False
    is_narrow: bool = False

    def world(self) -> World:
        nodes = [Ruled(f"n{at}", *each) for at, each in enumerate(self.nodes)]
        faults = {name: getattr(self, name) for name in self._fields[2:6]}
        if self.unsynced_loss:
            faults["unsynced_loss"] = "in order" if self.is_narrow else True
        if self.is_narrow and self.crashes:
            faults["start_crashes"] = False
        return World.of(
            *nodes,
            faults=Faults(**faults),
            network=(_NARROW_NETWORKS if self.is_narrow else NETWORKS)[self.network],
            symmetric=("n1", "n2") if len(nodes) == 3 else (),
        )

    def within(self, world: World) -> bool:
        return len(world.in_flight) <= self.in_flight_max


def random_protocol(random: Random) -> Protocol:
    network = random.choice(["unordered", "unordered", "duplicating", "ordered"])
    in_flight_max = random.choice([None, None, 1, 2, 3])
    crashes = random.choice([0, 1, 1, 2])
    partial_sends = random.randrange(2) if crashes else 0
    # With partial sends, a first start may be a step of its own, which `Plain` does not have.
    starts = 0 if partial_sends else 0.3

    def effect(cause: str | int, state: int) -> Effect:
        def send() -> tuple[str, int]:
            is_reply = isinstance(cause, int) and random.random() < 0.6
            return "reply" if is_reply else "tell", random.randrange(2)

        def some(chance: float, *steps: tuple[Any, ...]) -> list[tuple[Any, ...]]:
            return [*steps] * (random.random() < chance)

        after = random.choice([state, min(state + 1, 2), min(state + 1, 2), random.choice(STATES)])
        # Without a bound, most endless senders would be too large to enumerate.
        sends = 0.7 if in_flight_max or network == "duplicating" or after > state else 0.1
        return (
            *some(0.1, send()),
            *some(0.3, ("keep", random.choice(STATES))),
            *some(0.7 if cause == "start" else 0.3, ("sync",)),
            *some(sends, send()),
            *some(0.1, ("keep", random.choice(STATES))),
            *some(0.3, ("mark", random.randrange(2))),
            *some(0.6 if cause == "timer" else 0.15, ("set",)),
            ("go", after),
        )

    def rules(timers: float, messages: float) -> Rules:
        chances = {"timer": timers, "start": starts, "restart": 0.5, 0: messages, 1: messages}
        causes = [each for each in product(chances, STATES) if random.random() < chances[each[0]]]
        return tuple((each, effect(*each)) for each in causes)

    other = rules(0.5, 0.5), random.random() < 0.4
    return Protocol(
        ((rules(0.9, 0.4), True), *[other] * random.choice([1, 1, 1, 2])),
        network,
        crashes,
        restarts=random.choice([0, crashes, crashes]),
        partial_sends=partial_sends,
        drops=int(random.random() < 0.1),
        in_flight_max=in_flight_max,
        unsynced_loss=bool(crashes) and random.random() < 0.3,
        is_narrow=random.random() < 0.15,
    )


# The values of `kept` and `marked`.
Disk = tuple[int, int]


class Local(NamedTuple):
    """A node. `unsynced` has the synced disk and then the disk after each write, or nothing."""

    state: int
    kept: int
    marked: int
    has_timer: bool
    is_up: bool = True
    unsynced: tuple[Disk, ...] = ()

    @property
    def disk(self) -> Disk:
        return self.kept, self.marked


# The sender, the receiver and the kind.
Packet = tuple[int, int, int]


class State(NamedTuple):
    """`owed` has the messages that a duplicating network must still deliver."""

    nodes: tuple[Local, ...]
    flight: tuple[Packet, ...]
    owed: frozenset[Packet]
    crashes: int
    restarts: int
    partial_sends: int
    drops: int


class Step(NamedTuple):
    """A step. Fairness applies to its `label`, if any, and `resets` is that of a reset timer."""

    after: State
    label: Hashable = None
    is_fault: bool = False
    is_idle: bool = False
    is_timer: bool = False
    resets: Hashable = None


class Plain:
    """The states of `protocol`, with their steps.

    With `forgets`, a duplicating network loses a message that was ignored, as it does for
    `quiescent`. With `patient`, no timer fires while a delivery is owed.
    """

    def __init__(self, protocol: Protocol, forgets: bool = False, patient: bool = False) -> None:
        self.protocol, self.forgets, self.patient = protocol, forgets, patient
        self.starts = self._initial_states()
        self.steps: dict[State, list[Step]] = {}

    def enumerate(self, states_max: int) -> bool:
        """Fill `steps`. Return False for over `states_max` states, or a start outside the bound."""
        if not all(map(self._is_inside, self.starts)):
            return False
        todo = [*self.starts]
        while todo and len(self.steps) <= states_max:
            if (state := todo.pop()) not in self.steps:
                self.steps[state] = [*self._steps_of(state)]
                todo += [each.after for each in self.possible(state)]
        return not todo

    def possible(self, state: State) -> list[Step]:
        """Return the steps from `state` that are inside the bound and need not wait."""
        steps = [each for each in self.steps[state] if not self._is_held(state, each)]
        return [each for each in steps if self._is_inside(each.after)]

    def is_quiescent(self, state: State) -> bool:
        return all(each.is_fault or each.is_idle for each in self.steps[state])

    def waits_forever(self, goal: Callable[[State], bool]) -> bool:
        """Return whether a weakly fair run misses `goal` after its start or after a fault."""
        steps = (each for state in self.steps for each in self.possible(state))
        starts = {*self.starts, *(each.after for each in steps if each.is_fault)}
        hot = {state for state in self.steps if not goal(state)}
        return any(self.fair_cycles(self._reached(starts & hot, hot)))

    def fair_cycles(self, states: set[State]) -> Iterator[set[State]]:
        """Yield the largest subsets of `states` that a weakly fair run can visit forever."""
        reached = {state: self._reached({state}, states) for state in states}
        parts = {frozenset(s for s in reached[one] if one in reached[s]) for one in states}
        for part in parts:
            inner = [each for s in part for each in self.possible(s) if each.after in part]
            taken = {None, *(label for each in inner for label in (each.label, each.resets))}
            offered = set.intersection(*({each.label for each in self.steps[s]} for s in part))
            starved = offered - taken
            # A timer that must wait is not starved.
            rest = {
                state
                for state in part
                if all(self._is_held(state, e) for e in self.steps[state] if e.label in starved)
            }
            yield from [rest] if rest == part else self.fair_cycles(rest)

    def _is_inside(self, state: State) -> bool:
        most = self.protocol.in_flight_max
        return most is None or len(state.flight) <= most

    def _initial_states(self) -> list[State]:
        """Return the states in which each node has started, or crashed in `on_start`."""
        nodes = tuple(Local(0, 0, 0, has_timer) for _, has_timer in self.protocol.nodes)
        todo = [(State(nodes, (), frozenset(), *self.protocol[2:6]), set(range(len(nodes))))]
        for state, unstarted in () if self.protocol.is_narrow else todo:
            for at in sorted(unstarted):
                # On an ordered network, a crash loses what earlier starts have sent.
                steps = self._handled(state, at, "start")[self.protocol.network != "ordered" :]
                todo += [(step.after, unstarted - {at}) for step in steps]
        states = []
        for state, unstarted in todo:
            started = state
            for at in sorted(unstarted):
                started = self._handled(started, at, "start")[0].after
            states.append(started)
        return list(dict.fromkeys(states))

    def _reached(self, starts: set[State], among: set[State]) -> set[State]:
        found, todo = set(starts), [*starts]
        while todo:
            new = {each.after for each in self.possible(todo.pop())} & among - found
            found |= new
            todo += new
        return found

    def _is_held(self, state: State, step: Step) -> bool:
        may_wait = self.patient and step.is_timer
        return may_wait and any(isinstance(each.label, tuple) for each in self.steps[state])

    def _steps_of(self, state: State) -> Iterator[Step]:
        network = self.protocol.network
        heads = state.flight
        if network == "ordered":
            heads = tuple({each[:2]: each for each in reversed(state.flight)}.values())
        for packet in dict.fromkeys(heads):
            at = state.flight.index(packet)
            lost = state._replace(
                flight=state.flight[:at] + state.flight[at + 1 :], owed=state.owed - {packet}
            )
            if state.drops:
                yield Step(lost._replace(drops=state.drops - 1), is_fault=True)
            if state.nodes[packet[1]].is_up:
                yield from self._deliveries(state, packet, lost)
            elif network == "unordered" and self.protocol.restarts and not self.protocol.is_narrow:
                yield Step(lost, is_fault=True)
        for at, node in enumerate(state.nodes):
            if node.has_timer:
                fired = _with(state, at, node._replace(has_timer=False))
                whole, *crashes = self._handled(fired, at, "timer")
                yield from (e._replace(is_timer=True) for e in (whole._replace(label=at), *crashes))
            if node.is_up and state.crashes:
                yield from (Step(each, is_fault=True) for each in self._crashed(state, at, node))
            if not node.is_up and state.restarts:
                up = _with(state, at, Local(0, *node.disk, self.protocol.nodes[at][1]))
                up = up._replace(restarts=state.restarts - 1)
                for step in self._handled(up, at, "restart" if node.kept else "start"):
                    yield Step(step.after, is_fault=True)

    def _deliveries(self, state: State, packet: Packet, lost: State) -> Iterator[Step]:
        network, (sender, receiver, kind) = self.protocol.network, packet
        taken = lost._replace(flight=state.flight) if network == "duplicating" else lost
        whole, *crashes = self._handled(taken, receiver, kind, sender)
        if network == "duplicating" and packet not in state.owed:
            # A network cannot postpone a timer forever by repeating a message that is ignored.
            whole = whole._replace(resets=None if whole.is_idle else whole.resets)
        else:
            whole = whole._replace(label=packet)
        if self.forgets and whole.is_idle:
            whole = whole._replace(after=lost)
        yield from (whole._replace(is_idle=whole.is_idle and network != "ordered"), *crashes)

    def _handled(self, state: State, at: int, cause: str | int, sender: int = -1) -> list[Step]:
        """Return the whole step of node `at` for `cause`, and then each crash inside it."""
        node = before = state.nodes[at]
        # The disk at the beginning of the current write.
        old = node.disk
        sent: list[Packet] = []
        crashes: list[State] = []
        effect = dict(self.protocol.nodes[at][0]).get((cause, node.state), ())
        for what, *of in effect:
            if what == "sync":
                crashes += self._interrupted(state, at, self._written(node, old), sent)
                node = node._replace(unsynced=())
                old = node.disk
            elif what in ("tell", "reply"):
                peers = [to for to in range(len(state.nodes)) if to != at]
                sent += [(at, to, of[0]) for to in (peers if what == "tell" else [sender])]
            else:
                field = {"go": "state", "keep": "kept", "mark": "marked", "set": "has_timer"}[what]
                node = node._replace(**{field: of[0] if of else True})
        node = self._written(node, old)
        # Otherwise a crash after the handler has the same results.
        if self.protocol.network != "ordered" and state.partial_sends and sent:
            crashes += self._interrupted(state, at, node, sent)
        after = self._sending(_with(state, at, node), sent)
        resets = at if before.has_timer and ("set",) in effect else None
        whole = Step(after, is_idle=node == before and not sent and sender >= 0, resets=resets)
        return [whole, *(Step(each, is_fault=True) for each in crashes)]

    def _written(self, node: Local, old: Disk) -> Local:
        """Return `node` after the end of a write that began with the disk `old`."""
        if node.disk == old or not self.protocol.unsynced_loss:
            return node
        return node._replace(unsynced=(*(node.unsynced or [old]), node.disk))

    def _interrupted(
        self, state: State, at: int, node: Local, sent: list[Packet]
    ) -> Iterator[State]:
        """Yield each crash of node `at` after it has become `node` and has `sent` messages."""
        links = [[each for each in sent if each[1] == to] for to in range(len(state.nodes))]
        for counts in product(*(range(len(link) + 1) for link in links)):
            left = [each for link, n in zip(links, counts, strict=True) for each in link[:n]]
            # An ordered link loses the messages of a crashed node without that budget.
            is_partial = len(left) < len(sent) and self.protocol.network != "ordered"
            budget = state.partial_sends - is_partial
            if state.crashes and budget >= 0:
                paid = self._sending(state, left)._replace(partial_sends=budget)
                yield from self._crashed(paid, at, node, frozenset(to for _, to, _ in left))

    def _crashed(
        self, state: State, at: int, node: Local, receivers: frozenset[int] = frozenset()
    ) -> Iterator[State]:
        """Yield each crash of `node`, number `at`, whose unfinished handler has `receivers`."""
        for disk, flight in product(self._disks(node), self._flights(state, at, receivers)):
            down = _with(state, at, Local(0, *disk, has_timer=False, is_up=False))
            yield down._replace(flight=flight, crashes=state.crashes - 1)

    def _disks(self, node: Local) -> set[Disk]:
        """Return the disks that a crash of `node` can leave."""
        if self.protocol.is_narrow or not node.unsynced:
            return {node.disk, *node.unsynced}
        # Each outcome so far: its disk, and the fields that a lost write has changed.
        outcomes = {(node.unsynced[0], frozenset[int]())}
        for old, new in pairwise(node.unsynced):
            changed = frozenset(field for field in (0, 1) if old[field] != new[field])
            keeping = {
                (tuple(new[i] if i in changed else disk[i] for i in (0, 1)), lost)
                for disk, lost in outcomes
                if not lost & changed
            }
            outcomes = keeping | {(disk, lost | changed) for disk, lost in outcomes}
        return {disk for disk, _ in outcomes}

    def _flights(self, state: State, at: int, receivers: frozenset[int]) -> set[tuple[Packet, ...]]:
        """Return the messages that a crash of node `at` can leave. Those to `receivers` stay."""
        if self.protocol.network != "ordered":
            return {state.flight}
        flights = {tuple(packet for packet in state.flight if packet[1] != at)}
        for to in set(range(len(state.nodes))) - receivers:
            emptied = {tuple(p for p in flight if p[:2] != (at, to)) for flight in flights}
            flights = emptied if self.protocol.is_narrow else flights | emptied
        return flights

    def _sending(self, state: State, sent: list[Packet]) -> State:
        flight, network = [*state.flight, *sent], self.protocol.network
        if network == "duplicating":
            return state._replace(flight=tuple(sorted({*flight})), owed=state.owed.union(sent))
        link_or_all = slice(2 if network == "ordered" else 3)
        return state._replace(flight=tuple(sorted(flight, key=lambda each: each[link_or_all])))


def _with(state: State, at: int, node: Local) -> State:
    return state._replace(nodes=(*state.nodes[:at], node, *state.nodes[at + 1 :]))
