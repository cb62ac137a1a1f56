"""Imports a property file and collects the properties that it defines."""

from __future__ import annotations

import importlib
import importlib.util
import inspect
import re
import shlex
import sys
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from types import FunctionType, ModuleType

from happysim.content.wrong_names import misspelled
from happysim.errors import HappysimError, ScenarioError
from happysim.front.discovery.marks import Expectation, expectation_of
from happysim.front.discovery.property_cases import cases_of, fixtures_of
from happysim.front.discovery.source_files import DECORATORS, FOLDER, files_of
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.setup_mistakes import summary_of
from happysim.sandbox import exits
from happysim.sandbox.intercept import log_clocks
from happysim.sandbox.panics import exception_or_panic
from happysim.spec.declarations.discovery import Unnamed, unnamed_in
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.suite import Suite, invariant_of, members_in, scenario_name_of
from happysim.trace.file.project_settings import project_of
from happysim.trace.file.siblings import allow_siblings


class CollectError(HappysimError):
    """A property file is missing, cannot be imported, or lacks the requested property."""


@dataclass(frozen=True)
class Target:
    """A command-line target: a file or folder, and optionally the name of one property."""

    path: Path
    name: str | None = None


def parse_target(text: str) -> Target:
    """Parse `FILE`, `FOLDER` or `FILE::PROPERTY`. Raises `CollectError`."""
    path_text, separator, name = text.partition("::")
    path = Path(path_text)
    if not path.exists():
        raise CollectError(f"{path_text}: there is no such file or folder{_hint_on(path_text)}")
    if separator and (path.is_dir() or not name):
        raise CollectError(f"{text}: name one property of one file: FILE::PROPERTY")
    return Target(path, name or None)


def _hint_on(missing: str) -> str:
    """Return the end of the error for the path `missing`, with what to write instead, or ""."""
    if missing == FOLDER:
        return f"; name a file with properties, or put them in the folder `{FOLDER}`"
    one_property = "; write FILE::PROPERTY for one property"
    if Path(missing.partition(":")[0]).is_file():
        return one_property
    path = Path(missing)
    if stem := misspelled(path.stem, [file.stem for file in path.parent.glob("*.py")]):
        return f"; did you mean {path.with_name(f'{stem}.py').as_posix()}?"
    return one_property if missing.isidentifier() else ""


# -- importing and collecting --------------------------------------------------------------------


@exits.guarding(may_skip=True)
def import_file(path: Path, root: Path) -> ModuleType:
    """Import `path`, by its dotted name if it is below `root`. Raises `CollectError`."""
    path, root = path.resolve(), root.resolve()
    if path.suffix != ".py":
        raise CollectError(f"{short_path(path)}: properties must be in a Python file (.py)")
    log_clocks()  # So that the clock readings of the import are logged.
    try:
        parts = path.relative_to(root).with_suffix("").parts
    except ValueError:
        parts = ()
    try:
        is_below = bool(parts) and all(part.isidentifier() for part in parts)
        if is_below and str(root) not in sys.path:
            sys.path.insert(0, str(root))
        allow_siblings(path)
        if is_below:
            module = importlib.import_module(".".join(parts))
            if Path(module.__file__ or "").resolve() == path:
                return module
        return _import_alone(path)
    except CollectError:
        raise
    except HappysimError as error:
        raise CollectError(f"{short_path(path)}: {error}") from error
    except (exception_or_panic(), SystemExit) as error:
        missing = isinstance(error, ModuleNotFoundError)
        missing = missing and not str(getattr(error, "name", "")).startswith("happysim.")
        hint = "; install it, or add its folder to PYTHONPATH" if missing else ""
        raise CollectError(
            f"{short_path(path)}: cannot be imported: {summary_of(error)}{hint}"
        ) from error


def _import_alone(path: Path) -> ModuleType:
    """Import `path` as a top-level module that is named after the file."""
    name = path.stem
    known = sys.modules.get(name)
    if known is not None or name in sys.stdlib_module_names:
        home = getattr(known, "__file__", None) or "a built-in module"
        if known is not None and Path(home).resolve() == path:
            return known
        raise CollectError(
            f"{short_path(path)}: the name {name} is taken by {home}; "
            "run the command from the root of the file's project, or rename the file"
        )
    spec = importlib.util.spec_from_file_location(name, path)
    if spec is None or spec.loader is None:
        raise CollectError(f"{short_path(path)}: cannot be imported")
    module = importlib.util.module_from_spec(spec)
    sys.modules[name] = module
    try:
        spec.loader.exec_module(module)
    except BaseException:
        # Otherwise the next import would return the partly initialized module.
        del sys.modules[name]
        raise
    return module


def properties_in(
    module: ModuleType, is_left_out: Callable[[type], bool] = lambda kind: False
) -> Iterator[Property]:
    """Yield the properties that `module` defines, in order, each named after its variable.

    Those without a variable come last. The attributes of a class are skipped if
    `is_left_out(class)` is true. Raises `CollectError` for a function whose decorator was given no
    scenario.
    """
    seen: set[int] = set()
    unnamed = unnamed_in(module)
    for name, value in vars(module).items():
        check_has_scenario(name, value, module)
        if not isinstance(value, Property) or id(value) in seen or name.startswith("_"):
            continue
        if is_imported(value, module):
            continue
        seen.add(id(value))
        value.name = name
        yield value
    for name, value in vars(module).items():
        if name.startswith("_"):
            continue
        for case in members_of(name, value, module):
            if id(case.case_of) not in seen:
                seen.add(id(case.case_of))
                yield case
    for each in unnamed:
        if each.holder is None or not is_left_out(each.holder):
            yield named(each)


def named(found: Unnamed) -> Property:
    """Return a copy of `found.prop`, a property in no variable, under the name generated for it."""
    return replace(found.prop, name=found.name, case_of=found.prop, is_in_suite=found.is_in_suite)


def members_of(name: str, value: object, module: ModuleType) -> Iterator[Property]:
    """Yield the properties inside `value`, the suite, list, tuple or dict in the variable `name`.

    Those that `module` imports, or also keeps in a variable of their own, are skipped.
    """
    for full_name, each, suite in members_in(name, value):
        if is_imported(each, module) if suite is None else _is_imported_suite(suite, module):
            continue
        if not any(each is other for other in vars(module).values()):
            yield replace(each, name=full_name, case_of=each, is_in_suite=suite is not None)


def _is_imported_suite(suite: Suite, module: ModuleType) -> bool:
    home = sys.modules.get(suite.module, module)
    return home is not module and any(each is suite for each in vars(home).values())


def cases_in(module: ModuleType) -> list[Property]:
    """Return the properties of `module` with `parametrize` expanded. Raises `CollectError`."""
    try:
        return [case for prop in properties_in(module) for case in cases_of(prop, module)]
    except ScenarioError as error:
        raise CollectError(f"{module.__name__}.{error}") from None


def check_has_scenario(name: str, value: object, module: ModuleType) -> None:
    """Raise `CollectError` if `value` comes from `@always` written without a scenario.

    The decorator then takes the function `name` of `module` as its scenario.
    """
    if _holds_scenario(value, name):
        raise CollectError(
            f"{module.__name__}.{name}: a property needs a scenario; "
            "write @always(scenario) with the function that returns the World"
        )


def _holds_scenario(value: object, name: str) -> bool:
    """Return whether `value` is a property decorator whose scenario is the function `name`.

    That happens if the user writes `@always` without parentheses above that function.
    """
    if not isinstance(value, FunctionType) or not str(value.__module__).startswith(DECORATORS):
        return False
    return any(
        getattr(each.function, "__name__", "") == name
        if isinstance(each, Scenario)
        else each is not value and _holds_scenario(each, name)
        for each in inspect.getclosurevars(value).nonlocals.values()
    )


def is_imported(prop: Property, module: ModuleType) -> bool:
    """Return True if `module` has imported `prop` from the module of its function or scenario.

    A property that `module` creates with `.over(...)` is not imported, even if both of those are.
    """
    homes = {prop.module, prop.scenario.function.__module__} - {module.__name__}
    return any(
        each is prop
        for home in homes
        for each in getattr(sys.modules.get(home), "__dict__", {}).values()
    )


def collect_properties(
    targets: list[Target],
    root: Path,
    on_error: Callable[[CollectError], None] | None = None,
    skipped: dict[Path, Expectation] | None = None,
) -> list[tuple[Path, Property]]:
    """Return each property in `targets` once, with its file. Raises `CollectError` if none.

    With `on_error`, a file that cannot be read is passed to it, and does not hide the others. So is
    a property that needs a fixture. With `skipped`, a file that skips itself is added to it.
    """
    found: dict[int, tuple[Path, Property]] = {}
    cases_once = cache(cases_in)
    for each in targets:
        known: list[str] = []
        members: list[str] = []
        matched = False
        for path in files_of(each.path):
            try:
                module = import_file(path, root)
                project_of(module.__name__)  # Bad settings must not wait for a trace to be saved.
                properties = cases_once(module)
            except CollectError as error:
                if on_error is None:
                    raise
                on_error(error)
                matched = True
                continue
            except exits.pytest_skips() as skip:
                if skipped is None:
                    raise
                skipped[path] = Expectation(is_skipped=True, reason=str(skip))
                matched = True
                continue
            for prop in properties:
                known.append(invariant_of(prop.name) if prop.is_in_suite else prop.name)
                if prop.is_in_suite and known[-1] == invariant_of(each.name or ""):
                    members.append(prop.name)
                if each.name is None or each.name in _names_of(prop):
                    matched = True
                    found.setdefault(id(prop), (path, prop))
        if not matched:
            if each.path.is_file():
                _reject_imported(each, import_file(each.path, root))
            there = (
                f"it has {', '.join(dict.fromkeys(members or known))}"
                if known
                else "define one with @always(scenario)"
            )
            wanted = f"property {each.name!r}" if known else "properties"
            raise CollectError(f"{each.path}: no {wanted} there; {there}")
    return (
        [*found.values()] if on_error is None else _without_fixtures(found.values(), root, on_error)
    )


def _without_fixtures(
    found: Iterable[tuple[Path, Property]], root: Path, on_error: Callable[[CollectError], None]
) -> list[tuple[Path, Property]]:
    """Return `found` without the properties that need a fixture, which go to `on_error`."""
    kept = []
    module_at = cache(partial(import_file, root=root))
    for path, prop in found:
        names = fixtures_of(prop, module_at(path))
        expected = expectation_of(prop, module_at(path)) if names else None
        if not names or (expected is not None and expected.is_skipped):
            kept.append((path, prop))
            continue
        scenario, test = prop.scenario.function.__name__, f"{short_path(path)}::{prop.name}"
        text = (
            f"{prop.name}: its scenario {scenario} needs `{names[0]}`; if that is a fixture, "
            f"run it with pytest: pytest {shlex.quote(test)}; otherwise pass it to the property, "
            f"as in @always({scenario}, {names[0]}=...), or give it a default"
        )
        on_error(CollectError(text))
    return kept


def _reject_imported(target: Target, module: ModuleType) -> None:
    """Raise `CollectError` if `target`, which selects nothing in `module`, means an import."""
    for name, value in vars(module).items():
        is_foreign = isinstance(value, Suite) and _is_imported_suite(value, module)
        is_foreign |= isinstance(value, Property) and is_imported(value, module)
        if is_foreign and name == re.split(r"[.\[]", target.name or name)[0]:
            raise CollectError(
                f"{target.path}: {name} is imported, and properties are collected only where "
                "they are defined; check the file that it comes from"
            )


def _names_of(prop: Property) -> list[str]:
    """Return the names that select `prop`: its own, and those of its parent property or suite."""
    names = [prop.name, (prop.case_of or prop).name]
    if prop.is_in_suite:
        names += [invariant_of(prop.name), invariant_of(prop.name).rpartition(".")[0]]
        names.append(scenario_name_of(prop))
    return names


def expectations(found: list[tuple[Path, Property]], root: Path) -> dict[Property, Expectation]:
    """Return the skip or xfail mark of each property in `found` that has one."""
    modules = {path: import_file(path, root) for path in dict(found)}
    return {prop: said for path, prop in found if (said := expectation_of(prop, modules[path]))}
