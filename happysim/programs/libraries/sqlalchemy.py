"""SQLAlchemy: which of its objects are state, how they are hashed, and its shims.

Schema objects only describe tables, mappings and statements, and fill caches when they are first
used. They are neither restored nor hashed by their attributes. Sessions, transactions, pools,
results and mapped objects are state like any other.
"""

from __future__ import annotations

import re
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from happysim.programs.heap.fingerprint_rules import constant
from happysim.programs.library import FingerprintRule, Library, OrmHooks
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.cpython import attributes_of, dict_of

# The queries by which SQLAlchemy inspects a PostgreSQL server when it first connects. That of the
# version comes first.
POSTGRES_VERSION_QUERY = b"select pg_catalog.version()"
POSTGRES_SETUP_QUERY = re.compile(
    rb"select (pg_catalog.version|current_schema)\(\)|show [a-z_ ]+|(BEGIN|ROLLBACK);?"
    rb'|(SAVEPOINT|RELEASE) "_pg3_1"'
    rb"|\s*SELECT\s+(typname AS name|t.oid, typarray)[^;]+pg_type[^;]+;?\s*"
)
# The `id()` in the name of an anonymous label or parameter.
_ANONYMOUS = re.compile(r"%\(\d+ ")


def _text(name: Any) -> str:
    """Return the identifier `name` without the address that an anonymous label contains."""
    return _ANONYMOUS.sub("%(", str.__str__(name))


def _without(*names: str) -> FingerprintRule:
    """Return a rule that hashes all attributes except `names`, memoized ones and events."""

    def parts(value: Any) -> Any:
        held = attributes_of(value)
        skipped = {*names, *held.get("_memoized_keys", ()), "_memoized_keys", "dispatch"}
        return [(name, held[name]) for name in sorted(held.keys() - skipped)]

    return parts


def _of_schema_item(item: Any) -> Any:
    held = dict_of(item)
    return held.get("name"), dict_of(held.get("table")).get("name")


def _of_statement(element: Any) -> Any:
    """Return the structure and parameters of the SQL `element`, from its own cache key."""
    keyed = sys.modules["sqlalchemy.sql.cache_key"].HasCacheKey
    with warnings.catch_warnings(action="ignore"):
        key = keyed._generate_cache_key(element)
    return _without("comparator", "proxy_set")(element) if key is None else key


def _of_key(key: Any) -> Any:
    return key.key, [(each.value, each.callable) for each in key.bindparams], key[2:]


def _of_record(record: Any) -> Any:
    """Return the state of the pooled connection `record`, for a fingerprint.

    Its start time is included only if the pool recycles connections by age.
    """
    pool = record._ConnectionRecord__pool
    start = record.starttime
    age = start if pool._recycle > -1 else start < pool._invalidate_time
    return _without("starttime")(record), age


def _listeners(dispatch: Any) -> Iterator[Any]:
    """Yield the event listeners in `dispatch`, with the flags of events that fire only once."""
    held = [each for _, each in sorted(attributes_of(dispatch).items())]
    yield from (each for each in held if type(each).__name__ == "_ListenerCollection")
    for each in held:
        if type(each).__name__ == "_EmptyListener":
            yield from each.parent_listeners


def _in_table(table: Any) -> Iterator[Any]:
    for column in table.columns:
        yield from (dict_of(each).get("arg") for each in (column.default, column.onupdate))
        yield type(column.type)


def _in_mapper(mapper: Any) -> Iterator[Any]:
    related = (dict_of(each).get("entity") for each in mapper._props.values())
    yield from (mapper.class_, *mapper.tables, mapper.dispatch, *related)


# By class: the rule by which a schema object is hashed.
_SCHEMA_RULES: dict[str, FingerprintRule] = {
    "sql.schema.SchemaItem": _of_schema_item,
    "sql.type_api.TypeEngine": constant,
    "sql.elements.ClauseElement": _of_statement,
    "sql.base.ExecutableOption": _of_statement,
    "sql.base.ColumnCollection": lambda columns: columns.keys(),
    "sql.base.CompileState": constant,
    "sql.compiler.Compiled": lambda compiled: compiled.string,
    "sql.compiler.IdentifierPreparer": constant,
    "engine.interfaces.Dialect": constant,
    "engine.interfaces.CacheStats": constant,
    "engine.result.ResultMetaData": lambda about: [*getattr(about, "_keys", ())],
    "engine.url.URL": lambda url: (url.drivername, url.host, url.port, url.database),
    "event.base._DispatchCommon": constant,
    "event.attr._ClsLevelDispatch": constant,
    "event.attr._EmptyListener": constant,
    "log.InstanceLogger": constant,
    "util._collections.LRUCache": constant,
    "orm.decl_api.registry": constant,
    "orm.mapper.Mapper": lambda mapper: mapper.class_.__qualname__,
    "orm.util.AliasedInsp": lambda alias: (alias.mapper, alias.selectable),
    "orm.instrumentation.ClassManager": lambda manager: manager.class_.__qualname__,
    "orm.interfaces.MapperProperty": lambda each: (each.parent, each.key),
    "orm.interfaces.LoaderStrategy": lambda each: each.parent_property,
    "orm.attributes.QueryableAttribute": lambda each: (each._parententity, each.key),
    "orm.attributes.AttributeImpl": lambda each: each.key,
    "orm.attributes.AttributeEventToken": lambda token: (token.impl, token.op),
    "orm.dependency.DependencyProcessor": lambda each: each.prop,
    "orm.path_registry.PathRegistry": lambda path: (
        str(path) if isinstance(path, str) else path.path
    ),
}
# Version 2.1 has made some classes private.
_SCHEMA_RULES |= {"._".join(name.rsplit(".", 1)): each for name, each in _SCHEMA_RULES.items()}
# By class: a function that lists the user's functions and objects behind a schema object.
_SCHEMA_WALKERS: dict[str, Callable[[Any], Iterable[Any]]] = {
    "sql.schema.MetaData": lambda data: data.tables.values(),
    "sql.schema.Table": _in_table,
    "orm.mapper.Mapper": _in_mapper,
    "orm.instrumentation.ClassManager": lambda manager: [dict_of(manager).get("mapper")],
    "event.base._Dispatch": _listeners,
}
_STATE_RULES: dict[str, FingerprintRule] = {
    "sql.cache_key.CacheKey": _of_key,
    "sql.elements.quoted_name": _text,
    "util.langhelpers.symbol": int,
    "util._collections_cy.IdentitySet": list,
    "cyextension.collections.IdentitySet": list,
    "util._collections_cy.OrderedSet": list,
    "cyextension.collections.OrderedSet": list,
    "engine.row.Row": lambda row: (row._parent, tuple(row)),
    "engine.result.ResultInternal": lambda result: [
        _without()(result),
        [getattr(result, name, None) for name in ("_metadata", "_real_result", "_yield_per")],
        [
            getattr(result, name, None)
            for name in ("_unique_filter_state", "_post_creational_filter")
        ],
    ],
    "pool.base._ConnectionRecord": _of_record,
    "orm.state.InstanceState": _without(),
}


def _schema_walker(kind: type) -> Callable[[Any], Iterable[Any]] | None:
    """Return a function that lists the user's objects behind a schema object of class `kind`.

    A schema object describes a table, a mapping or a statement. None means that `kind` is not one.
    """
    bases = (f"{each.__module__}.{each.__name__}".partition(".") for each in kind.__mro__)
    names = [name for package, _, name in bases if package == "sqlalchemy"]
    if _SCHEMA_RULES.keys().isdisjoint(names):
        return None
    return next(
        (_SCHEMA_WALKERS[each] for each in names if each in _SCHEMA_WALKERS), lambda value: ()
    )


def _classes_kept_in_sets() -> list[type]:
    """Return the classes that a flush keeps in sets, whose order decides that of its statements."""
    state = sys.modules.get("sqlalchemy.orm.state")
    return [] if state is None else [state.InstanceState]


def _configure(kind: type) -> None:
    """Finish the mapping of the class `kind`, if any, which adds attributes to related classes."""
    mapper = dict_of(vars(kind).get("_sa_class_manager")).get("mapper")
    if mapper is not None and mapper.registry._new_mappers:
        with suppress(Exception):  # SQLAlchemy raises it again when the program uses the class.
            mapper.registry.configure(cascade=True)


# -- shims ---------------------------------------------------------------------------------------


def _no_time(sandbox: ProgramSandbox, real: Any) -> float:
    """Return 0 in place of SQLAlchemy's `perf_counter`.

    Only the first run to compile a statement reads that clock, so runs would otherwise differ.
    """
    return 0.0


def _hash_flush_action(sandbox: ProgramSandbox, real: Any, action: Any) -> int:
    """Hash all actions of a flush alike, so that their addresses do not decide their order."""
    return 0


class _Serial(int):
    """A number that is unique in the process. A fingerprint shows only which objects share it."""


def _next_serial(sandbox: ProgramSandbox, real: Any) -> _Serial:
    return _Serial(real())


def _hstore_oids(sandbox: ProgramSandbox, real: Any, dialect: Any, connection: Any) -> Any:
    """Cache the query for hstore's type IDs in the run, not in `dialect`, which all runs share."""
    network = sandbox.loop.network
    if network.setting("hstore") is None:
        network.keep("hstore", [real(dialect, connection)])
        vars(dialect).pop("_hstore_oids", None)
    return network.setting("hstore")[0]


_RULES = {f"sqlalchemy.{name}": rule for name, rule in (_SCHEMA_RULES | _STATE_RULES).items()}
DECLARED = [
    Library(
        "sqlalchemy",
        is_framework=True,
        may_hold_generators=False,
        fingerprint_rules={**_RULES, f"{__name__}.{_Serial.__name__}": constant},
        orm=OrmHooks(_schema_walker, _classes_kept_in_sets, _configure),
        reads_clock_roughly=True,
        lazy_shims={
            "sqlalchemy.dialects.postgresql.psycopg2:PGDialect_psycopg2._hstore_oids": _hstore_oids,
            "sqlalchemy.sql.compiler:perf_counter": _no_time,
            "sqlalchemy.engine.default:perf_counter": _no_time,
            "sqlalchemy.orm.loading:_new_runid": _next_serial,
            "sqlalchemy.orm.session:_new_sessionid": _next_serial,
            "sqlalchemy.orm.unitofwork:_PostSortRec.__hash__": _hash_flush_action,
            "sqlalchemy.orm.unitofwork:PostSortRec.__hash__": _hash_flush_action,
        },
        is_driver=True,
    )
]
