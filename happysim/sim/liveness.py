"""Liveness checking in a simulation: after the faults, a healthy core must make progress.

A run has two phases. In the first, faults are injected and only safety is required. Then a core is
chosen: a majority of the nodes of each protocol, or all of them. Its nodes are restarted and
healed, and its links among themselves and to the clients stop losing messages. Faults of the other
nodes and links stay in force, but not the loss and latency that a swarm drew for all links: under
those, no leader outside the core would last. Each `eventually` property must now become true within
a time limit.

Source of the idea: TigerBeetle's simulator, which checks liveness in the same two phases.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import permutations

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.model.client_role import Role, role_of
from happysim.model.named_messages import serves_its_peers
from happysim.model.node import Node
from happysim.sim.lasting_faults import Losses, losses_so_far, of_links, of_nodes
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.event_queue import ns_of
from happysim.sim.runtime.world import HISTORY
from happysim.sim.simulation import Simulation
from happysim.spec.liveness.unanswered import Wait
from happysim.spec.property import Property
from happysim.spec.suite import advice

CORES = ("quorum", "all")


def check_core(core: object) -> str:
    """Return the option `core`, or raise `ScenarioError` unless it is "quorum" or "all"."""
    if core not in CORES:
        raise ScenarioError(
            f'core={core!r}: write core="quorum" for a majority of the nodes of each protocol, '
            'or core="all"'
        )
    return str(core)


def draw_core(simulation: Simulation, random: Random, core: str = "quorum") -> tuple[str, ...]:
    """Return the names of the nodes to heal for the fault-free period.

    These are all nodes if `core` is "all", and otherwise a random majority of the nodes of each
    protocol. A protocol with one or two nodes is included whole, and so are the clients.
    """
    if core == "all":
        return tuple(live.name for live in simulation.nodes)
    families: dict[type, list[str]] = {}
    for live in simulation.nodes:
        families.setdefault(live.kind.happysim_family, []).append(live.name)
    chosen = set()
    for names in families.values():
        random.shuffle(names)
        chosen.update(names if len(names) < 3 else names[: len(names) // 2 + 1])
    chosen.update(live.name for live in simulation.nodes if _is_only_client(live.kind))
    return tuple(live.name for live in simulation.nodes if live.name in chosen)


def _is_only_client(kind: type[Node]) -> bool:
    """Return whether nodes of `kind` are clients, and not replicas that record their operations."""
    role = role_of(kind)
    return role is Role.DECLARED or (role is Role.RECORDING and not serves_its_peers(kind))


def heal_core(simulation: Simulation, core: tuple[str, ...]) -> None:
    """Stop the nemesis and heal the nodes in `core`. All other faults become permanent."""
    nemesis = simulation.nemesis
    nemesis.stop()
    clients = [each.name for each in simulation.processes.values() if isinstance(each, LiveClient)]
    spared = {*core, *clients}
    simulation.world.outside_core = frozenset(simulation.processes.keys() - spared)
    affecting_core = [fault for fault, _ in nemesis.active if not fault.spares(simulation, spared)]
    nemesis.end_where(lambda fault: any(fault is each for each in affecting_core))
    for name in core:
        simulation.heal_node(name)
    for source, target in permutations([*core, *clients], 2):
        simulation.heal_link(source, target)
    for fault in affecting_core:
        outlast = getattr(fault, "outlast", None)
        if outlast is not None:
            outlast(simulation, core)


def unmet_after(
    simulation: Simulation,
    properties: list[Property],
    seconds: float,
    before_step: Callable[[], object] = tuple,
) -> list[tuple[Property, str]]:
    """Run until all `properties` have been true, or for `seconds`. Return the others with reasons.

    They need not be true at the same time. An `eventually_always` property must be true throughout
    the second half of the period, and ends the run as soon as it is false there. If waits overlap,
    as in `every_call_is_answered`, one of them must last for that half.
    """
    limit, half = simulation.now + ns_of(seconds), simulation.now + ns_of(seconds) // 2
    losses = losses_so_far(simulation)
    unmet = [_Unmet(simulation, prop) for prop in properties if not prop.liveness.stays]
    staying = [_Unmet(simulation, prop) for prop in properties if prop.liveness.stays]
    while (unmet := [each for each in unmet if not each.is_satisfied()]) or staying:
        due = simulation.event_queue.next_at
        lapsed = [
            each for each in staying if (due is None or due > half) and not each.is_satisfied()
        ]
        if due is None or due > half:
            for each in unmet:
                each.note_waits()
        if due is None or due > limit:
            unmet = [each for each in unmet if due is None or each.has_lasted()] + lapsed
            break
        if lapsed:
            unmet = lapsed
            break
        before_step()
        if not simulation.step():
            return []
    return [(each.prop, _failure_reason(simulation, seconds, each, losses)) for each in unmet]


class _Unmet:
    """A liveness property that has not become true yet. `said` is its latest failure message."""

    def __init__(self, simulation: Simulation, prop: Property) -> None:
        prop.check_in_time()
        self.simulation, self.prop = simulation, prop
        self.said: str | None = ""
        # If the property read only the history: the version that it saw. It is not evaluated again
        # until that changes.
        self._known: int | None = None
        # The waits that were open at the middle of the period.
        self._waits: list[Wait] | None = None

    def note_waits(self) -> None:
        """Remember the open waits, unless it has done that before."""
        unanswered = self.prop.liveness.unanswered
        if unanswered is not None and self._waits is None:
            self._waits = unanswered.waits(self.simulation.world)  # type: ignore[arg-type]

    def has_lasted(self) -> bool:
        """Return whether one of those waits is still open, or the property lists none."""
        unanswered = self.prop.liveness.unanswered
        if unanswered is None:
            return True
        # A node uses the number of a call again, but makes a new object for each.
        earlier = {(wait.key, id(wait.call)) for wait in self._waits or ()}
        for wait in unanswered.waits(self.simulation.world):  # type: ignore[arg-type]
            if (wait.key, id(wait.call)) in earlier:
                self.said = wait.text
                return True
        return False

    def is_satisfied(self) -> bool:
        """Return whether the property is true now."""
        simulation = self.simulation
        version = simulation.cluster.history.version
        if self._known != version:
            reads = simulation.world.reads = set()
            try:
                self.said = self.prop.judge(simulation.world)  # type: ignore[arg-type]
            finally:
                simulation.world.reads = None
            self._known = version if reads == {(-1, HISTORY)} else None
        return self.said is None


def _failure_reason(simulation: Simulation, seconds: float, unmet: _Unmet, losses: Losses) -> str:
    links = of_links(simulation, losses)
    left = ", ".join([*of_nodes(simulation), *links])
    with_ = f", with {left}" if left else ""
    when = f"{seconds:g} s after {'new faults stopped' if links else 'the last fault'}{with_}"
    if not seconds:
        remedy = advice(unmet.prop.scenario, "; calm= adds a fault-free period")
        is_calm = not left and 2 * simulation.last_fault_at <= simulation.now
        when = f"when the run ended{with_}{'' if is_calm else remedy}"
    elif unmet.prop.liveness.stays:
        return f"{unmet.said or 'it does not stay true'}; false in the second half of the {when}"
    return f"{unmet.said or 'liveness violated'}; still unmet {when}"
