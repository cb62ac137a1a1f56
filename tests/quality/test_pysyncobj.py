"""PySyncObj, an unmodified third-party library, in a search and in a simulation."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from happysim import Holds, check, simulate

pytest.importorskip("pysyncobj")

from tests.support.syncobj import c_leads, cluster, one_leader_a_term

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
def test_at_most_one_of_two_candidates_leads():
    assert isinstance(check(one_leader_a_term), Holds)
    assert len(check(c_leads).schedule) == 3  # a timeout, a request, a vote


def test_in_a_simulation_all_apply_the_same_commands():
    run = simulate(lambda: cluster((20, 20, 20), seconds=0.15, writes=1), seed=1, until=4)
    a, b, c = (run.world[name].raft for name in "abc")
    assert a.lines == b.lines == c.lines
    assert (sorted(a.lines), a.count.get()) == (["by a", "by b", "by c"], 3)


@pytest.mark.slow
def test_a_vote_that_a_crash_loses_replays_under_another_hash_seed(tmp_path):
    (tmp_path / "raft.py").write_text((ROOT / "tests/support/syncobj.py").read_text())

    def said(seed, *arguments):
        env = {**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": str(ROOT)}
        command = [sys.executable, "-m", "happysim", *arguments]
        done = subprocess.run(
            command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False
        )
        return done.stdout + done.stderr

    # Two elections of three steps, a crash and a restart.
    found = said("1", "check", "raft.py::one_leader_despite_a_crash", "--save", "traces")
    assert "Broken (in 8 steps, shortest)" in found
    (trace,) = tmp_path.rglob("*.trace")
    assert "b.raft.__votedForNodeId = 'c'" in trace.read_text()
    again = said("2", "replay", str(trace))
    assert "as recorded" in again
