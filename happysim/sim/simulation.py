"""`Simulation`: a discrete-event simulation of a world in virtual time.

It follows four rules:

1. Time is an integer number of nanoseconds, and jumps from event to event. A virtual hour takes
   only as long as handling its events.
2. Handlers take no time unless their node or its disk is slow. Messages are delayed according to
   their link, and timers fire according to their node's clock.
3. Each link, each fault, and each node's choices and timers have their own random stream, derived
   from the seed. A change in one place does not shift the draws elsewhere.
4. The steps are those of a search, so a search can replay and shrink a schedule found here.

This file builds a run and advances it. A run has these parts:

- `event_queue` has what happens next. `now` is its time, in nanoseconds.
- `cluster` has the running (*live*) processes and the routes between them, which add events to the
  queue. `nodes` are the processes without the clients.
- `nemesis` injects the planned faults.
- `recorder` writes the schedule. It is None unless the user asks for one.

The base class `RunChecks` evaluates the properties after each step, and stops the queue at a
violation or an exception. After advancing the queue, `_update_broken` shows that in `broken`. Its
own base class `Controls` has `now`, `nodes` and the methods that inject faults, such as `crash`.

Source of the idea: FoundationDB's simulation (Zhou et al. 2021) and Jefferson 1985 for the name.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from typing import Any, ClassVar

from happysim.content.garbage_collection import no_collection, rare_collection
from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.choice import Choice
from happysim.model.link import Link
from happysim.sandbox.intercept import patched
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.sim.first_clocks import drawn_clocks
from happysim.sim.nemesis import At, Nemesis, Randomly, plans_of
from happysim.sim.run_checks import RunChecks
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.disk import Disk
from happysim.sim.runtime.event_queue import EventQueue, ns_of, seconds_text
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.world import LiveWorld
from happysim.sim.startup import (
    Disks,
    check_arguments,
    load_disks,
    mount_disks,
    of_each_program,
    simulated_form,
    start_clocks,
)
from happysim.sim.summary import Summary
from happysim.spec.declarations.call_sites import guarded_truth
from happysim.spec.property import Property
from happysim.worlds.clients import has_waiting_node
from happysim.worlds.world import World

# The garbage collector's threshold. Messages are short-lived and form no cycles.
_GC_THRESHOLD = 20_000


@explained
class Simulation(RunChecks):
    """A deterministic simulation of a world in virtual time, driven step by step by a test.

    The same world, seed and calls give the same run on every machine. Time is an integer number of
    nanoseconds, and jumps from event to event. Advance it with `run`, `run_until` or `step`. In
    between, inspect `world` and inject faults with `crash`, `restart`, `pause`, `resume`, `clog`
    and `release`. Start any other fault with `end = fault.begin(simulation)`, and end it with
    `end()`.

    If the world has a `Timing`, latencies, timers and clocks stay within it, unless a fault changes
    them.

    The steps are those of a search, with these differences:

    - An action happens within a second of its guard becoming true.
    - Node objects stay alive between handlers. Built-in sets in their fields are replaced by sets
      that iterate in a fixed order.
    - A field value that a search would reject is found after the node's 1st, 2nd, 4th, 8th...
      handler call, not at once.
    - A run that takes steps forever while no time passes ends with an error.

    Args:
        world: The initial state. If it is in mid-run, its pending timers start again. Without a
            `Timing`, each gets the delay that it was last set with while the world was built.
        seed: Seeds all random draws. Each link, node and fault has its own stream.
        properties: The properties to check; the run stops at the first violation. `always`,
            `step_always`, `reachable` and monitors are checked after every step. `linearizable`,
            the other consistency and isolation checks, `quiescent` and `no_deadlock` need a call of
            `finish`. For `eventually`, use `simulate`. An `always` or `reachable` that reads
            `world.now` is also checked one nanosecond before each step. Only those two kinds are
            checked after a fault step that no node takes, such as a cut or a mend.
        faults: The faults to inject, each made by `at` or `randomly`.
        disks: A `Disk` for all nodes, or a dict of them by node name. Disk faults in `faults` do
            not need it.
        link: A function that is given each `Link` of the network and returns the one to use.
        trace: Whether to record every step in `schedule`.

    Attributes:
        world: The current state, read like a `World`. It also has `now_seconds`.
        broken: None, or the violated property and its message.

    Raises:
        ScenarioError: If the world cannot be simulated, or a fault names a node that it does not
            have.
    """

    _cluster_class: ClassVar[type[Cluster]] = Cluster
    # Whether the recorded schedule includes lost messages.
    _keeps_losses: ClassVar[bool] = False
    # Whether the clock of a connected object shows the virtual time. If not, it counts ticks.
    _drives_object_clocks = True

    def __init__(
        self,
        world: World,
        *,
        seed: int = 0,
        properties: Sequence[Property] = (),
        faults: Sequence[At | Randomly] = (),
        disks: Disk | Mapping[str, Disk] | None = None,
        link: Callable[[Link], Link] | None = None,
        trace: bool = False,
    ) -> None:
        check_arguments(world, properties)
        # A search has one node for all programs. Here each gets its own node, and its own faults.
        faults = of_each_program(plans_of(faults), world)
        world = simulated_form(world)

        # 1. Build the parts.
        event_queue = EventQueue()
        # Entered once for many steps, because entering it for each handler would be slow.
        self._sandbox = RejectingSandbox("", world.tables.allows)
        recorder = None
        if trace:
            recorder = Recorder(event_queue, world.tables.network.kind, world, self._keeps_losses)
        cluster = self._new_cluster(world, event_queue, seed, link, recorder)
        super().__init__(world, cluster, recorder, properties)
        self.seed = seed

        # 2. Start the nodes.
        self._prepare(disks, faults)
        self._start()

        # 3. Plan the faults, and check the properties from this state on.
        self.nemesis = Nemesis(self, faults, seed)
        self._begin_checks(properties)

    # -- construction; the engine's own simulations override these steps --------------------------

    def _new_cluster(
        self,
        world: World,
        event_queue: EventQueue,
        seed: int,
        link: Callable[[Link], Link] | None,
        recorder: Recorder | None,
    ) -> Cluster:
        return self._cluster_class(world, event_queue, seed, link, recorder)

    def _prepare(self, disks: Disks, faults: Sequence[At | Randomly]) -> None:
        """Set the nodes up before they start."""
        mount_disks(self, disks, faults, self.seed)

    def _start(self) -> None:
        """Start the clocks, and then the processes, which run their `on_start`."""
        start_clocks(self, list(self._clock_starts()))
        if self._drives_object_clocks:
            self.cluster.drive_object_clocks()
        self.cluster.start()
        if self.recorder is not None:
            self.recorder.end_step()
        load_disks(self.cluster, self.nodes)  # The initial world may have data on them already.

    def _clock_starts(self) -> Iterable[Choice]:
        """Return the steps that start the clocks which are not exact."""
        timing = self.cluster.declared.timing
        if timing is None:
            return ()
        return drawn_clocks(timing, [live.name for live in self.nodes], self.seed)

    # -- running ---------------------------------------------------------------------------------

    @property
    def seconds(self) -> str:
        """The virtual time in seconds, as exact text."""
        return seconds_text(self.event_queue.now)

    @property
    def is_over(self) -> bool:
        """Whether a property is violated or no event is left."""
        return self.broken is not None or not self.event_queue.queue

    def __bool__(self) -> bool:
        """Always True, except that `assert run` raises `TypeError` if a property is violated."""
        if self.broken is None:
            return True
        problem = f"{self.broken[0].name} is violated; test `run.broken is None`, not the run"
        return guarded_truth(sys._getframe(1), problem)

    def run(self, seconds: float) -> Simulation:
        """Advance by `seconds` of virtual time, or to the first violation, and return `self`.

        Histories and quiescence are not checked until `finish` is called.

        Raises:
            ScenarioError: If `seconds` is negative or not finite.
            HandlerRaised: If a handler raises and no property reports that.
        """
        return self._run_to(self.now + _duration(seconds, "run"))

    def run_until(
        self, wanted: float | Callable[[LiveWorld], bool], *, within: float = 3600.0
    ) -> bool:
        """Advance to a time, or until a condition holds.

        Args:
            wanted: A time in seconds since the start, or a predicate on the world.
            within: The most virtual seconds to wait for a predicate.

        Returns:
            True if the time or the condition was reached. False if a property was violated first,
                or if a condition is still false when no event is left or `within` runs out. The
                time is then that of the last event.

        Raises:
            ScenarioError: If the time is in the past.
        """
        if not callable(wanted):
            until = _duration(wanted, "run_until")
            if until < self.now:
                raise ScenarioError(f"run_until({wanted!r}): the time is already {self.seconds} s")
            self._run_to(until)
            return self.broken is None
        limit = self.now + _duration(within, "run_until", "within=")
        with rare_collection(_GC_THRESHOLD), no_collection(self.initial_world.tables.has_programs):
            while not wanted(self.world):
                due = self.event_queue.next_at
                if self.broken is not None or due is None or due > limit:
                    return False
                self.step()
        return True

    def step(self) -> bool:
        """Process the next event. Return False if there is none, or after an earlier violation."""
        if self.broken is not None or not self._sandbox.run(self.event_queue.step):
            return False
        self._update_broken()
        return True

    @patched()
    def _run_to(self, limit: int) -> Simulation:
        """Process the events up to the time `limit` in nanoseconds, or to the first violation.

        It does what many calls of `step` do, but sets up the sandbox's patches only once.
        """
        if self.broken is None:
            tables = self.initial_world.tables
            # Patching the locks of programs once is faster than doing so for each of their steps.
            # A garbage collection would run their finalizers.
            locks = tables.programs.patching_locks() if tables.programs else nullcontext()
            with rare_collection(_GC_THRESHOLD), no_collection(tables.has_programs), locks:
                self._sandbox.run(self.event_queue.run_until, limit)
            self._update_broken()
        return self

    def finish(self) -> Simulation:
        """Run the end-of-run checks, set `broken` if one fails, and return `self`.

        These are `linearizable`, the other consistency and isolation checks, `quiescent` and
        deadlock detection. Invariants are checked once more too.
        """
        self._check_end()
        return self

    # -- inspection ------------------------------------------------------------------------------

    def on_their_way(self) -> Iterator[tuple[Route, Any]]:
        """For the engine: yield each message in flight with its route, in order of arrival."""
        return self.cluster.on_their_way()

    @property
    def is_quiescent(self) -> bool:
        """Whether no event is left and no client is waiting for a response."""
        return self.cluster.is_quiescent and not has_waiting_node(self.world)

    @property
    def schedule(self) -> tuple[Choice, ...]:
        """The steps so far, each with its time `at` in nanoseconds.

        Raises:
            ScenarioError: If the simulation was made without `trace=True`.
        """
        if self.recorder is None:
            raise ScenarioError("this run records no schedule; make it with trace=True")
        return self.recorder.schedule

    @property
    def handled(self) -> int:
        """The number of handler calls so far."""
        return sum(live.calls for live in self.nodes)

    @property
    def judged(self) -> dict[Property, int]:
        """For the engine: how often each property was evaluated."""
        return {} if self._checker is None else self._checker.evaluation_counts

    @property
    def reached(self) -> frozenset[Property]:
        """The `reachable` properties that were reached."""
        return frozenset() if self._checker is None else frozenset(self._checker.reached)

    def summary(self) -> Summary:
        """Return statistics of the run so far, by node and by link.

        `summary().links[source, target]` counts the messages that were `sent`, `delivered`, `lost`,
        `corrupted`, `duplicated`, `severed` by a partition or `missed` by a node that was down. It
        also has their `bytes`, and the time `queued_ns` spent waiting for bandwidth.
        `summary().nodes[name]` has `handled`, `sent`, `received` and `is_up`.
        """
        return Summary.of(self.cluster)


def _duration(seconds: object, method: str, keyword: str = "") -> int:
    call = f"{method}({keyword}{seconds!r})"
    if not isinstance(seconds, int | float) or isinstance(seconds, bool):
        raise ScenarioError(f"{call}: a time is a number of seconds")
    if not 0 <= seconds < float("inf"):
        raise ScenarioError(f"{call}: a time must be finite and not negative")
    return ns_of(seconds)
