"""A local Dask cluster that listens only on the loopback interface and has no dashboard."""

import logging
from contextlib import contextmanager
from tempfile import TemporaryDirectory

import dask
from distributed import Client, LocalCluster

# On a busy machine, Dask's monitoring would use more CPU than the tests.
QUIET = {
    "distributed.worker.profile.enabled": False,
    "distributed.admin.tick.interval": "1s",
    "distributed.admin.system-monitor.interval": "10s",
    "distributed.worker.memory.monitor-interval": "2s",
}


@contextmanager
def loopback_cluster(workers):
    """Yield a client of a cluster with `workers` processes."""
    with (
        dask.config.set(QUIET),
        TemporaryDirectory() as folder,
        LocalCluster(
            host="127.0.0.1",
            n_workers=workers,
            threads_per_worker=1,
            processes=True,
            dashboard_address=None,
            # The scheduler still serves HTTP, so give it a free port instead of 8787.
            scheduler_kwargs={"dashboard_address": "127.0.0.1:0"},
            local_directory=folder,
            silence_logs=logging.CRITICAL,
        ) as cluster,
        Client(cluster) as client,
    ):
        yield client
