"""Each ready-made invariant agrees with a witness that shares none of its code, or does not pass.

`python -m tests.invariants.witnesses` makes the same comparison on other seeds.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from properties.support.sizes import sized
from tests.invariants.witnesses.comparison import Outcome, compare
from tests.invariants.witnesses.sampling import INVARIANTS, compare_mutants, designs_of

_DESIGNS = [design for invariant in INVARIANTS for design in designs_of(invariant)]
_MUTANTS_PER_DESIGN = sized(1, 6)


@pytest.mark.parametrize("design", _DESIGNS, ids=lambda path: f"{path.parent.name}-{path.stem}")
def test_a_correct_design_passes_in_some_form_and_is_accused_in_none(design: Path):
    comparison = compare(design.read_text(encoding="utf-8"))
    assert comparison is not None
    assert not comparison.is_broken
    assert comparison.outcome is Outcome.AGREED, comparison.answers


@pytest.mark.parametrize("invariant", INVARIANTS)
def test_no_mutant_is_passed_in_silence_or_accused(invariant: str):
    seeds = range(_MUTANTS_PER_DESIGN * len(designs_of(invariant)))
    comparisons = list(compare_mutants(invariant, seeds))
    disagreements = [str(comparison) for comparison in comparisons if comparison.disagrees]
    assert not disagreements, disagreements[0]
    broken = [comparison for comparison in comparisons if comparison.is_broken]
    assert 3 * len(broken) >= len(comparisons)
    # An invariant that always had a doubt would never disagree.
    found = [comparison for comparison in broken if comparison.outcome is Outcome.AGREED]
    assert 2 * len(found) >= len(broken)
