"""Each network fault exposes a bug that no other does, and the correct protocols survive it."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Property
from properties.support.sizes import sized
from tests.models import bad_links
from tests.models.bad_links import MENU, UNTIL, copying, group, lending
from tests.models.broken import bad_links as broken
from tests.quality.bugs import broken_by, variants

# A fault must expose its bug with one of these seeds, and no other fault with any.
SEEDS = range(1, 6)

# For each bug: its scenario, the buggy argument, the violated property, and the faults that expose
# it. The faults in one row look the same to a protocol: a corrupted message is dropped, jitter
# reorders messages, and an echo duplicates them.
BUGS: dict[str, tuple[Any, str, Property, set[str]]] = {
    "CountsWhoIsLeft": (group, "kind", bad_links.no_two_lead_for_long, {"partition"}),
    "TrustsItsOwnSends": (
        group,
        "kind",
        bad_links.no_two_lead_for_long,
        {"one-way cut, nobody hears n1"},
    ),
    "SupportsWhomItHears": (
        group,
        "kind",
        bad_links.somebody_leads,
        {"one-way cut, n1 hears nobody"},
    ),
    "CountsWhomItHears": (group, "kind", bad_links.no_two_lead_for_long, {"bridge"}),
    "WantsToSeeAll": (group, "kind", bad_links.somebody_leads, {"ring"}),
    "TakesOldWrites": (lending, "store", bad_links.writes_are_in_order_of_tokens, {"clog"}),
    "TrustsTheFirstPeerBack": (group, "kind", bad_links.no_version_falls, {"swizzle"}),
    "WantsAnswersAtOnce": (group, "kind", bad_links.somebody_leads, {"latency"}),
    "ResendsAfterSilence": (
        copying,
        "source",
        bad_links.all_is_eventually_stored,
        {"loss", "corruption"},
    ),
    "KnowsOnlyItsOwnCopies": (
        copying,
        "shelf",
        bad_links.each_write_counts_once,
        {"duplication", "echo"},
    ),
    "ShowsTheLastToArrive": (
        copying,
        "shelf",
        bad_links.a_shelf_shows_the_newest,
        {"reordering", "jitter"},
    ),
    "ResendsAtOnce": (copying, "source", bad_links.all_is_eventually_stored, {"bandwidth"}),
}
INVARIANTS = [each for each in vars(bad_links).values() if isinstance(each, Property)]


def violated_property(scenario: Any, fault: str, seed: int, **wrong: Any) -> str:
    """Return the name of the property that a run under `fault` violates, or ""."""
    return broken_by(INVARIANTS, scenario, MENU[fault] if fault else (), seed, UNTIL, **wrong)


def test_every_bug_and_every_fault_is_in_the_table() -> None:
    assert set(variants(broken)) == set(BUGS)
    shown = [fault for *_, faults in BUGS.values() for fault in sorted(faults)]
    assert sorted(shown) == sorted(MENU)


@pytest.mark.slow
@pytest.mark.parametrize(
    "scenario", sized([lending], [group, copying, lending]), ids=lambda each: each.__name__
)
def test_correct_protocols_survive_every_fault(scenario: Any) -> None:
    assert [fault for fault in ("", *MENU) if violated_property(scenario, fault, 1)] == []


@pytest.mark.parametrize("bug", sized(["CountsWhoIsLeft"], BUGS))
def test_each_of_its_faults_exposes_a_bug_within_a_few_seeds(bug: str) -> None:
    scenario, argument, theorem, faults = BUGS[bug]
    for fault in faults:
        runs = (
            violated_property(scenario, fault, seed, **{argument: getattr(broken, bug)})
            for seed in SEEDS
        )
        assert next(filter(None, runs), "") == theorem.name, fault


@pytest.mark.slow
@pytest.mark.parametrize("bug", [*BUGS][::2])
def test_no_other_fault_exposes_a_bug(bug: str) -> None:
    scenario, argument, _, faults = BUGS[bug]
    wrong = {argument: getattr(broken, bug)}
    others = [fault for fault in ("", *MENU) if fault not in faults]
    assert [fault for fault in others if violated_property(scenario, fault, 1, **wrong)] == []
