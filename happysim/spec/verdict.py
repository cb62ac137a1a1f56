"""Verdict: Holds, Broken or Unknown. Three, never two."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from happysim.model.choice import Choice
from happysim.model.unexplored import Sampled

if TYPE_CHECKING:
    from collections.abc import Callable

    from happysim.spec.property import Property
    from happysim.worlds.world import World


@dataclass(frozen=True, repr=False)
class Verdict:
    """What a check says of one property. Not a bool: ask `.holds`, `.broken` or `.unknown`."""

    of: Property
    notes: tuple[str, ...] = field(default=(), kw_only=True)

    @property
    def holds(self) -> bool:
        return isinstance(self, Holds)

    @property
    def broken(self) -> bool:
        return isinstance(self, Broken)

    @property
    def unknown(self) -> bool:
        return isinstance(self, Unknown)

    if TYPE_CHECKING:
        # `if verdict.broken` does not narrow a type, so the usual attributes of the subclasses are
        # declared here. `| Any` stands for None where few callers can meet it, as in typeshed.
        @property
        def reason(self) -> str: ...
        @property
        def schedule(self) -> tuple[Choice, ...] | Any: ...
        @property
        def start(self) -> str: ...
        @property
        def shortest(self) -> bool: ...
        @property
        def minimal(self) -> bool: ...
        @property
        def cycle(self) -> int | Any: ...
        @property
        def bounds(self) -> str: ...
        @property
        def exhaustive(self) -> bool: ...
        @property
        def proved(self) -> bool: ...

    def __repr__(self) -> str:
        return f"<{self.of.name}: {self}>"

    def __bool__(self) -> bool:
        raise TypeError(
            "a verdict is one of three, not true or false; "
            "write `verdict.holds`, `verdict.broken` or `verdict.unknown`"
        )


@dataclass(frozen=True, repr=False)
class Holds(Verdict):
    """The property holds in every world there is; `bounds` names the bounds this is true within.

    A `reachable` property holds by a witness: `schedule` leads to a world that satisfies it.
    `proved` says that no world was visited: a solver proved it of them all. `reduction` says which
    worlds were taken together, of which one was visited. `waiting` counts worlds that a `quiescent`
    property did not judge: nothing is left to happen there, and a client still awaits an answer.
    `endless` is what a run can repeat for ever that comes to no such world, if one was found.
    `assumed` says which runs count for a property of runs: the fairness, and the view.
    """

    bounds: str = ""
    schedule: tuple[Choice, ...] | Any = None
    start: str = ""
    proved: bool = False
    reduction: str = ""
    waiting: int = 0
    endless: tuple[Choice, ...] = ()
    assumed: str = ""

    @property
    def exhaustive(self) -> bool:
        """True where no bound but the scenario's own fault budgets was set."""
        return not self.bounds

    def __str__(self) -> str:
        if self.schedule is not None:
            return f"Holds (reached in {_steps(self.schedule)})"
        how = "proved" if self.proved else "exhaustive"
        within = f" within {self.bounds}" if self.bounds else ""
        reduction = f", {self.reduction}" if self.reduction else ""
        worlds = f"{self.waiting:,} world{'s' * (self.waiting != 1)}"
        waiting = f"; in {worlds} a client waits for ever" if self.waiting else ""
        endless = "; some runs never rest" if self.endless else ""
        assumed = f", {self.assumed}" if self.assumed else ""
        return f"Holds ({how}{within}{reduction}{assumed}{waiting}{endless})"


@dataclass(frozen=True)
class Course:
    """How a run in time would have gone on, had it not ended with a violation.

    It had until the nanosecond `until`. `ends` are the choices that would have ended the faults
    still in force, and the deliveries of what was on its way. `calm` is when the last fault was
    over, from where a demand had to come true. `is_free` says that faults came at random, and so
    might have come at any other time.
    """

    until: int
    ends: tuple[Choice, ...] = ()
    calm: int | None = None
    is_free: bool = field(default=False, compare=False)
    # The `at` and `randomly` plans that the run's faults came from; None if they are not known.
    plans: tuple[Any, ...] | None = field(default=None, compare=False, repr=False)


@dataclass(frozen=True, repr=False)
class Broken(Verdict):
    """The property is broken: `schedule` leads from the scenario's world to the violation.

    `start` is the name of the first world, where the scenario has several. `reason` is what the
    property said. `shortest` is True where an exhaustive search proved that no schedule is shorter,
    `minimal` where a shrinker found that no single choice can be left out. A `reachable` property
    that no world satisfies has no schedule.

    Where a search finds that something never happens, the last `cycle` choices can repeat for ever.
    With a cycle of 0 nothing more has to happen; or, with `hot`, the run was followed fairly for
    so many more steps, and neither got there nor came round.
    """

    reason: str = ""
    schedule: tuple[Choice, ...] | Any = None
    start: str = ""
    shortest: bool = False
    minimal: bool = False
    # The bound that the search kept to; a shrinker keeps to it too.
    within: Callable[[World], bool] | None = field(default=None, compare=False)
    # Of a run in time: how it would have gone on.
    course: Course | None = field(default=None, compare=False)
    cycle: int | None = None
    hot: int = 0

    def __str__(self) -> str:
        if self.schedule is None:
            return f"Broken ({self.reason})"
        how = ", shortest" if self.shortest else ", 1-minimal" if self.minimal else ""
        reason = f": {self.reason}" if self.reason else ""
        cycle = f", with a cycle of {self.cycle}" if self.cycle else ""
        return f"Broken (in {_steps(self.schedule)}{cycle}{how}){reason}"


@dataclass(frozen=True, repr=False)
class Unknown(Verdict):
    """Not decided, and why."""

    reason: str = ""

    @property
    def is_sampled(self) -> bool:
        """True if every schedule was checked, but only for some values of the random draws."""
        return isinstance(self.reason, Sampled)

    def __str__(self) -> str:
        return f"Unknown ({self.reason})"


def _steps(schedule: tuple[Choice, ...]) -> str:
    return f"{len(schedule)} step{'s' * (len(schedule) != 1)}"
