"""Runs one search in three ways: through the tables alone, and by fields on each kernel."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from happysim import Report, explore
from happysim.errors import HappysimError
from happysim.kernel.switch import VARIABLE
from happysim.search.by_field import search
from happysim.search.exhaustive import search as exhaustive
from tests.support.kernels import NATIVE_IS_BUILT

_WORK = "handler_calls", "evaluations"


@dataclass
class Compared:
    """The result on which all three searches agree.

    `is_by_field` says that the search by fields ran to its end, and `is_same_work` that both
    kernels called handlers and properties equally often.
    """

    result: Report | HappysimError
    is_by_field: bool
    is_same_work: bool


def _summary(result: Report | HappysimError) -> Any:
    if isinstance(result, HappysimError):
        return type(result), str(result)
    verdicts = [
        (type(each), getattr(each, "reason", ""), getattr(each, "schedule", None))
        for each in result.verdicts.values()
    ]
    counts = result.worlds, result.steps, result.depth, result.quiescent_worlds
    return counts, result.stopped, result.complete, verdicts, result.warnings, result.handlers


@pytest.fixture
def compared(monkeypatch: pytest.MonkeyPatch) -> Callable[..., Compared]:
    """Return a function like `explore`, which asserts that all three ways agree."""
    finished: list[object] = []
    finish = search._FieldSearch.finish
    monkeypatch.setattr(search._FieldSearch, "finish", lambda s: finished.append(s) or finish(s))
    monkeypatch.setattr(search, "SMALL", 2)

    def result_of(*arguments: Any, **options: Any) -> Report | HappysimError:
        try:
            return explore(*arguments, **options)
        except HappysimError as error:
            return error

    def compare(*arguments: Any, **options: Any) -> Compared:
        with monkeypatch.context() as patch:
            patch.setattr(exhaustive, "is_in_one_node", lambda tables: False)
            expected = result_of(*arguments, **options)
        work = set()
        for kernel in ("reference", "native")[: 1 + NATIVE_IS_BUILT]:
            monkeypatch.setenv(VARIABLE, kernel)
            finished.clear()
            result = result_of(*arguments, **options)
            assert _summary(result) == _summary(expected), kernel
            work.add((bool(finished), *(getattr(result, n, 0) for n in _WORK)))
        return Compared(result, bool(finished), len(work) == 1)

    return compare
