"""What a trace and a verdict say about PostgreSQL's requests."""

import pytest

from happysim.programs.net import postgres_wire as wire
from happysim.programs.servers.postgres.engine import Postgres
from tests.support.postgres import URL, explored, needs_postgres

psycopg = pytest.importorskip("psycopg")
SHARED = "transactions at one virtual time"


@pytest.mark.parametrize(
    ("sql", "shown"),
    [
        ("-- it's due\nwith -- none\n a as (select 1) table a", "with a as (select 1) table a"),
        ("/* a /* nested */ one */select/**/1; -- end", "select 1"),
        ("select '--', \"/*\", E'\\'--', $a$ $$ -- $a$, $1, a$b$ -- c", ""),
        ("-- only this", "-- only this"),
        ("select 1 /* open", "select 1 /* open"),
    ],
)
def test_comments_are_left_out(sql, shown):
    assert Postgres.describe(wire.query(sql.encode())) == (shown or sql.removesuffix(" -- c"))


def ask(sql):
    with psycopg.connect(URL, autocommit=True) as db:
        return db.execute(sql).fetchone()[0]


@needs_postgres
@pytest.mark.parametrize("sql", ["select now()", "select 1"])
def test_a_verdict_says_that_transactions_share_the_time(sql):
    verdict, _ = explored((ask, sql), read=lambda world: None)
    assert any(SHARED in each for each in verdict.notes) == ("now" in sql)
