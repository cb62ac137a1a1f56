"""Statements outside a transaction race, because another can run before the implicit commit."""

import pytest

from happysim import Faults, bfs, check, explore, postgres_server, program, quiescent, show
from happysim.programs.servers.postgres import late_commit, snapshots
from tests.support.approximations import searched
from tests.support.postgres import URL, WALLETS, needs_postgres, outcomes, world_of
from tests.support.tables import slow_case

asyncpg = pytest.importorskip("asyncpg")
psycopg = pytest.importorskip("psycopg")

pytestmark = needs_postgres
SIGN_UP = "insert into log (who) select 'ann' where not exists (select from log)"
NEXT = "insert into log (id) select coalesce(max(id), 0) + 1 from log returning id"
CLAIM = (
    "update wallet set coins = 1 where id = (select id from wallet where coins = 0 order by id "
    "limit 1 {}) returning id"
)


def simply(*statements, **how):
    with psycopg.connect(URL, autocommit=True) as db:
        for each in statements:
            try:
                cursor = db.execute(each, **how)
            except psycopg.Error as error:
                return error.sqlstate
        return cursor.fetchone()[0] if cursor.description and cursor.rowcount else None


def extended(sql):
    return simply(sql, binary=True)


async def prepared(sql):
    db = await asyncpg.connect(URL)
    try:
        return await db.fetchval(sql)
    finally:
        await db.close()


@pytest.mark.parametrize("send", [simply, slow_case(extended), slow_case(prepared)])
def test_two_statements_can_compute_the_same_next_number(send):
    assert outcomes((send, NEXT), (send, NEXT)) == {(1, 2), (2, 1), (1, 1)}


@pytest.mark.slow
def test_a_claim_needs_a_row_lock():
    racy, fixed = ((simply, CLAIM.format(each)) for each in ("", "for update skip locked"))
    assert outcomes(racy, racy) == {(1, 2), (2, 1), (1, 1)}
    assert outcomes(fixed, fixed) == {(1, 2), (2, 1)}


@pytest.mark.slow
def test_a_later_serial_number_can_become_visible_first():
    add = "insert into log default values"
    found = outcomes(
        (simply, add), (simply, add, "select array_agg(id order by id)::text from log")
    )
    assert {each[1] for each in found} == {"{1}", "{2}", "{1,2}"}


@pytest.mark.slow
def test_the_counterexample_shows_the_late_commit():
    @quiescent(lambda: world_of((simply, SIGN_UP), (simply, SIGN_UP)))
    def one_user(world):
        return world["db"].query("select count(*) from log") == [(1,)]

    assert "commits" in show(check(one_user))


@pytest.mark.slow
def test_a_statement_of_a_crashed_client_can_race_its_retry():
    found = outcomes((simply, SIGN_UP), sql="select count(*) from log", faults=Faults(crashes=1))
    assert {each[1] for each in found} == {(1,), (2,)}


@pytest.mark.slow
def test_create_table_if_not_exists_races():
    create = simply, "create table if not exists made ()"
    assert outcomes(create, create) == {(None, None), ("23505", None), (None, "23505")}


async def polls(writes):
    db = await asyncpg.connect(URL)
    while not await db.fetch("select from log"):
        if writes:
            await db.execute("delete from wallet where id = 9")
    await db.close()


@pytest.mark.slow
@pytest.mark.parametrize("writes", [False, True])
def test_a_busy_loop_does_not_put_a_commit_off_forever(writes):
    server = postgres_server("db", setup=WALLETS)
    found = searched(server, program("ann", polls, writes), program("bob", simply, NEXT))
    assert found == ([None], {"commits overtake busy loops"} if writes else set())


def states_of(*workers):
    scenario = lambda: world_of(*workers)  # noqa: E731
    return explore(scenario, quiescent(scenario)(lambda world: True), by=bfs()).worlds


@pytest.mark.slow
@pytest.mark.parametrize(
    "workers",
    [
        [(simply, NEXT, NEXT)],
        [(simply, "table log", "delete from log")] * 2,
        [(simply, "begin", NEXT, "commit")] * 2,
    ],
    ids=["one client", "no rows", "transactions"],
)
def test_no_state_is_added_if_no_session_could_notice(monkeypatch, workers):
    states = states_of(*workers)
    monkeypatch.setattr(late_commit, "can_stop", lambda kinds: False)
    assert states_of(*workers) == states


@pytest.mark.slow
@pytest.mark.parametrize("level", ["read committed", "serializable"])
def test_a_commit_that_is_not_overtaken_merges_and_loses_no_outcome(monkeypatch, level):
    reads = simply, f"begin isolation level {level}", "table log", NEXT, "table log", "commit"
    workers = (simply, NEXT, NEXT), reads
    merged, states = outcomes(*workers, sql="table log"), states_of(*workers)
    monkeypatch.setattr(snapshots, "_with_prompt_commits", lambda log, passes: log)
    assert outcomes(*workers, sql="table log") == merged
    assert states_of(*workers) > states
