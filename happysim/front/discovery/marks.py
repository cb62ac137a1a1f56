"""Evaluates the marks `skip`, `skipif` and `xfail` for the command line.

pytest is not imported, and its configuration is not read.
"""

from __future__ import annotations

import os
import platform
import sys
from dataclasses import dataclass, replace
from types import ModuleType
from typing import Any

from happysim.errors import ScenarioError
from happysim.front.reporting.results import PropertyResult, ResultStatus
from happysim.spec.property import Property


@dataclass(frozen=True)
class Expectation:
    """A property's mark: skip it, or expect it to fail.

    `is_strict` on an xfail makes an unexpected pass fail. On a skip it means that the property
    cannot be checked, which is no pass.
    """

    is_skipped: bool
    reason: str
    is_strict: bool = False

    def __str__(self) -> str:
        if self.is_skipped and self.is_strict:
            return f"not checked: {self.reason}"
        what = "skipped" if self.is_skipped else "expected to fail"
        return f"{what} ({self.reason})" if self.reason else what

    def applied(self, result: PropertyResult) -> PropertyResult:
        """Return `result` as `xfail` changes it: a failure passes, and a pass fails if strict."""
        if result.status is not ResultStatus.PASSED:
            return replace(result, status=ResultStatus.PASSED, text=f"{self}: {result.text}")
        status = ResultStatus.FAILED if self.is_strict else ResultStatus.PASSED
        return replace(result, status=status, text=f"{self}, but: {result.text}")


def marks_of(prop: Property, module: ModuleType, name: str) -> list[Any]:
    """Return the marks called `name` on `prop`, followed by those on `module`."""
    shared = vars(module).get("pytestmark", [])
    marks = [*prop.pytestmark, *(shared if isinstance(shared, list) else [shared])]
    return [each for each in marks if getattr(each, "name", "") == name]


def expectation_of(prop: Property, module: ModuleType) -> Expectation | None:
    """Return the skip or xfail of `prop`, if any. Raises `ScenarioError` if a condition raises."""
    if prop.declaration is not None and prop.declaration.why_unchecked:
        return Expectation(True, prop.declaration.why_unchecked, is_strict=True)
    for mark in marks_of(prop, module, "skipif"):
        if _applies(mark, prop, module):
            return Expectation(True, mark.kwargs.get("reason", ""))
    for mark in marks_of(prop, module, "skip"):
        return Expectation(True, mark.args[0] if mark.args else mark.kwargs.get("reason", ""))
    for mark in marks_of(prop, module, "xfail"):
        if _applies(mark, prop, module):
            given = mark.kwargs
            is_skipped = not given.get("run", True)
            # Under pytest, a violated property raises an AssertionError.
            raises = given.get("raises") or AssertionError
            is_meant = isinstance(raises, type | tuple) and issubclass(AssertionError, raises)
            if not (is_skipped or is_meant):
                return None
            is_strict = bool(given.get("strict")) and not is_skipped
            return Expectation(is_skipped, given.get("reason", ""), is_strict)
    return None


def _applies(mark: Any, prop: Property, module: ModuleType) -> bool:
    conditions = [mark.kwargs["condition"]] if "condition" in mark.kwargs else mark.args
    # A string condition is evaluated with the module's globals and these names, as in pytest.
    names = {"os": os, "sys": sys, "platform": platform, **vars(module)}
    try:
        results = [eval(each, names) if isinstance(each, str) else each for each in conditions]
        return not results or any(results)
    except Exception as error:
        raise ScenarioError(
            f"{prop.name}: the condition of {mark.name} raised {type(error).__name__}: {error}; "
            "write one that is True or False without pytest"
        ) from None
