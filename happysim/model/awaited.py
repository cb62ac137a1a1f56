"""Makes client requests awaitable: `await call(node, message)`, in a `program` or under `spawn`."""

from __future__ import annotations

import sys
from collections.abc import Generator
from typing import Any, TypeVar
from weakref import WeakKeyDictionary

from happysim.errors import ProtocolError

_T = TypeVar("_T")
# By real event loop: the active `spawn` contexts that can send requests, innermost last.
SPAWNED: WeakKeyDictionary[Any, list[Any]] = WeakKeyDictionary()


class Awaited:
    """The base of requests, which a script yields and a coroutine awaits."""

    def __await__(self) -> Generator[Any, Any, Any]:
        asyncio = sys.modules.get("asyncio")
        loop: Any = asyncio and asyncio._get_running_loop()
        if hasattr(loop, "open_mail"):
            made = loop.open_mail().request(self)
        elif loop and SPAWNED.get(loop):
            made = SPAWNED[loop][-1].request(self)
        else:
            raise ProtocolError(
                f"{self} was awaited outside a world; await it in a program() of a World, "
                "or within `async with spawn(...)`"
            )
        return (yield from made.__await__())


async def run_script(script: Generator[Any, Any, _T]) -> _T:
    """Run a script's generator from a coroutine, and return its result.

    This is the equivalent of `yield from`: `grant = await run_script(lock.acquiring())`.

    Raises:
        ProtocolError: If `script` is not a generator, or yields something other than a request.
    """
    if not isinstance(script, Generator):
        raise ProtocolError(f"run_script({script!r}): pass a generator: run_script(function())")
    answer = None
    while True:
        try:
            request = script.send(answer)
        except StopIteration as ended:
            return ended.value  # type: ignore[no-any-return]
        if not isinstance(request, Awaited):
            raise ProtocolError(f"run_script: {request!r} was yielded; yield call(node, message)")
        answer = await request
