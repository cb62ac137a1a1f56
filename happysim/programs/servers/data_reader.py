"""Reads the keys of Redis or the rows of PostgreSQL as plain data, for a diagram to compare.

It uses the queries that a property could make, so a search pays nothing for it.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from typing import Any

# Larger collections are left out.
_ITEMS_MAX = 200
_KEYS = """local found, most = {}, tonumber(ARGV[1])
local keys = redis.call('keys', '*')
local sizes = {string='strlen', list='llen', set='scard', zset='zcard', hash='hlen'}
for _, key in ipairs(#keys <= most and keys or {}) do
  local kind, value = redis.call('type', key).ok, nil
  if sizes[kind] and redis.call(sizes[kind], key) <= (kind == 'string' and 50 or 1) * most then
    if kind == 'string' then value = redis.call('get', key)
    elseif kind == 'list' then value = redis.call('lrange', key, 0, -1)
    elseif kind == 'set' then value = redis.call('smembers', key)
    elseif kind == 'zset' then value = redis.call('zrange', key, 0, -1, 'withscores')
    else value = redis.call('hgetall', key) end
  end
  found[#found + 1] = {key, value and kind or 'other', value or kind}
end
return found"""
_TABLES = """select c.oid::regclass::text, coalesce((
    select json_agg(a.attname order by a.attnum) from pg_index i
    join pg_attribute a on a.attrelid = i.indrelid and a.attnum = any(i.indkey)
    where i.indrelid = c.oid and i.indisprimary), '[]')::text
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind = 'r' and n.nspname !~ '^(pg_|information_schema$|happysim)' order by 1"""
_Query = Callable[..., Any]


def data_of(title: str, query: _Query) -> dict[str, Any]:
    """Return a server's keys or tables by name, read with `query`. `title` is "Redis" for keys.

    Raises `ServerError` if an open transaction has locked a table.
    """
    return _keys(query) if title == "Redis" else _tables(query)


def _keys(query: _Query) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for name, kind, value in sorted(query("EVAL", _KEYS, 0, _ITEMS_MAX), key=str):
        if kind in ("hash", "zset"):
            pairs = sorted(zip(value[::2], value[1::2], strict=True), key=str)
            found[str(name)] = {key: _parsed(each) for key, each in pairs}
        elif kind == "list":
            found[str(name)] = [*map(_parsed, value)]
        elif kind == "set":
            found[str(name)] = set(value)
        else:
            found[str(name)] = _parsed(value) if kind == "string" else f"<{value}>"
    return found


def _parsed(value: Any) -> Any:
    """Parse the string `value` if it is a JSON number, list or object; else return it unchanged."""
    if type(value) is str and value[:1] in "{[-0123456789":
        with suppress(ValueError, RecursionError):
            return json.loads(value)
    return value


def _tables(query: _Query) -> dict[str, Any]:
    tables = query(_TABLES)
    rows = "(select json_agg(t)::text from (select * from {} limit {}) t)"
    columns = ", ".join(rows.format(name, _ITEMS_MAX + 1) for name, _ in tables)
    (texts,) = query(f"select {columns}") if tables else [()]
    return {
        name: _by_key(json.loads(text or "[]"), json.loads(key))
        for (name, key), text in zip(tables, texts, strict=True)
    }


def _by_key(rows: list[dict[str, Any]], key: list[str]) -> Any:
    """Return `rows` by their primary `key`, or in sorted order if there is none."""
    if len(rows) > _ITEMS_MAX:
        return f"<more than {_ITEMS_MAX} rows>"
    if not key:
        return sorted(rows, key=str)
    keys = [tuple(str(v) if type(v) in (list, dict) else v for v in map(e.pop, key)) for e in rows]
    pairs = sorted(zip(keys, rows, strict=True), key=lambda each: str(each[0]))
    return {each if key[1:] else each[0]: row for each, row in pairs}
