"""An ASGI server that behaves as uvicorn does, on every port of its program.

An exception from the app ends the run, whereas a real server would log it and answer 500.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Any

from happysim.model.note import assumption
from happysim.programs.caught_assertions import expect
from happysim.programs.loop import settle
from happysim.programs.net.asgi.http import Connection, parser
from happysim.programs.net.asgi.websocket import ASGI, Message
from happysim.programs.net.socket_api import Socket
from happysim.programs.packets import ANY_PORT
from happysim.programs.pending_event import Pending

__all__ = ["is_serving", "parser", "serve"]


def is_serving(loop: Any) -> bool:
    """Return whether the ASGI app on `loop` has started, and accepts connections."""
    endpoint = loop.network.bound.get((False, ANY_PORT))
    return endpoint is not None and endpoint.reader is not None


# The default of uvicorn.
_BACKLOG = 2048


async def serve(app: Any, shutdown_after: tuple[int, int] | None = None) -> None:
    """Serve `app` on every port. Clients wait during its startup.

    If `shutdown_after` is given, shut down gracefully after a time in that range, in microseconds.
    """
    loop: Any = asyncio.get_running_loop()
    sock = Socket()
    sock.bind(("", ANY_PORT))
    sock.listen(_BACKLOG)
    state: Message = {}
    lifespan = _Lifespan(app, state)
    await lifespan.ask("startup")
    factory = partial(Connection, app, state)
    server = await loop.create_server(factory, sock=sock, backlog=_BACKLOG, start_serving=False)
    server._start_serving()
    is_endless = shutdown_after is None and not lifespan.task.done()
    text, brief = f"idle connections to app {loop.config.name} did not time out", "no idle timeout"
    if is_endless:
        text += ", and it was never shut down (set shutdown_after= to check that)"
        brief += " or shutdown"
    loop.note(assumption(text, brief))
    signal = loop.create_future()
    if shutdown_after is not None:
        handle = asyncio.Handle(settle, (signal,), loop)
        loop.expect(Pending("the app is told to shut down", *shutdown_after, False), [handle])
    await signal
    server.close()
    await _drain(loop)
    await lifespan.ask("shutdown")


async def _drain(loop: Any) -> None:
    """Close the idle connections, and wait for the requests that have begun."""
    await asyncio.sleep(0)  # A connection that was just accepted gets its protocol.
    await asyncio.sleep(0)
    ends = sorted(loop.network.ends.items(), key=lambda each: repr(each[0]))
    for endpoint in [*(each for _, each in ends), *(loop.mail.exchanges if loop.mail else ())]:
        protocol = endpoint.transport and endpoint.transport.get_protocol()
        if type(protocol) is Connection:
            protocol.shut_down()
    while requests := [each for each in loop.tasks if _is_request(each)]:
        await requests[0]


def _is_request(task: Any) -> bool:
    return not task.done() and getattr(task.get_coro(), "cr_code", None) is Connection.run.__code__


class _Lifespan:
    def __init__(self, app: Any, state: Message) -> None:
        self.asked = asyncio.Queue[Message]()
        self.answered = asyncio.Event()
        self.answer: Message = {}
        scope = {"type": "lifespan", "asgi": ASGI, "state": state}
        self.task: asyncio.Task[None] = asyncio.create_task(app(scope, self.asked.get, self._send))
        self.task.add_done_callback(self._ended)

    async def _send(self, message: Message) -> None:
        self.answer = message
        self.answered.set()

    def _ended(self, task: asyncio.Task[None]) -> None:
        # By the specification, an app that raises instead of answering has no lifespan.
        if not task.cancelled():
            error = task.exception()
            if not self.asked.empty():  # As by `assert scope["type"] == "http"`.
                expect(task.get_loop(), error)
        self.answered.set()

    async def ask(self, what: str) -> None:
        """Send the app the ASGI event `lifespan.<what>`; await its answer, and raise on failure."""
        if self.task.done():
            return
        self.answer = {}
        self.answered.clear()
        self.asked.put_nowait({"type": f"lifespan.{what}"})
        await self.answered.wait()
        has_failed = self.answer.get("type") == f"lifespan.{what}.failed"
        if self.task.done() and (has_failed or what == "shutdown"):
            await self.task
        if has_failed:
            verb = "start" if what == "startup" else "shut down"
            raise RuntimeError(f"the app failed to {verb}: {self.answer.get('message', '')}")
