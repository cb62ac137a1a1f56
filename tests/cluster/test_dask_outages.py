"""The command ends at its limit with a summary, whatever happens to its Dask cluster."""

import os
import signal
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from importlib.util import find_spec
from pathlib import Path

import pytest

from happysim.cluster.executor_workers import Problem
from tests.support.kernels import needs_native

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(find_spec("distributed") is None, reason="Dask is not installed"),
    pytest.mark.skipif(sys.platform != "linux", reason="needs signals and /proc"),
]

ROOT = Path(__file__).parents[2]
OVERRUN_MAX = 10
# A worker imports this for each job, and adds a line to the file `imports`. The jobs are small,
# and the import sleeps, so the checks spend most of their time idle.
MODEL = """
import os, time
from happysim import Node, World, action, always, bounded, guided
from happysim.runner import seeded_jobs
seeded_jobs._WORK_MIN = 2000
time.sleep(1)
with open({log!r}, "a") as log:
    log.write(f"{{os.getpid()}}\\n")
class Dial(Node):
    count: int = 0
    @action
    def up(self, host):
        self.count += 1
@bounded(by=guided(runs=5), unknown_passes=True)
def dials():
    return World.of(Dial("a"), Dial("b"))
@always(dials)
def positive(world):
    return world["a"].count >= 0
"""


@contextmanager
def session(*arguments, **options):
    """Yield a Python process in a session of its own, and kill that session at last."""
    options |= {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, *arguments], start_new_session=True, **options) as child:
        try:
            yield child
        finally:
            with suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)


class Night:
    """A cluster, and a project in `folder` to check on it."""

    def __init__(self, folder, cluster):
        self.folder, self.cluster = folder, cluster
        self.log = folder / "imports"
        self.log.touch()
        (folder / "mine.py").write_text(MODEL.format(log=str(self.log)))
        self.address = cluster.stdout.readline().strip()

    def replace_workers(self, count):
        self.cluster.stdin.write(f"{count}\n")
        self.cluster.stdin.flush()
        return {*map(int, self.cluster.stdout.readline().split())}

    def importers(self):
        return [*map(int, self.log.read_text().split())]

    def wait_for(self, is_importer, command):
        while not any(map(is_importer, self.importers())):
            assert command.poll() is None, command.stdout.read()
            time.sleep(0.05)

    @contextmanager
    def check(self, seconds, *options):
        """Yield the running command, which must end in time and leave no process."""
        arguments = "-m", "happysim", "check", "mine.py", "--executor", f"dask:{self.address}"
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        how = {"cwd": self.folder, "env": environment, "stderr": subprocess.STDOUT}
        with session(*arguments, *options, **how) as command:
            self.wait_for(command.pid.__eq__, command)
            began = time.perf_counter()
            yield command
            left = began + seconds + OVERRUN_MAX - time.perf_counter()
            self.output = command.communicate(timeout=left)[0]
            sys.stdout.write(f"{self.output}over: {time.perf_counter() - began - seconds:.1f} s\n")
            with pytest.raises(ProcessLookupError):
                os.killpg(command.pid, 0)


@contextmanager
def night(folder, workers):
    with session("-m", "tests.cluster.cluster_process", str(workers), cwd=ROOT) as cluster:
        yield Night(folder, cluster)


def test_a_long_check_goes_on_while_all_workers_are_killed_and_replaced(tmp_path):
    with night(tmp_path, workers=0) as place:
        first = place.replace_workers(2)
        with place.check(40, "--for", "40s") as command:
            place.wait_for(first.__contains__, command)
            (tmp_path / "mine.py").write_text("def half_written(")
            place.replace_workers(0)
            place.wait_for(lambda pid: pid not in (*first, command.pid), command)
            second = place.replace_workers(1)
            place.wait_for(second.__contains__, command)
    assert command.returncode == 0
    assert Problem.NO_WORKERS.value in place.output
    assert "the executor works again" in place.output
    assert "further runs, with the seed" in place.output


@pytest.mark.parametrize("harm", ["SIGKILL", "SIGSTOP"])
def test_a_long_check_ends_in_time_if_the_scheduler_dies_or_hangs(tmp_path, harm):
    with (
        night(tmp_path, workers=1) as place,
        place.check(15, "--for", "15s") as command,
    ):
        place.wait_for(command.pid.__ne__, command)
        place.cluster.send_signal(getattr(signal, harm))
    assert command.returncode == 0  # This process has made the runs instead.
    assert Problem.NO_SCHEDULER.value in place.output
    assert "further runs, with the seed" in place.output


@needs_native
def test_a_distributed_search_waits_for_workers_only_until_its_limit(tmp_path):
    options = "--by", "bfs", "--seconds", "2"
    with night(tmp_path, workers=0) as place, place.check(2, *options):
        pass
    assert "the time ran out" in place.output
    assert Problem.NO_WORKERS.value in place.output


def test_a_scheduler_that_never_responds_is_an_error_within_the_limit(tmp_path):
    with night(tmp_path, workers=0) as place:
        place.cluster.send_signal(signal.SIGSTOP)
        with place.check(12, "--for", "12s") as command:
            pass
    assert command.returncode == 2
    assert f"no Dask scheduler responds at dask:{place.address}" in place.output
