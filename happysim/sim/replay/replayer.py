"""Injects a recorded fault into a simulation, for both the strict and the guided replay."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.model import fault_steps as steps
from happysim.model.choice import Choice, Kind
from happysim.model.clock import Clock
from happysim.sim.replay.scripted_node import Impossible
from happysim.sim.replay.scripted_steps import check_free
from happysim.sim.runtime.event_queue import NS
from happysim.sim.runtime.node import LiveNode
from happysim.sim.simulation import Simulation
from happysim.step.local_step import DOWN, UP

_EXAMPLES = {
    Kind.SLOW: "`slow {} 0.01 s`",
    Kind.CLOCK: "`clock {} by 0.5 s drifting 1/100`, or `wall by 0.5 s`",
    Kind.CLOG: "`clog SENDER -> RECEIVER`",
    Kind.RELEASE: "`release SENDER -> RECEIVER`",
}


class Replayer(Simulation):
    """A simulation whose faults come from a schedule.

    A strict replay is given each arrival, and a guided one computes it. So a subclass supplies the
    three effects that only change when messages arrive.
    """

    def _set_partition(self, sides: steps.Sides) -> None:
        """Hold back the messages between `sides`, in place of any earlier partition."""
        raise NotImplementedError

    def _set_echo(self, step: steps.Echo) -> None:
        """Begin or end an echo, and record that."""
        raise NotImplementedError

    def _set_slow_disk(self, live: LiveNode, is_slow: bool) -> None:
        """Let the syncs of the node `live` take time, or no longer."""
        raise NotImplementedError

    def apply(self, choice: Choice) -> None:
        """Inject and record the fault `choice` now, or raise `Impossible` and change nothing."""
        step = choice.fault
        if choice.kind is Kind.CRASH:
            self._apply_crash(self.node(choice.node, "crash"), choice)
        elif choice.kind is Kind.RESTART:
            self._apply_restart(self.node(choice.node, "restart"), choice)
        elif isinstance(step, steps.Caption) and choice.kind.is_timed:
            self._record_as_written(choice)
        elif isinstance(step, steps.Caption | steps.Malformed):
            example = _EXAMPLES.get(choice.kind, f"`{choice.kind}` as a simulation records it")
            raise Impossible(f"write {example.format(choice.node)}")
        elif isinstance(step, steps.OfNode):
            self._apply_to_node(self.node(step.node, step.kind), choice)
        else:
            self._apply_to_network(choice)

    def _record_as_written(self, choice: Choice) -> None:
        """Record `choice` in its own spelling, which may have `1/2` for `0.5`."""
        self._record(choice.kind, choice.node, choice.what)

    def _apply_crash(self, live: LiveNode, choice: Choice) -> None:
        if live.status == DOWN:
            raise Impossible(f"{live.name} is down")
        if not self.can_spare(live.name, choice.spared):
            raise Impossible("only ordered() leaves messages, to other processes in their order")
        if choice.sparing(()).fault != steps.Crash(live.name):
            possible = [steps.Crash(live.name, fault) for fault in self.disk(live.name).crashes()]
            _check_among(choice.sparing(()), possible)
        self.crash(live.name, choice.what)

    def _apply_restart(self, live: LiveNode, choice: Choice) -> None:
        if live.status != DOWN:
            raise Impossible(f"{live.name} is not down")
        step = choice.fault
        upgrades = {steps.Upgrade(live.name, to.kind.__name__): to for to in live.upgrades_left}
        if isinstance(step, steps.Upgrade) and step in upgrades:
            self.upgrade(live.name, upgrades[step].kind)
            return
        if step != steps.Restart(live.name):
            faults = self.disk(live.name).restarts()
            _check_among(choice, [*upgrades, *(steps.Restart(live.name, each) for each in faults)])
        assert isinstance(step, steps.Restart)
        self.restart(live.name, step.disk or "")

    def _apply_to_node(self, live: LiveNode, choice: Choice) -> None:
        match step := choice.fault:
            case steps.Pause():
                if not live.is_up or live.is_paused:
                    check_free(live)
                self.pause(live.name)
            case steps.Resume():
                if not live.is_paused:
                    raise Impossible(f"{live.name} is not paused")
                self.resume(live.name)
            case steps.Reset():
                self._apply_reset(live, step)
            case steps.Slow():
                self.slow(live.name, step.lag_ns - live.host.lag)
            case steps.SetClock():
                if not step.starts:
                    self._set_clock(live, step)
                self._record_as_written(choice)
            case steps.SetWallClock():
                live.timers.wall_ahead = step.ahead_ns
                self._record_as_written(choice)
            case steps.Fill() | steps.Free() | steps.SetDisk():
                self._change_disk(live, step)
                self.record(step)
            case _:
                raise NotImplementedError(f"a simulation cannot replay {choice}")

    def _apply_reset(self, live: LiveNode, step: steps.Reset) -> None:
        if live.sockets is None:
            raise Impossible("this network has no connections; pass network=tcp()")
        if not live.is_up:
            check_free(live)
        if step.connection not in live.sockets.resettable(step.peer):
            raise Impossible(f"{live.name} has no such connection to {step.peer}, or it has broken")
        self.take_reset(step)

    def _set_clock(self, live: LiveNode, step: steps.SetClock) -> None:
        clock = live.timers.clock = live.timers.clock or Clock()
        jump = round(step.ahead * NS) + self.now - clock.read(self.now)
        clock.set(self.now, jump_ns=jump, drift=step.drift, frozen=step.stopped)
        live.timers.reschedule()

    def _change_disk(self, live: LiveNode, step: steps.FaultStep) -> None:
        """Make a disk full or slow. Its other modes only affect crashes, which name their loss."""
        disk = self.disk(live.name)
        match step:
            case steps.Fill():
                if live.status != UP or disk.full:
                    raise Impossible(f"{live.name} is not up, or its disk is full already")
                disk.full = 1
            case steps.Free():
                if not disk.full:
                    raise Impossible(f"the disk of {live.name} is not full")
                disk.full = 0
            case steps.SetDisk(mode="full"):
                disk.full = int(step.is_on)
            case steps.SetDisk(mode="slow"):
                self._set_slow_disk(live, step.is_on)

    def _apply_to_network(self, choice: Choice) -> None:
        match step := choice.fault:
            case steps.Partition():
                self._set_partition(step.sides)
                self.record(step)
            case steps.Heal():
                self._set_partition(())
                self.record(step)
            case steps.Cut():
                self.cut(self._links_of(step), step.name)
            case steps.Mend():
                links = self._links_of(step)
                # Cuts of different links may share a name.
                are_cut = all(self.route(*link).cuts for link in links)
                if step.name not in self.cluster.cuts or not are_cut:
                    raise Impossible(f"the cuts in force are: {self.cuts_text() or 'none'}")
                self.mend(links, step.name)
            case steps.Clog():
                self.clog(step.source, step.target)
            case steps.Release():
                if not self.route(step.source, step.target).clogs:
                    raise Impossible("nothing is held back there")
                self.release(step.source, step.target)
            case steps.Echo():
                self._set_echo(step)
            case steps.Degrade():
                # It only affects latency and loss, which the schedule or the guide supplies.
                self.record(step)
            case _:
                raise NotImplementedError(f"a simulation cannot replay {choice}")

    def _links_of(self, step: steps.OfCut) -> list[steps.Pair]:
        return step.links([live.name for live in self.nodes], self.processes)


def _check_among(choice: Choice, possible: Sequence[steps.FaultStep]) -> None:
    if choice.fault not in possible:
        texts = ", ".join(step.text for step in possible)
        raise Impossible(f"the possible disk faults are: {texts or 'nothing'}")
