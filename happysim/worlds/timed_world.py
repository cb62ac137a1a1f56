"""`TimedWorld`: a replayed state of a simulation, with the virtual time that properties read."""

from __future__ import annotations

from happysim.model.latency import NS_PER_S
from happysim.worlds.world import World


class TimedWorld(World):
    """A world with `now`, the nanoseconds since its run began."""

    __slots__ = ("now",)

    def __init__(self, world: World, now: int) -> None:
        super().__init__(world.tables, world.cells, world.ledger, world.history_number)
        self.now = now

    @property
    def now_seconds(self) -> float:
        """Seconds since the run began."""
        return self.now / NS_PER_S

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all nodes and client scripts."""
        return self.tables.names


def at_time(world: World, now: int | None) -> World:
    """Return `world` with the virtual time `now`, or unchanged if `now` is None."""
    return world if now is None else TimedWorld(world, now)
