"""Evidence: in how many runs of a sample something happened, such as an election or a crash.

These are the "sometimes" assertions of Antithesis, as counts. An engine shows each run to a
`RunObserver`, which changes nothing in it. The result can be sent from a worker, and is passed to
`count_run` in the order of the runs. The evidence that a pass requires is a `Witness`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any, NamedTuple

from happysim.errors import HappysimError
from happysim.model.choice import Kind
from happysim.model.fault_text import FORMS
from happysim.model.note import SET_ASIDE, Note, hint
from happysim.model.uncaught import Fate, Uncaught
from happysim.sandbox.function_marks import FunctionMark
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.spec.coverage.goals import node_classes
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world_parts import HistoryNotKept

# On the function of a suite's scenario: its `Sometimes`.
SOMETIMES: FunctionMark[Sequence[Sometimes]] = FunctionMark("happysim_sometimes", default=())
_FAULTS = {
    Kind.DROP: "drops",
    Kind.DUPLICATE: "duplicates",
    **{Kind(step.kind): step.evidence for step in FORMS if step.evidence},
}
# Any deviation of a Byzantine node. Plain "lies" is the budget for those of a disk.
LIES = "Byzantine lies"
# Nodes are looked at after this many steps. In a long run the interval grows by one for so many.
STRIDE, _STEPS_PER_GROWTH = 16, 32

# What happened in one run.
Seen = frozenset[str | Uncaught]


class Sometimes(NamedTuple):
    """Something that should happen in some runs of a scenario.

    It has happened in a run if `holds(world, node)` was true of so many different `nodes`. If that
    is 0, `holds(world)` is asked at the end of the run.

    If it `is_incidental`, it need not happen, and is listed only if it has. The verdicts then get
    its `hint`, if it has one.
    """

    name: str
    holds: Callable[..., Any]
    nodes: int = 1
    is_incidental: bool = False
    hint: str = ""


@dataclass(frozen=True)
class Evidence:
    """What happened in the runs of a sample. `+` merges that of two samples.

    Attributes:
        runs: The number of runs that were observed. It is 0 after a search of states.
        counts: By name, such as "commits" or "crashes", the runs in which it happened. These are
            lower bounds, because not every state of a run is looked at.
        raised: For each exception that ended a thread, a task or a call of a suite's `submit=`,
            and was no violation, the runs in which it did.
    """

    runs: int = 0
    counts: Mapping[str, int] = field(default_factory=dict)
    raised: Mapping[Uncaught, int] = field(default_factory=dict)

    def __add__(self, other: Evidence) -> Evidence:
        def added(one: Mapping[Any, int], two: Mapping[Any, int]) -> dict[Any, int]:
            return {key: one.get(key, 0) + two.get(key, 0) for key in (*one, *two)}

        counts, raised = added(self.counts, other.counts), added(self.raised, other.raised)
        return Evidence(self.runs + other.runs, counts, raised)

    def __str__(self) -> str:
        if not self.runs:
            return ", ".join(name for name, count in self.counts.items() if count)
        counts = ", ".join(f"{name} {count:,}" for name, count in self.counts.items())
        return counts and f"{counts} (runs observed: {self.runs:,})"

    @property
    def faults(self) -> set[str]:
        """The names in `counts` of the faults that were injected."""
        return {name for name in (*_FAULTS.values(), LIES) if self.counts.get(name)}

    @property
    def uncaught(self) -> list[Uncaught]:
        """For the engine: those of `raised` that are no refusals, the most frequent first."""
        found = (each for each in self.raised if each.fate is not Fate.REFUSED)
        return sorted(found, key=lambda each: -self.raised[each])

    def hints(self, scenario: Scenario) -> list[Note]:
        """For the engine: return hints of what happened in `scenario`, and of refused requests."""
        happened = (each for each in sometimes_of(scenario) or () if self.counts.get(each.name))
        notes = [hint(each.hint) for each in happened if each.hint]
        for each in self.raised:
            if each.fate is Fate.REFUSED:
                text = (
                    f"submit= raised {each.name}{each.place and f' ({each.place})'}, so the "
                    "outcome of that request is unknown; if that is expected, name the class in "
                    "unknown= or no_effect= of a store or a lock, or else catch it"
                )
                notes.append(hint(text, detail=SET_ASIDE))
        return sorted(notes)


class RunsSeen:
    """Adds up the runs of one search."""

    def __init__(self) -> None:
        self._runs: Counter[Seen] = Counter()

    def add(self, seen: Seen) -> None:
        """Count a run."""
        self._runs[seen] += 1

    def evidence(self, scenario: Scenario) -> Evidence:
        """Return the totals: first those that `scenario` declares, and then the others by name."""
        totals: Counter[Any] = Counter()
        for seen, runs in self._runs.items():
            totals.update(dict.fromkeys(sorted(seen, key=repr), runs))
        expected = (each for each in sometimes_of(scenario) or () if not each.is_incidental)
        declared = [each.name for each in expected if self._runs]
        names = *declared, *sorted(each for each in totals if isinstance(each, str))
        raised = {each: runs for each, runs in totals.items() if isinstance(each, Uncaught)}
        return Evidence(self._runs.total(), {name: totals[name] for name in names}, raised)


@dataclass(frozen=True, eq=False)
class _CountingBounds(Bounds):
    """Equals the plain `Bounds` of the same options, because a user's strategy receives it."""

    runs_seen: RunsSeen | None = field(default=None, repr=False)

    def __eq__(self, other: object) -> bool:
        return other == Bounds(**{each.name: getattr(self, each.name) for each in fields(Bounds)})

    __hash__ = Bounds.__hash__


def counted_by(runs_seen: RunsSeen | None, bounds: Bounds) -> Bounds:
    """Return `bounds` for a search whose engines add their runs to `runs_seen`."""
    return _CountingBounds(**{**vars(bounds), "runs_seen": runs_seen})


def count_run(bounds: Bounds, seen: Seen | None) -> None:
    """Add what was `seen` in a run, if it was observed, to the search that has `bounds`."""
    if seen is not None and (runs_seen := getattr(bounds, "runs_seen", None)):
        runs_seen.add(seen)


def sometimes_of(scenario: Scenario) -> Sequence[Sometimes] | None:
    """Return what the runs of `scenario` are observed for, or None if it is not of a suite."""
    if is_of_suite(scenario) or SOMETIMES.is_on(scenario.function):
        return SOMETIMES.of(scenario.function)
    return None


def faults_among(kinds: Iterable[Kind]) -> Seen:
    """Return the names of the faults among the `kinds` of some steps."""
    return frozenset(_FAULTS[each] for each in _FAULTS.keys() & kinds)


def lies_in(tables: Tables) -> int:
    """Return how often the Byzantine nodes of `tables` have deviated so far."""
    return sum(process.site.lies for _, process in node_classes(tables))


def recovery_from(world: Any) -> Seen:
    """Return the evidence of a run that had to make progress once its faults stopped in `world`."""
    is_down = any(not each.is_up for each in world.nodes())
    return frozenset(("recoveries", "lasting crashes") if is_down else ("recoveries",))


def is_true(holds: Callable[..., Any], *arguments: Any) -> bool:
    """Call the predicate `holds`. An accessor may fail: the invariants that need it report that."""
    try:
        return bool(without_randomness(holds)(*arguments))
    except (HappysimError, HistoryNotKept):
        return False


class RunObserver:
    """Looks for `sometimes` in one run."""

    def __init__(self, sometimes: Sequence[Sometimes]) -> None:
        self._sometimes, self._steps, self._due = sometimes, 0, STRIDE
        # For each predicate of nodes: how many nodes are of interest, and those that were found.
        self._wanted = {e.holds: e.nodes for e in sorted(sometimes, key=lambda e: e.nodes)}
        self._found: dict[Any, set[str]] = {e.holds: set() for e in sometimes if e.nodes}

    def step(self, world: Any) -> None:
        """Note that the run has taken a step to `world`."""
        self._steps += 1
        if self._steps == self._due:
            self._due += STRIDE + self._steps // _STEPS_PER_GROWTH
            self._look(world)

    def _look(self, world: Any) -> None:
        for holds, found in self._found.items():
            if len(found) < self._wanted[holds]:
                others = [each for each in world.nodes() if each.name not in found]
                found.update(each.name for each in others if is_true(holds, world, each))

    def finish(self, world: Any, kinds: Iterable[Kind]) -> Seen:
        """Return what happened in the run, which had these `kinds` of steps and ends in `world`."""
        self._look(world)
        return faults_among(kinds).union(
            name
            for name, holds, nodes, *_ in self._sometimes
            if (len(self._found[holds]) >= nodes if nodes else is_true(holds, world))
        )
