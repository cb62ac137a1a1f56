"""Safety, then liveness: after the faults, a healthy core must get everything done.

While faults go on, a protocol owes its clients safety alone. So a run has two phases. In the first,
anything goes. Then a core is picked: a majority of the nodes of each protocol, or all of them. It
is restarted and healed, and its links to each other and to the clients lose nothing any more. What
has befallen the other nodes, and what they and others send each other, stays so for ever. Now each
`eventually` property must come true within a time.

Source of the idea: TigerBeetle's simulator, which checks liveness in the same two phases.
"""

from __future__ import annotations

from itertools import permutations

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.event_queue import ns_of
from happysim.sim.runtime.view import HISTORY
from happysim.sim.simulation import Simulation
from happysim.spec.property import Property

CORES = ("quorum", "all")


def check_core(core: object) -> str:
    """The core that was asked for. Raises `ScenarioError` where it is none."""
    if core not in CORES:
        raise ScenarioError(
            f'core={core!r}: write core="quorum" for a majority of the nodes of each protocol, '
            'or core="all"'
        )
    return str(core)


def draw_core(simulation: Simulation, random: Random, core: str = "quorum") -> tuple[str, ...]:
    """The names of the nodes that will be healthy: all, or a majority of each class family, drawn.

    A family of one or two nodes is all in it: each is its own majority.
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
    return tuple(live.name for live in simulation.nodes if live.name in chosen)


def heal_core(simulation: Simulation, core: tuple[str, ...]) -> None:
    """Restart and heal a core; leave everything else as it is for ever."""
    nemesis = simulation.nemesis
    nemesis.stop()
    clients = [each.name for each in simulation.processes.values() if isinstance(each, LiveClient)]
    spared = {*core, *clients}
    hurting = [fault for fault, _ in nemesis.active if not fault.spares(simulation, spared)]
    nemesis.end_where(lambda fault: any(fault is each for each in hurting))
    for name in core:
        simulation.heal_node(name)
    for source, target in permutations([*core, *clients], 2):
        simulation.heal_link(source, target)
    for fault in hurting:
        outlast = getattr(fault, "outlast", None)
        if outlast is not None:
            outlast(simulation, core)


def unmet_after(
    simulation: Simulation, properties: list[Property], seconds: float
) -> list[tuple[Property, str]]:
    """Run until each property has come true, or for a time; those that have not, and why.

    Each at a moment of its own: none has to wait for another, or to stay true until that has come.
    An `eventually_always` must be true throughout the second half of the time, and ends the run as
    soon as it is not.
    """
    limit, half = simulation.now + ns_of(seconds), simulation.now + ns_of(seconds) // 2
    unmet = [_Unmet(simulation, prop) for prop in properties if not prop.liveness.stays]
    staying = [_Unmet(simulation, prop) for prop in properties if prop.liveness.stays]
    while (unmet := [each for each in unmet if not each.is_met()]) or staying:
        due = simulation.agenda.next_at
        lapsed = [each for each in staying if (due is None or due > half) and not each.is_met()]
        if due is None or due > limit:
            unmet += lapsed
            break
        if lapsed:
            unmet = lapsed
            break
        if not simulation.step():
            return []
    return [(each.prop, _in_full(simulation, seconds, each)) for each in unmet]


class _Unmet:
    """A property that has not come true yet, and what it said last."""

    def __init__(self, simulation: Simulation, prop: Property) -> None:
        prop.check_in_time()
        self.simulation, self.prop = simulation, prop
        self.said: str | None = ""
        # Where it has read the history alone: which. It is asked again when there is more.
        self._known: int | None = None

    def is_met(self) -> bool:
        """True where it is true now."""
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


def _in_full(simulation: Simulation, seconds: float, unmet: _Unmet) -> str:
    down = [live.name for live in simulation.nodes if not live.is_up]
    still = [live.name for live in simulation.nodes if live.is_up and live.gate is not None]
    parts = [f"{' '.join(down)} down" if down else "", f"{' '.join(still)} paused" if still else ""]
    left = ", ".join(each for each in parts if each)
    with_ = f", with {left}" if left else ""
    when = f"{seconds:g} s after the last fault{with_}"
    if not seconds:
        when = f"when the run ended{with_}; calm= adds a fault-free period"
    elif unmet.prop.liveness.stays:
        return f"{unmet.said or 'it does not stay true'}; false in the second half of the {when}"
    return f"{unmet.said or 'liveness violated'}; still unmet {when}"
