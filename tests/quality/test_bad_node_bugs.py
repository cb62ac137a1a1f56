"""Each node or clock fault exposes a bug that no other does. The correct protocols survive it."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Property
from properties.support.sizes import sized
from tests.models import bad_clocks, bad_nodes
from tests.models.bad_clocks import buffering, reading, stamping, watching
from tests.models.bad_nodes import MENU, UNTIL, asking, logging
from tests.models.broken import bad_nodes as broken
from tests.quality.bugs import broken_by, variants

SEEDS = range(1, sized(2, 4))

# For each bug: its scenario, the buggy argument, the violated property, and the fault that exposes
# it.
BUGS: dict[str, tuple[Any, str, Property, str]] = {
    "TrustsItsTimer": (reading, "holder", bad_clocks.no_read_is_stale, "pause"),
    "ReadsTheLendersClock": (reading, "holder", bad_clocks.no_read_is_stale, "clock offset"),
    "KeepsAFixedMargin": (reading, "holder", bad_clocks.no_read_is_stale, "clock drift"),
    "BreaksTiesOnly": (stamping, "author", bad_clocks.the_last_write_wins, "clock jumps back"),
    "FlushesByTheClock": (
        buffering,
        "buffer",
        bad_clocks.no_buffer_grows_too_large,
        "clock stops",
    ),
    "ReadsTimeoutsOffTheClock": (
        watching,
        "watcher",
        bad_clocks.no_live_node_is_suspected,
        "clock jumps ahead",
    ),
    "AsksAllAgain": (asking, "asker", bad_nodes.questions_are_eventually_answered, "slow node"),
    "SyncsEachEntry": (logging, "log", bad_nodes.entries_are_eventually_stored, "slow disk"),
    "KeepsItInMemory": (logging, "log", bad_nodes.what_is_acknowledged_is_in_the_log, "crash"),
}
SCENARIOS = [reading, stamping, buffering, watching, asking, logging]
# The faults that a correct protocol, and so each variant, is documented not to survive.
OUTSIDE = {reading: ["clock stops"]}
INVARIANTS = [
    each
    for module in (bad_nodes, bad_clocks)
    for each in vars(module).values()
    if isinstance(each, Property)
]


def violated_property(scenario: Any, fault: str, seed: int, **wrong: Any) -> str:
    """Return the name of the property that a run under `fault` violates, or ""."""
    return broken_by(INVARIANTS, scenario, MENU[fault] if fault else (), seed, UNTIL, **wrong)


def test_every_bug_and_every_fault_is_in_the_table() -> None:
    assert set(variants(broken)) == set(BUGS)
    assert sorted(fault for *_, fault in BUGS.values()) == sorted(MENU)


@pytest.mark.parametrize(
    "scenario", [*SCENARIOS][sized(2, 0) :: sized(4, 1)], ids=lambda each: each.__name__
)
def test_correct_protocols_survive_all_faults_except_documented_ones(scenario: Any) -> None:
    shown = {
        fault for fault in ("", *MENU) for seed in SEEDS if violated_property(scenario, fault, seed)
    }
    assert shown == {*OUTSIDE.get(scenario, [])}


@pytest.mark.parametrize("bug", sized(["TrustsItsTimer"], BUGS))
def test_one_fault_exposes_a_bug_with_every_seed_and_no_other_with_any(
    bug: str,
) -> None:
    scenario, argument, theorem, shows = BUGS[bug]
    wrong = {argument: getattr(broken, bug)}
    for fault in ("", *MENU):
        if fault not in OUTSIDE.get(scenario, []):
            names = [violated_property(scenario, fault, seed, **wrong) for seed in SEEDS]
            assert names == [theorem.name if fault == shows else ""] * len(SEEDS), fault
