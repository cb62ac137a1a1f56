"""A client of spawned nodes. It connects to all of them, because any of them may respond."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from happysim.content.freeze import thaw
from happysim.model.latency import NS_PER_S
from happysim.model.message import freeze_message
from happysim.model.script import (
    Choose,
    LiveScript,
    Post,
    Request,
    Response,
    Script,
    Sleep,
    TimedOut,
    ending_of,
)
from happysim.model.site import Site
from happysim.real.connections import Link, Wiring
from happysim.real.real_host import SYSTEM_RANDOM
from happysim.real.tcp_host import Draft
from happysim.real.tcp_numbers import Numbers
from happysim.real.tcp_peers import Peers

# How long the first call waits for connections that are neither accepted nor refused.
_DIALLING_SECONDS = 1.0


async def sleep(request: Sleep) -> None:
    """Wait for a random time within the bounds of `request`."""
    await asyncio.sleep(SYSTEM_RANDOM.uniform(request.low_ns, request.high_ns) / NS_PER_S)


class RealClient:
    """A client of spawned nodes over TCP, with at most one call in progress."""

    def __init__(self, site: Site, wiring: Wiring, record: Callable[[str, str, Any], None]) -> None:
        self._site, self._wiring, self._record = site, wiring, record
        self.name = site.name
        self._peers: Peers | None = None
        if wiring.is_tcp:
            numbers = Numbers(site.name, wiring.addresses)
            self._peers = Peers(wiring, numbers, lambda _, message, *__: self._take(message))
            self.links = self._peers.connect()
        else:
            self.links = {to: Link(wiring, site.name, to, self._take) for to in wiring.addresses}
        # Start above the numbers of any earlier client of this name, whose responses may be late.
        self._number = time.time_ns() // 1000  # noqa: TID251
        self._answer: asyncio.Future[Any] | None = None

    def _take(self, message: Any) -> None:
        is_awaited = type(message) is Response and message.number == self._number
        if is_awaited and self._answer is not None and not self._answer.done():
            self._answer.set_result(message.value)

    def _send(self, request: Request | Post, number: int | None = None) -> None:
        where = f"client {self._site.name}"
        frozen = freeze_message(request.message, where)
        self._site.check_receiver(request.to, request.message, where)
        line = self._wiring.line(frozen, number)
        if self._peers is None:
            self.links[request.to].send(line)
        else:
            draft = Draft(self._peers)
            draft.send(request.to, line)
            draft.commit()

    async def _wait_for_connections(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(_DIALLING_SECONDS):
                for link in self.links.values():
                    await link.was_tried.wait()

    async def call(self, request: Request) -> Any:
        """Send `request`, and return its response or `TimedOut()`."""
        if self._answer is None:
            await self._wait_for_connections()
        self._number += 1
        self._send(request, self._number)
        answer = self._answer = asyncio.get_running_loop().create_future()
        self._record("invoke", self._site.name, request.message)
        try:
            limit = request.timeout_ns
            await asyncio.wait([answer], timeout=None if limit is None else limit / NS_PER_S)
        finally:
            result = answer.result() if answer.done() else TimedOut()
            ending = ending_of(result) if answer.done() else "abandon"
            self._record(ending, self._site.name, result)
        return result

    async def run(self, script: Script) -> Any:
        """Run `script` to its end, and return its return value."""
        await self._wait_for_connections()
        live = LiveScript(script)
        request = live.start()
        while True:
            for each in live.posted:
                self._send(each)
            await asyncio.sleep(0)  # let the posted messages be sent
            if request is None:
                return live.result
            answer = None
            if isinstance(request, Request):
                answer = await self.call(request)
            elif isinstance(request, Choose):
                answer = thaw(SYSTEM_RANDOM.choice(request.frozen))
            elif isinstance(request, Sleep):
                await sleep(request)
            else:
                self._send(request)
            request = live.answer(answer)
