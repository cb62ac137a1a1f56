"""Verdict: the three results of a check, which are Holds, Broken and Unknown."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, TypeVar

from happysim.content.plain_text import count_of, unescaped
from happysim.model.choice import Choice
from happysim.model.note import Note, NoteKind, as_notes, kind_of
from happysim.spec.run_rules import RunKind, RunRules, fits, kind_of_given, rules_of_scenario
from happysim.spec.search_size import SearchSize, Unit

if TYPE_CHECKING:
    from collections.abc import Callable

    from happysim.model.link import Link
    from happysim.spec.liveness.stall import Stall
    from happysim.spec.property import Property
    from happysim.worlds.world import World


@dataclass(frozen=True, repr=False)
class Verdict:
    """The result of checking one property: `Holds`, `Broken` or `Unknown`.

    A verdict has no truth value, and `if verdict:` raises `TypeError`. Test `holds`, `broken` or
    `unknown` before you read the attributes of a subclass.

    Attributes:
        of: The property that was checked.
        notes: Assumptions and warnings that qualify the result; see `happysim.notes.Note`.
    """

    of: Property
    notes: tuple[Note, ...] = field(default=(), kw_only=True)

    def __post_init__(self) -> None:
        if self.notes:
            object.__setattr__(self, "notes", as_notes(self.notes, NoteKind.INFO))

    @property
    def holds(self) -> bool:
        """True if the verdict is `Holds`."""
        return isinstance(self, Holds)

    @property
    def broken(self) -> bool:
        """True if the verdict is `Broken`: the property is violated."""
        return isinstance(self, Broken)

    @property
    def unknown(self) -> bool:
        """True if the verdict is `Unknown`: the check was inconclusive."""
        return isinstance(self, Unknown)

    if TYPE_CHECKING:
        # `if verdict.broken` does not narrow a type, so the usual attributes of the subclasses are
        # declared here. `| Any` stands for None if few callers can get it, as in typeshed.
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
        def continuation(self) -> int: ...
        @property
        def stall(self) -> Stall | Any: ...
        @property
        def bounds(self) -> str: ...
        @property
        def exhaustive(self) -> bool: ...
        @property
        def proved(self) -> bool: ...
        @property
        def doubts(self) -> tuple[Note, ...]: ...

    def __repr__(self) -> str:
        return f"<{self.of.name}: {self}>"

    def __bool__(self) -> bool:
        __tracebackhide__ = True
        raise TypeError(
            "a verdict is Holds, Broken or Unknown, not true or false; write `verdict.holds`, "
            "`verdict.broken` or `verdict.unknown`. In a test, call happysim.verify(prop), which "
            "fails with the counterexample"
        )


@dataclass(frozen=True, repr=False)
class Holds(Verdict):
    """The property holds in every reachable state of the scenario, within `bounds`.

    Attributes:
        bounds: The depth bound or state constraint that limited the search, or an empty string.
        schedule: For a `reachable` property, the steps to a state that satisfies it. Otherwise
            None.
        start: The name of the initial state of `schedule`, if the scenario has several.
        proved: True if a solver proved the property instead of visiting states.
        reduction: The state space reduction that was used, or an empty string.
        covers: The counters and clocks of which the proof covers all values, or the preemptions
            and partial reads that it covers by default. Otherwise an empty string.
        waiting: For `converges`, the number of states that were not checked because a client is
            deadlocked: it waits for a response, and only faults are enabled.
        endless: For `converges`, and for a `quiescent` property of programs, a cycle of steps that
            never reaches quiescence, if one was found.
        assumed: Further assumptions, such as the fairness and the view of a liveness property.
        run_kind: For the engine: whether `schedule` is untimed, timed or simulated.
        all_runs_end: For the engine: True if no run can go on forever without new faults.
    """

    bounds: str = ""
    schedule: tuple[Choice, ...] | Any = None
    start: str = ""
    proved: bool = False
    reduction: str = ""
    waiting: int = 0
    endless: tuple[Choice, ...] = ()
    assumed: str = ""
    run_kind: RunKind | None = field(default=None, compare=False, kw_only=True)
    all_runs_end: bool = field(default=False, compare=False, kw_only=True)
    covers: str = field(default="", kw_only=True)

    @property
    def rules(self) -> RunRules:
        """For the engine: the rules of the run `schedule`."""
        return RunRules(_kind_of_run(self))

    @property
    def exhaustive(self) -> bool:
        """True if nothing but the scenario's own fault budgets bounded the search."""
        return not self.bounds

    def __str__(self) -> str:
        if self.schedule is not None:
            return f"Holds (reached in {_steps(self.schedule)})"
        how = "proved" if self.proved else "exhaustive"
        within = f" within {self.bounds}" if self.bounds else ""
        covers = f", for {self.covers}" if self.covers else ""
        reduction = f", {self.reduction}" if self.reduction else ""
        states = count_of(self.waiting, "state")
        waiting = f"; deadlock in {states}: a client waits forever" if self.waiting else ""
        endless = "; some runs never become quiescent" if self.endless else ""
        assumed = f", {self.assumed}" if self.assumed else ""
        return f"Holds ({how}{within}{covers}{reduction}{assumed}{waiting}{endless})"


@dataclass(frozen=True)
class Course:
    """How a simulated run would have continued if it had not ended with a violation.

    `until` is its end time in nanoseconds. `ends` are the choices that would have ended the active
    faults, and the deliveries of the messages in flight. `calm` is the start of the fault-free
    period, in which a liveness goal had to be reached. `arrivals` has each message whose times the
    steps do not show, such as one that never arrived: its delivery or drop, and when it was sent.
    """

    until: int
    ends: tuple[Choice, ...] = ()
    calm: int | None = None
    # The `at` and `randomly` plans that the run's faults came from; None if they are not known.
    plans: tuple[Any, ...] | None = field(default=None, compare=False, repr=False)
    arrivals: tuple[tuple[Choice, int], ...] = ()
    # Each declared link, with all that runs of this kind may do on it; None if that is not known.
    links: tuple[tuple[Link, Link], ...] | None = field(default=None, compare=False, repr=False)
    # When a fault-free period restored the declared links, if a safety violation came after that.
    healed_at: int | None = field(default=None, compare=False, repr=False)
    # The faults for which the strategy drew a time in this run. `plans` lacks them.
    drawn_faults: tuple[Any, ...] = field(default=(), compare=False, repr=False)
    # Whether a missed goal gets overtime after `until`; None if an older trace does not say so.
    has_overtime: bool | None = field(default=None, repr=False)


@dataclass(frozen=True)
class ForbiddenStep:
    """The step `choice` of a run, with its `number` from 1, and `why` the scenario forbids it."""

    number: int
    choice: Choice
    why: str

    def __str__(self) -> str:
        return f"Step {self.number:,}, `{self.choice}`: {self.why}"


@dataclass(frozen=True, repr=False)
class Broken(Verdict):
    """The property is violated. `show` draws the counterexample, and `shrink` minimizes it.

    Attributes:
        reason: The property's failure message, which may be empty.
        schedule: The counterexample: the steps from the initial state to the violation. It is None
            only for a `reachable` property that no state satisfies.
        start: The name of the initial state, if the scenario has several.
        shortest: True if an exhaustive search proved that no counterexample is shorter.
        minimal: True if shrinking found that no single step can be removed.
        within: The state constraint of the search, which shrinking also respects.
        course: For a simulation, how the run would have continued. Used by shrinking.
        cycle: For a liveness violation, the number of steps at the end of `schedule` that can
            repeat forever (a lasso), or 0 if the run ends. Otherwise None.
        hot: If not 0, no cycle was found, but the run continued fairly for this many more steps
            without reaching the goal.
        stall: If `schedule` ends in a state from which no timed run recovers, the evidence for that
            and its explanation; see `happysim.spec.liveness.stall.Stall`. Otherwise None.
        continuation: For `converges`, the number of steps at the end of `schedule` that follow once
            the updates and faults have stopped. `shortest` and `minimal` are about those before.
        search_size: How much the search had done when it found this, if that is known. A trace
            saves it.
        run_kind: For the engine: whether `schedule` is untimed, timed or simulated.
    """

    reason: str = ""
    schedule: tuple[Choice, ...] | Any = None
    start: str = ""
    shortest: bool = False
    minimal: bool = False
    within: Callable[[World], bool] | None = field(default=None, compare=False)
    course: Course | None = field(default=None, compare=False)
    cycle: int | None = None
    hot: int = 0
    stall: Stall | None = field(default=None, kw_only=True)
    continuation: int = field(default=0, compare=False, kw_only=True)
    search_size: SearchSize | None = field(default=None, compare=False, kw_only=True)
    run_kind: RunKind | None = field(default=None, compare=False, kw_only=True)

    @property
    def rules(self) -> RunRules:
        """For the engine: the rules of the run `schedule`."""
        kind = _kind_of_run(self)
        if self.run_kind is None and self.within is None:  # A user's strategy states neither.
            return rules_of_scenario(self.of.scenario, kind)
        return RunRules(kind, self.within)

    def __str__(self) -> str:
        if self.schedule is None:
            return f"Broken ({unescaped(self.reason)})"
        how = ", shortest" if self.shortest else ", 1-minimal" if self.minimal else ""
        reason = f": {unescaped(self.reason)}" if self.reason else ""
        cycle = f", with a cycle of {self.cycle}" if self.cycle else ""
        cause = self.schedule[: len(self.schedule) - self.continuation]
        where = f"{_steps(cause)}{cycle}{how}" if cause else "the initial state"
        if self.continuation:
            where += f", and {self.continuation} more without updates"
        return f"Broken (in {where}){reason}"


@dataclass(frozen=True, repr=False)
class Unknown(Verdict):
    """The check found no violation, but it did not cover every state, or a doubt is open.

    Attributes:
        reason: Why, for example because a budget ran out or the runs were random.
        doubts: The notes that keep it from passing, even as a sample. Each has its `answer`.
        withheld: For the engine: the verdict that only its `doubts` prevent, if there is one.
    """

    reason: str = ""
    doubts: tuple[Note, ...] = field(default=(), kw_only=True)
    withheld: Holds | None = field(default=None, compare=False, kw_only=True)

    @property
    def is_sampled(self) -> bool:
        """True if every state was visited, but that is no proof.

        Only some values of the random draws were tried, or only runs can decide the property.
        """
        return kind_of(self.reason) is NoteKind.SAMPLED

    @property
    def is_explained_by_doubts(self) -> bool:
        """For the engine: True if `reason` would only repeat the `doubts`."""
        return self.withheld is not None or any(self.reason in doubt for doubt in self.doubts)

    def __str__(self) -> str:
        parts = [] if self.is_explained_by_doubts else [self.reason]
        for doubt in self.doubts:
            parts += [doubt, doubt.answer]
        return f"Unknown ({'; '.join(parts)})"


def without_doubts(verdict: Verdict) -> Verdict:
    """Return what the search alone has shown, before the gate held any doubt against `verdict`."""
    if not isinstance(verdict, Unknown) or not verdict.doubts:
        return verdict
    if verdict.withheld is None:
        return replace(verdict, doubts=())
    return replace(verdict.withheld, of=verdict.of, notes=verdict.notes)


def goal_reached(
    prop: Property,
    schedule: tuple[Choice, ...],
    start: str,
    kind: RunKind,
    notes: tuple[Note, ...] = (),
) -> Holds:
    """Return the verdict on the `reachable` property `prop`, which `schedule` meets."""
    return Holds(prop, schedule=schedule, start=start, run_kind=kind, notes=notes)


def placeholder(prop: Property) -> Holds:
    """Return a stand-in for a verdict that no user sees, such as that on a hidden witness."""
    return Holds(prop)


_V = TypeVar("_V", bound=Verdict)


def found_after(verdict: _V, amount: int, unit: Unit) -> _V:
    """Return `verdict` with this size of its search, if it is a violation."""
    if not isinstance(verdict, Broken):
        return verdict
    return replace(verdict, search_size=SearchSize(amount, unit))


def lacks_size(verdict: Verdict) -> bool:
    """Return whether `verdict` has a counterexample, but not the size of its search."""
    is_counterexample = isinstance(verdict, Broken) and verdict.schedule is not None
    return is_counterexample and getattr(verdict, "search_size", None) is None


def _kind_of_run(verdict: Broken | Holds) -> RunKind:
    """Return the `run_kind` of `verdict`, or infer it if the user has given the schedule."""
    if verdict.schedule is None:
        return RunKind.UNTIMED
    if verdict.run_kind is not None and fits(verdict.run_kind, verdict.schedule):
        return verdict.run_kind
    scenario = verdict.of.scenario
    world = next(iter(scenario.worlds.values()))
    return kind_of_given(verdict.schedule, world, scenario.loose)


def _steps(schedule: tuple[Choice, ...]) -> str:
    return "1 step" if len(schedule) == 1 else f"{len(schedule)} steps"
