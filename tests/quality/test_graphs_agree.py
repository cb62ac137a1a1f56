"""On random protocols both explorers build the same graph, with the states of a plain search."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from happysim import bfs, eventually, explore, leads_to, patient, quiescent, shrink, weakly_fair
from happysim.kernel.switch import VARIABLE
from properties.support.sizes import sized
from tests.oracles.test_naive_agrees import BOUNDS, Case, cases
from tests.support.kernels import needs_native

RULES = ["weak", "strong", patient(), [weakly_fair("restart", "heal"), patient("tick")]]


@needs_native
@settings(
    max_examples=sized(2, 20),
    derandomize=True,
    deadline=None,
    suppress_health_check=list(HealthCheck),
)
@given(case=cases(), fair=st.sampled_from(RULES))
def test_verdicts_lassos_and_counts_are_those_of_the_reference(case: Case, fair: Any) -> None:
    def scenario() -> Any:
        return case.scenario()

    def is_there(world: Any) -> bool:
        return bool(world["n1"].state == case.judged[0])

    how: Any = {
        "by": bfs(),
        "max_worlds": 150,
        "within": BOUNDS[case.bound],
        "history": case.history,
    }
    again = leads_to(scenario, lambda world: bool(world.in_flight), fair=fair)(is_there)
    for prop in eventually(scenario, fair=fair)(is_there), again:
        ours = explore(scenario, prop, **how)
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(VARIABLE, "reference")
            plain = explore(scenario, prop, **how)
        assert (ours[prop], ours.worlds, ours.steps) == (plain[prop], plain.worlds, plain.steps)
        if ours[prop].broken:
            assert shrink(ours[prop]).minimal
    if (
        ours.complete
        and len(ours.verdicts) == 1
        and fair in RULES[:2]
        and case.network.kind != "duplicating"
    ):
        search = explore(scenario, quiescent(scenario)(lambda world: True), **how)
        assert (ours.worlds, ours.steps, ours.depth) == (search.worlds, search.steps, search.depth)
