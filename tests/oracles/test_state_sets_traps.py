"""On small models that misled a prototype of the search over sets, it agrees with `bfs()`."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from happysim import Verdict, bfs
from happysim.proofs import state_sets
from happysim.search.strategies.portfolio import Portfolio
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case
from tests.support.without_doubts import explore

_PLACES = (each / "shared/prototypes/boxes/traps.py" for each in Path(__file__).resolve().parents)
TRAPS = next(filter(Path.is_file, _PLACES), None)

pytestmark = [
    pytest.mark.skipif(TRAPS is None, reason="no folder shared beside this project"),
    *sized([one_kernel], []),
]


@pytest.fixture(scope="module")
def cases() -> Iterator[dict[str, Any]]:
    """Yield the property and the `within` of each model, by its title."""
    spec = spec_from_file_location("traps", TRAPS)
    module = module_from_spec(spec)
    with pytest.MonkeyPatch.context() as patch:
        # The file imports the prototype, but its models do not use it.
        patch.setitem(sys.modules, "boxes", SimpleNamespace(Boxes=None))
        patch.setitem(sys.modules, "traps", module)
        spec.loader.exec_module(module)
        yield module.CASES


def verdicts(cases: dict[str, Any], by: Any) -> dict[str, Verdict]:
    return {
        title: explore(prop.scenario, prop, by=by, within=within, beyond_bound=False)[prop]
        for title, (prop, within) in cases.items()
    }


def summary(verdict: Verdict) -> tuple[str, str]:
    return type(verdict).__name__, verdict.bounds if verdict.holds else ""


@pytest.fixture(scope="module")
def expected(cases: dict[str, Any], kernel: str) -> dict[str, tuple[str, str]]:
    """Return the summary of each model's verdict by `bfs()`, once for each `kernel`."""
    return {title: summary(verdict) for title, verdict in verdicts(cases, bfs()).items()}


@pytest.mark.parametrize(
    "by", [slow_case(None), Portfolio(head_start=1)], ids=["default", "no head start"]
)
def test_the_default_agrees(cases: dict[str, Any], expected: dict[str, Any], by: Any) -> None:
    assert {title: summary(each) for title, each in verdicts(cases, by).items()} == expected


def test_state_sets_decides_at_least_half_and_agrees(
    cases: dict[str, Any], expected: dict[str, Any]
) -> None:
    found = verdicts(cases, state_sets())
    decided = {title: summary(each) for title, each in found.items() if not each.unknown}
    assert decided == {title: expected[title] for title in decided}
    assert len(decided) >= len(cases) / 2
    for title in found.keys() - decided.keys():
        assert "cannot check it, because" in found[title].reason, title
