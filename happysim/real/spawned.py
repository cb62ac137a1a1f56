"""Spawned: the nodes that run in this process, and the way to all others."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, TypeVar

from happysim.errors import DiskFull, HappysimError
from happysim.model.awaited import SPAWNED
from happysim.model.commands import SessionExpired
from happysim.model.script import Script, ScriptFunction, call
from happysim.model.site import Site
from happysim.real import client_slots
from happysim.real.awaiting import Awaiting
from happysim.real.errors import SpawnError
from happysim.real.links import Wiring
from happysim.real.real_client import RealClient
from happysim.real.real_node import RealNode, Setting
from happysim.sim.runtime.client_history import ClientHistory
from happysim.step.process import NodeProcess
from happysim.worlds.history import History

_T = TypeVar("_T")
_POLL_SECONDS = 0.005
# Turns of the loop from accepting a connection to closing its socket.
_TURNS_TO_CLOSE = 5


class Spawned:
    """What `spawn` returns: its nodes run within `async with`. `spawned[name]` is one, to read.

    A handler that raises stops its node. The error is raised by whatever is awaited here, or else
    at the end of the block.
    """

    def __init__(
        self,
        processes: dict[str, NodeProcess],
        files: dict[str, Path | None],
        wiring: Wiring,
        action_seconds: float,
        keeps_history: bool,
    ) -> None:
        """`files` has an entry for each node that runs here."""
        self._processes, self._files, self._wiring = processes, files, wiring
        self._setting = Setting(wiring, action_seconds, self._record, self._fail)
        self._history = ClientHistory(History()) if keeps_history else None
        self._nodes: dict[str, RealNode] = {}
        self._clients: dict[str, RealClient] = {}
        self._idle: list[RealClient] = []
        self._generated: set[str] = set()
        self._errors: list[HappysimError] = []
        self._has_errors = asyncio.Event()
        self._is_running = False

    async def __aenter__(self) -> Spawned:
        self._is_running = True
        try:
            await self._start(list(self._files))
        except BaseException:
            await self._stop()
            raise
        self._awaiting = Awaiting(self)
        SPAWNED.setdefault(asyncio.get_running_loop(), []).append(self._awaiting)
        return self

    async def __aexit__(self, *_: object) -> None:
        SPAWNED[asyncio.get_running_loop()].remove(self._awaiting)
        await self._stop()
        self._raise()

    def __getitem__(self, name: str) -> Any:
        return self._own(name).node

    @property
    def addresses(self) -> dict[str, tuple[str, int]]:
        """The host and port of each node, as `spawn` takes them."""
        return dict(self._wiring.addresses)

    @property
    def history(self) -> History:
        """What the clients in this process asked and got back, for `linearize`."""
        if self._history is None:
            raise SpawnError("no history is kept; write spawn(..., history=True)")
        return self._history.so_far()

    async def call(self, to: str, message: Any, timeout: float | None = None) -> Any:
        """What a node responds to a message; `TimedOut()` after `timeout` seconds."""
        client = self._idle.pop() if self._idle else self._client()
        answer = None
        try:
            answer = await self._unless_failed(client.call(call(to, message, timeout)))
            return answer
        finally:
            if isinstance(answer, SessionExpired):
                await _ended(self._close(client))
            elif client.name in self._clients:
                self._idle.append(client)

    async def run(self, script: Script | ScriptFunction, *arguments: Any) -> Any:
        """Run a client script, or its function under a new name; returns what it returns."""
        client = self._client(script.name if isinstance(script, Script) else None)
        try:
            if not isinstance(script, Script):
                script = Script(client.name, script, *arguments)
            return await self._unless_failed(client.run(script))
        finally:
            await _ended(self._close(client))

    async def until(self, condition: Callable[[], _T], timeout: float | None = None) -> _T:
        """Wait until `condition()` is true, and return that. Raises `TimeoutError`."""
        async with asyncio.timeout(timeout):
            while not (found := condition()):
                await self._unless_failed(asyncio.sleep(_POLL_SECONDS))
        return found

    async def serve_forever(self) -> None:
        """Wait until the task is cancelled, or a handler raises."""
        self._check_running()
        await self._unless_failed(asyncio.Event().wait())

    async def crash(self, name: str) -> None:
        """Stop a node. Its connections break, and all but its durable fields is lost."""
        tasks = self._own(name).stop()
        self._record("abandon", name, None)
        await _closed(tasks)

    async def restart(self, name: str) -> None:
        """Start a node again from its file; one that is up crashes first."""
        self._check_running()
        await self.crash(name)
        await self._start([name])

    async def _start(self, names: list[str]) -> None:
        # All have their ports before any sends.
        for name in names:
            try:
                node = RealNode(self._processes[name], self._setting, self._files[name])
            except DiskFull as error:
                raise SpawnError(f"{name} cannot start: {error}") from None
            self._nodes[name] = node
            await self._nodes[name].listener.bind()
        for name in names:
            self._nodes[name].start()
        self._raise()

    async def _stop(self) -> None:
        self._is_running = False
        tasks = [task for each in list(self._clients.values()) for task in self._close(each)]
        self._idle = []
        await _closed(tasks + [task for node in self._nodes.values() for task in node.stop()])

    def _check_running(self) -> None:
        if not self._is_running:
            raise SpawnError("these nodes do not run; write `async with spawn(...) as nodes:`")

    def _own(self, name: str) -> RealNode:
        if name not in self._nodes:
            self._check_running()
            raise SpawnError(f"no node {name!r} runs here, but {', '.join(self._nodes) or 'none'}")
        return self._nodes[name]

    def _client(self, name: str | None = None) -> RealClient:
        self._check_running()
        if name is None:
            name = client_slots.new_name()
            self._generated.add(name)
        if name in self._clients or name in self._processes:
            raise SpawnError(f"the name {name!r} is in use; give the script another")
        site = Site(name, (), next(iter(self._processes.values())).site.receivers)
        made = self._clients[name] = RealClient(site, self._wiring, self._record)
        return made

    def _close(self, client: RealClient) -> list[asyncio.Task[None]]:
        """Forget `client`, and return the tasks that are to be cancelled."""
        self._clients.pop(client.name, None)
        if client.name in self._generated:
            self._generated.remove(client.name)
            client_slots.release(client.name)
        return [link.task for link in client.links.values()]

    def _record(self, what: str, client: str, value: Any) -> None:
        if self._history is not None:
            self._history.add(what, client, value)

    def _fail(self, error: HappysimError) -> None:
        self._errors.append(error)
        self._has_errors.set()

    def _raise(self) -> None:
        if self._errors:
            (first, *others), self._errors = self._errors, []
            self._has_errors.clear()
            for each in others:
                first.add_note(f"and then: {each}")
            raise first

    async def _unless_failed(self, work: Coroutine[Any, Any, _T]) -> _T:
        task = asyncio.create_task(work)
        tasks: list[asyncio.Task[Any]] = [task]
        try:
            # Where several wait, one is given the error, and the others go on.
            while not task.done():
                tasks[1:] = [asyncio.create_task(self._has_errors.wait())]
                await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                self._raise()
        finally:
            await _ended(tasks)
        return task.result()


async def _ended(tasks: list[asyncio.Task[Any]]) -> None:
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks)


async def _closed(tasks: list[asyncio.Task[Any]]) -> None:
    """End these tasks, and wait until the sockets of what was stopped are free."""
    await _ended(tasks)
    for _ in range(_TURNS_TO_CLOSE):
        await asyncio.sleep(0)
