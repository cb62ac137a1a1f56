"""A checkpoint that lacks the steps of a fault goes on only if its scenario leaves those out."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from happysim import bfs, explore
from tests.search.checkpoints import narrow_faults
from tests.support.kernels import needs_native, one_kernel

pytestmark = [needs_native, one_kernel]
# By scenario: the options for the faults of its checkpoint, and the steps that those lack.
CASES = {
    "disks": ({"unsynced_loss": "in order"}, "lose writes out of order"),
    "links": ({"outlives_sender": False}, "outlive their sender"),
    "starts": ({"start_crashes": False}, "inside a first on_start"),
    "outages": ({"loses": False}, "in an outage"),
    "steps": ({"loses": False}, "in an outage"),
}


def resumed(name, folder):
    """Return the report of a search from the checkpoint `name`, and that of a new search."""
    saved = Path(narrow_faults.__file__).with_name(f"narrow_{name}.checkpoint")
    prop = narrow_faults.PROPERTIES[name]
    prop.scenario.renew()
    report = explore(prop.scenario, prop, by=bfs(resume=shutil.copy(saved, folder)))
    prop.scenario.renew()
    return report, explore(prop.scenario, prop, by=bfs())


@pytest.mark.parametrize("name", CASES)
def test_it_starts_over_and_leaves_the_file(name, tmp_path):
    report, fresh = resumed(name, tmp_path)
    _, lacking = CASES[name]
    assert any(lacking in note and "started over" in note for note in report.held_fixed)
    assert report.worlds == fresh.worlds
    file = tmp_path / f"narrow_{name}.checkpoint"
    assert file.read_bytes() == Path(narrow_faults.__file__).with_name(file.name).read_bytes()


@pytest.mark.parametrize("name", CASES)
def test_it_goes_on_with_the_option(name, tmp_path, monkeypatch):
    options, _ = CASES[name]
    monkeypatch.setattr(narrow_faults, "OPTIONS", options)
    report, fresh = resumed(name, tmp_path)
    assert not any("started over" in note for note in report.held_fixed)
    assert report.complete
    assert report.worlds == fresh.worlds
