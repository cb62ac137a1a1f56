"""`TimedWorld`: a replayed state of a simulation, with the virtual time that properties read."""

from __future__ import annotations

from happysim.model.fault_steps import Cut, OfCut
from happysim.model.latency import NS_PER_S
from happysim.worlds.world import World


class TimedWorld(World):
    """A world with `now`, the nanoseconds since its run began.

    `cuts` are the simulation's partitions and other cuts that are in force. They only inform
    properties, and disable no step. `is_time_read` says whether anything has read `now` or one of
    those cuts, which an untimed run lacks.
    """

    __slots__ = ("_now", "cuts", "is_time_read")

    def __init__(self, world: World, now: int, cuts: tuple[Cut, ...] = ()) -> None:
        super().__init__(world.tables, world.cells, world.ledger, world.history_number)
        self._now, self.is_time_read = now, False
        self.cuts = cuts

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

    @property
    def partition(self) -> str | None:
        """The partitions in force, as text, or None."""
        self.is_time_read |= bool(self.cuts)
        return ", ".join(cut.name for cut in self.cuts) or super().partition

    @property
    def cut_links(self) -> frozenset[tuple[str, str]]:
        """The (sender, receiver) of each link that a partition or another cut has cut."""
        self.is_time_read |= bool(self.cuts)
        links = [cut.links(self.node_classes, self.names) for cut in self.cuts]
        return super().cut_links.union(*links)

    def after_cut(self, step: OfCut) -> TimedWorld:
        """Return this world after a simulation's `step`, which is a cut or a mend."""
        cuts = list(self.cuts)
        names = [cut.name for cut in cuts]
        if isinstance(step, Cut):
            cuts.append(step)
        elif step.name in names:
            del cuts[names.index(step.name)]
        after = TimedWorld(self, self._now, tuple(cuts))
        after.is_time_read = self.is_time_read
        return after


def just_before(at: int) -> int:
    """Return the last time before `at`, in nanoseconds, that is also less as a float of seconds."""
    return at - 1 - (at >> 52)  # A float has 52 bits after the point.


def at_time(world: World, now: int | None, before: World) -> World:
    """Return `world` with the virtual time `now` and the cuts of `before`, unless `now` is None."""
    if now is None:
        return world
    return TimedWorld(world, now, before.cuts if isinstance(before, TimedWorld) else ())
