"""A checkpoint starts over if its release has left out states that a property now sees."""

import shutil
from pathlib import Path

import pytest

from happysim import bfs, explore
from tests.search.checkpoints import partial_checks
from tests.support.kernels import needs_native, one_kernel

pytestmark = [needs_native, one_kernel]


@pytest.mark.parametrize(
    ("name", "lacking"),
    [
        ("invoking", "the pauses before host.invoke"),
        ("waiting", "the states in which a client or a message waits forever"),
        ("followed", "a part of the nodes' past"),
        ("ordered", "a part of the nodes' past"),
    ],
)
def test_it_starts_over_and_leaves_the_file(name, lacking, tmp_path):
    saved = Path(partial_checks.__file__).with_name(f"partial_{name}.checkpoint")
    copy = Path(shutil.copy(saved, tmp_path))
    prop = partial_checks.PROPERTIES[name]
    report = explore(prop.scenario, prop, by=bfs(resume=copy))
    assert any(lacking in note and "started over" in note for note in report.held_fixed)
    assert copy.read_bytes() == saved.read_bytes()
    prop.scenario.renew()
    fresh = explore(prop.scenario, prop, by=bfs())
    assert report.worlds == fresh.worlds
    assert report[prop].holds == fresh[prop].holds == (name != "waiting")
