"""Rejects handlers that keep state outside their nodes' fields, which makes verdicts wrong.

A search or a proof runs each step once, in an arbitrary order. Simulations run one after another,
and in several processes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import copy_context
from types import FunctionType
from typing import Any
from weakref import WeakKeyDictionary

from happysim.content.freeze import Frozen
from happysim.content.snapshots.snapshot import classes_in
from happysim.errors import DeterminismError
from happysim.model.node import Node
from happysim.model.note import doubt, sampled, unexplored
from happysim.model.program_node import is_program
from happysim.sandbox.hidden_state import Change, HiddenState, hidden_state_error
from happysim.sandbox.older_threads import (
    OlderThread,
    describe_sharing,
    footprint_of,
    older_threads,
)
from happysim.sandbox.open_files import guard_in_memory_databases, reject_unguarded
from happysim.sandbox.ownership import Ownership
from happysim.sandbox.place_names import ONE_PLACE, Place
from happysim.sandbox.suspect_state import texts_of
from happysim.spec.determinism.first_starts import change_by_starts, setup_of
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.tables import Tables

# For each scenario whose handlers changed hidden state: its node classes, and the change.
_CHANGES: WeakKeyDictionary[Callable[..., Any], tuple[tuple[type, ...], Change]] = (
    WeakKeyDictionary()
)
# Likewise the error of `check_unwatched_state`, by the nodes and the arguments of the scenario.
_ERRORS: WeakKeyDictionary[Callable[..., Any], dict[tuple[Any, ...], str]] = WeakKeyDictionary()


def ownership_of(scenario: Scenario, tables: Tables, properties: Iterable[Property]) -> Ownership:
    """Return which installed packages are under test in a check of `properties`."""
    bases = (base for kind in _node_classes(tables) for base in kind.__mro__)
    nodes = (base for base in bases if issubclass(base, Node))
    return Ownership.of(scenario.function, *nodes, *(prop.module for prop in properties))


def _node_classes(tables: Tables) -> tuple[type, ...]:
    return tuple(dict.fromkeys(e.kind for node in tables.nodes for e in node.versions))


def record_hidden_state(
    scenario: Scenario,
    tables: Tables,
    properties: Collection[Property],
    earlier: HiddenState | None = None,
) -> None:
    """Snapshot the state outside nodes' fields that handlers can reach, such as globals.

    Call this before the first step is cached in `tables`. A restarted search with the same tables
    reuses the snapshot. That of an `earlier` run is reused if it covers the same classes.
    """
    if tables.hidden_state is None and "state" not in tables.allows:
        fields = tuple(node.made_with for node in tables.nodes)
        kinds = _node_classes(tables) + classes_in(fields)
        if earlier is None or earlier.kinds != kinds:
            ownership = ownership_of(scenario, tables, properties)
            threads = [] if "threads" in tables.allows else older_threads(ownership)
            _reject_sharing(kinds, threads, ownership)
            held = {address for thread in threads for address in thread.footprint.held}
            earlier = HiddenState(kinds, ownership, tables.allows, held)
            for node in tables.nodes:
                earlier.watch(node.kind, _constants_in(node.made_with))
            guard_in_memory_databases(earlier, earlier.values())
            if "files" not in tables.allows:
                reject_unguarded(earlier.values(), "a handler", DeterminismError)
        tables.hidden_state = earlier
    if tables.hidden_state is not None:
        tables.hidden_state.watch_properties(prop.function for prop in properties)
        for process in _versions_of_nodes(tables):
            process.site.observer = tables.hidden_state.observer_of(process.kind)
        for script in _scripts_of(tables):
            script.watch_globals(tables.hidden_state.ownership)


@contextmanager
def rejecting_changes(scenario: Scenario, tables: Tables) -> Iterator[None]:
    """Raise `DeterminismError` if the block, a run in `tables`, changes hidden state.

    The snapshot ends with the block, so its caller may change a global before the next run.
    """
    if "state" in tables.allows:
        yield
        return
    hidden = _snapshot_of(scenario, tables)
    sites = [(process.site, process.site.observer) for process in _versions_of_nodes(tables)]
    for process in _versions_of_nodes(tables):
        process.site.observer = hidden.observer_of(process.kind)
    try:
        yield
    finally:
        for site, observer in sites:
            site.observer = observer
    if change := hidden.changed():
        raise hidden_state_error(change)


def _snapshot_of(scenario: Scenario, tables: Tables) -> HiddenState:
    """Return a snapshot for the nodes of `tables`, without the objects that threads hold."""
    ownership = ownership_of(scenario, tables, ())
    threads = older_threads(ownership)
    held = {address for thread in threads for address in thread.footprint.held}
    kinds = [process.kind for process in _versions_of_nodes(tables)]
    return HiddenState(dict.fromkeys(kinds), ownership, tables.allows, held, is_quick=True)


def _scripts_of(tables: Tables) -> list[ScriptProcess]:
    return [process for process in tables.processes if isinstance(process, ScriptProcess)]


def _versions_of_nodes(tables: Tables) -> Iterator[NodeProcess]:
    """Yield the process of each class that a node may have. Programs have their own globals."""
    for node in tables.nodes:
        if not is_program(node.kind):
            yield from node.versions


def _constants_in(frozen: Frozen) -> Iterator[object]:
    """Yield the classes and functions in `frozen`."""
    if type(frozen) is tuple:
        for part in frozen:
            yield from _constants_in(part)
    elif isinstance(frozen, type | FunctionType):
        yield frozen


def _reject_sharing(
    kinds: tuple[type, ...], threads: list[OlderThread], ownership: Ownership
) -> None:
    """Raise `DeterminismError` if the methods of `kinds` share data with one of `threads`."""
    if not threads:
        return
    members = (member for kind in kinds for base in kind.__mro__ for member in vars(base).values())
    methods = [("a method", member) for member in members if type(member) is FunctionType]
    handlers = footprint_of([*((kind.__name__, kind) for kind in kinds), *methods], ownership)
    if sharing := describe_sharing(handlers, threads):
        raise DeterminismError(
            f"a handler {sharing} the check, so the search cannot schedule it. Keep that data in "
            "a field, and do the thread's work from a timer; or, if no behaviour depends on it, "
            'write World.of(..., allows=["threads"])'
        )


def check_hidden_state(scenario: Scenario, tables: Tables, *, is_quick: bool = False) -> None:
    """Raise `DeterminismError` if handlers have changed state outside their fields.

    The error is cached, because the change persists and a later check may see no further change.
    `is_quick` is as for `HiddenState.changed`.
    """
    hidden = tables.hidden_state
    if hidden is None:
        return
    changed = hidden.changed(is_quick=is_quick)
    if changed:
        _CHANGES[scenario.function] = hidden.kinds, changed
    kinds, changed = _CHANGES.get(scenario.function, ((), None))
    if changed and kinds == hidden.kinds:
        raise hidden_state_error(changed)
    if changed := change_by_starts(scenario.function, tables):
        raise hidden_state_error(changed)


def check_unwatched_state(scenario: Scenario, tables: Tables) -> None:
    """Raise `DeterminismError` if the cached steps depend on state that cannot be watched.

    A library's globals are mostly caches, so a change counts only if it changes a step. The same
    goes for a replaced function, and for the globals of scripts, which often keep logs. The error
    is cached, as that of `check_hidden_state` is.
    """
    hidden = tables.hidden_state
    if hidden is None:
        return
    if (errors := _ERRORS.get(scenario.function)) and (key := _key(scenario, tables)) in errors:
        raise DeterminismError(errors[key])
    try:
        _repeat_steps(tables, hidden)
    except DeterminismError as error:
        _ERRORS.setdefault(scenario.function, {})[_key(scenario, tables)] = str(error)
        raise


def _key(scenario: Scenario, tables: Tables) -> tuple[Any, ...]:
    return setup_of(tables), repr(scenario.own_arguments)


def _repeat_steps(tables: Tables, hidden: HiddenState) -> None:
    copy_context().run(_check_suspects, tables, hidden)  # No context variable can be put back.
    hidden.gap = hidden.gap or _unseen_in(hidden)
    if hidden.unwatched:
        for node in _versions_of_nodes(tables):
            node.confirm_first_runs(" or ".join(sorted(hidden.unwatched)))
    for script in _scripts_of(tables):
        script.confirm_first_steps()


def _check_suspects(tables: Tables, hidden: HiddenState) -> None:
    """Repeat the steps with each version of the suspect state, if that has changed.

    State that goes on changing is not a cache, and a longer run may depend on it. In an object
    that the user's code names, that is a doubt. In a library's own globals, which may well be
    statistics, it only prevents a proof. So does an earlier version that cannot be tried with
    each step, and state that a property may read.
    """
    places = hidden.suspects.changed_places()
    if not places:
        return
    nodes = list(_versions_of_nodes(tables))
    calls = [call for node in nodes for call in node.kept_calls(texts_of(places))]
    untried = hidden.suspects.repeat(calls, tries_sequences=True)
    untried += filter(hidden.is_read_by_property, places)
    if any(node.later_runs.is_full or node.guard_runs.is_full for node in nodes):
        untried = places
    growing = hidden.suspects.growing_places(calls)
    for place in (*growing, *untried):
        word = _waiver_of(place, hidden)
        verb = "keep changing" if place in growing else "change"
        text = f"handlers {verb} {place.text}, which the search does not save or restore"
        if place in growing and place not in hidden.library_places:
            answer = "keep it in a field, or adopt it"
            nodes[0].site.assumed.add(doubt(unexplored(text), answer, waiver=word))
        else:
            hidden.gap = hidden.gap or _gap_unless(word, text)


def _unseen_in(hidden: HiddenState) -> str:
    """Return why the handlers may have depended on something that was not observed, or ""."""
    if place := hidden.suspects.uncompared_place():
        text = f"{place.text} is too large to be compared after each call of a handler"
        return _gap_unless(_waiver_of(place, hidden), text)
    if place := hidden.suspects.mutated_cache():
        text = f"handlers change a result in {place.text}"
        return _gap_unless(_waiver_of(place, hidden), text)
    return ""


def _waiver_of(place: Place, hidden: HiddenState) -> str:
    return f"{ONE_PLACE}{hidden.name_of(place)}"


def _gap_unless(waiver: str, text: str) -> str:
    return sampled(
        f'{text}; if no behaviour depends on it, write World.of(..., allows=["{waiver}"])'
    )


def guard_each_step(scenario: Scenario, properties: Sequence[Property]) -> bool:
    """Prepare `scenario` for a search that finds out which step has changed hidden state.

    Return False if there is no use in that: nothing has changed, all steps so far were reachable,
    or the change cannot be undone.
    """
    hidden = scenario.tables.hidden_state if "worlds" in vars(scenario) else None
    if hidden is None or hidden.guards_steps or not hidden.changed() or not hidden.restore():
        return False
    _CHANGES.pop(scenario.function, None)
    scenario.renew()
    for prop in properties:
        prop.scenario.renew()
    record_hidden_state(scenario, scenario.tables, properties)
    hidden = scenario.tables.hidden_state
    assert hidden is not None
    hidden.save()
    hidden.guards_steps = True
    return True
