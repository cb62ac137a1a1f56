"""A signal that ends a command keeps its partial results, and leaves no process behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

STUCK = """
import os
from happysim import Node, World, always, on

class Stuck(Node):
    def on_start(self, host):
        host.set_timer("t", seconds=0.1)

    @on.timer("t")
    def tick(self, host):
        with open("pids", "a") as pids:
            print(os.getpid(), file=pids)
        while True:
            pass

@always(lambda: World.of(Stuck("a"), allows=["files", "processes", "chance"]))
def p(world):
    return True
"""
PATIENCE_SECONDS = 120.0


def wait_for(wanted: object) -> None:
    """Wait until a function returns something true."""
    assert callable(wanted)
    until = time.monotonic() + PATIENCE_SECONDS
    while not wanted():
        assert time.monotonic() < until, "it has not come to that"
        time.sleep(0.05)


def is_alive(process: int) -> bool:
    try:
        state = Path(f"/proc/{process}/stat").read_text(encoding="utf-8").rpartition(")")[2]
    except OSError:
        return False
    return state.split()[0] != "Z"


@pytest.mark.slow
@pytest.mark.skipif(not Path("/proc/self/stat").exists(), reason="asks /proc who is alive")
@pytest.mark.parametrize("name", ["SIGTERM", "SIGKILL"])
def test_no_worker_outlives_the_command(tmp_path: Path, name: str) -> None:
    Path(tmp_path, "p.py").write_text(STUCK, encoding="utf-8")
    command = [sys.executable, "-m", "happysim", "check", "p.py", "--by", "simulated"]
    command += ["--runs", "8", "--workers", "2"]
    pids = Path(tmp_path, "pids")
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    with subprocess.Popen(
        command, cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True
    ) as search:
        wait_for(lambda: pids.exists() and len(pids.read_text(encoding="utf-8").split()) == 2)
        search.send_signal(signal.Signals[name])
        assert search.stdout is not None
        said = search.stdout.read()
    workers = [int(each) for each in pids.read_text(encoding="utf-8").split()]
    wait_for(lambda: not any(map(is_alive, workers)))
    if name == "SIGTERM":
        assert search.returncode == 3
        assert "interrupted" in said
