"""Chooses the faults of one opening within the user's budgets and timing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from math import inf

from happysim.sim.faults import Fault
from happysim.sim.faults.network import Clog, Partition
from happysim.sim.faults.node import Crash, Pause
from happysim.suites.implementations.subject import Subject
from happysim.suites.names import server_names


class Forbidden(Exception):
    """The user's faults or timing do not allow the next step of an opening."""


class AllowedFaults:
    """The fault budgets of one run of `subject`. Each method spends some, or raises `Forbidden`."""

    def __init__(self, subject: Subject) -> None:
        self._subject = subject
        self._env = subject.environment_of_faults
        self._given = subject.env.faults
        self._spent = Counter[str]()

    def _spend(self, *budgets: str) -> bool:
        """Spend one of each of the `budgets`, if all have one left. Return whether they had."""
        if any(self._spent[name] >= getattr(self._given, name, inf) for name in budgets):
            return False
        self._spent.update(budgets)
        return True

    def isolation(self, server: str) -> list[Fault]:
        """Return a partition that cuts `server` off, or else a `delay` for each of its links."""
        peers = [name for name in server_names(self._subject.size) if name != server]
        partition = Partition([server], peers)
        splits = [set(side) for side in getattr(self._given, "splits", ())]
        is_declared = not splits or {server} in splits or set(peers) in splits
        if is_declared and self._spend("partitions", "heals"):
            return [partition]
        return [self.delay(source, target) for source, target in partition.pairs()]

    def delay(self, source: str, target: str) -> Fault:
        """Return a fault that holds messages back, or a one-way cut if the latency is bounded."""
        if self._env.allows(Clog()):
            return Clog(source, target)
        if self._spend("cuts", "mends"):
            return Partition([source], [target], one_way=True)
        raise Forbidden

    def restarts(self, servers: Sequence[str]) -> list[Fault]:
        """Return crashes of all `servers` at once, each of which a restart follows."""
        if len(servers) > getattr(self._given, "down_max", inf):
            raise Forbidden
        for server in servers:
            if not (self._is_crashable(server) and self._spend("crashes", "restarts")):
                raise Forbidden
        return [Crash(server) for server in servers]

    def last_crash(self, server: str) -> Fault:
        """Return a crash of `server`, which is still down when the run ends."""
        may_be_down = getattr(self._given, "down_max", inf) > 0 and self._is_crashable(server)
        if not (may_be_down and self._spend("crashes")):
            raise Forbidden
        return Crash(server)

    def pause(self, server: str) -> Fault:
        """Return a pause of `server`. It breaks any lease, so the user must have asked for it."""
        if self._given is None or not (self._is_crashable(server) and self._spend("pauses")):
            raise Forbidden
        return Pause(server)

    def _is_crashable(self, server: str) -> bool:
        crashable = getattr(self._given, "crashable", ())
        return not crashable or server in crashable
