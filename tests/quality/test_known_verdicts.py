"""`state_sets()` alone clears no buggy variant. The benchmark also checks the correct protocols."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks.proofs.known_verdicts import CONFIRMED, WRONG, outcomes
from properties.support.files import bug_files

FAULTY = """
from happysim import World, always, bounded, must_break
from tests.support.nodes import Counter

@bounded(max_depth=2)
def counting() -> World:
    return World.of(Counter("n", limit=3))

def below(limit):
    return always(counting)(lambda world: world["n"].count < limit)

caught, missed = must_break(below(3)), must_break(below(4))
holds, hidden, accused = below(4), below(2), below(1)
"""


def test_a_wrong_verdict_is_reported_unless_the_depth_bound_explains_it(tmp_path: Path) -> None:
    file = tmp_path / "properties_with_wrong_verdicts.py"
    file.write_text(FAULTY)
    assert {each.name.rpartition(":")[2]: each.result for each in outcomes(file)} == {
        "caught": CONFIRMED,
        "missed": WRONG,
        "holds": CONFIRMED,
        "hidden": "violated by a run beyond max_depth",
        "accused": WRONG,
    }


@pytest.mark.slow
@pytest.mark.parametrize("path", bug_files(), ids=Path.as_posix)
def test_no_buggy_variant_holds(path: Path) -> None:
    assert not [each.name for each in outcomes(path) if each.result == WRONG]
