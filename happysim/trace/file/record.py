"""Builds the trace of a run or of a verdict."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from happysim.model.program_form import ON_LINKS
from happysim.sandbox.ownership import is_installed
from happysim.search.schedule import Run
from happysim.search.verdict_run import run_of
from happysim.spec.declarations.discovery import unnamed_in
from happysim.spec.failure_kinds import reason_at_deadline
from happysim.spec.finer_scenario import finer_options_in
from happysim.spec.identity.failed_check import check_in
from happysim.spec.property import NO_RAISE, Property, Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Scenario, SuppliedName
from happysim.spec.suite import Suite, members_in
from happysim.spec.verdict import Broken, Course, Holds
from happysim.trace.file.changed_fields import changed_fields
from happysim.trace.file.class_arguments import name_of
from happysim.trace.file.format import DIGITS, Step, Trace, TraceError, argument_text, one_line
from happysim.trace.file.initial_state import checksum, fields_of
from happysim.trace.file.list_items import ITEM, digest_for, no_raise_beside
from happysim.trace.file.setup import FAILED_CHECK, RAISING_LINE, digest_of_raising_line, setup_of
from happysim.trace.file.source_digest import SOURCE, source_digest
from happysim.trace.message_origins import times_of_sending

# They all give a set of two strings the same order in one case of 32.
_HASH_SEEDS = 6


def supplied_by_test(scenario: Scenario, values: Mapping[str, Any]) -> Scenario:
    """Return `scenario` with the arguments `values`, each under a `SuppliedName`."""
    arguments = {name: value for name, value in scenario.arguments if name not in values}
    arguments |= {SuppliedName(name): value for name, value in values.items()}
    return replace(scenario, arguments=tuple(sorted(arguments.items())))


def record(  # noqa: PLR0913 - each is a keyword, and a line of the header
    run: Run,
    *,
    prop: str,
    scenario: str,
    arguments: Sequence[tuple[str, Any]] = (),
    start: str = "",
    found: str = "",
    loose: bool = False,
    course: Course | None = None,
) -> Trace:
    """Return the trace of `run`. The other arguments become the lines of its header.

    `course` says how a simulated run would have continued; with it, the trace also records when
    each message was sent. Raises `TraceError` for a scenario argument that a trace cannot hold.
    """
    given = tuple((str(key), _stored(key, value)) for key, value in arguments)
    fields = fields_of(run.worlds[0])
    named = tuple((each.name, each.text) for each in fields if not each.is_default)
    first = Step("world", run.worlds[0].digest()[:DIGITS], named)
    defaults = checksum(each for each in fields if each.is_default)
    steps = []
    if run.kind is RunKind.UNTIMED:  # A simulated run was shrunk without its times.
        course = None
    left_at = [None] * len(run.schedule) if course is None else times_of_sending(run)
    for at, (choice, sent) in enumerate(zip(run.schedule, left_at, strict=True)):
        if at + 1 < len(run.worlds):
            before, after = run.worlds[at : at + 2]
            after_text = after.digest()[:DIGITS]
            changed = changed_fields(before, after)
            steps.append(Step(str(choice), after_text, changed, choice.at, sent))
        else:
            steps.append(Step(str(choice), "?", at=choice.at, sent=sent))
    programs = run.worlds[0].tables.programs
    return Trace(
        prop,
        scenario,
        given,
        start,
        one_line(run.wrong or ""),
        found,
        first,
        tuple(steps),
        loose,
        defaults,
        course,
        cycle=run.cycle,
        hot=run.hot,
        is_stuck=bool(run.hot and run.stall),
        form=ON_LINKS if run.worlds[0].tables.declared.is_implied else "",
        hash_seeds=_HASH_SEEDS if run.worlds[0].tables.has_programs else 0,
        finer_options=finer_options_in(run.worlds[0].tables),
        has_draws=programs is not None and programs.draws_by_site,
        after_raise=run.worlds[0].tables.after_raise,
        call_seconds=run.worlds[0].tables.call_seconds,
    )


def _stored(key: str, value: Any) -> Any:
    """Return the scenario argument `value` as a trace holds it, or raise `TraceError`."""
    stored = name_of(key, value) if isinstance(value, type) else value
    argument_text(key, stored)
    return stored


def can_store(key: str, value: Any) -> bool:
    """Return whether a trace can hold `value` as the scenario's argument `key`."""
    if isinstance(key, SuppliedName):
        return False
    try:
        _stored(key, value)
    except TraceError:
        return False
    return True


def home_of(prop: Property) -> str:
    """Return the `module:name` under which a replay can find `prop`.

    A property made by `.over(...)` belongs to the module that assigned it, not to that of its
    function. `no_handler_raises` belongs to a module that declares some property over the same
    scenario, with the same classes as arguments.
    """
    while prop.case_of is not None:
        prop = prop.case_of
    classes = [value for _, value in prop.scenario.arguments if isinstance(value, type)]
    originals: list[tuple[tuple[bool, int], str]] = []
    for module_name, name, value in _loaded_properties(prop, classes):
        if value is prop:
            return f"{module_name}:{name}"
        if prop.sort is Sort.NO_RAISE and _is_over(value, prop.scenario):
            is_of_suite = value.name.endswith("]") and "." in name
            if not (is_of_suite or _has_namesake(value.scenario, module_name)):
                return f"{module_name}:{NO_RAISE}"
            # The scenarios of two suites have the same names, and so do two closures.
            if value.scenario.function is prop.scenario.function:
                beside = no_raise_beside(name) if is_of_suite else f"{name}.{NO_RAISE}"
                return f"{module_name}:{beside}"
        if not originals and _is_error_recording_copy(prop, value):
            return f"{module_name}:{name}"  # No later one can be more alike.
        if _is_loosened(prop, value) or _is_error_recording_copy(prop, value):
            # Properties made by `.over(...)` share their function, and differ in these.
            likeness = value.name == prop.name, len(value.scenario.arguments)
            originals.append((likeness, f"{module_name}:{name}"))
    if originals:
        return max(originals, key=lambda each: each[0])[1]
    if prop.sort is Sort.NO_RAISE and classes:
        # No property names these classes: `parametrize` has given them.
        return home_of(replace(prop, scenario=replace(prop.scenario, arguments=())))
    return f"{prop.module}:{prop.name}"


def _loaded_properties(
    prop: Property, classes: Sequence[type]
) -> Iterator[tuple[str, str, Property]]:
    """Yield the module, name and value of the properties in imported modules.

    The modules of `prop`, of its scenario and of `classes` come first, as likeliest to define it.
    """
    likely = [prop.scenario.function.__module__, prop.module, *(c.__module__ for c in classes)]
    # Most searches end here, before all modules have to be sorted into groups.
    yield from _variables_in([*dict.fromkeys(likely)])
    has_original = False
    for modules in _module_groups(likely):
        for found in _properties_in(modules):
            has_original |= _is_loosened(prop, found[2]) or _is_error_recording_copy(prop, found[2])
            yield found
        if has_original:
            return


def _module_groups(likely: list[str]) -> Iterator[list[str]]:
    """Yield two lists of imported modules: `likely` and the project's, then the installed ones."""
    own, installed = list[str](), list[str]()
    for name, module in list(sys.modules.items()):
        file = getattr(module, "__dict__", {}).get("__file__")
        if name not in likely:
            (installed if isinstance(file, str) and is_installed(file) else own).append(name)
    # `__main__` comes last, because it may only have imported the property.
    yield [*dict.fromkeys(likely), *sorted(own, key=lambda name: (name == "__main__", name))]
    yield sorted(installed)


def _variables_in(modules: list[str]) -> Iterator[tuple[str, str, Property]]:
    for module_name in modules:
        known = getattr(sys.modules.get(module_name), "__dict__", {})
        for name, value in list(known.items()):
            if issubclass(type(value), Property):
                yield module_name, name, value


def _properties_in(modules: list[str]) -> Iterator[tuple[str, str, Property]]:
    """Yield the properties that are variables of `modules`, then those in suites and containers."""
    yield from _variables_in(modules)
    for module_name in modules:
        if module_name.partition(".")[0] not in sys.stdlib_module_names:
            known = getattr(sys.modules.get(module_name), "__dict__", {})
            for variable, value in list(known.items()):
                if type(value) in (list, tuple, dict) or issubclass(type(value), Suite):
                    for name, member, _ in members_in(variable, value):
                        yield module_name, name, member
            for each in unnamed_in(sys.modules.get(module_name)):
                yield module_name, each.name, each.prop


def _is_loosened(prop: Property, value: Property) -> bool:
    """Return whether `prop` is the copy of the property `value` that a simulation checks.

    In that copy the scenario's fault budgets do not apply.
    """
    return (
        prop.scenario.loose
        and value.function is prop.function
        and value.scenario.function is prop.scenario.function
        and all(each in prop.scenario.arguments for each in value.scenario.arguments)
        and value.must_break == prop.must_break
    )


def _is_error_recording_copy(prop: Property, value: Property) -> bool:
    """Return whether `prop` is a copy of `value` that reports errors as counterexamples."""
    return (
        prop.scenario.errors is not None
        and value.function is prop.function
        and (value.sort, value.name, value.must_break) == (prop.sort, prop.name, prop.must_break)
        and (value.scenario, value.liveness) == (prop.scenario, prop.liveness)
    )


def _has_namesake(scenario: Scenario, module_name: str) -> bool:
    """Return whether a variable of that module is a property of another function of this name."""
    others = (prop.scenario for _, _, prop in _variables_in([module_name]))
    return any(
        other.name == scenario.name and other.function is not scenario.function for other in others
    )


def _is_over(value: Property, scenario: Scenario) -> bool:
    if value.scenario.name != scenario.name:
        return False
    classes = [each for each in scenario.arguments if isinstance(each[1], type)]
    return all(each in value.scenario.arguments for each in classes)


def trace_of(verdict: Broken | Holds, test: str = "", options: Sequence[str] = ()) -> Trace:
    """Return the trace of a counterexample or a witness. Raises `ValueError` if there is none.

    `test` and `options` are those headers. A test supplies the arguments that a trace cannot hold.
    """
    if not isinstance(verdict, Broken | Holds) or verdict.schedule is None:
        raise ValueError(f"{verdict.of.name}: this verdict has no schedule to record: {verdict}")
    scenario = verdict.of.scenario
    run = run_of(verdict)
    found = ""
    if isinstance(verdict, Broken):
        # A liveness failure in a simulation concerns a whole period, so only the verdict has its
        # reason.
        run = replace(run, wrong=reason_at_deadline(verdict.of, run.wrong, verdict.reason))
        found = "shortest" if verdict.shortest else "1-minimal" if verdict.minimal else ""
    drawn = dict(getattr(scenario.bounds.by, "arguments", None) or ())
    trace = record(
        run,
        prop=home_of(verdict.of),
        scenario=scenario.name,
        arguments=[e for e in scenario.arguments if not test or e[0] in drawn or can_store(*e)],
        start=verdict.start,
        found=found,
        loose=scenario.loose,
        course=verdict.course if isinstance(verdict, Broken) else None,
    )
    trace = replace(trace, raises_if_endless=scenario.raises_if_endless)
    trace = with_origin(replace(trace, test=test, options=tuple(options)), verdict, run)
    if item := digest_for(trace.prop):
        return replace(trace, setup={**trace.setup, ITEM: item})
    return trace


def with_origin(trace: Trace, verdict: Broken | Holds, run: Run) -> Trace:
    """Return `trace` with the headers `search` and `setup`, for the `run` of `verdict`."""
    if not isinstance(verdict, Broken) or verdict.search_size is None:
        return trace
    setup = setup_of(verdict.of.scenario, run.worlds[0])
    if line := digest_of_raising_line(run.wrong):
        setup[RAISING_LINE] = line
    if trace.hash_seeds and not trace.test:
        setup[SOURCE] = source_digest(trace)
    if check := check_in(run.wrong):
        setup[FAILED_CHECK] = "-".join(check.digests)
    return replace(trace, search_size=verdict.search_size, setup=setup)
