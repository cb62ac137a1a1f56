"""Simulations and searches on Dask give the same results, even if a worker is killed."""

import json
import os
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.support.kernels import needs_native


@needs_native
@pytest.mark.skipif(find_spec("distributed") is None, reason="Dask is not installed")
@pytest.mark.slow
def test_a_worker_that_is_killed_changes_no_result():
    runs, managers = 100, 7
    done = subprocess.run(
        [sys.executable, "-m", "tests.cluster.on_dask", str(runs), str(managers)],
        cwd=Path(__file__).parents[2],
        env={**os.environ, "HAPPYSIM_KERNEL": "native"},
        stdout=subprocess.PIPE,
        check=True,
        timeout=1800,
    )
    found = json.loads(done.stdout)
    assert found["there"] == found["here"]
    assert len(set(found["killed"])) == 2
    in_time, searched = found["there"]
    assert in_time["counts"][2] == runs
    assert searched["counts"][0] == 296_448  # As in tests/oracles/test_published_counts.py.
    # The witness: three steps for each manager (prepare, be heard, commit), and the decision.
    assert len(searched["verdicts"][1][1:]) == 3 * managers + 1


GUIDED = """
from happysim import always, check, guided
from happysim.search.guided import guided_search
from tests.search.guided.protocols import dials
from benchmarks.harness.dask_cluster import loopback_cluster

guided_search._WORK_ALONE = 10_000
prop = always(dials)(lambda world: world["d0"].at < 2000)
with loopback_cluster(1) as client:
    for by in guided(executor=client), guided(workers=1):
        print(check(prop, by=by, max_worlds=20_000))
"""


@pytest.mark.slow
def test_guided_runs_give_the_same_result_on_dask():
    command, root = [sys.executable, "-c", GUIDED], Path(__file__).parents[2]
    done = subprocess.run(command, cwd=root, stdout=subprocess.PIPE, check=True, timeout=600)
    there, here = done.stdout.splitlines()
    assert there == here
    assert b"guided runs" in here


OTHER_VERSION = """
import os
from distributed import WorkerPlugin
from happysim.cluster import executors
from happysim.cluster.errors import ClusterError
from benchmarks.harness.dask_cluster import loopback_cluster

def grow_old():
    from happysim.cluster import versions
    versions.version = lambda: "Python 2.7 with happysim 0"

class Old(WorkerPlugin):
    def setup(self, worker):
        if worker.name != 0:
            grow_old()

with loopback_cluster(1) as client:
    (good,) = client.run(os.getpid).values()
    client.register_plugin(Old())
    with executors.workers_of(client) as workers:
        workers.wait_until_ready()
        client.cluster.scale(2)
        client.wait_for_workers(2)
        tasks = [workers.submit(os.getpid, home=n if n % 2 else None) for n in range(20)]
        assert {*map(workers.result, tasks)} == {good}
        assert workers.count() == 1
    print(next(at for at, pid in client.run(os.getpid).items() if pid != good))
    client.run(grow_old)
    try:
        with executors.workers_of(client) as workers:
            workers.wait_until_ready()
    except ClusterError as error:
        print(error)
"""


@pytest.mark.slow
def test_a_late_worker_of_another_version_is_named_and_left_out():
    command, root = [sys.executable, "-c", OTHER_VERSION], Path(__file__).parents[2]
    done = subprocess.run(
        command, cwd=root, capture_output=True, text=True, check=False, timeout=600
    )
    assert done.returncode == 0, done.stderr
    address, error = done.stdout.splitlines()
    assert f"worker {address} is left out: it has Python 2.7 with happysim 0" in done.stderr
    assert "no Dask worker has" in error
