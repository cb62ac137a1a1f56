"""Validates a world on a `tcp()` network, and tells each process what is tracked for it."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.errors import ScenarioError
from happysim.model.faults import Faults, budget_text
from happysim.model.network import Delivery
from happysim.model.tcp.needs import Needs, needs_of
from happysim.step.process import NodeProcess, Process


def check_network(network: Delivery, faults: Faults, programs: Sequence[str]) -> None:
    """Raise `ScenarioError` if `faults` or the named `programs` do not fit `network`."""
    if programs and (network.has_connections or faults.resets):
        raise ScenarioError(
            f"{programs[0]} is a program, and has sockets of its own; tcp() and "
            "Faults(resets=...) are for nodes. Leave them out, and give Faults(drops=1) to reset "
            "a program's connection"
        )
    if faults.resets and not network.has_connections:
        raise ScenarioError(
            f"{budget_text('resets', faults.resets)}: the network {network.name}() has no "
            "connections to reset; pass network=tcp() from happysim.networks"
        )
    for name in ("drops", "duplicates"):
        if network.has_connections and (budget := getattr(faults, name)):
            raise ScenarioError(
                f"{budget_text(name, budget)}: a connection of a tcp() network has no holes and "
                "no copies; give Faults(resets=1) to lose messages, or use network=ordered()"
            )


def declare_needs(processes: Sequence[Process]) -> None:
    """Set `Site.needs` and `Site.numbered` for each of `processes`, and for its upgrades."""
    needs = {process.name: _needs(process) for process in processes}
    readers = frozenset(name for name in needs if needs[name].numbers)
    for process in processes:
        for version in (process, *getattr(process, "upgrades", ())):
            version.site.needs = needs[process.name]
            version.site.numbered = frozenset(needs) if process.name in readers else readers


def _needs(process: Process) -> Needs:
    if not isinstance(process, NodeProcess):
        return Needs()
    versions = [needs_of(version.kind) for version in process.versions]
    return Needs(
        numbers=any(needs.numbers for needs in versions),
        open=any(needs.open for needs in versions),
    )
