"""The clients of Redis: redis-py with hiredis, and others. The server is in `servers/redis/`."""

from __future__ import annotations

import asyncio
from functools import cache
from types import CodeType, FrameType
from typing import Any

from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.heap.fingerprint_rules import attributes_except
from happysim.programs.library import Library
from happysim.programs.net import server_link
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.stacks import variables_of


def _discards_clock_reading(caller: FrameType) -> bool:
    """Return whether redis-py ignores the time that it reads in the frame `caller`.

    It times each command for its metrics, and each attempt of a lock that has no time limit.
    Those readings would only keep equal states apart.
    """
    if caller.f_code.co_qualname == "Lock.acquire":
        return variables_of(caller).get("blocking_timeout", 0) is None
    return _records_metrics(caller.f_code)


@cache
def _records_metrics(code: CodeType) -> bool:
    return any(name.startswith("record_") for name in code.co_names)


def _package_version(sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> Any:
    """Answer `importlib.metadata.version("redis")` from a cache, if the world has a real server."""
    is_known = sandbox.loop.config.servers and args == ("redis",)
    return (is_known and server_link.driver_version("redis")) or real(*args, **kwargs)


def _of_reply_reader(reader: Any) -> None:
    """Raise `Opaque` (not hashable) if the hiredis `reader` may hold part of a reply in C.

    It holds none if it has no unread data and each reply arrives whole: from a real server, and
    without the program's `cuts` option.
    """
    config = getattr(asyncio._get_running_loop(), "config", None)
    if reader.has_data() or config is None or not config.servers or config.cuts:
        raise Opaque("a hiredis.Reader")


DECLARED = [
    Library(
        "redis",
        is_framework=True,
        # This random label only names the pool in metrics.
        fingerprint_rules={"redis.connection.ConnectionPool": attributes_except("_pool_id")},
        reads_clock_roughly=True,
        discards_clock_reading=_discards_clock_reading,
        shims={"importlib.metadata:version": _package_version},
        is_driver=True,
    ),
    Library("hiredis", fingerprint_rules={"hiredis.Reader": _of_reply_reader}),
    *(Library(name, is_driver=True) for name in ("aioredis", "coredis", "valkey")),
]
