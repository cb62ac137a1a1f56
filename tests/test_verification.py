"""docs/verification.md has a row for each proof, and `make verify` reports its searches."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from benchmarks.proofs import verification

ROOT = Path(__file__).resolve().parents[1]


def test_the_page_has_a_row_for_each_proof() -> None:
    page = (ROOT / "docs" / "verification.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| ([\w-]+) \| `(\w+)` \|", page, re.MULTILINE)
    assert {(protocol.lower().replace("-", "_"), scenario) for protocol, scenario in rows} == {
        (path.parent.name, scenario)
        for path in ROOT.glob("properties/*/proofs.py")
        for scenario in re.findall(
            r"^@bounded.by=state_sets.*\ndef (\w+)", path.read_text("utf-8"), re.MULTILINE
        )
    }


PROPERTIES = """
from happysim import Faults, World, always, bounded, duplicating
from tests.support.nodes import Counter

@bounded(within=lambda world: world["n"].count <= 2, max_depth=9)
def counting(limit: int = 3) -> World:
    return World.of(Counter("n", limit=limit), faults=Faults(crashes=1), network=duplicating())

@always(counting, limit=4)
def it_stays_small(world: World) -> bool:
    return world["n"].count <= 4

@always(counting, limit=4)
def it_stays_smaller(world: World) -> bool:
    return world["n"].count <= 1
"""


def test_a_row_describes_a_search_and_its_verdicts(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "properties_of_counters.py"
    file.write_text(PROPERTIES)
    assert not verification.search(file)  # one of them is broken
    *_, row = capsys.readouterr().out.splitlines()
    assert row.startswith("counting(limit=4)  crashes 1, restarts 1, duplicating  within=lambda")
    assert "1 Holds (exhaustive within" in row
    assert "1 Broken (in 2 steps, shortest)" in row
