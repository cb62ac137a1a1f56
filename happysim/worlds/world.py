"""World: one global state of a protocol, as an immutable value with `choices()` and `step(choice)`.

These rules are the semantics that searching, simulation, shrinking and diagrams build on:

1. A step runs one handler on one node, to its end or to a crash inside it (`model/crash_point.py`).
   The handler sees its own fields, its message and its host, and nothing else.
2. Each possible next step is a *choice*: deliver a message, fire a pending timer, let a client
   invoke a call, run an action whose guard holds, or inject a fault that has budget left. There are
   no other steps.
3. Delay is not a choice. A message is delayed while it is not chosen, and lost if it never is.
4. A delivery that leaves its node unchanged and has no effect only consumes the message. On an
   unordered or duplicating network, a search omits such steps if its properties and its bound read
   neither the messages in flight nor quiescent states, because the result is the same without them.
5. A crash erases the timers and the fields that are not durable. Messages to a node that is down
   wait for it, but on an ordered network a crash breaks the node's links and empties them. A
   restart runs `on_start` again.
6. A partition keeps nodes on its two sides from receiving from each other until it heals. A cut
   does the same to one direction of one link until it heals.
7. Nothing is random and nothing takes time: a run is its list of choices, its schedule. A
   declared `Timing` allows only some of these runs (`model/timing.py`).

A world consists of the nodes' states, the messages in flight, the remaining fault budgets and the
clients' history. Worlds are compared by value, regardless of how they were reached.

A world stores only numbers. All worlds of a scenario share its `tables`, which hold the values
behind the numbers and cache each local step. `cells[slot]` numbers the local state and inbox of the
process at `slot`, `ledger` the fault state, and `history_number` the history. `enabled` and `take`
implement the rules above. The calls of `_read` and `_read_all` log which parts a property reads,
because its result is cached by those parts.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache, partial
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar, overload

from happysim.content.describe import digest
from happysim.content.freeze import Frozen
from happysim.errors import HandlerRaised, NoClock, ScenarioError, ScheduleError
from happysim.model.choice import BUDGETS, OF_CUTS, Choice, Faults, Kind
from happysim.model.network import Delivery
from happysim.model.node import Node
from happysim.model.program_node import ProgramNode, RunPhase, members_of
from happysim.model.script import Operation, Request, Script
from happysim.model.timing import Timing
from happysim.model.topology import Network
from happysim.step.local_step import NEW, NodeState, ScriptState
from happysim.step.script_process import ScriptProcess
from happysim.worlds.assembly import tables_of
from happysim.worlds.client_history.history import History
from happysim.worlds.step_lookup import find, find_by_prefix, not_enabled
from happysim.worlds.tables.rows import Cell, Envelope, FaultState, Move, is_ignored
from happysim.worlds.tables.tables import Tables
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.views.view import Message, NodeView, views_of
from happysim.worlds.world_lines import lines_of
from happysim.worlds.world_parts import Log, WorldParts

_N = TypeVar("_N", bound=Node)


class _NoTimeError(NoClock, AttributeError):
    pass


def _no_time(world: World) -> NoReturn:
    # Under a timing, `getattr` with a default must not hide that a property reads the time.
    raise (_NoTimeError if world.tables.declared.timing is None else NoClock)(
        "only the states of a timed run have now, now_seconds and names; add timing=Timing() to "
        "World.of(...), or run a simulation"
    )


class World(WorldParts, NodesByName):
    """An immutable global state of a protocol. Create the initial state with `World.of`.

    A state consists of the fields and timers of the nodes, the messages in flight, the nodes that
    are down, the partition, the cut links, the remaining fault budgets and the clients' history.
    Worlds are compared by value.

    `world[name]` returns a read-only `NodeView`, and `name in world` tests whether there is such a
    node or program. A world is not iterable and has no length: use `nodes`. To step through a
    protocol by hand, use `choices` and `step`.

    In a simulation or under a `Timing`, the world that a property receives also has `now_seconds`
    and `now` (the virtual time in seconds and in nanoseconds) and `names` (of all nodes and
    scripts). A property that reads them is only sampled.
    """

    __slots__ = ()

    if TYPE_CHECKING:
        # Only the worlds of a simulation have these, but properties name both kinds `World`.
        now: int

        @property
        def now_seconds(self) -> float: ...
        @property
        def names(self) -> tuple[str, ...]: ...

    else:
        now = now_seconds = names = property(_no_time)

    @classmethod
    def of(
        cls,
        *processes: Node | Script,
        faults: Faults | None = None,
        network: Network | Delivery | None = None,
        symmetric: Iterable[str | Iterable[str]] = (),
        allows: str | Iterable[str] = (),
        timing: Timing | None = None,
    ) -> World:
        """Return the initial state, in which the given nodes and clients have just started.

        Each node's `Node.on_start` has run, in the order given. If it makes a nondeterministic
        choice, starting that node is left as a step.

        **Symmetry reduction.** With `symmetric`, an exhaustive search visits only one of the states
        that differ by a permutation of those nodes. It verifies the symmetry by rerunning each
        handler with the names swapped, and reports any difference as an error. To keep nodes
        symmetric:

        - Compare names only for equality. Do not use `min`, `<` or the first of `Host.peers`.
        - Store names in sets or as dict keys, not in lists. Such dicts are kept sorted by name.
        - Write `Name("n1")` for a name in an initial value, and a frozenset for several.
        - State properties over `world.nodes(Voter)`, not over `world["v1"]`.

        **Determinism.** Handlers, guards and scripts that use a clock, randomness or I/O raise
        `DeterminismError`. So do handlers that change class attributes, defaults, closures or
        globals, although `functools.cache` is allowed. These cases are not detected:

        - work passed to a thread through a queue;
        - a function such as `time.time` that was stored before the first `World.of`, if no name in
          the handler's code leads to it;
        - randomness in C libraries other than `numpy.random`, unless two runs differ;
        - state kept in an installed library or an iterator, changed by `Node.on_start` before the
          search, or changed during `simulate`;
        - the contents of files and folders, and thread ids;
        - the iteration order of a set that a handler has just built: use `sorted`.

        Args:
            processes: Nodes, client scripts and programs, with unique names.
            faults: The fault budgets for a search. By default there are no faults.
            network: `unordered()` (the default), `ordered()`, `duplicating()`, `causal()` or a
                `Network`. The members of a `Network` are added to the world.
            symmetric: The names of symmetric nodes or scripts, as in `("n1", "n2", "n3")`, or
                several such tuples.
            allows: The kinds of side effects that handlers may have because no behaviour depends on
                them: `"time"`, `"chance"` (randomness), `"files"`, `"network"`, `"processes"`,
                `"threads"` and `"state"` (outside the fields). The verdict notes this assumption.
            timing: Bounds on latency and clocks. With them, timers keep their delays in a search,
                and handlers may read their clocks. By default a timer can fire at any step.

        Raises:
            ScenarioError: If an argument is invalid, or symmetric nodes start in different states.
        """
        make_tables = partial(tables_of, processes, faults, network, symmetric, allows)
        tables = make_tables(timing=timing)
        if tables.has_programs and not tables.declared.programs:
            # A simulation needs the same programs in another form; see `program_forms.py`.
            tables.in_form = cache(lambda form: cls._first(make_tables(form)))
        return cls._first(tables)

    @classmethod
    def _first(cls, tables: Tables) -> World:
        """Return the initial state of the scenario that has these `tables`."""
        cells = []
        for slot, process in enumerate(tables.processes):
            state = tables.states[slot].number(process.initial())
            cells.append(tables.cells[slot].number(Cell(state, ())))
        world = _started(cls(tables, tuple(cells)))
        tables.first = world.numbers
        if tables.symmetry is not None:
            tables.symmetry.check_first(world.numbers)
        return world

    # -- transitions -----------------------------------------------------------------------------

    def choices(self) -> tuple[Choice, ...]:
        """Return the enabled transitions: those of each node in turn, then the faults.

        A delivery that would have no effect is not listed, but `step` accepts it.
        """
        self._read_all()
        return tuple(choice for choice, _, move in self.enabled() if not is_ignored(move))

    def step(self, choice: Choice | str) -> World:
        """Return the state after `choice`, which is a `Choice` or its text.

        Raises:
            ScheduleError: If the choice is not enabled.
            HandlerRaised: If the handler raises an exception.
        """
        self._read(("history",))
        self._read_all()
        found = find(self, choice)
        if found is None:
            raise ScheduleError(not_enabled(choice, self))
        step, slot, move = found
        after = self.take(step, slot, move)
        tables = self.tables
        if tables.declared.timing and after != self and _is_being_built(tables):
            # A scenario may start from `after`, and a timed run needs the steps that led there.
            tables.came_from.setdefault(after.numbers, (self, after, step, slot))
        return after

    def after(self, *schedule: Choice | str) -> World:
        """Return the state after all the steps of `schedule`. Raises the same errors as `step`.

        A scenario can use this to start the search from a later state. On a duplicating network, an
        ignored message stays in flight if `schedule` delivers it again.
        """
        last_number = {}  # by the text of a step
        if self.tables.network.kind == "duplicating":
            last_number = {str(choice): number for number, choice in enumerate(schedule, 1)}
        world = self
        for number, choice in enumerate(schedule, 1):
            try:
                comes_again = last_number.get(str(choice), 0) > number
                if not (comes_again and _is_ignored_delivery(world, choice)):
                    world = world.step(choice)
            except (ScheduleError, HandlerRaised) as error:
                error.add_note(f"at step {number} of {len(schedule)}")
                raise
        return world

    def follow(self, *prefixes: str) -> World:
        """Like `after`, but name each step by the start of its text: `"deliver n1 -> n2 Vote"`.

        A step in which the node crashes inside its handler matches only its whole text.

        Raises:
            ScheduleError: If a prefix matches no enabled step, or more than one.
            HandlerRaised: If a handler raises an exception.
        """
        world = self
        for number, prefix in enumerate(prefixes, 1):
            try:
                world = world.step(find_by_prefix(world, prefix))
            except (ScheduleError, HandlerRaised) as error:
                error.add_note(f"at step {number} of {len(prefixes)}")
                raise
        return world

    def steps(self) -> Iterator[tuple[Choice, World]]:
        """Yield each of `choices` with its successor state, skipping handlers that raise."""
        self._read(("history",))
        self._read_all()
        for choice, slot, move in self.enabled():
            raises = isinstance(move, Move) and move.raised is not None
            if not (raises or is_ignored(move)):
                yield choice, self.take(choice, slot, move)

    def enabled(self) -> Iterator[tuple[Choice, int, Move | int]]:
        """For the engine: yield each enabled choice, the index of its process, and its `Move`.

        A partition, heal, cut or mend has the index -1, and the number of the next fault state in
        place of a move.
        """
        self._read_all()
        tables = self.tables
        all_faults = []
        for slot, cell in enumerate(self.cells):
            ordinary, faults = tables.moves(slot, cell)
            for move in ordinary:
                if not tables.blocked(self.ledger, move.source, slot):
                    yield move.choice, slot, move
            all_faults += [(slot, move) for move in faults]
        for slot, move in all_faults:
            if tables.can_take(self.ledger, move, slot):
                yield move.choice, slot, move
        for fault_state, choice in tables.fault_budgets.network_faults(self.ledger):
            yield choice, -1, fault_state

    def arriving(self, name: str) -> Iterator[tuple[str, str]]:
        """For the engine: yield the sender and text of each message in flight to `name`."""
        self._read_all()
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
        self._read_all()
        names = self.tables.names
        for slot, name in enumerate(names):
            for envelope, copies in self._waiting(slot):
                for _ in range(copies):
                    yield names[envelope.source], name, envelope.message, envelope.operation

    def state_number(self, slot: int) -> int:
        """For the engine: the number of a process's local state."""
        self._read_all()
        return self._cell(slot).state

    def take(self, choice: Choice, slot: int, move: Move | int) -> World:
        """For the engine: return the next world, given one of the triples that `enabled` yields."""
        tables = self.tables
        tables.taken += 1
        if not isinstance(move, Move):  # A fault of the network changes only the fault state.
            return World(tables, self.cells, move, self.history_number)
        if move.raised is not None:
            raise HandlerRaised(f"{choice}: {move.raised}")
        cells = list(self.cells)
        cells[slot] = move.cell
        for target, batch in move.sends:
            cells[target] = tables.put(target, cells[target], batch)
        fault_state = tables.pay(self.ledger, move.cost) if move.cost else self.ledger
        history = self.history_number
        if move.record and history >= 0:
            history = tables.record(history, move.record)
        return World(tables, tuple(cells), fault_state, history)

    # -- reading the state -----------------------------------------------------------------------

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

        Each has the attributes `source`, `target` and `message`. A duplicate is listed twice.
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
        history: History = self._read(("history",))
        return history

    @property
    def network(self) -> Network:
        """A read-only copy of the `Network` that this world was created on."""
        return self.tables.topology

    @property
    def faults_left(self) -> dict[str, float]:
        """The remaining fault budgets, keyed by their names in `Faults`.

        `cuts` and `mends` are listed only if the scenario allows cuts.
        """
        fault_state: FaultState = self._read(("ledger",))
        left = {
            name: budget
            for (name, kind), budget in zip(BUDGETS.items(), fault_state.budgets, strict=True)
            if kind not in OF_CUTS or self.tables.faults.cuts
        }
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
        """True if only faults are enabled and no client script is waiting for a response.

        Messages whose delivery would change nothing may still be in flight, and so may messages to
        a node that is down. A message that a partition or a cut holds back prevents quiescence.
        A run that the horizon of its daemons has cut is not quiescent.
        """
        self._read_all()
        try:
            for slot, cell in enumerate(self.cells):
                ordinary, _ = self.tables.moves(slot, cell)
                if ordinary:
                    return False
        except NoClock:
            # A state from a simulation, in which a handler that reads its clock is enabled.
            return False
        if self.happysim_phase() is RunPhase.CUT:
            return False
        states = map(self._local_state, range(len(self.cells)))
        return not any(getattr(state, "waiting", False) for state in states)

    def _local_state(self, slot: int) -> NodeState | ScriptState:
        state: NodeState | ScriptState = self.tables.states[slot].values[self._cell(slot).state]
        return state

    def happysim_phase(self) -> RunPhase:
        """For the engine: how far daemons have got since the other programs ended."""
        programs = self.tables.programs
        if programs is None or not programs.stops_daemons:
            return RunPhase.AWAITING
        nodes = (node for node in self.own_nodes() if isinstance(node, ProgramNode))
        return next(nodes).happysim_phase()

    @property
    def is_terminal(self) -> bool:
        """For the engine: True if only new faults can happen, whether or not a client waits."""
        try:
            for choice, _, move in self.enabled():
                is_repair = choice.kind in (Kind.RESTART, Kind.HEAL, Kind.MEND)
                is_ordinary = isinstance(move, Move) and not move.cost
                if is_repair or is_ordinary:
                    return False
        except NoClock:
            return False
        return True

    @property
    def script_calls(self) -> dict[str, Request | None]:
        """For the engine: for each client script, the call whose answer it awaits, or None."""
        found: dict[str, Any] = {}
        for slot, process in enumerate(self.tables.processes):
            if isinstance(process, ScriptProcess):
                state = self.tables.states[slot].values[self._read_state(slot)]
                found[process.name] = process._step(state.answers).asked if state.waiting else None
        return found

    # -- text and equality -----------------------------------------------------------------------

    def lines(self) -> list[str]:
        """Return the state as lines of text, in a fixed order and without the history."""
        self._read_all()
        return lines_of(self.tables, self.cells, self.ledger)

    def digest(self) -> str:
        """Return a hash of `lines` as 32 hexadecimal digits, the same on every machine."""
        return digest("\n".join(self.lines()))

    def __str__(self) -> str:
        return "\n".join(self.lines())

    def __repr__(self) -> str:
        return f"<World {self.digest()[:8]} of {', '.join(self.tables.names)}>"

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, World):
            return NotImplemented
        if (self.history_number < 0) != (other.history_number < 0):
            return False
        self._read(("history",))
        self._read_all()
        if other.tables is self.tables:
            return self.numbers == other.numbers
        return self.lines() == other.lines() and self.history == other.history

    def __hash__(self) -> int:
        return hash(self.digest())

    def __copy__(self) -> World:
        """Return this world, which is immutable. Reads of the copy are thus logged too."""
        return self

    def __deepcopy__(self, memo: object) -> World:
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        """Support pickling, which counts as reading the whole world."""
        self._read_all()
        if self.history_number >= 0 or self._log is not None:
            self._read(("history",))
        return World, (self.tables, self.cells, self.ledger, self.history_number)

    @property
    def numbers(self) -> tuple[int, ...]:
        """For the engine: this world as integers, the form in which a search stores it.

        There is one for each process's local state and inbox, then one for the fault state, and one
        for the history.
        """
        self._read_all()
        return (*self.cells, self.ledger, self.history_number)

    def watched(self, log: Log) -> World:
        """For the engine: return a copy of this world that records its reads in `log`."""
        return World(self.tables, self.cells, self.ledger, self.history_number, log)


def _is_being_built(tables: Tables) -> bool:
    """Return whether the scenario's function may still be taking steps towards its start."""
    return all(process.site.initial_delays is None for process in tables.processes)


def _is_ignored_delivery(world: World, choice: Choice | str) -> bool:
    """Return whether `choice` would only consume a message that its receiver ignores."""
    found = find(world, choice)
    if found is None:
        return False
    _, _, move = found
    return is_ignored(move)


def _started(world: World) -> World:
    """Run every deterministic `on_start` in `world`, and leave the others as choices.

    An `on_start` is also left if it reads a clock whose first reading is not known, or if
    `partial_sends` is set and the node can crash inside it.
    """
    tables = world.tables
    for slot in range(len(world.cells)):
        state = world._local_state(slot)
        if not isinstance(state, NodeState) or state.status != NEW:
            continue
        try:
            starts, faults = tables.moves(slot, world.cells[slot])
        except NoClock:
            world = _started_at_zero(world, slot)
            continue
        may_crash = tables.faults.partial_sends and any(move.choice.crashing for move in faults)
        if len(starts) == 1 and not may_crash:
            if outcome := tables.interruptible.get(slot):
                tables.early_starts[slot] = outcome
            world = world.take(starts[0].choice, slot, starts[0])
    return world


def _started_at_zero(world: World, slot: int) -> World:
    """Run an `on_start` that reads its clock, if the timing lets every clock start at 0."""
    timing = world.tables.declared.timing
    if timing is None or {*timing.offsets} != {0} or world.tables.faults.partial_sends:
        return world
    found = find(world, Choice(Kind.START, world.tables.names[slot], reading="0"))
    if found is None:
        return world
    choice, _, move = found
    if isinstance(move, Move) and move.raised:
        return world
    return world.take(choice, slot, move)
