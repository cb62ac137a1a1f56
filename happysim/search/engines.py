"""The table of engines: which one checks a property, and which of the user's options it obeys.

A strategy does not always run as it is. Under a `Timing`, or for a liveness property, another
engine takes its place and reads only some of its arguments. Every other option gets a note.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, NamedTuple

from happysim.model.note import Note, NoteKind, assumption
from happysim.sandbox.annotations import signature
from happysim.spec.constraint import parts_of
from happysim.spec.policy import POLICIES, capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Holds, Verdict
from happysim.spec.witness import PEERS


class Engine(NamedTuple):
    """A row of the table. Each other column than `name` has words; an empty one matches anything.

    Attributes:
        name: What a note calls it.
        strategies: Results of `_family_of`.
        subjects: Results of `subject_of`.
        kinds: "safety", "monitor" or "liveness". A monitor with fairness rules counts as the last.
        obeys: The options that it obeys besides `_ALWAYS`. "own" is all arguments of the strategy.
    """

    name: str
    strategies: str
    subjects: str
    kinds: str
    obeys: str

    def arguments(self, policy: Any) -> dict[str, Any]:
        """Return the arguments of the user's `policy` that this engine obeys in its place."""
        values = {name: getattr(policy, name, None) for name in ("seed", *self.obeys.split())}
        return {name: value for name, value in values.items() if value is not None}


# An engine that draws nothing has the same result for every seed.
_ALWAYS = "seed", "seconds", "memory_mib"
# An engine that obeys `within` also obeys `assuming`, because it gets both as one constraint.
_BOUNDS = "max_depth", "max_worlds", "within", "samples", "coverage"
_RUNS, _STATES = "runs workers executor max_worlds coverage", " ".join(_BOUNDS)
_RANDOM = "runs steps depth max_worlds within samples coverage"
_SEARCHES = "portfolio exhaustive guided random"

ADVERSARY = Engine("timed runs of programs", _SEARCHES, "timed_programs", "", _RUNS)
TIMED_RUNS = Engine("timed runs", "guided random", "timed_nodes", "", f"{_RUNS} within")
# The first row that matches applies.
ENGINES = (
    Engine("simulations", "simulated", "", "", "own coverage"),
    ADVERSARY,
    TIMED_RUNS,
    Engine("guided runs", "guided", "nodes", "safety monitor", "own max_worlds within coverage"),
    Engine("random runs for liveness and monitors", "random", "", "monitor liveness", _RANDOM),
    Engine("random runs", "guided random", "", "", f"{_RANDOM} workers executor"),
    Engine("the graph search", "exhaustive", "", "monitor liveness", _STATES),
    Engine("the search of states", "portfolio exhaustive", "", "", f"own {_STATES}"),
    Engine("smt()", "smt", "", "", "own max_depth within"),
    Engine("induction()", "induction", "", "", "own within"),
    Engine("this strategy", "", "", "", f"own {_STATES}"),
)


def engine_for(scenario: Scenario, policy: Any, prop: Property | None = None) -> Engine:
    """Return the engine that checks `prop`, by default an invariant, for the user's `policy`."""
    family, kind = _family_of(policy), "safety"
    if prop is not None and prop.sort.is_of_runs:
        kind = "liveness" if prop.is_of_liveness or prop.liveness.rules else "monitor"
    return next(
        each
        for each in ENGINES
        if family in (each.strategies or family).split() and kind in (each.kinds or kind).split()
        if not each.subjects or subject_of(scenario) == each.subjects
    )


def subject_of(scenario: Scenario) -> str:
    """Return whether `scenario` has nodes or programs, and whether they run in virtual time."""
    tables = scenario.tables
    if tables.declared.programs or (tables.declared.timing is not None and not scenario.loose):
        return "timed_programs" if tables.declared.programs else "timed_nodes"
    return "programs" if tables.has_programs else "nodes"


def _family_of(policy: Any) -> str:
    can = capabilities(policy)
    if can.is_simulated or not can.uses_tables:
        return "simulated" if can.is_simulated else type(policy).__name__.lower()
    if can.is_sampling:
        return "guided" if hasattr(policy, "novelty") else "random"
    return "portfolio" if can.has_all_searches else "exhaustive"


def ignored(option: str, why: str = "in favor of the test's own strategy and bounds") -> Note:
    """Return the note that `option` has had no effect. `why` completes the sentence."""
    return Note(NoteKind.IGNORED, f"the option {option} is ignored {why}", detail=option)


def symmetry_notes(scenario: Scenario, bounds: Bounds, why: str) -> tuple[Note, ...]:
    """Return a note, if `scenario` has symmetric nodes, for a search that makes no use of that."""
    is_wanted = bounds.symmetry and scenario.tables.symmetry is not None
    return (ignored("symmetric", why),) if is_wanted else ()


def with_assumption(report: Report, bounds: Bounds) -> Report:
    """Return `report` in which each verdict says whether its engine has obeyed `assuming`."""
    _, assuming = parts_of(bounds.constraint)
    if assuming is None or not (report.worlds or report.runs or report.complete):
        return report
    verdicts = {}
    for prop, verdict in report.verdicts.items():
        engine = engine_for(report.scenario, bounds.by, prop)
        if "within" in engine.obeys.split():
            verdicts[prop] = assumed_in(verdict, assuming)
        else:
            note = ignored("assuming", f"by {engine.name}")
            verdicts[prop] = replace(verdict, notes=(*verdict.notes, note))
    return replace(report, verdicts=verdicts)


def assumed_in(verdict: Verdict, assuming: Callable[..., bool]) -> Verdict:
    """Return `verdict` with a note on the assumption `assuming`, unless a run is its evidence."""
    name = getattr(assuming, "__name__", "")
    text = f"assuming {name if name.isidentifier() else 'the given condition'}"
    note = assumption(text, detail="assuming")
    if getattr(verdict, "schedule", None) is not None or note in verdict.notes:
        return verdict
    if isinstance(verdict, Holds):
        assumed = f"{verdict.assumed}, {note}" if verdict.assumed else note
        verdict = replace(verdict, assumed=assumed)
    return replace(verdict, notes=(*verdict.notes, note))


def with_ignored(
    report: Report, bounds: Bounds, flags: Iterable[str] = (), unused: Iterable[str] = ()
) -> Report:
    """Return `report` with a note for each of the user's options that its engines have ignored.

    The options are `bounds`, the arguments of `bounds.by`, and the names of `flags`. Arguments and
    bounds are not the user's if they have their default, or if a shipped suite has declared them.
    `unused` names the settings that have not even reached the strategy.
    """
    scenario, policy = report.scenario, bounds.by
    bounds = replace(bounds, within=parts_of(bounds.within)[0])
    if capabilities(policy).uses_tables and not report.worlds:
        return report  # It may have been stopped while the scenario was built.
    makers = filter(None, (POLICIES.get(each.__name__.lower()) for each in type(policy).__mro__))
    defaults = {n: e.default for make in makers for n, e in signature(make).parameters.items()}
    suite = scenario.bounds if hasattr(scenario.function, PEERS) else Bounds()
    changed = (name for name, each in defaults.items() if getattr(policy, name, each) != each)
    given = {name for name in changed if getattr(policy, name) != getattr(suite.by, name, ...)}
    if getattr(policy.explore, "__module__", "").startswith("happysim."):  # Others may obey any.
        given |= {e for e in _BOUNDS if getattr(bounds, e) not in (None, getattr(suite, e))}
    # A suite's scenarios share the workers, and every engine can do without any.
    has_workers = is_of_suite(scenario) or getattr(policy, "workers", None) == 1
    unused = {*unused}.difference(shared := ("workers", "executor") if has_workers else ())
    given = given.union(flags).difference(_ALWAYS, shared, unused)
    own, verdicts = {*defaults, *dir(policy)}, dict(report.verdicts)
    for prop, verdict in verdicts.items() if given or unused else ():
        listed = (engine := engine_for(scenario, policy, prop)).obeys.split()
        obeyed = own.union(_BOUNDS).intersection(listed).union(own if "own" in listed else ())
        notes = [ignored(name, f"by {engine.name}") for name in sorted(given - obeyed)]
        new = [e for e in (*notes, *map(ignored, sorted(unused))) if e not in verdict.notes]
        verdicts[prop] = replace(verdict, notes=(*verdict.notes, *new))
    return replace(report, verdicts=verdicts)
