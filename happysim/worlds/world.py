"""World: one global state of a protocol, as an immutable value with `choices()` and `step(choice)`.

These rules are the semantics that searching, simulation, shrinking and diagrams build on:

1. A step runs one handler on one node, to its end or to a crash inside it (`model/crash_point.py`).
   The handler sees its own fields, its message and its host, and nothing else.
2. Each possible next step is a *choice*: deliver a message, fire a pending timer, let a client
   invoke a call, run an action whose guard holds, start or restart a node, inject a fault that has
   budget left, or end one. There are no other steps.
3. Delay is not a choice. A message is delayed while it is not chosen, and lost if it never is.
4. A delivery that leaves its node unchanged and has no effect only consumes the message. A search
   omits such steps if that cannot change its result: if the network is unordered or duplicating,
   and no property or bound reads the messages in flight or needs quiescent states.
5. A crash erases the timers and the fields that are not durable. Messages to a node that is down
   wait for it, but on an ordered network a crash breaks the node's links and empties them. A
   restart runs `on_start` again. `model/tcp/connections.py` has the rules for `tcp()`.
6. A partition keeps nodes on its two sides from receiving from each other until it heals. A cut
   does the same to one direction of one link until it heals.
7. Nothing is random and nothing takes time: a run is its list of choices, its schedule. A
   declared `Timing` allows only some of these runs (`model/timing.py`).

A world consists of the nodes' states, the messages in flight, the remaining fault budgets and the
clients' history. Worlds are compared by value, regardless of how they were reached.

A world stores only numbers. The values behind them are in `tables`, which all its scenario's worlds
share. Each process has an index, its *slot*.

    cells[slot]      the number of that process's local state together with its inbox
    ledger           the number of the fault state: remaining budgets, partition and cut links
    history_number   the number of the clients' history

The tables also cache each local step as a `Move`: the process's next cell, what it sends, its cost
in fault budget, and its record for the history. `enabled` lists the moves that the rules allow, and
`take` applies one. The other ways to take steps are built on those two.

A property may take steps too, and its result is cached by the parts of the world that it has read.
The calls of `_log_read_of_...` tell that cache, and change nothing in the world.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any

from happysim.content.wrong_calls import explained_with
from happysim.errors import HandlerRaised, NoClock, ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.faults import Faults
from happysim.model.network import Delivery
from happysim.model.node import Node
from happysim.model.script import Script
from happysim.model.timing import Timing
from happysim.model.topology import Network
from happysim.worlds.assembly import tables_of
from happysim.worlds.omitted_wakes import wakes_before
from happysim.worlds.start import initial_world, record_if_setting_up
from happysim.worlds.step_lookup import (
    IS_SEARCHING,
    find,
    find_by_prefix,
    find_with_middle_draws,
    is_ignored_delivery,
    is_listed_by_default,
    not_enabled,
    repeated_steps,
    spares_an_empty_link,
)
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.world_parts import WORLD_USAGE, Log
from happysim.worlds.world_queries import WorldQueries
from happysim.worlds.world_value import WorldValue

# The slot of a step that belongs to no process: a partition, a heal, a cut or a mend.
_NETWORK_SLOT = -1


# `WorldQueries` has what properties read, such as `nodes` and `history`. `WorldValue` has equality
# and text. This class adds the steps.
class World(WorldQueries, WorldValue):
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

    @classmethod
    @explained_with(WORLD_USAGE, is_setup=True)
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
            network: `unordered()` (the default), `ordered()`, `tcp()`, `duplicating()`, `causal()`
                or a `Network`. The members of a `Network` are added to the world.
            symmetric: The names of symmetric nodes or scripts, as in `("n1", "n2", "n3")`, or
                several such tuples.
            allows: The kinds of side effects that handlers may have because no behaviour depends on
                them: `"time"`, `"chance"` (randomness), `"files"`, `"network"`, `"processes"`,
                `"threads"` and `"state"` (outside the fields). `"state:hits"` exempts only the
                global `hits`, and the error gives each such name. `"unconfirmed-handlers"` and
                `"unconfirmed-proofs"` waive the second witness of handlers that wait, and of proofs
                over sets of states. The verdict notes each of these assumptions.
            timing: Bounds on latency and clocks. With them, timers keep their delays in a search,
                and handlers may read their clocks. By default a timer can fire at any step.

        Raises:
            ScenarioError: If an argument is invalid, or symmetric nodes start in different states.
        """
        make_tables = partial(tables_of, processes, faults, network, symmetric, allows)
        return initial_world(cls, make_tables, timing)

    # -- the rules -------------------------------------------------------------------------------

    def enabled(self) -> Iterator[tuple[Choice, int, Move | int]]:
        """For the engine: yield each enabled choice, the slot of its process, and its `Move`.

        A fault of the network has the slot -1, and the next `ledger` in place of a move.
        """
        self._log_read_of_all_but_history()
        tables = self.tables
        all_faults = []
        # First the ordinary steps, unless a partition or a cut holds their message back.
        for slot, cell in enumerate(self.cells):
            ordinary, faults = tables.moves(slot, cell)
            for move in ordinary:
                if not tables.blocked(self.ledger, move.source, slot):
                    yield move.choice, slot, move
            all_faults += [(slot, move) for move in faults]
        # Then the faults that have budget left: those of each process, and those of the network.
        for slot, move in all_faults:
            if tables.can_take(self.ledger, move, slot):
                yield move.choice, slot, move
        for next_ledger, choice in tables.fault_budgets.network_faults(self.ledger):
            yield choice, _NETWORK_SLOT, next_ledger

    def take(self, choice: Choice, slot: int, move: Move | int) -> World:
        """For the engine: return the next world, given one of the triples that `enabled` yields."""
        tables = self.tables
        tables.taken += 1  # a count of work done
        if not isinstance(move, Move):  # A fault of the network: `move` is the next ledger.
            after = World(tables, self.cells, move, self.history_number)
            return after if tables.in_use else self._leading_to(after, choice, slot)
        if move.raised is not None:
            raise move.raised.error(f"{choice}: {move.raised}")
        cells = list(self.cells)
        cells[slot] = move.cell
        for receiver, messages in move.sends:
            cells[receiver] = tables.put(receiver, cells[receiver], messages)
        ledger = tables.pay(self.ledger, move.cost) if move.cost else self.ledger
        history = self.history_number
        # A search keeps no history unless a property reads it.
        if move.record and self._keeps_history:
            history = tables.record(history, move.record)
        after = World(tables, tuple(cells), ledger, history)
        return after if tables.in_use else self._leading_to(after, choice, slot)

    def _leading_to(self, after: World, choice: Choice, slot: int) -> World:
        """Return `after`, marked as the result of this step, because a scenario may start there."""
        after.came_from = self, choice, slot
        return after

    # -- taking steps by hand --------------------------------------------------------------------

    def choices(self) -> tuple[Choice, ...]:
        """Return the enabled transitions: those of each node in turn, then the faults.

        A delivery that would have no effect is not listed, but `step` accepts it. The same goes for
        a crash inside a handler that leaves the same fields as a crash before or after it.
        """
        return tuple(filter(self._is_offered, self.listed_choices()))

    def _is_offered(self, choice: Choice) -> bool:
        if spares_an_empty_link(self, choice):
            return False
        return IS_SEARCHING.get() or is_listed_by_default(self, choice)

    def listed_choices(self) -> tuple[Choice, ...]:
        """For the engine: return `choices`, and the further crashes that a search has asked for."""
        self._log_read_of_all_but_history()
        return tuple(choice for choice, _, move in self.enabled() if not is_ignored(move))

    def step(self, choice: Choice | str) -> World:
        """Return the state after `choice`, which is a `Choice` or its text.

        If a text is enabled only after waiting handlers have gone on, their steps are taken first.

        Raises:
            ScheduleError: If the choice is not enabled.
            HandlerRaised: If the handler raises an exception.
        """
        self._log_read_of_all()
        found = find(self, choice) or find_with_middle_draws(self, choice)
        if found is None and isinstance(choice, str) and (wakes := wakes_before(self, choice)):
            return self.after(*wakes).step(choice)
        if found is None:
            raise ScheduleError(not_enabled(choice, self))
        enabled_choice, slot, move = found
        after = self._leading_to(self.take(enabled_choice, slot, move), enabled_choice, slot)
        if self.tables.declared.timing:
            # A timed run must repeat the steps that a scenario took to reach its start.
            record_if_setting_up(self, after, enabled_choice, slot)
        return after

    def after(self, *schedule: Choice | str) -> World:
        """Return the state after all the steps of `schedule`. Raises the same errors as `step`.

        A scenario can use this to start the search from a later state. On a duplicating network, an
        ignored message stays in flight if `schedule` delivers it again.
        """
        is_duplicating = self.tables.network.kind == "duplicating"
        comes_again = repeated_steps(schedule) if is_duplicating else set()
        world = self
        for number, choice in enumerate(schedule, 1):
            try:
                stays_in_flight = number in comes_again and is_ignored_delivery(world, choice)
                if not stays_in_flight:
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
                world = world.after(*wakes_before(world, prefix))
                world = world.step(find_by_prefix(world, prefix))
            except (ScheduleError, HandlerRaised) as error:
                error.add_note(f"at step {number} of {len(prefixes)}")
                raise
        return world

    def steps(self) -> Iterator[tuple[Choice, World]]:
        """Yield each of `choices` with its successor state, skipping handlers that raise."""
        self._log_read_of_all()
        for choice, slot, move in self.enabled():
            raises = isinstance(move, Move) and move.raised is not None
            if not (raises or is_ignored(move)) and self._is_offered(choice):
                yield choice, self.take(choice, slot, move)

    # -- for the engine --------------------------------------------------------------------------

    @property
    def is_terminal(self) -> bool:
        """For the engine: True if only new faults can happen, whether or not a client waits."""
        try:
            for choice, _, move in self.enabled():
                is_repair = choice.kind in (Kind.RESTART, Kind.HEAL, Kind.MEND)
                is_ordinary = isinstance(move, Move) and not move.cost
                if is_repair or is_ordinary:
                    return False
        except NoClock:  # A handler tried to read its clock, so there is a step.
            return False
        return True

    def watched(self, log: Log) -> World:
        """For the engine: return a copy of this world that records its reads in `log`."""
        return World(self.tables, self.cells, self.ledger, self.history_number, log)

    def __reduce__(self) -> tuple[Any, ...]:
        """Support pickling. An instance of a subclass becomes a plain `World`."""
        return World, self._parts_to_pickle()
