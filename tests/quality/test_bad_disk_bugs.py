"""Each disk fault exposes a bug that no other does, and the correct protocols survive them all.

The searches are exhaustive, so no run under another fault exposes the bug.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from happysim import Property, check
from properties.support.sizes import sized
from tests.models import bad_disks
from tests.models.bad_disks import MENU, copying, electing, rejoining
from tests.models.broken import bad_disks as broken
from tests.models.broken import faults as broken_too
from tests.quality.bugs import variants

INVARIANTS: dict[Any, Property] = {
    electing: bad_disks.one_is_elected_at_the_most,
    copying: bad_disks.a_trusted_copy_holds_what_it_acknowledged,
    rejoining: bad_disks.a_copy_that_rejoined_holds_what_it_acknowledged,
}
# The faults that a correct protocol, and so each variant, is documented not to survive.
OUTSIDE = {copying: {"lying sync", "wiped disk", "stale disk"}}

# For each bug: its scenario, the buggy arguments, and the faults that expose it. The faults in one
# row look the same to a protocol: a lost sync looks like a stale disk, and a write to a full disk
# is unsynced. A bug that a crash exposes is exposed by every fault that comes with crashes.
BUGS: dict[str, tuple[Any, dict[str, Any], set[str]]] = {
    "VotesInMemory": (electing, {"voter": broken.VotesInMemory}, set(MENU)),
    "VotesBeforeSync": (
        electing,
        {"voter": broken_too.VotesBeforeSync},
        {"unsynced loss", "full disk"},
    ),
    "VotesThoughTheDiskIsFull": (
        electing,
        {"voter": broken.VotesThoughTheDiskIsFull},
        {"full disk"},
    ),
    "needs=2": (electing, {"needs": 2}, {"lying sync", "wiped disk", "stale disk"}),
    "ForgetsWhatWasRenamed": (electing, {"later": broken.ForgetsWhatWasRenamed}, {"upgrade"}),
    "AcknowledgesBeforeSync": (
        copying,
        {"copy": broken_too.AcknowledgesBeforeSync},
        {"unsynced loss", "torn write", "full disk"},
    ),
    "KeepsTornRecords": (copying, {"copy": broken_too.KeepsTornRecords}, {"torn write"}),
    "TrustsDamagedRecords": (
        copying,
        {"copy": broken_too.TrustsDamagedRecords},
        {"bit rot", "misdirected write"},
    ),
    "RepairsOnlyWhatIsDamaged": (
        copying,
        {"copy": broken_too.RepairsOnlyWhatIsDamaged},
        {"misdirected write"},
    ),
    "TakesAnEmptyDiskForANewOne": (
        rejoining,
        {"copy": broken.TakesAnEmptyDiskForANewOne},
        {"wiped disk"},
    ),
    "TrustsADiskThatReadsWell": (
        rejoining,
        {"copy": broken.TrustsADiskThatReadsWell},
        {"stale disk", "lying sync"},
    ),
}


def shown(scenario: Any, faults: Iterable[str], **wrong: Any) -> set[str]:
    """Return those of `faults` under which some run violates the property of `scenario`."""
    theorem, found = INVARIANTS[scenario], set()
    for fault in faults:
        verdict = check(theorem.over(scenario, theorem.name, fault=fault, **wrong))
        if verdict.unknown:  # A fault that this model cannot have exposes nothing.
            assert verdict.doubts, verdict
            assert all(doubt.waiver.startswith("unused:") for doubt in verdict.doubts), verdict
        if verdict.broken:
            found.add(fault)
    return found


def test_every_bug_and_every_fault_is_in_the_table() -> None:
    assert set(variants(broken, broken_too)) == {name for name in BUGS if "=" not in name}
    assert set.union(*(faults for *_, faults in BUGS.values())) == set(MENU)


@pytest.mark.slow
@pytest.mark.parametrize(
    "scenario", sized([copying], [*INVARIANTS]), ids=lambda each: each.__name__
)
def test_correct_protocols_survive_all_faults_except_documented_ones(scenario: Any) -> None:
    assert shown(scenario, ("", *MENU)) == OUTSIDE.get(scenario, set())


# A quick part of the next test.
@pytest.mark.slow
@pytest.mark.parametrize("bug", [*BUGS][::5])
def test_a_bug_is_exposed_by_its_fault_but_not_without_faults(
    bug: str,
) -> None:
    scenario, wrong, faults = BUGS[bug]
    first = next(fault for fault in MENU if fault in faults)
    assert shown(scenario, ("", first), **wrong) == {first}


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS)
def test_a_bug_is_exposed_only_by_its_faults(bug: str) -> None:
    scenario, wrong, faults = BUGS[bug]
    assert shown(scenario, ("", *MENU), **wrong) - OUTSIDE.get(scenario, set()) == faults
