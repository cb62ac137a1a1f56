"""The table of engines: which one checks a property, and which of the user's options it obeys.

A strategy does not always run as it is. Under a `Timing`, or for a liveness property, another
engine takes its place and reads only some of its arguments. `option_notes.py` adds a note for
every other option.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Any

from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario


class Family(Enum):
    """A family of strategies."""

    PORTFOLIO = "portfolio"
    EXHAUSTIVE = "exhaustive"
    GUIDED = "guided"
    RANDOM = "random"
    SIMULATED = "simulated"
    SMT = "smt"
    INDUCTION = "induction"
    OTHER = "other"


class Subject(Enum):
    """What a scenario consists of, and whether that runs in virtual time."""

    NODES = "nodes"
    PROGRAMS = "programs"
    TIMED_NODES = "timed nodes"
    TIMED_PROGRAMS = "timed programs"


class PropertyKind(Enum):
    """What a property is about. A monitor with fairness rules counts as liveness."""

    SAFETY = "safety"
    MONITOR = "monitor"
    LIVENESS = "liveness"


@dataclass(frozen=True, kw_only=True)
class Engine:
    """A row of the table. An empty column of conditions matches anything.

    Attributes:
        name: What a note calls it.
        families: The families of the strategies whose place it takes.
        subject: The only subject that it checks, if any.
        kinds: The kinds of properties that it checks.
        obeys: The names of the options that it obeys besides `ALWAYS_OBEYED`. With `within` it
            also obeys `assuming`, because it gets both as one constraint.
        obeys_strategy: Whether it also obeys all arguments of the strategy.
    """

    name: str
    families: tuple[Family, ...] = ()
    subject: Subject | None = None
    kinds: tuple[PropertyKind, ...] = ()
    obeys: tuple[str, ...]
    obeys_strategy: bool = False

    def applies(self, family: Family, scenario: Scenario, kind: PropertyKind) -> bool:
        """Return whether this row matches. It builds `scenario` only if its subject matters."""
        if self.families and family not in self.families:
            return False
        if self.kinds and kind not in self.kinds:
            return False
        return self.subject is None or subject_of(scenario) is self.subject

    def arguments(self, policy: Any) -> dict[str, Any]:
        """Return the arguments of the user's `policy` that this engine obeys in its place."""
        values = {name: getattr(policy, name, None) for name in ("seed", *self.obeys)}
        return {name: value for name, value in values.items() if value is not None}


# An engine that draws nothing has the same result for every seed.
ALWAYS_OBEYED = "seed", "seconds", "memory_mib"
# The options that are fields of `Bounds`. All others are arguments of a strategy.
BOUND_OPTIONS = "max_depth", "max_worlds", "within", "samples", "coverage"
_TIMED_OPTIONS = "runs", "workers", "executor", "max_worlds", "coverage"
_RANDOM_OPTIONS = "runs", "steps", "depth", "max_worlds", "within", "samples", "coverage"

ADVERSARY = Engine(
    name="timed runs of programs",
    families=(Family.PORTFOLIO, Family.EXHAUSTIVE, Family.GUIDED, Family.RANDOM),
    subject=Subject.TIMED_PROGRAMS,
    obeys=_TIMED_OPTIONS,
)
TIMED_RUNS = Engine(
    name="timed runs",
    families=(Family.GUIDED, Family.RANDOM),
    subject=Subject.TIMED_NODES,
    obeys=(*_TIMED_OPTIONS, "within"),
)
# The first row that matches applies.
ENGINES = (
    Engine(
        name="simulations",
        families=(Family.SIMULATED,),
        obeys=("coverage",),
        obeys_strategy=True,
    ),
    ADVERSARY,
    TIMED_RUNS,
    Engine(
        name="guided runs",
        families=(Family.GUIDED,),
        subject=Subject.NODES,
        kinds=(PropertyKind.SAFETY, PropertyKind.MONITOR),
        obeys=("max_worlds", "within", "coverage"),
        obeys_strategy=True,
    ),
    Engine(
        name="random runs for liveness and monitors",
        families=(Family.RANDOM,),
        kinds=(PropertyKind.MONITOR, PropertyKind.LIVENESS),
        obeys=_RANDOM_OPTIONS,
    ),
    Engine(
        name="random runs",
        families=(Family.GUIDED, Family.RANDOM),
        obeys=(*_RANDOM_OPTIONS, "workers", "executor"),
    ),
    Engine(
        name="the graph search",
        families=(Family.EXHAUSTIVE,),
        kinds=(PropertyKind.MONITOR, PropertyKind.LIVENESS),
        obeys=BOUND_OPTIONS,
    ),
    Engine(
        name="the search of states",
        families=(Family.PORTFOLIO, Family.EXHAUSTIVE),
        obeys=BOUND_OPTIONS,
        obeys_strategy=True,
    ),
    Engine(
        name="smt()",
        families=(Family.SMT,),
        obeys=("max_depth", "within"),
        obeys_strategy=True,
    ),
    Engine(
        name="induction()",
        families=(Family.INDUCTION,),
        obeys=("within",),
        obeys_strategy=True,
    ),
    Engine(name="this strategy", obeys=BOUND_OPTIONS, obeys_strategy=True),
)


def engine_for(scenario: Scenario, policy: Any, prop: Property | None = None) -> Engine:
    """Return the engine that checks `prop`, by default an invariant, for the user's `policy`."""
    family = _family_of(policy)
    kind = _kind_of(prop)
    return next(engine for engine in ENGINES if engine.applies(family, scenario, kind))


def subject_of(scenario: Scenario) -> Subject:
    """Return whether `scenario` has nodes or programs, and whether they run in virtual time."""
    tables = scenario.tables
    if tables.declared.programs:
        return Subject.TIMED_PROGRAMS
    if tables.declared.timing is not None and not scenario.loose:
        return Subject.TIMED_NODES
    return Subject.PROGRAMS if tables.has_programs else Subject.NODES


def _kind_of(prop: Property | None) -> PropertyKind:
    if prop is None or not prop.sort.is_of_runs:
        return PropertyKind.SAFETY
    if prop.is_of_liveness or prop.liveness.rules:
        return PropertyKind.LIVENESS
    return PropertyKind.MONITOR


def _family_of(policy: Any) -> Family:
    can = capabilities(policy)
    if can.is_simulated:
        return Family.SIMULATED
    if not can.uses_tables:
        # A prover is known by the name of its class, because this layer cannot import it.
        by_name = {family.value: family for family in Family}
        return by_name.get(type(policy).__name__.lower(), Family.OTHER)
    if can.is_sampling:
        return Family.GUIDED if hasattr(policy, "novelty") else Family.RANDOM
    return Family.PORTFOLIO if can.has_all_searches else Family.EXHAUSTIVE
