"""What a test, or a fault, does to a run by hand: crash a node, turn its clock, cut a link."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction

from happysim.errors import ScenarioError
from happysim.model.choice import Kind
from happysim.model.crash_point import CrashPoint, HandlerRun
from happysim.model.disk import DiskFault
from happysim.model.link import Link
from happysim.model.node import Node
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.disk import LiveDisk
from happysim.sim.runtime.event_queue import seconds_text
from happysim.sim.runtime.node import CutShort, Interrupt, LiveNode
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.route import Route
from happysim.sim.timed_text import wall_text
from happysim.step.local_step import DOWN, FAILING


class Controls:
    """What can be done to the cluster of a run at any moment. A `recorder` keeps it."""

    def __init__(self, cluster: Cluster, recorder: Recorder | None) -> None:
        self.cluster, self.recorder = cluster, recorder
        self.agenda, self.processes = cluster.agenda, cluster.processes
        # Of links that have gone bad: what they were before, and then what each fault made them.
        self._degraded: dict[tuple[str, str], list[Link | None]] = {}

    def _note_end(self) -> None:
        """Take note of what stopped the run."""
        raise NotImplementedError

    @property
    def now(self) -> int:
        """Nanoseconds since the run began."""
        return self.agenda.now

    @property
    def nodes(self) -> tuple[LiveNode, ...]:
        """For the engine: the live nodes, in the order the world lists them."""
        return self.cluster.nodes

    def node(self, name: str, what: str) -> LiveNode:
        """For the engine: the live node of a name. Raises `ScenarioError` where there is none."""
        return self.cluster.node(name, what)

    def check_names(self, names: Iterable[str], what: str) -> None:
        """Raise `ScenarioError` where a name is that of no process."""
        self.cluster.check_names(names, what)

    def routes(self) -> Iterator[Route]:
        """For the engine: every route that was used so far, by sender."""
        return self.cluster.routes()

    def route(self, source: str, target: str) -> Route:
        """For the engine: the route from one process to another.

        Raises `ScenarioError` where there is no process of such a name.
        """
        return self.cluster.route(source, target)

    # -- nodes -----------------------------------------------------------------------------------

    def crash(self, name: str, disk: str | None = None) -> None:
        """A node goes down now; one that is down already stays so.

        `disk` is what it loses of what it wrote (`losing 1`, or nothing: ""); else that is drawn.
        """
        live = self.node(name, "crash")
        if live.status == DOWN:
            return
        self.cluster.history.add("abandon", name, None)
        if self.cluster.delivery == "ordered":
            for route in self._ends_at(name):
                route.reset()
        live.crash()
        own = live.host.disk
        taken = own.crash(None if live.borrows_disk else disk) if own is not None else None
        self._observe_fault(Kind.CRASH, live, taken.text if taken is not None else "")

    def watch(self, live: LiveNode, interrupt: Interrupt | None) -> None:
        """For the engine: let `interrupt` crash a node inside its handlers; None ends that."""
        live.watch(interrupt, self.cluster.delivery == "ordered")

    def crash_inside(
        self, live: LiveNode, step: CutShort, run: HandlerRun, point: CrashPoint
    ) -> None:
        """For the engine: crash a watched node at `point` of the handler that it has just run."""
        kind, source, what, operation = step
        name, held, disk = live.name, live.host.held, live.host.disk
        assert held is not None
        assert disk is not None
        surviving = run.surviving(point)
        held.release_until(point, surviving)
        self.cluster.history.add("abandon", name, None)
        if run.is_ordered:
            if kind is Kind.DELIVER and self.recorder is not None:
                self.recorder.drop_before(source, name)
            kept = {run.receivers[at] for at in surviving}
            for route in self._ends_at(name):
                if route.target.name not in kept:
                    route.reset()
        disk.stop_at(point.sync)
        live.crash()
        disk.crash(point.disk)
        if live.observe is not None:
            live.crashing = point.text
            live.observe(kind, live, source, what, operation)
            live.crashing = ""

    def crash_at(self, live: LiveNode, step: CutShort, crashing: str) -> bool:
        """For the engine: as `crash_inside`, at the point of that text; False if there is none."""
        assert live.host.held is not None
        point, run = CrashPoint.parse(crashing), live.host.held.run(self.disk(live.name), True)
        if point is None or not run.allows(point):
            return False
        self.crash_inside(live, step, run, point)
        return True

    def upgrade(self, name: str, to: type[Node]) -> None:
        """A node that is down comes up as one of another class, with its durable fields.

        Raises `ScenarioError` where the world does not declare that it may.
        """
        live = self.node(name, "upgrade")
        number = self.upgrade_number(live, to)
        if live.status == DOWN:
            live.upgrade(number)
            live.start(Kind.RESTART, f"as {to.__name__}")
            self._note_end()

    def upgrade_number(self, live: LiveNode, to: type[Node]) -> int:
        """The number of an upgrade of a node, that still lies before it; else `ScenarioError`."""
        for number, later in enumerate(live.upgrades_left, live.version + 1):
            if later.kind is to:
                return number
        raise ScenarioError(
            f"{live.name} cannot become a {to.__name__} now; say that it may, with World.of(..., "
            f"faults=Faults(crashes=1, upgrades=(({live.name!r}, {to.__name__}),)))"
        )

    def restart(self, name: str, disk: DiskFault | str = "") -> None:
        """A node that is down comes up again, and runs `on_start`.

        `disk` is what has befallen its disk meanwhile: `wiped`, `stale`, `rotten log[1]`,
        `misdirected log[2] to log[0]`. Raises `ScenarioError` where that cannot be.
        """
        live = self.node(name, "restart")
        if live.status == FAILING:
            # Its crash is due in this nanosecond, and nobody would restart it afterwards.
            self.crash(name)
        if live.status != DOWN:
            return
        if disk:
            fault = disk if isinstance(disk, DiskFault) else self._disk_fault(name, disk)
            self.disk(name).restart(fault)
            live.start(Kind.RESTART, fault.text)
        else:
            live.start(Kind.RESTART)
        self._note_end()

    def _disk_fault(self, name: str, text: str) -> DiskFault:
        possible = {each.text: each for each in self.disk(name).restarts()}
        if text not in possible:
            known = "".join(f"\n    {each}" for each in possible) or " nothing"
            raise ScenarioError(f"restart({name!r}, {text!r}): there may be{known}")
        return possible[text]

    def disk(self, name: str) -> LiveDisk:
        """The disk of a node. Raises `ScenarioError` where the disks of this run cannot fail."""
        live = self.node(name, "disk")
        disk = live.host.disk
        if disk is None or live.borrows_disk:
            raise ScenarioError(
                "no disk of this run can fail; make it with Simulation(..., disks=Disk())"
            )
        return disk

    def tell_disk(self, name: str, told: str) -> None:
        """Note that the disk of a node behaves otherwise now: `note(Kind.DISK, ...)`, as of 0.1."""
        self.note(Kind.DISK, told, name)

    def pause(self, name: str) -> None:
        """A node stands still: it takes nothing, and its timers ring late."""
        live = self.node(name, "pause")
        if live.is_up and not live.is_held:
            live.hold()
            self._observe_fault(Kind.PAUSE, live)

    def resume(self, name: str) -> None:
        """A node that was paused goes on."""
        live = self.node(name, "resume")
        if live.is_held:
            self._observe_fault(Kind.RESUME, live)
            live.go_on()

    def slow(self, name: str, lag_ns: int) -> None:
        """Let every handler of a node take so much longer; a negative time takes that back."""
        live = self.node(name, "slow")
        live.host.lag += lag_ns
        live.host.take_time(live.host.lag > 0 or live.host.disk is not None)
        self.note(Kind.SLOW, f"{seconds_text(live.host.lag)} s", name)

    def turn_clock(
        self, name: str, *, jump_ns: int = 0, drift_more: Fraction | int = 0, stops: int = 0
    ) -> None:
        """Change the clock of a node: a jump, more drift, one more or one fewer that stops it.

        Raises `ScenarioError` where it would lose a second a second or more.
        """
        live = self.node(name, "turn_clock")
        live.timers.turn_clock(jump_ns=jump_ns, drift_more=Fraction(drift_more), stops=stops)
        clock = live.timers.clock
        assert clock is not None
        text = f"by {seconds_text(clock.read(self.now) - self.now)} s"
        text += f" drifting {clock.drift}" if clock.drift else ""
        self.note(Kind.CLOCK, text + (" stopped" if clock.frozen else ""), name)

    def set_wall_clock(self, name: str, jump_ns: int) -> None:
        """Let the wall clock of a node jump. The clock that its timers run by goes on."""
        timers = self.node(name, "set_wall_clock").timers
        timers.wall_ahead += jump_ns
        self.note(Kind.CLOCK, wall_text(timers.wall_ahead), name)

    def clog(self, source: str, target: str) -> None:
        """Hold back what one process sends another from now on."""
        self.route(source, target).clog()
        self.note(Kind.CLOG, f"{source} -> {target}")

    def release(self, source: str, target: str) -> None:
        """Let go of what was held back. Raises `ScenarioError` where nothing is."""
        if not self.route(source, target).clogs:
            raise ScenarioError(f"release: {source} -> {target} is not clogged")
        self.note(Kind.RELEASE, f"{source} -> {target}")
        self.route(source, target).release()
        if self.recorder is not None:
            self.recorder.end_step()

    def echo(self, source: str, target: str) -> None:
        """Keep a copy of what one process sends another from now on."""
        self.route(source, target).echo()
        self.note(Kind.LINK, f"{source} -> {target} is recorded")

    def replay(self, source: str, target: str) -> None:
        """Let the copies that were kept come again."""
        self.note(Kind.LINK, f"{source} -> {target} comes again")
        self.route(source, target).replay()

    def cut(self, pairs: Sequence[tuple[str, str]], told: str) -> None:
        """Nothing gets from the first to the second of each pair any more. `told` names the cut."""
        for source, target in pairs:
            self.route(source, target).cut()
        self.cluster.cuts.append(told)
        self.note(Kind.CUT, told)

    def mend(self, pairs: Sequence[tuple[str, str]], told: str) -> None:
        """One cut across these pairs is over; others may still be there.

        Raises `ScenarioError` where there is none of the name `told`.
        """
        cuts = self.cluster.cuts
        if told not in cuts:
            raise ScenarioError(f"mend: there is no cut {told!r}; there is {cuts}")
        for source, target in pairs:
            self.route(source, target).mend()
        cuts.remove(told)
        self.note(Kind.MEND, told)

    def degrade(self, source: str, target: str, link: Link) -> None:
        """Let a link behave as another from now on."""
        route = self.route(source, target)
        self._degraded.setdefault((source, target), [route.link]).append(link)
        route.use(link)
        self.note(Kind.LINK, f"{source} -> {target} {link.name}")

    def restore(self, source: str, target: str, link: Link) -> None:
        """Let a link no longer behave as that one: as the latest other, or as it did before all."""
        links = self._degraded[source, target]
        del links[links.index(link, 1)]
        now = links[-1]
        self.route(source, target).use(now)
        is_well = len(links) == 1
        if is_well:
            del self._degraded[source, target]
        state = "restored" if is_well or now is None else now.name
        self.note(Kind.LINK, f"{source} -> {target} {state}")

    def heal_node(self, name: str) -> None:
        """Bring a node up, and let it go on, whatever has befallen it."""
        self.restart(name)
        self.resume(name)

    def heal_link(self, source: str, target: str) -> None:
        """Let a link be as the world has it, but lose, copy, damage and hold back nothing."""
        route = self.route(source, target)
        while route.clogs:
            self.release(source, target)
        link = self.cluster.network.link(source, target)
        if link is not None:
            route.use(link.with_(loss=0.0, duplicate=0.0, corrupt=0.0, reorder=0.0))

    def cuts_text(self) -> str:
        """The cuts in force, as text."""
        return ", ".join(self.cluster.cuts)

    def _ends_at(self, name: str) -> Iterator[Route]:
        for route in self.routes():
            if name in (route.source, route.target.name):
                yield route

    def _observe_fault(self, kind: Kind, live: LiveNode, what: str = "") -> None:
        """A fault has befallen a node: record it, and judge what it changed."""
        # No handler has run, so it has drawn and read nothing.
        live.host.picks, live.host.readings = [], []
        if live.observe is not None:
            live.observe(kind, live, "", what, None)

    def note(self, kind: Kind, told: str, name: str = "") -> None:
        """Record that something has befallen a process or, without a `name`, the network."""
        if self.recorder is not None:
            self.recorder.note(kind, name, told)
