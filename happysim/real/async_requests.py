"""Supports `await call(node, message)` on spawned nodes. Each asyncio task is a separate client."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Any, Protocol

from happysim.model.script import Asked, Choose, Post, Request, Sleep
from happysim.real.real_client import RealClient, sleep
from happysim.real.real_host import SYSTEM_RANDOM

# How long a task's connections stay open after it ends, so that its posted messages are sent.
_LINGER_SECONDS = 1.0


class _Nodes(Protocol):
    def _client(self) -> RealClient: ...
    def _close(self, client: RealClient) -> list[asyncio.Task[None]]: ...
    async def _unless_failed(self, work: Any) -> Any: ...


class AsyncRequests:
    """Executes awaited `call`, `post` and `sleep` requests against spawned nodes.

    It plays the role that a program's mailbox has in a simulation.
    """

    def __init__(self, spawned: _Nodes) -> None:
        self._spawned = spawned
        self._clients: dict[Any, RealClient] = {}
        # Requests made through a response's outbox. Unless awaited at once, they are sent one-way.
        self.posted: list[tuple[Any, RealClient]] = []

    async def request(self, asked: Asked) -> Any:
        """Execute the request `asked`, and return the value that a script would receive."""
        self.posted = [each for each in self.posted if each[0] is not asked]
        self.flush()
        if isinstance(asked, Choose):
            return SYSTEM_RANDOM.choice(asked.options)
        if isinstance(asked, Sleep):
            return await sleep(asked)
        client = self._client()
        if isinstance(asked, Post):
            await client._wait_for_connections()
            return client._send(asked)
        answer = await self._spawned._unless_failed(client.call(asked))
        bind = getattr(type(answer), "__bind__", None)
        return answer if bind is None else bind(answer, _Outbox(self, client))

    def flush(self) -> None:
        while self.posted:
            asked, client = self.posted.pop(0)
            client._send(asked)

    def _client(self) -> RealClient:
        task: Any = asyncio.current_task()
        if task not in self._clients:
            self._clients[task] = self._spawned._client()
            later = task.get_loop().call_later
            task.add_done_callback(lambda _: later(_LINGER_SECONDS, self._close, task))
        return self._clients[task]

    def _close(self, task: Any) -> None:
        for ending in self._spawned._close(self._clients.pop(task)):
            ending.cancel()


@dataclass
class _Outbox:
    awaiting: AsyncRequests
    client: RealClient

    def append(self, asked: Request | Post) -> None:
        self.awaiting.posted.append((asked, self.client))
        asyncio.get_running_loop().call_soon(self.awaiting.flush)
