"""Finds the property and the initial state that a trace names.

A trace is untrusted. Only the property's module is imported, if it lies below a given folder or
one of PYTHONPATH and its source defines properties (`source_check.py`), along with property files
that define a class among its arguments. Only that property's scenario is run.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from types import ModuleType

from happysim.errors import HappysimError
from happysim.sandbox.annotations import signature
from happysim.search.schedule import initial_world
from happysim.spec.declarations.discovery import stated_in
from happysim.spec.finer_scenario import with_finer_steps
from happysim.spec.property import NO_RAISE, Property, Sort, no_handler_raises
from happysim.spec.scenario import Scenario
from happysim.spec.suite import invariant_of
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.class_arguments import class_of
from happysim.trace.file.declared_arguments import require_declared
from happysim.trace.file.external_commands import check_commands
from happysim.trace.file.format import ClassName, Trace, TraceError
from happysim.trace.file.hosted import is_hosted
from happysim.trace.file.list_items import items_for, no_raise_beside
from happysim.trace.file.project_settings import FILE, RENAME_ADVICE
from happysim.trace.file.safe_import import folder_to_import, import_below
from happysim.worlds.world import World


def resolve(trace: Trace, root: Path) -> Property:
    """Return the property that `trace` names, over the scenario and arguments that it names.

    Imports the property's module, which must be a file below `root` or be imported already, and the
    modules that `class_arguments` allows. The rename table in `root` is applied first. Raises
    `TraceError` if a name does not exist, or is not a property.
    """
    if is_hosted(trace) and not trace.test:
        prop = in_steps_of(trace, _bound(trace))
        loose = replace(prop.scenario, loose=True, form=trace.form)
        return prop.over(loose) if trace.loose else prop
    written, trace = trace, renamed(trace, root)
    module_name, _, name = trace.prop.partition(":")
    if trace.test:
        prop = _bound(trace)
        module = sys.modules.get(module_name) or ModuleType(module_name)
        if invariant_of(name).rpartition(".")[2] == NO_RAISE:
            prop = no_handler_raises(prop.scenario)
        else:
            prop = _item_in_test(trace, module, prop)
            name = prop.name
        # The name of a test module depends on pytest's import mode.
        is_same = prop.scenario.name.partition(":")[2] == trace.scenario.partition(":")[2]
    else:
        module, name, prop = _imported(written, trace, root)
        is_same = prop.scenario.name == trace.scenario
    if not is_same:
        raise TraceError(
            f"{trace.where('scenario')}: {name} is now a property of {prop.scenario.name}, "
            f"not of {trace.scenario}; update the line `scenario:`, or {RENAME_ADVICE}"
        )
    arguments = dict(prop.scenario.arguments if trace.test else ()) | dict(trace.arguments)
    for key, value in trace.arguments:
        if isinstance(value, ClassName):
            arguments[key] = class_of(key, value, root, trace.where(f"argument {key}"))
    try:
        signature(prop.scenario.function).bind(**arguments)
    except TypeError as error:
        raise TraceError(
            f"{trace.where('scenario')}: the arguments do not match the scenario "
            f"{trace.scenario}: {error}"
        ) from None
    require_declared(trace, module, prop, {key: arguments[key] for key, _ in trace.arguments})
    check_commands(trace, module, prop, arguments)
    pairs = tuple(arguments.items())
    scenario = Scenario(prop.scenario.function, pairs, trace.loose, form=trace.form)
    scenario = replace(scenario, after_raise=trace.after_raise, call_seconds=trace.call_seconds)
    scenario = replace(scenario, raises_if_endless=trace.raises_if_endless)
    scenario = with_finer_steps(scenario, trace.finer_options)
    is_plain = not (trace.loose or scenario.has_failure_rules or trace.raises_if_endless)
    is_plain = is_plain and not trace.finer_options
    if tuple(prop.scenario.arguments) == pairs and is_plain:
        prop.name = name
        return prop
    other = prop.over(scenario, name)
    other.must_break, other.case_of = prop.must_break, prop
    return other


def in_steps_of(trace: Trace, prop: Property) -> Property:
    """Return `prop`, or a copy whose programs take the finer steps that `trace` has."""
    scenario = with_finer_steps(prop.scenario, trace.finer_options)
    if scenario is prop.scenario:
        return prop
    return replace(prop, scenario=scenario, case_of=prop.case_of or prop)


def _bound(trace: Trace) -> Property:
    if (prop := trace.bound) is None:
        raise TraceError(
            f"{trace.where('scenario')}: this trace is of a test or of `happysim try`, which this "
            "command cannot set up; use `happysim replay`"
        )
    return prop


def _imported(written: Trace, trace: Trace, root: Path) -> tuple[ModuleType, str, Property]:
    """Return the module, present name and property of `trace`, which is `written` but renamed."""
    module_name, _, name = trace.prop.partition(":")
    try:
        module = import_below(root, module_name, trace.where("property"), name)
        name = next((item.name for item in items_for(trace, module)), name)
        prop = _find(module, name, trace)
    except TraceError as error:
        if written.prop != trace.prop:
            raise TraceError(f"{error} ({FILE} renames {written.prop} to {trace.prop})") from error
        raise
    if written.prop != trace.prop:
        _check_not_reused(written, prop, root)
    return module, name, prop


def _item_in_test(trace: Trace, module: ModuleType, bound: Property) -> Property:
    """Return `bound`, or the item that has left its place, with the arguments of that test."""
    items = items_for(trace, module)
    if not items or items[0].prop.function is bound.function:
        return bound
    own = items[0].prop
    scenario = replace(own.scenario, arguments=bound.scenario.arguments)
    return replace(own, name=items[0].name, scenario=scenario, case_of=own)


def folder_to_replay(trace: Trace, prop: Property, root: Path) -> Path:
    """Return the folder in which another process finds `prop` by the names in its new `trace`.

    That is `root`, if possible. Raises `TraceError` if there is none.
    """
    module_name, _, name = trace.prop.partition(":")
    module, found = sys.modules.get(module_name), None
    with suppress(TraceError):
        found = None if module is None else _find(module, name, trace)
    if module is None or found is None or _functions(found) != _functions(prop):
        raise TraceError(
            f"a replay could not find {prop.name} as {trace.prop}; assign the property to a "
            "variable of its module"
        )
    return folder_to_import(root, module, name)


def _functions(prop: Property) -> tuple[object, object]:
    return prop.scenario.function, None if prop.sort is Sort.NO_RAISE else prop.function


def _check_not_reused(written: Trace, prop: Property, root: Path) -> None:
    """Raise `TraceError` if the trace `written` names a renamed property whose old name is reused.

    `prop` is the renamed property. The trace could be of either one, and would pass if it were
    replayed against the wrong one.
    """
    module_name, _, name = written.prop.partition(":")
    try:
        module = import_below(root, module_name, written.where("property"), name)
    except TraceError:
        return
    other = dict(stated_in(module)).get(name)
    if other is not None and other is not prop and other is not prop.case_of:
        raise TraceError(
            f"{written.where('property')}: {FILE} renames {written.prop}, but a property of that "
            "name exists; remove the entry, and write the new name into the older traces"
        )


def _find(module: ModuleType, name: str, trace: Trace) -> Property:
    stated = dict(stated_in(module))
    for key, each in stated.items():
        if key not in vars(module):
            if name == key:
                return replace(each, case_of=each)  # The caller renames it.
            if name == no_raise_beside(key):
                return no_handler_raises(each.scenario)
        if name == f"{key}.{NO_RAISE}":
            return no_handler_raises(each.scenario)
    if name == NO_RAISE:
        # Every scenario has it, but a function counts as a scenario only if a property or a
        # log mapping uses it.
        mappings = [each for each in vars(module).values() if hasattr(type(each), "happysim_maps")]
        for each in (*stated.values(), *mappings):
            if each.scenario.name == trace.scenario:
                return no_handler_raises(each.scenario)
        raise TraceError(
            f"{trace.where('scenario')}: {module.__name__} no longer has a property of "
            f"{trace.scenario}"
        )
    if name not in stated:
        known = ", ".join(sorted(set(map(invariant_of, stated)))) or "none"
        raise TraceError(
            f"{trace.where('property')}: {module.__name__} no longer has a property {name!r}; "
            f"it has {known}; update the line `property:`, or {RENAME_ADVICE}"
        )
    return stated[name]


def with_saved_draws(prop: Property, trace: Trace) -> Property:
    """Return `prop` with `Scenario.has_old_draws`, if `trace` was recorded with a single stream."""
    if not trace.has_old_draws:
        return prop
    return replace(prop, scenario=replace(prop.scenario, has_old_draws=True), case_of=prop)


def start_of(trace: Trace, prop: Property) -> World:
    """Return the initial state of `trace`.

    Raises `TraceError` if the scenario cannot create it.
    """
    try:
        return initial_world(prop.scenario, trace.start)
    except HappysimError as error:
        where = trace.where("start" if trace.start else "scenario")
        raise TraceError(f"{where}: {error}") from error
    except Exception as error:
        raise TraceError(
            f"{trace.where('scenario')}: the scenario {prop.scenario} raised "
            f"{type(error).__name__}: {error}"
        ) from error
