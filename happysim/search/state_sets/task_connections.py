"""Changes the connections that the waiting handlers of a node have noted, for the weaker `tcp()`.

A call notes the connection of each callee, and fails if that ends. A handler notes the connection
of its request, and its answer is lost if that has ended.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from happysim.content.freeze import freeze, thaw
from happysim.model.tcp.connections import FIRST
from happysim.model.waiting.tasks import Calling, Origin, Task
from happysim.step.local_step import NodeState
from happysim.step.process import NodeProcess, Process


class Request(NamedTuple):
    """The request to `callee` of the call for which the task with this index waits."""

    task: int
    callee: str


class TaskConnections:
    """The tasks of `process` in the local `state`. A script or a plain node has none."""

    def __init__(self, process: Process, state: NodeState) -> None:
        self._state = state
        self._tasks: tuple[Task, ...] = ()
        if isinstance(process, NodeProcess):
            kind = process.at(state).kind
            if kind.happysim_routines is not None:
                self._index = kind.happysim_fields.index("awaiting")
                self._tasks = thaw(state.fields[self._index])

    @property
    def requests(self) -> list[Request]:
        """The requests whose calls would fail with their connections."""
        requests = []
        for index, task in enumerate(self._tasks):
            if isinstance(task.wait, Calling):
                requests += [Request(index, callee) for callee, _ in task.wait.connections or ()]
        return sorted(requests)

    def moved(self, of_requests: Mapping[Request, int], of_origins: int = FIRST) -> NodeState:
        """Return the state with other connections. A request that is not listed gets the first."""
        if not self._tasks:
            return self._state
        fields = list(self._state.fields)
        tasks = [_moved(*pair, of_requests, of_origins) for pair in enumerate(self._tasks)]
        fields[self._index] = freeze(tuple(tasks))
        return self._state._replace(fields=tuple(fields))


def _moved(index: int, task: Task, of_requests: Mapping[Request, int], of_origins: int) -> Task:
    wait = task.wait
    if isinstance(wait, Calling) and wait.connections:
        connections = frozenset(
            (callee, of_requests.get(Request(index, callee), FIRST))
            for callee, _ in wait.connections
        )
        task = task._replace(wait=wait._replace(connections=connections))
    if isinstance(task.origin, Origin) and task.origin.connection is not None:
        task = task._replace(origin=task.origin._replace(connection=of_origins))
    return task
