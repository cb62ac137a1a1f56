"""The keys of a Redis server as plain data, which identifies a state and can restore it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from happysim.programs.servers.redis import resp
from happysim.programs.servers.redis.session import Connection

# The dump of a set is in the order of its hash table. DEBUG DIGEST would leave out the times of
# expiry, and the consumer groups of streams.
_READ = """local found = {}
for db in string.gmatch(redis.call('info', 'keyspace'), 'db(%d+):') do
  redis.call('select', db)
  local keys = redis.call('keys', '*')
  table.sort(keys)
  for _, key in ipairs(keys) do
    local kind, shown, value = redis.call('type', key).ok, false
    if kind == 'set' then value = redis.call('smembers', key) table.sort(value)
    else value = redis.call('dump', key) end
    if kind == 'string' then shown = redis.call('getrange', key, 0, 200)
    elseif kind == 'list' then shown = redis.call('lrange', key, 0, 8)
    elseif kind == 'zset' then shown = redis.call('zrange', key, 0, 8, 'withscores')
    elseif kind == 'hash' and redis.call('hlen', key) < 9 then shown = redis.call('hgetall', key)
    end
    found[#found + 1] = {tonumber(db), key, redis.call('pttl', key), value, shown, kind}
  end
end
return found"""
_LINES_MAX, _ITEMS_MAX = 50, 6
# A time since 1970, in seconds or milliseconds.
_TIMESTAMP = re.compile(rb"(?<![\d.])(\d{10})(\d{3})?(?!\d)")
_LEASE_MAX_US = 86_400 * 10**6


class Key(NamedTuple):
    """One key of a Redis server, with enough data to restore it.

    `value` is its DUMP, or the members of a set. `expires` is in milliseconds since 1970, or 0 for
    never. `shown` is the start of its value, for display.
    """

    db: int
    name: bytes
    expires: int
    value: Any
    shown: Any
    kind: bytes

    @property
    def gone_at(self) -> int:
        """The first microsecond in which Redis treats it as expired."""
        return (self.expires + 1) * 1000


def read(control: Connection, now: int) -> tuple[Key, ...]:
    """Return all keys at the time `now`."""
    [rows] = control.ask(("EVAL", _READ, 0))
    return tuple(
        Key(db, name, 0 if left < 0 else now // 1000 + left, *rest)
        for db, name, left, *rest in rows
    )


def restoring(keys: tuple[Key, ...]) -> Iterator[tuple[Any, ...]]:
    """Yield the commands that create `keys` on an empty server."""
    db = 0
    for key in keys:
        if key.db != db:
            yield "SELECT", (db := key.db)
        if type(key.value) is list:
            yield "SADD", key.name, *key.value
        else:
            yield "RESTORE", key.name, 0, key.value
        if key.expires:
            yield "PEXPIREAT", key.name, key.expires
    if db:
        yield "SELECT", 0


def lines(keys: tuple[Key, ...]) -> tuple[str, ...]:
    """Return a line for a trace, such as `total = 1`, for each of `keys` with a small value."""
    found = []
    for key in keys[:_LINES_MAX]:
        shown = key.value if type(key.value) is list else key.shown
        if type(shown) is bytes:
            found.append(f"{resp.word_text(key.name)} = {resp.word_text(shown)}")
        elif shown and len(shown) <= _ITEMS_MAX:
            found.append(f"{resp.word_text(key.name)} = [{', '.join(map(resp.word_text, shown))}]")
    return tuple(found)


def leases(keys: tuple[Key, ...], now: int) -> tuple[int, ...]:
    """Return the timestamps in the values of `keys` that are within a day after `now`.

    They may be the deadlines of leases.
    """
    texts = (b" ".join(e.shown) if type(e.shown) is list else e.shown or b"" for e in keys)
    found = (each for text in texts for each in _TIMESTAMP.findall(text))
    times = {(int(whole) + 1) * 10**6 for whole, _ in found}
    return tuple(sorted(each for each in times if now + 10**6 < each <= now + _LEASE_MAX_US))
