"""Monitors for simulated primary-backup: the servers' views, and the clients' results."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim.protocols.primary_backup import Mode, PrimaryBackupServer
from happysim.suites.counters import CountsAreLinearizable
from happysim.suites.leader_churn import ServerMonitor, all_writes_applied
from happysim.suites.protocols.primary_backup.invariants import results_of
from happysim.worlds.world import World


def text_converges(world: World) -> bool | str:
    """Once the faults stop, every write reaches every server."""
    return all_writes_applied(world, PrimaryBackupServer)


class CountsUnlessAsync(CountsAreLinearizable):
    """A monitor that counters are linearizable; with `Mode.ASYNC`, only until a view change."""

    def applies_to(self, world: World, command: Any) -> bool:
        return world["n1"].mode is not Mode.ASYNC or world["views"].epoch == 1


class SoundBeliefs(ServerMonitor):
    """A monitor that a primary counts only its own epoch's acks, and acknowledged commands survive.

    It needs the workload of `leader_churn`, and the mode SYNC or SEMI_SYNC.
    """

    FIELDS = "epoch joined view last state sessions is_primary is_settled confirmed answered mode"

    def __init__(self) -> None:
        super().__init__()
        self.states: dict[tuple[int, int], Any] = {}  # by position in the log
        self.reached: dict[tuple[str, int], tuple[int, int]] = {}  # by server and joined epoch
        self.settled: set[int] = {1}
        self.answered: list[str] = []

    def __call__(self, world: World, name: str) -> bool | str:
        if name == "views":
            return next(self._of_service(world), True)
        if name[0] == "n" and not (server := world[name]).is_up:
            # It may have synced and confirmed entries in the handler in which it crashed.
            self.reached[name, server.joined] = server.last
        return super().__call__(world, name)

    def _of_service(self, world: World) -> Iterator[str]:
        service = world["views"]
        if service.settled.epoch not in self.settled:
            self.settled.add(service.settled.epoch)
            if not self._is_on_enough(service.settled, len(self.answered)):
                yield f"{service.settled} is settled before its backups have the log"
        if world[service.view.primary].state.split()[: len(self.answered)] != self.answered:
            yield f"the primary of {service.view} lacks some of {self.answered}"

    def _is_on_enough(self, view: Any, number: int) -> bool:
        has = [self.reached.get((name, view.epoch), (0, -1))[1] >= number for name in view.backups]
        return all(has) or (self.servers[view.primary].mode is Mode.SEMI_SYNC and any(has))

    def violations(self, world: World, before: Any, now: Any) -> Iterator[str]:
        self.reached[now.name, now.joined] = now.last
        content = now.state, results_of(now)
        if self.states.setdefault(now.last, content) != content:
            yield f"has {content} at {now.last}, not {self.states[now.last]}"
        if now.is_primary and now is not before:
            yield from self._of_primary(now)

    def _of_primary(self, now: Any) -> Iterator[str]:
        if now.joined != now.epoch:
            yield f"has not joined its own {now.view}"
        for backup, place in now.confirmed.items():
            if self.reached.get((backup, now.epoch), (-1, 0)) < place:
                yield f"takes {backup} to have confirmed {place} in epoch {now.epoch}"
        if now.answered and not (now.is_settled and self._is_on_enough(now.view, now.answered)):
            yield f"has answered {now.answered} commands, too early"
        self.answered = max(self.answered, now.state.split()[: now.answered], key=len)
