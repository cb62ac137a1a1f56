"""`WorldQueries`: what a property can ask of a world: its nodes, messages, faults and history.

Each method logs the parts that it reads, because a property's result is cached by those parts.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING, Any, TypeVar, overload

from happysim.content.freeze import Frozen
from happysim.errors import NoClock, ScenarioError
from happysim.model.choice import BUDGETS, OF_CUTS
from happysim.model.latency import NS_PER_S
from happysim.model.node import Node
from happysim.model.program_node import ProgramNode, RunPhase, members_of
from happysim.model.script import Operation, Request
from happysim.model.topology import Network
from happysim.step.script_process import ScriptProcess
from happysim.worlds.client_history.history import History
from happysim.worlds.client_history.impossible import checked, possible_part
from happysim.worlds.clients import has_waiting_node
from happysim.worlds.stopped_clock import STOPPED_AT
from happysim.worlds.tables.rows import Envelope, FaultState
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.views.view import Message, NodeView, views_of
from happysim.worlds.world_parts import WorldParts

_N = TypeVar("_N", bound=Node)


class _NoTimeError(NoClock, AttributeError):
    pass


def _now(world: WorldParts) -> int:
    if (now := STOPPED_AT.get()) is not None:
        return now
    # Under a timing, `getattr` with a default must not hide that a property reads the time.
    raise (_NoTimeError if world.tables.declared.timing is None else NoClock)(
        "only the states of a timed run have now, now_seconds and names; add timing=Timing() to "
        "World.of(...), or run a simulation"
    )


def _names(world: WorldParts) -> tuple[str, ...]:
    _now(world)
    return world.tables.names


class WorldQueries(WorldParts, NodesByName):
    """The methods of `World` that read its state."""

    __slots__ = ()

    if TYPE_CHECKING:
        # Only the worlds of a simulation have these, but properties name both kinds `World`.
        now: int

        @property
        def now_seconds(self) -> float: ...
        @property
        def names(self) -> tuple[str, ...]: ...

    else:
        now = property(_now)
        now_seconds = property(lambda world: _now(world) / NS_PER_S)
        names = property(_names)

    def __getitem__(self, name: str) -> NodeView:
        """Return a view of the node called `name`. Raises `ScenarioError` if there is none."""
        slot = self.tables.slot_of.get(name)
        if slot is None:
            programs = [node for node in self.own_nodes() if isinstance(node, ProgramNode)]
            members = {member: node for node in programs for member in node.happysim_members}
            if name in members:
                view: NodeView = members[name].happysim_member(name)
                return view
            known = ", ".join([*self.tables.names, *members])
            raise ScenarioError(f"there is no node {name!r} in this world; it has {known}")
        if isinstance(self.tables.processes[slot], ScriptProcess):
            raise ScenarioError(f"{name} is a client script; read world.history instead")
        return views_of(self, (slot,))[0]

    @property
    def node_classes(self) -> dict[str, tuple[type[Node], ...]]:
        """For the engine: for each node, its first class and those it may be upgraded to."""
        return {
            node.name: (node.kind, *(upgrade.kind for upgrade in node.upgrades))
            for node in self.tables.nodes
        }

    @overload
    def nodes(self) -> tuple[NodeView, ...]: ...
    @overload
    def nodes(self, kind: type[_N]) -> tuple[_N, ...]: ...
    def nodes(self, kind: type[Node] = Node) -> tuple[Any, ...]:
        """Return views of the nodes that are instances of `kind`, in the order given to `of`.

        Client scripts are not included. Type checkers treat the results as instances of `kind`.
        """
        slots = self.tables.slots_of(kind)
        if slots is not None and not self.tables.has_programs:
            return views_of(self, slots)
        views: list[NodeView] = []
        for node in self.own_nodes(kind):
            programs = [self[name] for name in members_of(node)]
            views += programs or [node]
        return tuple(views)

    def own_nodes(self, kind: type[Node] = Node) -> tuple[NodeView, ...]:
        """For the engine: like `nodes`, but list the node that hosts programs, not the programs."""
        slots = self.tables.slots_of(kind)
        if slots is not None:
            return views_of(self, slots)
        # An upgrade may change the class of a node, so the answer depends on this state.
        slots = tuple(self.tables.slot_of[node.name] for node in self.tables.nodes)
        return tuple(view for view in views_of(self, slots) if isinstance(view, kind))

    @property
    def in_flight(self) -> tuple[Message, ...]:
        """The messages that were sent but not yet delivered or dropped, ordered by receiver.

        Each has the attributes `source`, `target` and `message`. If it answers a call, `answer` has
        its `name`, `value` and `outcome`. A duplicate is listed twice.
        """
        return sum(map(self.in_flight_to, self.tables.names), ())

    def in_flight_to(self, name: str) -> tuple[Message, ...]:
        """Return the messages in flight to the process called `name`.

        A property that uses this instead of `in_flight` is evaluated much less often.
        """
        names, slot = self.tables.names, self.tables.slot_of.get(name)
        if slot is None:
            raise ScenarioError(f"no messages go to {name!r}; this world has {', '.join(names)}")
        found = []
        if self._read(("inbox", slot)):
            for envelope, copies in self._waiting(slot):
                found += [Message(names[envelope.source], name, envelope.message)] * copies
        return tuple(found)

    @property
    def history(self) -> History:
        """The clients' calls and their results so far."""
        return checked(self._read(("history",)))

    @property
    def possible_history(self) -> History:
        """For the engine: `history`, up to an event that has made it impossible."""
        return possible_part(self._read(("history",)))

    @property
    def network(self) -> Network:
        """A read-only copy of the `Network` that this world was created on."""
        return self.tables.topology

    @property
    def faults_left(self) -> dict[str, float]:
        """The remaining fault budgets, keyed by their names in `Faults`.

        `cuts` and `mends` are listed only if the scenario allows cuts, and likewise `restores`
        and `resets`.
        """
        fault_state: FaultState = self._read(("ledger",))
        left = {
            name: budget
            for (name, kind), budget in zip(BUDGETS.items(), fault_state.budgets, strict=True)
            if kind not in OF_CUTS or self.tables.faults.cuts
        }
        for name in ("restores", "resets"):
            if not getattr(self.tables.faults, name):
                del left[name]
        of_programs, _ = self._faults_of_programs()
        return left | of_programs

    @property
    def cut_links(self) -> frozenset[tuple[str, str]]:
        """The (sender, receiver) of each link that a `cut` step has cut and no `mend` has healed.

        A simulation's partitions are such steps. For those of a search, see `partition`.
        """
        fault_state: FaultState = self._read(("ledger",))
        return frozenset(self.tables.fault_budgets.named_links(fault_state.links))

    @property
    def partition(self) -> str | None:
        """The current network partition, written as `n1 | n2 n3`, or None."""
        return " | ".join(map(" ".join, self.happysim_sides())) or None

    def happysim_sides(self) -> tuple[tuple[str, ...], ...]:
        """For the engine: the names on each side of the partition, or () if there is none."""
        fault_state: FaultState = self._read(("ledger",))
        if fault_state.cut:
            return self.tables.fault_budgets.sides(fault_state.cut)
        _, sides = self._faults_of_programs()
        return sides

    def _faults_of_programs(self) -> tuple[dict[str, float], tuple[tuple[str, ...], ...]]:
        """Return the remaining budgets and the partition of a world that has only programs.

        Such programs track both themselves. For other worlds, both results are empty.
        """
        kind, *others = self.tables.fixed_kinds
        if others or not hasattr(kind, "happysim_faults"):
            return {}, ()
        return self.own_nodes()[0].happysim_faults()

    @property
    def is_quiescent(self) -> bool:
        """True if only faults are enabled and no client is waiting for a response.

        Messages whose delivery would change nothing may still be in flight, and so may messages to
        a node that is down. A message that a partition or a cut holds back prevents quiescence.
        A run that the horizon of its daemons has cut is not quiescent.
        """
        self._log_read_of_all_but_history()
        for slot, cell in enumerate(self.cells):
            if self.tables.can_move(slot, cell):
                return False
        if self.happysim_phase() is RunPhase.CUT:
            return False
        states = map(self._local_state, range(len(self.cells)))
        if any(getattr(state, "waiting", False) for state in states):
            return False
        # The engine asks for the history only once a property fails; see `Property.judge`.
        reads_history = self.history_number >= 0 or self._log is not None
        return not has_waiting_node(self, reads_history)

    def happysim_phase(self) -> RunPhase:
        """For the engine: how far daemons have got since the other programs ended."""
        programs = self.tables.programs
        if programs is None or not programs.stops_daemons:
            return RunPhase.AWAITING
        nodes = (node for node in self.own_nodes() if isinstance(node, ProgramNode))
        return next(nodes).happysim_phase()

    @property
    def script_calls(self) -> dict[str, Request | None]:
        """For the engine: for each client script, the call whose answer it awaits, or None."""
        found: dict[str, Any] = {}
        for slot, process in enumerate(self.tables.processes):
            if isinstance(process, ScriptProcess):
                state = self.tables.states[slot].values[self._read_state(slot)]
                found[process.name] = process._step(state.answers).asked if state.waiting else None
        return found

    def has_running_script(self, names: Collection[str]) -> bool:
        """For the engine: return whether a client script with one of `names` has not ended."""
        for slot, process in enumerate(self.tables.processes):
            if isinstance(process, ScriptProcess) and process.name in names:
                state = self.tables.states[slot].values[self._read_state(slot)]
                if process._step(state.answers).asked is not None:
                    return True
        return False

    def arriving(self, name: str) -> Iterator[tuple[str, str]]:
        """For the engine: yield the sender and text of each message in flight to `name`."""
        self._log_read_of_all_but_history()
        slot = self.tables.slot_of.get(name)
        if slot is None:
            return
        for envelope, _ in self._waiting(slot):
            yield self.tables.names[envelope.source], envelope.text

    def _waiting(self, slot: int) -> Iterator[tuple[Envelope, int]]:
        for number, copies in self.tables.network.waiting(self._cell(slot).inbox):
            yield self.tables.envelopes.values[number], copies

    def waiting(self) -> Iterator[tuple[str, str, Frozen, Operation | None]]:
        """For the engine: yield (sender, receiver, value, operation) for each message in flight."""
        self._log_read_of_all_but_history()
        names = self.tables.names
        for slot, name in enumerate(names):
            for envelope, copies in self._waiting(slot):
                for _ in range(copies):
                    yield names[envelope.source], name, envelope.message, envelope.operation

    def state_number(self, slot: int) -> int:
        """For the engine: the number of a process's local state."""
        self._log_read_of_all_but_history()
        return self._cell(slot).state
