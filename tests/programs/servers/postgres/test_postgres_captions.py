"""PostgreSQL's requests have readable one-line texts in traces."""

import pytest

from happysim.programs.net import postgres_wire as wire
from happysim.programs.servers.postgres.engine import Postgres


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
