"""Manual fault injection into a simulation: crashes, clock changes, cut links and so on."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from fractions import Fraction

from happysim.errors import ScenarioError
from happysim.model import fault_steps as steps
from happysim.model.choice import Choice, Kind
from happysim.model.crash_point import CrashPoint, HandlerRun
from happysim.model.disk import DiskFault
from happysim.model.fault_text import named_cut, split_spared
from happysim.model.link import Link
from happysim.model.node import Node
from happysim.sandbox.set_reads import sorting_sets
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.disk import LiveDisk
from happysim.sim.runtime.node import Interrupt, LiveNode, StepDetails
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.route import Route
from happysim.step.local_step import DOWN, FAILING
from happysim.worlds.world import World


class Controls:
    """Manual fault injection for a running simulation. A `recorder` records each fault."""

    def __init__(self, world: World, cluster: Cluster, recorder: Recorder | None) -> None:
        self.initial_world = world
        self.cluster, self.recorder = cluster, recorder
        self.event_queue, self.processes = cluster.event_queue, cluster.processes
        # For each degraded link: the original, followed by the link of each active fault.
        self._degraded: dict[tuple[str, str], list[Link | None]] = {}
        # When a fault last began or ended, in nanoseconds.
        self.last_fault_at = 0
        # The kinds of the faults, and of their ends, so far.
        self.struck: set[Kind] = set()
        # Checks the properties once a fault step that no node takes has had its effect.
        self.after_fault: Callable[[], None] = lambda: None

    def check_declared(self, budget: str, what: str) -> None:
        """Raise `ScenarioError` if a recorded run needs a fault budget that its world lacks."""
        faults = self.initial_world.tables.faults
        if self.recorder is not None and not getattr(faults, budget):
            wanted = "unsynced_loss=True" if budget == "unsynced_loss" else f"{budget}=1"
            raise ScenarioError(
                f"{what}: a recorded run must also replay untimed, which needs this disk fault to "
                f"be declared; make the world with "
                f"World.of(..., faults=Faults(crashes=1, {wanted}))"
            )

    def _update_broken(self) -> None:
        """Record the violation or exception that stopped the run, if any."""
        raise NotImplementedError

    @property
    def now(self) -> int:
        """The virtual time in nanoseconds."""
        return self.event_queue.now

    @property
    def nodes(self) -> tuple[LiveNode, ...]:
        """Internal: the running nodes, in the order in which the world lists them."""
        return self.cluster.nodes

    def node(self, name: str, what: str) -> LiveNode:
        """Internal: return the node `name`, or raise a `ScenarioError` prefixed by `what`."""
        return self.cluster.node(name, what)

    def check_names(self, names: Iterable[str], what: str) -> None:
        """Raise a `ScenarioError` prefixed by `what` unless all `names` are nodes or clients."""
        self.cluster.check_names(names, what)

    def routes(self) -> Iterator[Route]:
        """Internal: yield every route that has been used, by sender."""
        return self.cluster.routes()

    def route(self, source: str, target: str) -> Route:
        """Internal: return the route from `source` to `target`, or raise `ScenarioError`."""
        return self.cluster.route(source, target)

    # -- nodes -----------------------------------------------------------------------------------

    def crash(self, name: str, disk: str | None = None) -> None:
        """Crash the node `name` now. Do nothing if it is already down.

        `disk` says what is lost, as in the step of a trace: `"losing 1"`, or `""` for no write.
        An `ordered()` network loses the node's messages, unless the text ends like `"leaving
        messages to b, c"`. By default both are drawn at random.
        """
        live = self.node(name, "crash")
        if live.status == DOWN:
            return
        self.cluster.history.add("abandon", name, None)
        if disk is None:
            spared = self.drawn_spared(name)
        else:
            disk, spared = split_spared(disk)
        if self.cluster.delivery == "ordered" and live.sockets is None:
            self._empty_links(name, spared)
        live.crash()
        own = live.host.disk
        taken = own.crash(None if live.borrows_disk else disk) if own is not None else None
        self._observe_fault(Kind.CRASH, live, steps.Crash(name, taken, spared).text)

    def drawn_spared(self, name: str, kept: Collection[str] = ()) -> tuple[str, ...]:
        """Internal: draw the receivers whose messages outlive the node `name`, if it crashes now.

        Those that are `kept` in any case are left out.
        """
        tables = self.initial_world.tables
        if not tables.spares_links:
            return ()
        routes = [route for route in self._ends_at(name) if route.is_carrying]
        awaiting = {route.target.name for route in routes}.difference(kept, [name])
        random = self.cluster.random_of_crashes
        return tuple(to for to in tables.names if to in awaiting and random.below(2))

    def can_spare(self, name: str, spared: Sequence[str], kept: Collection[str] = ()) -> bool:
        """Internal: return whether `drawn_spared` could be `spared`, if all links had messages."""
        tables = self.initial_world.tables
        others = [to for to in tables.names if tables.spares_links and to not in (name, *kept)]
        return [to for to in others if to in spared] == list(spared)

    def _empty_links(self, name: str, kept: Collection[str]) -> None:
        for route in self._ends_at(name):
            if route.target.name not in kept:
                route.reset()

    def watch(self, live: LiveNode, interrupt: Interrupt | None) -> None:
        """Internal: call `interrupt` after each handler of the node `live`; None removes this hook.

        It may crash the node inside that handler, whose effects are buffered until then.
        """
        live.watch(interrupt, self.cluster.delivery == "ordered")

    def crash_inside(
        self, live: LiveNode, step: StepDetails, run: HandlerRun, point: CrashPoint
    ) -> None:
        """Internal: crash the node `live` at `point` inside the handler that it has just run.

        The handler's effects were buffered, and only those before `point` are applied. `step` is
        the event that it handled, and `run` lists its syncs and sends.
        """
        kind, source, what, operation = step
        name, held, disk = live.name, live.host.held, live.host.disk
        assert held is not None
        assert disk is not None
        surviving = run.surviving(point)
        live.cut_short(point.sync, surviving)
        self.struck.add(Kind.CRASH)
        held.release_until(point, surviving)
        self.cluster.history.add("abandon", name, None)
        if run.is_ordered and live.sockets is None:
            if kind is Kind.DELIVER and self.recorder is not None:
                self.recorder.drop_before(source, name)
            self._empty_links(name, [*run.reached(point), *point.spared])
        disk.stop_at(point.sync)
        live.crash()
        disk.crash(point.disk)
        if live.observe is not None:
            live.crashing = point.text
            live.observe(kind, live, source, what, operation)
            live.crashing = ""

    def crash_at(self, live: LiveNode, step: StepDetails, crashing: str) -> bool:
        """Internal: crash the node `live` inside the handler that it has just run for `step`.

        `crashing` says where, such as "at sync 2 losing 1". Return False if that is impossible.
        """
        assert live.host.held is not None
        point, run = CrashPoint.parse(crashing), live.host.held.run(self.disk(live.name), True)
        if point is None or not run.allows(point):
            return False
        if not self.can_spare(live.name, point.spared, run.reached(point)):
            return False
        self.crash_inside(live, step, run, point)
        return True

    def upgrade(self, name: str, to: type[Node]) -> None:
        """Restart the crashed node `name` as an instance of `to`, keeping its durable fields.

        Raises:
            ScenarioError: If the world's `Faults(upgrades=...)` do not declare this upgrade.
        """
        live = self.node(name, "upgrade")
        number = self.upgrade_number(live, to)
        if live.status == DOWN:
            live.upgrade(number)
            live.start(Kind.RESTART, steps.Upgrade(name, to.__name__).text)
            self._update_broken()

    def upgrade_number(self, live: LiveNode, to: type[Node]) -> int:
        """Internal: return the position, from 1, of the class `to` among the upgrades of `live`.

        Raises `ScenarioError` unless the node can still be upgraded to it.
        """
        for number, later in enumerate(live.upgrades_left, live.version + 1):
            if later.kind is to:
                return number
        raise ScenarioError(
            f"{live.name} cannot become a {to.__name__} now; declare it with World.of(..., "
            f"faults=Faults(crashes=1, upgrades=(({live.name!r}, {to.__name__}),)))"
        )

    @sorting_sets()
    def restart(self, name: str, disk: DiskFault | str = "") -> None:
        """Restart the node `name` and run its `on_start`. Do nothing unless it is down.

        `disk` is a disk fault to apply first: `"wiped"`, `"stale"`, `"rotten log[1]"` or
        `"misdirected log[2] to log[0]"`.

        Raises:
            ScenarioError: If that disk fault is not possible now.
        """
        live = self.node(name, "restart")
        if live.status == FAILING:
            # Its crash is due in this nanosecond, and nothing would restart it afterwards.
            self.crash(name)
        if live.status != DOWN:
            return
        self.last_fault_at = self.now
        if disk:
            fault = disk if isinstance(disk, DiskFault) else self._disk_fault(name, disk)
            self.disk(name).restart(fault)
            live.start(Kind.RESTART, fault.text)
        else:
            live.start(Kind.RESTART)
        self._update_broken()

    def _disk_fault(self, name: str, text: str) -> DiskFault:
        possible = {each.text: each for each in self.disk(name).restarts()}
        if text not in possible:
            known = "".join(f"\n    {each}" for each in possible) or " nothing"
            raise ScenarioError(
                f"restart({name!r}, {text!r}): the possible disk faults are:{known}"
            )
        return possible[text]

    def disk(self, name: str) -> LiveDisk:
        """Return the disk of node `name`. Raise `ScenarioError` if this run simulates no disks."""
        live = self.node(name, "disk")
        disk = live.host.disk
        if disk is None or live.borrows_disk:
            raise ScenarioError(
                "this run does not simulate disks; make it with Simulation(..., disks=Disk())"
            )
        return disk

    def pause(self, name: str) -> None:
        """Pause the node `name`: messages wait, and its timers fire late."""
        live = self.node(name, "pause")
        if live.is_up and not live.is_paused:
            live.pause()
            self._observe_fault(Kind.PAUSE, live)

    @sorting_sets()
    def resume(self, name: str) -> None:
        """Resume the node `name` if it is paused."""
        live = self.node(name, "resume")
        if live.is_paused:
            self._observe_fault(Kind.RESUME, live)
            live.resume()

    def slow(self, name: str, lag_ns: int) -> None:
        """Add `lag_ns` nanoseconds to each handler of node `name`; a negative value undoes that."""
        live = self.node(name, "slow")
        live.host.lag += lag_ns
        live.host.take_time(live.host.lag > 0 or live.host.disk is not None)
        self.record(steps.Slow(name, live.host.lag))

    def turn_clock(
        self, name: str, *, jump_ns: int = 0, drift_more: Fraction | int = 0, stops: int = 0
    ) -> None:
        """Change the clock of a node.

        Args:
            name: The node.
            jump_ns: Nanoseconds by which the clock jumps; negative is backwards.
            drift_more: Added to its drift, in seconds per second.
            stops: 1 freezes the clock, and -1 undoes one freeze.

        Raises:
            ScenarioError: If the drift would be -1 or less.
        """
        live = self.node(name, "turn_clock")
        live.timers.turn_clock(jump_ns=jump_ns, drift_more=Fraction(drift_more), stops=stops)
        clock = live.timers.clock
        assert clock is not None
        self.record(clock.as_step(name, self.now))

    def set_wall_clock(self, name: str, jump_ns: int) -> None:
        """Move the wall clock of node `name` by `jump_ns` nanoseconds. Timers are not affected."""
        timers = self.node(name, "set_wall_clock").timers
        timers.wall_ahead += jump_ns
        self.record(steps.SetWallClock(name, timers.wall_ahead))

    def reset(self, name: str, peer: str) -> None:
        """Reset the newest `tcp()` connection between `name` and `peer`, if they have one.

        Raises:
            ScenarioError: If the network is not `tcp()`, or a name is unknown.
        """
        self.check_connections("reset")
        self.check_names([name, peer], "reset")
        step = self._reset_at(name, peer) or self._reset_at(peer, name)
        if step is not None:
            self.take_reset(step)
            self._update_broken()

    def check_connections(self, what: str) -> None:
        """Raise a `ScenarioError` prefixed by `what` unless the network is `tcp()`."""
        tables = self.initial_world.tables
        if tables.has_programs:
            raise ScenarioError(
                f"{what}: this fault is for nodes on tcp(), and programs have sockets of their "
                "own; give Faults(drops=1) to reset a program's connection"
            )
        if not tables.network.has_connections:
            raise ScenarioError(
                f"{what}: the network {tables.network.name}() has no connections to reset; pass "
                "network=tcp() from happysim.networks"
            )

    def possible_resets(self) -> list[steps.Reset]:
        """Internal: return the reset of each running node's newest connection to each peer."""
        found = (self._reset_at(live.name, peer) for live in self.nodes for peer in self.processes)
        return [step for step in found if step is not None]

    def _reset_at(self, name: str, peer: str) -> steps.Reset | None:
        # As in a search, a reset is a step of a node that is up.
        live = self.processes[name]
        numbers = self.cluster.sockets[name].resettable(peer)
        if numbers and isinstance(live, LiveNode) and live.is_up:
            return steps.Reset(name, peer, numbers[-1])
        return None

    def take_reset(self, step: steps.Reset) -> None:
        """Internal: inject and record the reset `step`, which must be possible."""
        self.cluster.sockets[step.node].reset(step.peer, step.connection)
        self._observe_fault(Kind.RESET, self.node(step.node, "reset"), step.text)

    def clog(self, source: str, target: str) -> None:
        """Hold back the messages that `source` sends to `target`, until `release`."""
        self.route(source, target).clog()
        self.record(steps.Clog(source, target))

    def release(self, source: str, target: str) -> None:
        """End a `clog` and send its messages on. Raise `ScenarioError` if there is no such clog."""
        if not self.route(source, target).clogs:
            raise ScenarioError(f"release: {source} -> {target} is not clogged")
        with self._recording(steps.Release(source, target)):
            self.route(source, target).release()
            if self.recorder is not None:
                self.recorder.end_step()

    def echo(self, source: str, target: str) -> None:
        """Start keeping a copy of each message that `source` sends to `target`, for `replay`."""
        self.route(source, target).echo()
        self.record(steps.Echo(source, target, is_on=True))

    def replay(self, source: str, target: str) -> None:
        """Send the copies that `echo` kept from `source` to `target` again."""
        with self._recording(steps.Echo(source, target, is_on=False)):
            self.route(source, target).replay()

    def cut(self, pairs: Sequence[tuple[str, str]], told: str) -> None:
        """Drop all messages between each (sender, receiver) in `pairs`. `told` names the cut.

        On an ordered link without `drops`, the messages wait for `mend` instead. The recorded
        step lists the links after the name, unless the name gives them, as `a | b c` does.
        """
        pairs = [(source, target) for source, target in pairs]
        for source, target in pairs:
            self.route(source, target).cut()
        self.cluster.cuts.append(told)
        self.record(self._cut_step(steps.Cut, pairs, told))

    def mend(self, pairs: Sequence[tuple[str, str]], told: str) -> None:
        """Heal the cut named `told` across `pairs`. Other cuts stay in force.

        Raises:
            ScenarioError: If there is no cut of that name.
        """
        cuts = self.cluster.cuts
        if told not in cuts:
            raise ScenarioError(f"mend: there is no cut {told!r}; there is {cuts}")
        cuts.remove(told)
        pairs = [(source, target) for source, target in pairs]
        with self._recording(self._cut_step(steps.Mend, pairs, told)):
            for source, target in pairs:
                self.route(source, target).mend()

    def _cut_step(
        self, cls: type[steps.OfCut], pairs: Sequence[steps.Pair], name: str
    ) -> steps.FaultStep:
        nodes = [live.name for live in self.nodes]
        return named_cut(cls, str(name), pairs, nodes, self.processes)

    def degrade(self, source: str, target: str, link: Link) -> None:
        """Make the link from `source` to `target` behave like `link`, until `restore`."""
        route = self.route(source, target)
        self._degraded.setdefault((source, target), [route.link]).append(link)
        route.use(self.cluster.declared.resending(link))
        self.record(steps.Degrade(source, target, link.name))

    def restore(self, source: str, target: str, link: Link) -> None:
        """Undo `degrade` with `link`. The latest remaining one applies, or else the original."""
        links = self._degraded[source, target]
        del links[links.index(link, 1)]
        now = links[-1]
        self.route(source, target).use(now and self.cluster.declared.resending(now))
        is_well = len(links) == 1
        if is_well:
            del self._degraded[source, target]
        name = "" if is_well or now is None else now.name
        self.record(steps.Degrade(source, target, name))

    def is_degraded(self, source: str, target: str) -> bool:
        """Internal: return whether a `degrade` of this link is in force."""
        return (source, target) in self._degraded

    def use_declared_links(self) -> None:
        """Internal: undo the run's `link=` transformation on all links that are not degraded."""
        if self.cluster.transform_link is None:
            return
        self.cluster.transform_link = None
        for route in self.routes():
            ends = route.source, route.target.name
            if not self.is_degraded(*ends):
                route.use(self.cluster.link(*ends))

    def heal_node(self, name: str) -> None:
        """Restart the node `name` if it is down, and resume it if it is paused."""
        self.restart(name)
        self.resume(name)

    def heal_link(self, source: str, target: str) -> None:
        """Unclog and reset a link, without loss, duplication, corruption and reordering."""
        route = self.route(source, target)
        while route.clogs:
            self.release(source, target)
        link = self.cluster.network.link(source, target)
        if link is not None:
            link = link.with_(loss=0.0, duplicate=0.0, corrupt=0.0, reorder=0.0)
            route.use(self.cluster.declared.bounded(link, source, target))

    def cuts_text(self) -> str:
        """Return the cuts in force, as text."""
        return ", ".join(self.cluster.cuts)

    def _ends_at(self, name: str) -> Iterator[Route]:
        return (each for each in self.routes() if name in (each.source, each.target.name))

    def _observe_fault(self, kind: Kind, live: LiveNode, what: str = "") -> None:
        """Record a fault injected into a node, and check the properties that it may affect."""
        # No handler ran, so there are no random choices or clock readings to record.
        live.host.picks, live.host.readings, live.host.draws = [], [], []
        self.last_fault_at = self.now
        self.struck.add(kind)
        if live.observe is not None:
            live.observe(kind, live, "", what, None)

    def note(self, kind: Kind, told: str, name: str = "") -> None:
        """Record a fault with the text `told` for the node `name`, or else for the network.

        A replay injects it if `told` is the text of a built-in fault. Any other text is a caption,
        which a replay only shows.
        """
        choice = Choice(Kind(kind), name, what=told)
        if choice.fault is not None and choice.is_timed and not self._is_readable(choice):
            choice = Choice(choice.kind, name, what=steps.Caption(told).text)
            if not self._is_readable(choice):  # This kind of step has no place for that name.
                choice = Choice(choice.kind, what=steps.Caption(f"{name} {told}").text)
        self._record(kind, choice.node, choice.what)

    def _is_readable(self, choice: Choice) -> bool:
        """Return whether a replay in this world can read the fault `choice` back from its text."""
        fault = choice.fault
        if fault is None or isinstance(fault, steps.Malformed) or not choice.what.isprintable():
            return False
        if choice.node and not isinstance(self.processes.get(choice.node), LiveNode):
            return False
        return Choice.parse(str(choice)) == choice and self.processes.keys() >= set(fault.nodes)

    def record(self, step: steps.FaultStep) -> None:
        """Internal: record `step`, which has begun, changed or ended a fault, and check it."""
        choice = Choice.of(step)
        self._record(choice.kind, choice.node, choice.what)

    @contextmanager
    def _recording(self, step: steps.FaultStep) -> Iterator[None]:
        """Record `step` before its effect, which may lose or copy messages, and check after it."""
        choice = Choice.of(step)
        self._write(choice.kind, choice.node, choice.what)
        yield
        self.after_fault()

    def _record(self, kind: Kind, name: str, text: str) -> None:
        self._write(kind, name, text)
        self.after_fault()

    def _write(self, kind: Kind, name: str, text: str) -> None:
        self.last_fault_at = self.now
        self.struck.add(kind)
        if self.recorder is not None:
            self.recorder.note(kind, name, text)
