"""Collects properties as pytest items, to which marks and fixtures apply as to any test."""

from __future__ import annotations

import inspect
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any
from unittest import TestCase

import pytest

from happysim.errors import HappysimError
from happysim.front.discovery.property_cases import (
    argument_names,
    indirect_names,
    missing_arguments,
    with_arguments,
)
from happysim.front.discovery.property_files import import_file, properties_in
from happysim.front.plugin.every_order.replay_host import host_of
from happysim.front.plugin.keys import FAILURE, ROW
from happysim.front.plugin.property_check import PropertyFailure, check_test
from happysim.front.plugin.scenario_fixtures import supply_fixtures
from happysim.front.plugin.shared_searches import searches_of
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.property_locations import line_of
from happysim.front.reporting.suite_errors import error_of_property
from happysim.sandbox.annotations import signature
from happysim.sandbox.ownership import is_installed
from happysim.spec.property import Property
from happysim.trace.file.project_settings import project_of
from happysim.trace.file.record import supplied_by_test

MARK = "happysim"
_BUILT_IN_MARKS = (MARK, "parametrize", "skip", "skipif", "usefixtures", "xfail")


class PropertyFile(pytest.Module):
    """A module with properties. Its tests are collected too if pytest would collect the file."""

    def __init__(self, *, has_tests: bool, **rest: Any) -> None:
        super().__init__(**rest)
        self.has_tests = has_tests

    def _getobj(self) -> Any:
        # Import it by the name that traces use, regardless of pytest's import mode.
        try:
            return import_file(self.path, self.config.rootpath)
        except HappysimError as error:
            raise self.CollectError(error_as_text(error)) from error

    def collect(self) -> Iterable[pytest.Item | pytest.Collector]:
        """Yield an item for each property and each test in the file."""
        try:
            properties = list(properties_in(self.obj, self._collects))
        except HappysimError as error:
            raise self.CollectError(error_as_text(error)) from error
        # Also finds the fixtures of the module.
        tests = list(super().collect())
        for prop in properties:
            if collect_mark_of(prop, self) is not False:
                yield from items_of(prop, self)
        if self.has_tests:
            yield from tests

    def _collects(self, kind: type) -> bool:
        """Return whether pytest looks into the class `kind`, and so finds its properties."""
        return self.has_tests and is_test_class(kind, self)

    def istestfunction(self, obj: object, name: str) -> bool:
        """Return whether pytest should collect `obj` as a test function. A property is not one."""
        if isinstance(obj, Property):
            return False
        return self.has_tests and super().istestfunction(obj, name)

    def istestclass(self, obj: object, name: str) -> bool:
        """Return whether pytest should collect `obj` as a test class."""
        return self.has_tests and super().istestclass(obj, name)


def is_test_class(kind: type, parent: pytest.Module | pytest.Class) -> bool:
    """Return whether pytest collects the class `kind`, or one that is derived from it."""
    if issubclass(kind, TestCase) or parent.istestclass(kind, kind.__name__):
        return True
    return any(is_test_class(each, parent) for each in type.__subclasses__(kind))


def items_of(prop: Property, parent: pytest.Module | pytest.Class) -> Iterator[PropertyItem]:
    """Yield the test items for `prop` in `parent`: one for each `parametrize` case."""
    own = [mark for mark in _marks_of(prop) if mark.name == "parametrize"]
    marks = [*own, *parent.iter_markers("parametrize")]
    parametrized = [name for mark in marks for name in _names(mark)]
    indirect = {name for mark in marks for name in indirect_names(mark)}
    parameters = signature(prop.scenario.function).parameters
    of_scenario = {*parametrized} - indirect
    if not isinstance(parent, PropertyFile):
        # The marks of a test module may be meant for its tests alone.
        of_scenario &= {*parameters, *(name for mark in own for name in _names(mark))}
    fixtures = sorted(
        {*missing_arguments(prop.scenario), *(indirect & {*parameters})} - of_scenario
    )
    stub = _stub_test(prop, [*parametrized, *fixtures])
    # pytest looks a test up by its name, and leaves out the first argument of a method.
    with pytest.MonkeyPatch.context() as patch:
        member = staticmethod(stub) if isinstance(parent.obj, type) else stub
        patch.setattr(parent.obj, prop.name, member, raising=False)
        made = [*parent._genfunctions(prop.name, stub)]
    for function in made:
        callspec = getattr(function, "callspec", None)
        yield PropertyItem.from_parent(
            parent,
            name=function.name,
            prop=prop,
            of_scenario=of_scenario,
            scenario_fixtures=fixtures,
            callspec=callspec,
            callobj=stub,
            keywords={} if callspec is None else {callspec.id: True},
            fixtureinfo=function._fixtureinfo,
            originalname=prop.name,
        )


def collect_mark_of(prop: Property, parent: pytest.Collector) -> bool | None:
    """Return the argument `collect` of the closest `happysim` mark of `prop`, or None."""
    own = _marks_of(prop)
    for mark in (*(each for each in own if each.name == MARK), *parent.iter_markers(MARK)):
        collect = mark.kwargs.get("collect")
        if mark.args or len(mark.kwargs) != 1 or not isinstance(collect, bool):
            raise parent.CollectError(
                f"{prop.name}: write @pytest.mark.{MARK}(collect=True) or (collect=False)"
            )
        return collect
    return None


def _marks_of(prop: Property) -> list[pytest.Mark]:
    return [getattr(each, "mark", each) for each in prop.pytestmark]


def _stub_test(prop: Property, names: Iterable[str]) -> Any:
    """Return a stub test function with the marks of `prop`, and parameters with these `names`."""

    def test(**arguments: Any) -> None: ...

    kind = inspect.Parameter.KEYWORD_ONLY
    test.__signature__ = inspect.Signature(  # type: ignore[attr-defined]
        [inspect.Parameter(name, kind) for name in dict.fromkeys(names)]
    )
    test.__name__, test.__doc__, test.__module__ = prop.name, prop.__doc__, prop.module
    test.pytestmark = _marks_of(prop)  # type: ignore[attr-defined]
    return test


def _names(parametrize: pytest.Mark) -> list[str]:
    """Return the argument names of a `parametrize` mark."""
    return argument_names(parametrize.kwargs.get("argnames") or parametrize.args[0])


class PropertyItem(pytest.Function):
    """One property, over its scenario with the arguments that `parametrize` and fixtures give it.

    Attributes:
        declared: The property without the values of its `scenario_fixtures`.
        prop: The property to check. It has the `fixture_values` once they are known.
    """

    def __init__(
        self,
        *,
        prop: Property,
        of_scenario: Container[str],
        scenario_fixtures: Sequence[str],
        **rest: Any,
    ) -> None:
        super().__init__(**rest)
        callspec = getattr(self, "callspec", None)
        params: dict[str, Any] = {} if callspec is None else callspec.params
        self.arguments = {name: params[name] for name in params if name in of_scenario}
        self._cases = {name: id(params[name]) for name in params if name not in of_scenario}
        self.prop = self.declared = with_arguments(prop, self.arguments) if params else prop
        self.scenario_fixtures = scenario_fixtures
        self.fixture_values: Mapping[str, Any] | None = None
        self.has_borrowed_values = False

    def with_fixtures(self, funcargs: Mapping[str, Any]) -> Property:
        """Return the property with the values of its scenario's fixtures from `funcargs`."""
        if not self.scenario_fixtures:
            return self.declared
        values = {name: funcargs[name] for name in self.scenario_fixtures}
        scenario = supplied_by_test(self.declared.scenario, values)
        return replace(self.declared, scenario=scenario, case_of=self.declared)

    def outlasts_test(self, fixture: str) -> bool:
        """Return whether the scope of `fixture` is wider than this test."""
        definitions = self._fixtureinfo.name2fixturedefs.get(fixture)
        return bool(definitions and definitions[-1].scope != "function")

    @cached_property
    def variant(self) -> frozenset[str]:
        """Identify the fixtures, parameters and marks that may change the property.

        Tests that differ in it share neither a search nor a report. A fixture may read marks.
        """
        known, params = self._fixtureinfo.name2fixturedefs, {*self.arguments, *self._cases}
        used = {name for mark in self.iter_markers("usefixtures") for name in mark.args}
        fixtures = [
            f"{name} {id(each)}"
            for name in {*self.fixturenames} - params
            for each in known.get(name, ())
            # pytest wraps `setup_module` and the like in fixtures of its own.
            if name in used or name.startswith("_xunit") or not _is_installed(each.func)
        ]
        fixtures += {*self.fixturenames} - {*known, *params, "request"}  # A plugin added these.
        if self.scenario_fixtures and self.parent:
            # Another module or class may get other values from the same fixtures.
            fixtures.append(f"{self.scenario_fixtures} in {self.parent.nodeid}")
        marks = [mark for mark in self.iter_markers() if mark.name not in _BUILT_IN_MARKS]
        if not fixtures:
            marks = [mark for mark in marks if mark.name == "filterwarnings"]
        # Their order matters, because a later filter of warnings overrides an earlier one.
        of_marks = [repr(marks)] if marks else []
        return frozenset([*map(repr, self._cases.items()), *fixtures, *of_marks])

    def stop_sharing(self) -> None:
        """Give this test a `variant` that no other test has, nor an earlier run of this one."""
        self.variant |= {f"{self.nodeid} alone {len(self.variant)}"}

    @property
    def has_own_fixtures(self) -> bool:
        """Whether a fixture is set up for this test alone."""
        known = self._fixtureinfo.name2fixturedefs
        return any(
            e.scope == "function" for name in known.keys() - self.arguments for e in known[name]
        )

    def setup(self) -> None:
        """Set up the fixtures, and explain a missing one that the scenario names."""
        try:
            super().setup()
        except pytest.FixtureLookupError as error:
            if error.argname not in self.scenario_fixtures:
                raise
            scenario = self.prop.scenario.function.__name__
            raise pytest.fail.Exception(
                f"{self.name}: its scenario {scenario} needs `{error.argname}`, and there is no "
                "fixture of that name; define one, or pass it to the property, as in "
                f"@always({scenario}, {error.argname}=...), or give it a default",
                pytrace=False,
            ) from None

    def runtest(self) -> None:
        """Check the property. The properties of one scenario share a search."""
        self.stash[FAILURE], self.stash[ROW] = None, ""
        if host := host_of(self.config):
            with host.replaying():
                host.replay(self.with_fixtures(self.funcargs))
            return
        project_of(self.module.__name__)  # Bad settings must not wait for a trace to be saved.
        searches = searches_of(self.session)
        if self.scenario_fixtures:
            supply_fixtures(self, searches)
        check_test(self, searches)

    def repr_failure(  # type: ignore[override]  # as in `pytest.Function`
        self, excinfo: pytest.ExceptionInfo[BaseException]
    ) -> Any:
        """Format a failure as its message, and an error with the user's lines that led to it."""
        if isinstance(excinfo.value, PropertyFailure | pytest.UsageError):
            return str(excinfo.value)
        if isinstance(excinfo.value, Exception):
            return error_of_property(excinfo.value, self.prop, self.path)
        return super().repr_failure(excinfo)

    def reportinfo(self) -> tuple[Path, int | None, str]:
        """Return the file, line and name of the property."""
        # pytest needs a line to report a skip, also if the function is written in another file.
        return self.path, (line_of(self.prop, self.path) or 1) - 1, self.name


def _is_installed(fixture: Any) -> bool:
    code = getattr(inspect.unwrap(fixture), "__code__", None)
    return code is not None and is_installed(code.co_filename)
