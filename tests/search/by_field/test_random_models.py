"""The search by fields, on both kernels, against the search through the tables."""

from __future__ import annotations

import runpy
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from happysim.kernel import by_field
from properties.support.sizes import sized
from tests.search.by_field import element_models, random_models
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel


@pytest.mark.parametrize(
    ("models", "count"),
    [slow_case(random_models, sized(5, 50)), (element_models, sized(8, 35))],
    ids=["fields", "elements"],
)
def test_random_models_give_the_same_counts_verdicts_and_schedules(
    models: Any,
    count: int,
    compared: Callable[..., Any],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    by_fields = 0
    for seed in range(count):
        path = tmp_path / f"model_{seed}.py"
        path.write_text(models.source_of(seed))
        model = runpy.run_path(str(path))
        # Every third search has a tiny cache, which is cleared repeatedly.
        monkeypatch.setattr(by_field, "CACHE", (250_000, 3) if seed % 3 else (40, 0))
        try:
            found = compared(model["scenario"], *model["PROPERTIES"], **model["OPTIONS"])
            assert found.is_same_work
        except AssertionError as error:
            error.add_note(f"the model is {path}")
            raise
        by_fields += found.is_by_field
    # The other searches finish before the search by fields takes over.
    assert by_fields >= count // 2
