"""`Catalog`: the tables and sequences of one schema version, and how their rows are restored.

Rows are kept in their physical order. A table is restored by TRUNCATE and INSERT, so its pages, and
with them the order of any scan, depend on its rows alone.
"""

from __future__ import annotations

import datetime as dt
import re
from collections import defaultdict
from contextlib import suppress
from typing import NamedTuple

from happysim.content.reachability import reachable_from
from happysim.programs.fidelity.postgres import CACHED_SEQUENCE, CONNECTIONS
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.postgres.backend import Backend, QueryError
from happysim.programs.servers.postgres.fidelity import Features, features_of
from happysim.programs.servers.postgres.row_order import has_one_result, orders_by_key
from happysim.programs.servers.postgres.sql_text import CLOCK, WORD, WRITES, literal
from happysim.programs.servers.postgres.values import decoded

# Objects from `initdb` and from single-user mode have OIDs up to 16383.
_RELATIONS = b"""
select relkind, c.oid::regclass, relname,
  (select string_agg(quote_ident(attname), ',' order by attnum)
    from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped
    and attgenerated = ''),
  array(select conrelid::regclass::text from pg_constraint where confrelid = c.oid),
  exists (select from pg_trigger where tgrelid = c.oid and tgenabled in ('A', 'R'))
from pg_class c where (c.oid > 16383 and relkind = 'r' or relkind = 'S') and relpersistence <> 't'
order by c.oid::regclass::text"""
# Selects each object's name, whether only a write uses its definition, and the definition.
_DEFINITIONS = b"""
select proname, false, coalesce(pg_get_function_sqlbody(oid), prosrc)
    || coalesce(';set ' || array_to_string(proconfig, ';set '), '') from pg_proc where oid > 16383
union all select relname, is_write, text from pg_class c, (
    select ev_class, ev_type <> '1', pg_get_ruledef(oid) from pg_rewrite where oid > 16383
    union all select adrelid, true, pg_get_expr(adbin, adrelid) from pg_attrdef
    union all select tgrelid, true, pg_get_triggerdef(oid) from pg_trigger where not tgisinternal
    union all select conrelid, true, pg_get_constraintdef(oid) from pg_constraint
        where oid > 16383 and contype = 'c'
    union all select confrelid, true, conrelid::regclass::text from pg_constraint
        where contype = 'f'
    union all select inhparent, true, inhrelid::regclass::text from pg_inherits
    union all select polrelid, false,
        concat(pg_get_expr(polqual, polrelid), ';', pg_get_expr(polwithcheck, polrelid))
        from pg_policy
    union all select attrelid, true, concat(typdefault, (
        select string_agg(pg_get_constraintdef(oid), ';') from pg_constraint where contypid = t.oid
        )) from pg_attribute, pg_type t
        where t.oid = atttypid and t.oid > 16383 and attrelid > 16383 and typtype = 'd'
) found(owner, is_write, text) where c.oid = owner
union select proname, false, 'volatile' from pg_proc where provolatile = 'v'
union all select '', false, tgfoid::regproc::text from pg_trigger
    where tginitdeferred and not tgisinternal
union all select '', false, array_to_string(setconfig, ';') from pg_db_role_setting
order by 1, 2, 3"""
# Each volatile function, with its body unless that is in C.
_VOLATILE = b"""select lower(proname), string_agg(case when oid > 16383 and prolang not in (12, 13)
    then coalesce(pg_get_function_sqlbody(oid), prosrc) end, ';' order by prosrc)
from pg_proc where provolatile = 'v' and prorettype <> 'tsm_handler'::regtype group by 1"""
# Each sequence with a cache, and NULL for each limit on connections.
_INEXACT = b"""select relname from pg_sequence, pg_class c where c.oid = seqrelid and seqcache > 1
union select null from pg_roles where rolconnlimit >= 0
union select null from pg_database where datconnlimit >= 0 order by 1"""
# Each unique key: its table, and its columns.
_KEYS = b"""select lower(relname), string_agg(lower(attname), ' ')
from pg_index, pg_class c, pg_attribute
where c.oid = indrelid and attrelid = indrelid and attnum = any(indkey) and indrelid > 16383
    and indisunique and indpred is null and indexprs is null
group by indexrelid, relname"""
_HAS_TIMES = b"""select from pg_attribute where attrelid > 16383
    and atttypid in (1082, 1083, 1114, 1184, 1266, 3908, 3910, 3912) limit 1"""
_TIMESTAMP = re.compile(rb"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?:\.\d+)?")
HOUR_US = 3600 * 10**6
_LINES_MAX, _LINE_MAX, _TEXT_ARRAY = 30, 100, 1009

# For each table its rows, as an array of their texts; then each sequence's arguments for `setval`.
Contents = tuple[bytes, ...]


class _Table(NamedTuple):
    name: bytes
    title: str
    columns: bytes
    referrers: list[bytes]


class Catalog:
    """The tables, sequences and definitions of one version of the schema.

    It reads them through the backend `control`, while no transaction is open.
    """

    def __init__(self, control: Backend) -> None:
        self._tables: list[_Table] = []
        self._sequences: list[bytes] = []
        for row in control.ask(_RELATIONS):
            kind, name, title, columns, referrers, always_fires = (each or b"" for each in row)
            if always_fires == b"t":
                raise ServerError(
                    f"table {name.decode()} has a trigger with ENABLE ALWAYS or ENABLE REPLICA, "
                    "which would fire when happysim restores its rows; use a plain trigger"
                )
            if kind == b"S":
                self._sequences.append(name)
            else:
                names = [each.encode() for each in decoded(_TEXT_ARRAY, referrers)]
                self._tables.append(_Table(name, title.decode(), columns, names))
        self._definitions = defaultdict[str, list[tuple[bool, str]]](list)
        for key, is_write, text in control.ask(_DEFINITIONS):
            for word in WORD.findall((key or b"").decode().lower())[:1] or [""]:
                self._definitions[word].append((is_write == b"t", (text or b"").decode()))
        texts = (text for each in self._definitions.values() for _, text in each)
        # Whether a statement is likely to ask when its transaction began.
        self.has_times = bool(control.ask(_HAS_TIMES)) or any(map(CLOCK.search, texts))
        self._keys = defaultdict[str, list[list[str]]](list)
        for table, key_columns in control.ask(_KEYS):
            self._keys[(table or b"").decode()].append((key_columns or b"").decode().split())
        self._has_open_order: dict[str, bool] = {}
        self._used: dict[str, str] = {}
        pairs = control.ask(_VOLATILE)
        self._volatile = {(name or b"").decode(): (body or b"").decode() for name, body in pairs}
        self._features: dict[tuple[str, str], Features] = {}
        # The approximations in the schema itself.
        self.notes = tuple(
            CACHED_SEQUENCE.note(name.decode()) if name else CONNECTIONS.note()
            for (name,) in control.ask(_INEXACT)
        )

    def features(self, sql: str, definitions: str) -> Features:
        """Return what the text of `sql` reveals about its locks, writes and approximations.

        `definitions` is the source of the functions, views and triggers that it may use. The result
        is cached.
        """
        if (sql, definitions) not in self._features:
            self._features[sql, definitions] = features_of(sql, definitions, self._volatile)
        return self._features[sql, definitions]

    def used_by(self, sql: str) -> str:
        """Return the definitions of all functions, views, triggers and so on that `sql` may use."""
        if sql not in self._used:
            found, last = sql, ""
            while found != last:
                words, writes, last = (
                    {"", *WORD.findall(found.lower())},
                    WRITES.search(found),
                    found,
                )
                used = (each for word in sorted(words) for each in self._definitions.get(word, ()))
                found = ";".join(
                    [sql, *(text for is_write, text in used if writes or not is_write)]
                )
            self._used[sql] = found[len(sql) :]
        return self._used[sql]

    def may_read_several_rows(self, text: str) -> bool:
        """Return whether the result of the SQL `text` may depend on which rows a scan has first."""
        if text not in self._has_open_order:
            named = self._tables_in(text)
            keys = self._keys[named[0]] if len(named) == 1 else []
            self._has_open_order[text] = bool(named) and not has_one_result(text, keys)
        return self._has_open_order[text]

    def may_have_ties(self, text: str) -> bool:
        """Return whether the `ORDER BY` of the SQL `text` may leave different rows tied."""
        named = self._tables_in(text)
        # The name of a table stands for its whole row. In a join, `id` may be of either table.
        keys = [*self._keys[named[0]], named] if len(named) == 1 else []
        return bool(named) and not orders_by_key(text, keys)

    def _tables_in(self, text: str) -> list[str]:
        words = set(WORD.findall(text.lower()))
        titles = (table.title.lower() for table in self._tables)
        return [title for title in titles if words.issuperset(WORD.findall(title))]

    def prepare(self, control: Backend) -> None:
        """Prepare the statements that read all rows and checksums, on our own backend `control`."""
        tables = [each.name for each in self._tables]
        rows = [b"select array(select (t.*)::text from only %b t)::text" % each for each in tables]
        rows += [
            b"select concat(last_value, ',', is_called::text) from " + x for x in self._sequences
        ]
        marks = [
            b"select concat_ws(' ', pg_relation_size(%b), count(*), sum(hashtid(ctid)),"
            b"sum(xmin::text::int8), sum(xmax::text::int8)) from only %b" % (literal(each), each)
            for each in tables
        ]
        marks += rows[len(tables) :]
        for name, parts in (b"contents", rows), (b"marks", marks):
            with suppress(QueryError):  # It is missing after a restart.
                control.ask(b"deallocate " + name)
            control.ask(b"prepare %b as select unnest(array[(%b)])" % (name, b"),(".join(parts)))

    def contents(self, control: Backend) -> Contents:
        """Return all committed data. No session may hold an exclusive lock on a table."""
        return tuple(each or b"" for (each,) in control.call(b"contents"))

    def marks(self, control: Backend) -> Contents:
        """Return a cheap checksum of each table and sequence, which any write to it changes."""
        return tuple(each or b"" for (each,) in control.call(b"marks"))

    def can_read(self, control: Backend) -> bool:
        """Return whether all tables can be read now, because none is locked exclusively."""
        return not control.ask(b"select from pg_lock_status() where mode = 'AccessExclusiveLock'"
            b" and locktype = 'relation'")  # fmt: skip

    def load(self, control: Backend, contents: Contents, stale: list[int]) -> Contents:
        """Restore the tables and sequences of `contents` at the indexes `stale`.

        Return the new checksums, as `marks` does.
        """
        count = len(self._tables)
        referrers = {each.name: each.referrers for each in self._tables}
        emptied = reachable_from([self._tables[at].name for at in stale if at < count], referrers)
        pairs = [
            each for each in zip(self._tables, contents, strict=False) if each[0].name in emptied
        ]
        names = b",".join(b"only " + table.name for table, _ in pairs)
        statements = [b"truncate %b cascade" % names] if pairs else []
        statements += [
            b"insert into %b %b overriding system value select %b from unnest(%b::text[]::%b[])"
            % (
                table.name,
                table.columns and b"(%b)" % table.columns,
                table.columns,
                literal(rows),
                table.name,
            )
            for table, rows in pairs
            if rows != b"{}"
        ]
        statements += [
            b"select setval(%b, %b)" % (literal(self._sequences[at - count]), contents[at])
            for at in stale
            if at >= count
        ]
        rows = control.ask(b";".join([*statements, b"execute marks"]))
        return tuple(each or b"" for (each,) in rows[-len(contents) :])

    def lines(self, contents: Contents) -> tuple[str, ...]:
        """Return a line for a trace for each row in `contents`, skipping the large tables."""
        return tuple(
            f"{table.title} has {row[:_LINE_MAX]}{'...' if len(row) > _LINE_MAX else ''}"
            for table, rows in zip(self._tables, contents, strict=False)
            if rows.count(b"(") <= _LINES_MAX
            for row in decoded(_TEXT_ARRAY, rows)
        )


def leases_in(contents: Contents, now: int) -> tuple[int, ...]:
    """Return the timestamps in `contents` that are after `now`, as possible lease deadlines.

    If all are past, one may be a heartbeat whose timeout only a query knows. The deadline is then
    assumed to be an hour from now.
    """
    found = set()
    for text in {each for rows in contents for each in _TIMESTAMP.findall(rows)}:
        with suppress(ValueError):  # It only looks like one.
            since = dt.datetime.fromisoformat(text.decode()) - dt.datetime(1970, 1, 1)
            found.add(since // dt.timedelta(microseconds=1))
    later = tuple(sorted(each for each in found if each > now))
    return (now + HOUR_US,) if found and not later else later
