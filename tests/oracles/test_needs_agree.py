"""The needs of random counterexamples are those that an enumeration confirms."""

from __future__ import annotations

from happysim import Choice
from properties.support.sizes import sized
from tests.oracles.needs import Oracle
from tests.oracles.random_races import judge
from tests.support.kernels import one_kernel
from tests.trace.explanation.races import lost_update, nothing_is_lost

LOST_UPDATE = [
    "deliver a -> store Get()",
    "deliver b -> store Get()",
    "deliver store -> a Value(count=0)",
    "deliver store -> b Value(count=0)",
    "deliver a -> store Put(count=1)",
    "deliver b -> store Put(count=1)",
]


@one_kernel
def test_few_needs_are_refuted_and_few_are_missed():
    counts, mistakes = judge(range(sized(30, 600)))
    assert counts["needs"] >= counts["runs with a need"] > 10
    assert 100 * counts["refuted"] <= counts["needs"], mistakes
    assert 20 * counts["silent"] <= counts["runs with a need"], mistakes


def test_the_oracle_tells_a_cause_from_a_harmless_order():
    oracle = Oracle(lost_update(), [*map(Choice.parse, LOST_UPDATE)], nothing_is_lost)

    def objection(before, after):
        return oracle.objection({"kind": "order", "before": before, "after": after})

    assert objection(2, 5) is None
    assert objection(5, 6).startswith("a twin fails")
    assert objection(1, 5) == "there is no twin"
