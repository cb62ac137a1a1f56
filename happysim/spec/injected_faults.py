"""The faults that a run injects, by which a long check distinguishes bugs with one kind of failure.

A shrunk run needs its faults. So if another run fails without one of them, it may show another bug.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from happysim.model.choice import BUDGET_OF, REPAIRS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.fault_steps import Caption, Degrade, Echo, SetDisk, Slow, Upgrade
from happysim.model.start_names import crashes_of_start
from happysim.spec.verdict import Broken, Holds

# The name of each kind of step that begins a fault. If it has a budget, that is the budget's name.
FAULT_NAMES = {
    **{kind: name for kind, name in BUDGET_OF.items() if kind not in REPAIRS},
    Kind.PAUSE: "pauses",
    Kind.SLOW: "slow nodes",
    Kind.CLOG: "clogs",
    Kind.LINK: "link faults",
    Kind.CLOCK: "clock faults",
    Kind.DISK: "disk faults",
}
_REPAIR_BUDGETS = frozenset(BUDGET_OF[kind] for kind in REPAIRS)
# In virtual time, any of these makes a message late or loses it, so one bug shows under each.
_DELAYS = frozenset({"drops", "partitions", "cuts", "pauses", "slow nodes", "clogs", "link faults"})
_DELAY = "delays"
# The other modes of a disk take effect only in a crash, which has their budget.
_DISK_FAULTS = ("full", "slow")


@dataclass(frozen=True)
class InjectedFaults:
    """The `counts` of a run's faults, sorted by name, and whether that run `is_timed`."""

    counts: tuple[tuple[str, int], ...] = ()
    is_timed: bool = False

    @classmethod
    def of(cls, verdict: Broken | Holds) -> InjectedFaults:
        """Return the faults in the run of `verdict`."""
        steps = *crashes_of_start(verdict.start), *verdict.schedule
        return cls.of_steps(steps, verdict.rules.kind.has_times)

    @classmethod
    def of_steps(cls, steps: Iterable[Choice], is_timed: bool) -> InjectedFaults:
        """Return the faults that begin in `steps`."""
        counts = Counter(name for step in steps for name in _faults_begun_by(step))
        return cls(tuple(sorted(counts.items())), is_timed)

    @property
    def total(self) -> int:
        """The number of faults."""
        return sum(count for _, count in self.counts)

    @property
    def kinds(self) -> frozenset[str]:
        """The names of the faults. In a timed run, all that only delay or lose count as one."""
        return self._kinds(self.is_timed)

    def _kinds(self, joins_delays: bool) -> frozenset[str]:
        names = (name for name, _ in self.counts)
        return frozenset(_DELAY if joins_delays and name in _DELAYS else name for name in names)

    def includes(self, other: InjectedFaults) -> bool:
        """Return whether these have all faults of `other`.

        Numbers count only for untimed runs, because a timed one is not shrunk to a minimum.
        """
        if self.is_timed or other.is_timed:
            return self._kinds(True) >= other._kinds(True)
        return Counter(dict(self.counts)) >= Counter(dict(other.counts))

    def kinds_beyond(self, other: InjectedFaults) -> frozenset[str]:
        """Return the kinds of faults that `other` lacks.

        Delays do not count if a run is timed, because a latency or an order can replace them.
        """
        if self.is_timed or other.is_timed:
            return self._kinds(True) - other._kinds(True) - {_DELAY}
        return self.kinds - other.kinds

    def __str__(self) -> str:
        if self.is_timed:
            return ", ".join(sorted(self.kinds)) or "no faults"
        return ", ".join(f"{name}={count}" for name, count in self.counts) or "no faults"


def _faults_begun_by(step: Choice) -> Iterator[str]:
    yield from (name for name in step.budgets if name not in _REPAIR_BUDGETS)
    if isinstance(step.fault, Upgrade):
        yield "upgrades"
    elif step.is_timed and step.kind in FAULT_NAMES and _begins_timed_fault(step):
        yield FAULT_NAMES[step.kind]


def _begins_timed_fault(step: Choice) -> bool:
    match step.fault:
        case Caption():
            return False
        case SetDisk(mode=mode, is_on=is_on):
            return is_on and mode in _DISK_FAULTS
        case Slow(lag_ns=lag_ns):
            return lag_ns > 0
        case Echo(is_on=is_on):
            return is_on
        case Degrade(name=name):
            return bool(name)
    return not is_clock_start(step)
