"""Notes on a verdict about the user's options: which its engine has ignored, and what it assumed.

`engines.py` says which engine obeys which option.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Any

from happysim.model.note import Note, NoteKind, assumption
from happysim.sandbox.annotations import signature
from happysim.search.engines import ALWAYS_OBEYED, BOUND_OPTIONS, Engine, engine_for
from happysim.spec.constraint import parts_of
from happysim.spec.policy import POLICIES, capabilities
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Holds, Verdict
from happysim.spec.witness import PEERS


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
        if "within" in engine.obeys:
            verdicts[prop] = assumed_in(verdict, assuming)
        else:
            note = ignored("assuming", f"by {engine.name}")
            verdicts[prop] = replace(verdict, notes=(*verdict.notes, note))
    return replace(report, verdicts=verdicts)


def assumed_in(verdict: Verdict, assuming: Callable[..., bool]) -> Verdict:
    """Return `verdict` with a note on the assumption `assuming`, unless a run is its evidence."""
    name = getattr(assuming, "__name__", "")
    condition = name if name.isidentifier() else "the given condition"
    note = assumption(f"assuming {condition}", condition, detail="assuming")
    if getattr(verdict, "schedule", None) is not None or note in verdict.notes:
        return verdict
    if isinstance(verdict, Holds):
        assumed = note
        if verdict.assumed:
            brief = getattr(verdict.assumed, "brief", verdict.assumed)
            assumed = assumption(f"{verdict.assumed}, {note}", brief)
        verdict = replace(verdict, assumed=assumed)
    return replace(verdict, notes=(*verdict.notes, note))


def ignored_options(
    report: Report, bounds: Bounds, flags: Iterable[str] = (), unused: Iterable[str] = ()
) -> Iterator[OwnNote]:
    """Yield a note for each of the user's options that the engines of `report` have ignored.

    The options are `bounds`, the arguments of `bounds.by`, and the names of `flags`. Arguments and
    bounds are not the user's if they have their default, or if a shipped suite has declared them.
    `unused` names the settings that have not even reached the strategy.
    """
    scenario, policy = report.scenario, bounds.by
    if capabilities(policy).uses_tables and not report.worlds:
        return  # It may have been stopped while the scenario was built.
    defaults = _default_arguments(policy)
    unused = set(unused)
    given = _changed_options(scenario, bounds, defaults) | set(flags)
    # A suite's scenarios share the workers, and every engine can do without any.
    if is_of_suite(scenario) or getattr(policy, "workers", None) == 1:
        given -= {"workers", "executor"}
        unused -= {"workers", "executor"}
    given -= {*ALWAYS_OBEYED, *unused}

    if not (given or unused):
        return
    of_strategy = {*defaults, *dir(policy)}
    for prop in report.verdicts:
        engine = engine_for(scenario, policy, prop)
        for name in sorted(given - _obeyed_by(engine, of_strategy)):
            yield prop, ignored(name, f"by {engine.name}")
        for name in sorted(unused):
            yield prop, ignored(name)


def _default_arguments(policy: Any) -> dict[str, Any]:
    """Return the default of each argument of the functions, such as `bfs`, that make `policy`."""
    defaults = {}
    for kind in type(policy).__mro__:
        make = POLICIES.get(kind.__name__.lower())
        if make is not None:
            for name, parameter in signature(make).parameters.items():
                defaults[name] = parameter.default
    return defaults


def _changed_options(scenario: Scenario, bounds: Bounds, defaults: dict[str, Any]) -> set[str]:
    """Return the names of the `bounds` and of their strategy's arguments that the user has set."""
    policy: Any = bounds.by
    of_suite = scenario.bounds if PEERS.is_on(scenario.function) else Bounds()
    changed = set()
    for name, default in defaults.items():
        value = getattr(policy, name, default)
        if value != default and value != getattr(of_suite.by, name, ...):
            changed.add(name)
    is_ours = getattr(policy.explore, "__module__", "").startswith("happysim.")
    if is_ours:  # A user's own strategy may obey any bound.
        within, _ = parts_of(bounds.within)
        bounds = replace(bounds, within=within)
        for name in BOUND_OPTIONS:
            if getattr(bounds, name) not in (None, getattr(of_suite, name)):
                changed.add(name)
    return changed


def _obeyed_by(engine: Engine, of_strategy: set[str]) -> set[str]:
    """Return the options that `engine` obeys for a strategy with the arguments `of_strategy`."""
    obeyed = {name for name in engine.obeys if name in of_strategy or name in BOUND_OPTIONS}
    return obeyed | of_strategy if engine.obeys_strategy else obeyed
