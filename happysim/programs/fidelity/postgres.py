"""Which features of PostgreSQL are exact, approximated or rejected.

Statements are named by their first word.
"""

from happysim.programs.fidelity.behavior import Table

TABLE = Table()
_FILE = "tests/programs/differential/test_postgres.py"
_TEST = f"{_FILE}::test_exact_features_behave_as_on_a_plain_server"
_LOCKS = (
    "pg_advisory_lock pg_advisory_lock_shared pg_advisory_unlock pg_advisory_unlock_shared "
    "pg_advisory_xact_lock pg_advisory_xact_lock_shared pg_try_advisory_lock "
    "pg_try_advisory_lock_shared pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared"
)

STATEMENTS = TABLE.exact(
    "Statements",
    _TEST,
    "select insert update delete merge with values table copy truncate lock begin start commit end "
    "rollback abort savepoint release prepare execute deallocate declare fetch move close listen "
    "unlisten notify set reset show discard create alter drop comment do call",
)
FUNCTIONS = TABLE.exact(
    "Functions of their arguments alone, and these",
    _TEST,
    "nextval setval currval lastval now clock_timestamp timeofday pg_sleep pg_sleep_for "
    "pg_sleep_until gen_random_uuid uuid_generate_v4 set_config pg_notify pg_listening_channels "
    f"pg_backend_pid {_LOCKS} pg_advisory_unlock_all pg_is_in_recovery pg_typeof "
    "pg_table_is_visible pg_type_is_visible pg_get_serial_sequence pg_get_expr "
    "pg_get_constraintdef pg_get_indexdef pg_get_viewdef",
)
# By the types of their arguments: the built-in functions that are checked by name. A newer server
# may overload such a name with another behavior, so any other form is rejected.
FORMS = {
    "": "now clock_timestamp timeofday lastval gen_random_uuid random pg_backend_pid "
    "pg_listening_channels pg_advisory_unlock_all pg_is_in_recovery pg_current_xact_id "
    "pg_current_xact_id_if_assigned pg_current_snapshot txid_current txid_current_if_assigned "
    "txid_current_snapshot",
    "bigint": _LOCKS,
    "integer, integer": f"{_LOCKS} random",
    "bigint, bigint": "random",
    "numeric, numeric": "random",
    "regclass": "nextval currval",
    "regclass, bigint": "setval",
    "regclass, bigint, boolean": "setval",
    "double precision": "pg_sleep",
    "interval": "pg_sleep_for",
    "timestamp with time zone": "pg_sleep_until age",
    "timestamp with time zone, timestamp with time zone": "age",
    "timestamp without time zone": "age",
    "timestamp without time zone, timestamp without time zone": "age",
    "text": "pg_get_viewdef",
    "text, boolean": "pg_get_viewdef",
    "text, text": "pg_notify pg_get_serial_sequence",
    "text, text, boolean": "set_config",
    "oid": "pg_table_is_visible pg_type_is_visible pg_get_constraintdef pg_get_indexdef "
    "pg_get_viewdef",
    "oid, boolean": "pg_get_constraintdef pg_get_viewdef",
    "oid, integer": "pg_get_viewdef",
    "oid, integer, boolean": "pg_get_indexdef",
    "pg_node_tree, oid": "pg_get_expr",
    "pg_node_tree, oid, boolean": "pg_get_expr",
    '"any"': "pg_typeof",
    "pg_snapshot": "pg_snapshot_xmin pg_snapshot_xmax pg_snapshot_xip",
    "txid_snapshot": "txid_snapshot_xmin txid_snapshot_xmax txid_snapshot_xip",
    "xid8, pg_snapshot": "pg_visible_in_snapshot",
    "bigint, txid_snapshot": "txid_visible_in_snapshot",
}
SETTINGS = TABLE.exact(
    "Custom settings, and these",
    _TEST,
    "application_name client_encoding client_min_messages datestyle intervalstyle timezone "
    "extra_float_digits bytea_output standard_conforming_strings search_path jit server_version "
    "server_version_num max_identifier_length transaction_isolation transaction_read_only "
    "default_transaction_isolation default_transaction_read_only statement_timeout lock_timeout "
    "deadlock_timeout idle_in_transaction_session_timeout idle_session_timeout",
)
TABLE.exact(
    "Isolation levels, lock waits and deadlocks",
    f"{_FILE}::test_the_search_finds_the_outcome_of_a_race_on_a_plain_server",
)
TABLE.exact(
    "The commit of a statement outside a transaction, which may come later",
    f"{_FILE}::test_a_late_commit_replies_as_a_plain_server",
)

SEVERAL = TABLE.approximated(
    "Several queries in one string, function, trigger or `DO` block",
    "atomic-sql-functions",
    "atomic SQL functions",
    "nothing came between the queries of one string, function or trigger in PostgreSQL, except "
    "where they waited",
)
JOINT_COMMIT = TABLE.sampled(
    "`COPY` outside a transaction, a procedure that commits, or a write and `COMMIT` in one string",
    "a commit without a delay",
    "nothing came between a write to PostgreSQL and its commit in the same request",
)
POLLING = TABLE.sampled(
    "A loop without a sleep that repeats a request while another is about to commit",
    "commits overtake busy loops",
    "a statement in PostgreSQL committed before another client had repeated a request five times",
)
ROW_LOCKS = TABLE.sampled(
    "Two statements that contend for several rows",
    "rows locked in one step",
    "two statements that each lock several rows did not interleave, so they could not deadlock",
)
TRIED_LOCK = TABLE.sampled(
    "A statement that reads a table and tries an advisory lock",
    "a lock tried without a delay",
    "nothing came between the snapshot of a statement and its try of an advisory lock",
)
ROW_ORDER = TABLE.sampled(
    "Several rows of a table, a `LIMIT`, `UPDATE ... FROM` or an aggregate such as `array_agg`, "
    "without `ORDER BY` on a unique key",
    "rows without ORDER BY",
    "a query without ORDER BY on a unique key may read several rows, in only one order here",
)
CACHED_SEQUENCE = TABLE.approximated(
    "Sequences with a `CACHE`",
    "cached-sequences",
    "no cached sequence values",
    "a session lost its cached values of the sequence {} (CACHE) after each transaction",
)
CONNECTIONS = TABLE.approximated(
    "Over 97 connections, or a `CONNECTION LIMIT`",
    "connection-limits",
    "no connection limit",
    "PostgreSQL's limits on connections, such as max_connections, were not those of a plain server",
)
LATE_NOW = TABLE.approximated(
    "The first `now()` inside a transaction, if no table has a time",
    "late-now",
    "a late now()",
    "in the first transaction that asked PostgreSQL for the time, now() was the time of that "
    "statement, and not of BEGIN",
)
INTERNALS = TABLE.approximated(
    "Physical details",
    "postgres:{}",
    "PostgreSQL's {}",
    "PostgreSQL's {} showed the private server, whose rows and sessions are restored between steps",
    "ctid cmin cmax pg_locks pg_settings pg_prepared_statements pg_stats reltuples relpages",
)
TRANSACTION_IDS = TABLE.approximated(
    "Transaction IDs and snapshots",
    "transaction-ids",
    "transaction IDs on demand",
    "a transaction in PostgreSQL got its ID when it first asked for that, and not at its first "
    "write; a snapshot listed only such transactions",
    "pg_current_xact_id pg_current_xact_id_if_assigned pg_current_snapshot pg_snapshot_xmin "
    "pg_snapshot_xmax pg_snapshot_xip pg_visible_in_snapshot txid_current txid_current_if_assigned "
    "txid_current_snapshot txid_snapshot_xmin txid_snapshot_xmax txid_snapshot_xip "
    "txid_visible_in_snapshot",
)
UNKNOWN = TABLE.approximated(
    "Any other statement, setting, or volatile or system function, and `CONCURRENTLY`",
    "postgres:{}",
    "PostgreSQL's {}",
    "PostgreSQL's {} ran on the private server, but is not known to behave as on a plain one",
)

OTHER_FORMS = TABLE.rejected(
    "Other forms of listed functions",
    "these arguments are not known to behave as on a plain server",
)

_OUTSIDE = "it would act outside the private server"
_DIFFERS = "its result differs between runs; remove it from the code under test"
# These are rejected even in a definition, and the others only if they are used.
ALWAYS_REJECTED = (
    TABLE.rejected(
        "`dblink` and foreign data wrappers",
        _OUTSIDE,
        pattern=r"\b(dblink|\w+_fdw)\b(?=\"?\s*(\(|;|$|with|schema|options|cascade))",
    ),
    TABLE.rejected(
        "`ALTER SYSTEM`, and new databases, tablespaces, servers and subscriptions",
        _OUTSIDE,
        pattern=r"\b(create\s+(subscription|database|tablespace|server)|alter\s+system)\b(?=\s+\S)",
    ),
    TABLE.rejected(
        "`COPY` with a file or a program",
        f"{_OUTSIDE}; copy from STDIN or to STDOUT",
        pattern=r"\bcopy\b[^;]*\b(from|to)\s+(program\s*)?'",
    ),
)
REJECTED_IN_USE = (
    TABLE.rejected(
        "Large objects",
        "large objects are not supported; use a bytea column",
        pattern=r"\b(lo_(creat|create|from_bytea|import|export|put|unlink|open))(?=\s*\()",
    ),
    TABLE.rejected(
        "`pg_terminate_backend` and `pg_cancel_backend`",
        "use Faults(drops=1) to break connections",
        pattern=r"\bpg_(terminate|cancel)_backend(?=\s*\()",
    ),
    TABLE.rejected(
        "`transaction_timeout`",
        "it is not supported; use statement_timeout",
        pattern=r"\btransaction_timeout(?=\W+(to\W+)?[1-9])",
    ),
    TABLE.rejected(
        "`xmin`, `xmax`, `pg_stat_*`, `pg_blocking_pids` and `TABLESAMPLE`",
        _DIFFERS,
        pattern=r"\b(x(min|max)|pg_stat_\w+|pg_blocking_pids|tablesample)\b",
    ),
    TABLE.rejected(
        "`pg_export_snapshot`, `pg_xact_status`, WAL functions, and random ones other than "
        "`random()` and UUIDs",
        _DIFFERS,
        pattern=r"\b(setseed|gen_salt|random_normal|array_s(huffle|ample)|uuidv[47]"
        r"|pgp_\w+_encrypt\w*|txid_status|pg_current_wal_\w+"
        r"|pg_export_snapshot|pg_xact_status|pg_postmaster_start_time)(?=\s*\()",
    ),
)
