"""The faults of one node: its possible crashes, restarts and full disks, and their results."""

from __future__ import annotations

from collections.abc import Iterable

from happysim.model.disk import DiskFault
from happysim.model.raised import AfterRaise
from happysim.step.announcements import STOP, Moment, MomentLog
from happysim.step.handler_call import call_handler, new_host
from happysim.step.local_step import DOWN, FAILING, UP, Event, NodeState, Outcome, Progress
from happysim.step.outcomes import PLAIN_CRASH, crash_outcome
from happysim.step.upgrade import NodeUpgrades


class NodeFaults(NodeUpgrades):
    """The part of `NodeProcess` that lists and applies faults."""

    def crashes(self, state: NodeState) -> Iterable[Event]:
        """Return each way in which this node can crash in `state`; see `NodeDisk.crashes`."""
        if self.at(state) is not self:
            return self.at(state).crashes(state)
        if state.status == FAILING or (state.status == UP and self._may_crash):
            return [Event("crash", fault) for fault in self.disk.crashes(state)]
        return []

    @property
    def may_restart(self) -> bool:
        """False if only an exception can take it down, because the scenario spares it crashes."""
        return self._may_crash or self.after_raise is AfterRaise.END

    def disk_fills(self, state: NodeState) -> Iterable[Event]:
        """Return the event that fills this node's disk, or that frees it if it is full."""
        if state.full:
            return [Event("free")]
        return [Event("fill")] if state.status == UP and self._may_crash else []

    def restarts(self, state: NodeState) -> Iterable[Event]:
        """Return the possible restarts in `state`: plain, with a disk fault, or as an upgrade."""
        if state.status != DOWN or not self.may_restart:
            return []
        if self.at(state) is not self:
            return [*self.at(state).restarts(state), *self._upgrades(state)]
        faulty = [Event("restart", fault) for fault in self.disk.restarts(state)]
        return [Event("restart"), *faulty, *self._upgrades(state)]

    def _after_fault(self, state: NodeState, event: Event) -> Outcome:
        """Return the outcome of `event`, a crash, a reset, or a change of the disk's space."""
        if event.kind == "reset":  # The tables keep the connections.
            return Outcome(state)
        if event.kind != "crash":
            return Outcome(state._replace(full=event.kind == "fill"))
        assert isinstance(event.what, DiskFault)
        return crash_outcome(self.name, self.disk.crashed(state, event.what))

    def _before_restart(self, state: NodeState, event: Event) -> NodeState:
        """Return the crashed `state` as the restart `event` finds it."""
        if self.after_raise is AfterRaise.FREEZE:
            state = self.disk.crashed(state, PLAIN_CRASH)
        if self.site.lowering is not None:
            state = state._replace(fields=self.site.lowering.restarted(self.kind, state.fields))
        fault = event.what
        return self.disk.restarted(state, fault) if isinstance(fault, DiskFault) else state

    def moments(self, progress: Progress) -> list[Moment]:
        """Run the handler of `progress` again, and return its fields at each effect and sync.

        Few handlers need this, so the first run does not pay for the copies.
        """
        state = progress.before
        event, name, picks = progress.call
        log = MomentLog()
        node = self._thaw(state.fields)
        host = new_host(self, node, state, event, name, picks, log)
        call_handler(self, name, node, host, state, event)
        log.note(STOP)
        return log.moments
