"""Splits and describes Redis requests and replies, which needs no running server."""

from __future__ import annotations

import re
import shutil
from functools import lru_cache

from happysim.programs.server_engine import Engine, Handshake
from happysim.programs.servers.redis import commands, resp

_SCRIPT_MAX = 200
_LUA_CALL = re.compile(r"""redis\.p?call\(\s*["'](\w+)["'],?\s*((?:[^()]|\([^()]*\))*)\)""")


def _argument_text(word: bytes) -> str:
    """Return `word` as a short text. A Lua script is described by the commands that it may call."""
    calls = _LUA_CALL.findall(" ".join(word.decode(errors="replace").split()))
    text = "; ".join(dict.fromkeys(f"{name.upper()}({arguments})" for name, arguments in calls))
    if len(text) > _SCRIPT_MAX:
        text = f"{text[: _SCRIPT_MAX - 3]}..."
    return f"<Lua: {text}>" if calls else resp.word_text(word)


class RedisProtocol(Engine):
    """The class methods of the Redis `Engine`, which frame and describe requests and replies."""

    title, function = "Redis", "redis_server"
    variable, url, port = "REDIS_URL", "redis://{name}:6379/0", 6379
    drivers = frozenset({"redis", "valkey", "aioredis", "coredis"})
    cached = tuple(
        f"{module}.lock:Lock.lua_{script}"
        for module in ("redis", "redis.asyncio")
        for script in ("release", "extend", "reacquire")
    )
    advice = (
        "Put redis-server or valkey-server on the PATH: `sudo apt-get install redis-server` on "
        "Debian and Ubuntu, or `sudo dnf install valkey` on Fedora"
    )

    @classmethod
    def find(cls) -> str | None:
        return shutil.which("redis-server") or shutil.which("valkey-server")

    @classmethod
    @lru_cache(maxsize=1 << 10)
    def split(cls, data: bytes, handshake: Handshake) -> int:
        """Return the length of the first request in `data`, or 0 if it is incomplete.

        Queued commands have no effect, so a transaction that is sent at once is one request.
        """
        is_open, size = False, 0
        for command, size in resp.commands_in(data):  # noqa: B007 - the last one is returned
            is_open = command[0] == b"MULTI" or (is_open and command[0] not in b"EXEC DISCARD")
            if not is_open:
                break
        return size

    @classmethod
    def subscribes(cls, request: bytes) -> bool:
        return any(each[0] in commands.SUBSCRIBES for each in resp.commands_of(request))

    @classmethod
    @lru_cache(maxsize=1 << 10)
    def lists_peers(cls, request: bytes) -> bool:
        return not commands.OF_CLIENTS.isdisjoint(map(commands.name_of, resp.commands_of(request)))

    @classmethod
    def opens_session(cls, request: bytes) -> bool:
        names = [*map(commands.name_of, resp.commands_of(request))]
        is_open = b"MULTI" in names and names[-1] not in (b"EXEC", b"DISCARD")
        return is_open or not commands.OPEN_SESSION.isdisjoint(names)

    @classmethod
    @lru_cache(maxsize=1 << 10)
    def describe(cls, request: bytes) -> str:
        return resp.commands_text(resp.commands_of(request))

    @classmethod
    def commands(cls, request: bytes) -> list[str]:
        return [" ".join(map(_argument_text, each)) for each in resp.commands_of(request)]

    @classmethod
    @lru_cache(maxsize=1 << 10)
    def describe_reply(cls, reply: bytes) -> str:
        return resp.reply_text(reply)
