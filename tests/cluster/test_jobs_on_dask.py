"""Dask workers that cannot see the project's folder find what a local check finds."""

import os
import re
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.front.commands.test_check_for import DICE, SUITE

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(find_spec("distributed") is None, reason="Dask is not installed"),
]

# The first worker that builds a scenario is killed. A patch in the file must reach all.
# Neither check counts as slow, because a slow one prints more.
KILLER = """
import os, string, sys
from happysim.front.reporting.reporter import Reporter
from happysim.front.commands.check_results import CheckResults
Reporter.is_slow = CheckResults.is_slow = False
string.digits = "patched"
if "distributed.worker" in sys.modules and os.getcwd() != {folder!r}:
    try:
        open({folder!r} + "/killed", "x").close()
        os._exit(1)
    except FileExistsError:
        pass
"""
DRIVER = """
import subprocess, sys
from benchmarks.harness.dask_cluster import loopback_cluster

if __name__ == "__main__":
    with loopback_cluster(2) as client:
        place = "--executor", f"dask:{client.scheduler.address}"
        subprocess.run([*sys.argv[2:], *place], cwd=sys.argv[1], check=False)
"""


def findings_in(output):
    """Leave out the seconds, and the line that names the strategy with its workers."""
    return re.sub(r", [\d.]+ s$", "", output.partition("seed: 3")[2], flags=re.MULTILINE)


@pytest.mark.parametrize(
    ("source", "target"),
    [(SUITE, "mine.py"), (DICE, "mine.py::no_straight")],
    ids=["suite", "property"],
)
def test_the_same_failures_in_the_same_order_although_a_worker_is_killed(tmp_path, source, target):
    (project := tmp_path / "project").mkdir()
    rare = source.replace("!= rolls)", "!= rolls or string.digits != 'patched')")
    (project / "mine.py").write_text(KILLER.format(folder=str(project)) + rare)
    (tmp_path / "driver.py").write_text(DRIVER)
    options = "--for", "1h", "--exitfirst", "--seed", "3"
    command = sys.executable, "-m", "happysim", "check", target, *options
    environment = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[2]), "COLUMNS": "100"}
    run = {"env": environment, "stdout": subprocess.PIPE, "text": True, "timeout": 900}
    here = subprocess.run([*command, "--workers", "1"], cwd=project, check=False, **run)
    assert here.returncode == 1
    shutil.rmtree(project / ".happysim")  # The next check would only replay its traces.
    driver = sys.executable, tmp_path / "driver.py", project
    there = subprocess.run([*driver, *command], check=False, **run)
    assert (project / "killed").exists()
    assert findings_in(there.stdout) == findings_in(here.stdout) != ""
