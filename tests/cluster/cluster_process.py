"""`python -m tests.cluster.cluster_process WORKERS`: a local Dask cluster that a test can harm.

It prints the address of its scheduler, and reads numbers from stdin. For each, it kills all workers
with SIGKILL, starts so many new ones, and prints their process IDs.
"""

import os
import signal
import sys

from benchmarks.harness.dask_cluster import loopback_cluster


def replace_workers(client, count):
    cluster = client.cluster
    for nanny in cluster.workers.values():
        nanny.close_gracefully()  # Or it would restart its worker.
        os.kill(nanny.pid, signal.SIGKILL)
    cluster.scale(0)
    cluster.sync(cluster._correct_state)
    cluster.scale(count)
    cluster.sync(cluster._correct_state)
    return [nanny.pid for nanny in cluster.workers.values()]


if __name__ == "__main__":
    with loopback_cluster(int(sys.argv[1])) as client:
        sys.stdout.write(f"{client.scheduler.address}\n")
        sys.stdout.flush()
        for line in sys.stdin:
            sys.stdout.write(" ".join(map(str, replace_workers(client, int(line)))) + "\n")
            sys.stdout.flush()
