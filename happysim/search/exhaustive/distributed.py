"""An exhaustive search whose states are stored on workers; see `cluster/search.py`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from happysim.cluster.executors import workers_of
from happysim.cluster.search import ClusterKernel
from happysim.errors import ScenarioError
from happysim.kernel.contract import Exploration, Plan
from happysim.kernel.switch import kernel
from happysim.search.exhaustive.search import Exhaustive


class Distributed(Exhaustive):
    """An exhaustive search on an executor's workers. Use it only inside `with search.on(...)`."""

    @contextmanager
    def on(self, executor: Any, disk: str | None) -> Iterator[None]:
        """Search on `executor`, with files below `disk`. Raises `ScenarioError` if unsupported."""
        if self.symmetry is not None:
            raise ScenarioError(
                "bfs(executor=...): symmetry reduction works only on one machine; write "
                "symmetry=False, or leave symmetric=... out of World.of"
            )
        if kernel().name != "native":
            raise ScenarioError(
                "bfs(executor=...) needs the native kernel; `happysim doctor` says why it is not "
                "in use"
            )
        files = TemporaryDirectory(prefix="happysim-", dir=disk, ignore_cleanup_errors=True)
        with files as folder, workers_of(executor, needs_their_memory=True) as workers:
            workers.wait_until_ready()
            worker_mib = self.bounds.memory_mib or workers.memory_mib()
            self._kernel = ClusterKernel(workers, Path(folder), worker_mib)
            yield

    def kernel_for(self, plan: Plan) -> Any:
        return self._kernel

    def visit_again(self, plan: Plan, last: int) -> Exploration:
        """Return the finished search instead of repeating it, because its files have every path."""
        assert self._kernel.found is not None
        return self._kernel.found
