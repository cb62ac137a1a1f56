"""`TimedWorld`: a replayed state of a simulation, with the virtual time that properties read."""

from __future__ import annotations

from happysim.model.latency import NS_PER_S
from happysim.worlds.world import World


class TimedWorld(World):
    """A world with `now`, the nanoseconds since its run began.

    `is_time_read` says whether anything has read `now`.
    """

    __slots__ = ("_now", "is_time_read")

    def __init__(self, world: World, now: int) -> None:
        super().__init__(world.tables, world.cells, world.ledger, world.history_number)
        self._now, self.is_time_read = now, False

    @property
    def now(self) -> int:  # type: ignore[override]
        """Nanoseconds since the run began."""
        self.is_time_read = True
        return self._now

    @property
    def now_seconds(self) -> float:
        """Seconds since the run began."""
        return self.now / NS_PER_S

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all nodes and client scripts."""
        return self.tables.names


def just_before(at: int) -> int:
    """Return the last time before `at`, in nanoseconds, that is also less as a float of seconds."""
    return at - 1 - (at >> 52)  # A float has 52 bits after the point.


def at_time(world: World, now: int | None) -> World:
    """Return `world` with the virtual time `now`, or unchanged if `now` is None."""
    return world if now is None else TimedWorld(world, now)
