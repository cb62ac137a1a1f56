"""Anomalies are found at exactly the isolation levels at which PostgreSQL allows them.

Source: PostgreSQL's manual, "Transaction Isolation". READ UNCOMMITTED behaves as READ COMMITTED.
From REPEATABLE READ on, a transaction has one snapshot, and the second writer of a row fails. Only
SERIALIZABLE prevents write skew.
"""

from contextlib import suppress

import pytest

from properties.support.sizes import sized
from tests.support.postgres import URL, needs_postgres, outcomes
from tests.support.tables import slow_case

psycopg = pytest.importorskip("psycopg")

pytestmark = needs_postgres
LEVELS = ["READ_UNCOMMITTED", "READ_COMMITTED", "REPEATABLE_READ", "SERIALIZABLE"]
TOTAL = "select sum(coins) from wallet"


def at_level(level, body, *arguments):
    """Return the result of `body` as one transaction, or None if PostgreSQL aborts it."""
    with suppress(psycopg.errors.SerializationFailure), psycopg.connect(URL) as db:
        db.isolation_level = psycopg.IsolationLevel[level]
        result = body(db, *arguments)
        db.commit()
        return result


def coins(db, wallet):
    return db.execute("select coins from wallet where id = %s", [wallet]).fetchone()[0]


def deposit(db):
    db.execute("update wallet set coins = %s where id = 1", [coins(db, 1) + 1])
    return 1


def transfer(db):
    db.execute("update wallet set coins = coins + case id when 1 then -5 else 5 end")


def audit(db):
    return coins(db, 1) + coins(db, 2)


def take_if_untouched(db, wallet):
    if db.execute(TOTAL).fetchone() == (0,):
        db.execute("update wallet set coins = -1 where id = %s", [wallet])


def has_lost_update(level):
    found = outcomes(*[(at_level, level, deposit)] * 2, sql=TOTAL)
    return any((ann or 0) + (bob or 0) != total for ann, bob, (total,) in found)


def has_read_skew(level):
    return any(seen for seen, _ in outcomes((at_level, level, audit), (at_level, level, transfer)))


def has_write_skew(level):
    workers = ((at_level, level, take_if_untouched, each) for each in (1, 2))
    return any(total == (-2,) for *_, total in outcomes(*workers, sql=TOTAL))


@pytest.mark.parametrize("level", sized(["READ_COMMITTED"], LEVELS))
@pytest.mark.parametrize(
    ("has_anomaly", "allowed_at"),
    [
        (has_lost_update, LEVELS[:2]),
        slow_case(has_read_skew, LEVELS[:2]),
        slow_case(has_write_skew, LEVELS[:3]),
    ],
    ids=["lost update", "read skew", "write skew"],
)
def test_an_anomaly_is_found_at_exactly_the_levels_that_allow_it(has_anomaly, allowed_at, level):
    assert has_anomaly(level) == (level in allowed_at)
