"""Greenlets and SQLAlchemy: states merge, and the outcomes are those of real transactions."""

from __future__ import annotations

import asyncio
import itertools

import pytest

from happysim import program
from happysim.programs.heap.fingerprint import digest
from tests.support.programs import outcomes_of, verdict_on


def test_a_paused_greenlet_is_hashed_with_its_evaluation_stack() -> None:
    greenlet = pytest.importorskip("greenlet")
    program("main", asyncio.sleep, 0)

    def add():
        return greenlet.getcurrent().parent.switch() + greenlet.getcurrent().parent.switch()

    def after(first):
        made = greenlet.greenlet(add)
        made.switch()
        made.switch(first)
        return digest(made)[0]

    assert after(1) == after(1) != after(2)


@pytest.fixture
def models():
    sql = pytest.importorskip("sqlalchemy")
    orm = pytest.importorskip("sqlalchemy.orm")
    base, serials = orm.declarative_base(), itertools.count(7)

    class Account(base):
        __tablename__ = "account"
        id = sql.Column(sql.Integer, primary_key=True)
        balance = sql.Column(sql.Integer, default=0)
        serial = sql.Column(sql.Integer, default=lambda: next(serials))
        entries = orm.relationship("Entry", backref="account")

    class Entry(base):
        __tablename__ = "entry"
        id = sql.Column(sql.Integer, primary_key=True)
        account_id = sql.Column(sql.ForeignKey("account.id"))

    return Account, Entry


def test_statements_are_hashed_by_structure_and_parameters(models) -> None:
    sql, account = pytest.importorskip("sqlalchemy"), models[0]
    program("main", asyncio.sleep, 0)
    found = [
        digest(sql.select(account).where(column == value))[0]
        for column, value in [
            (account.id, 1),
            (account.id, 1),
            (account.id, 2),
            (account.serial, 1),
        ]
    ]
    assert found[0] == found[1]
    assert len(set(found)) == 3


@pytest.mark.slow
@pytest.mark.parametrize(("is_atomic", "expected"), [(False, {1, 2}), (True, {2})])
def test_sessions_on_threads_with_a_pool_from_before(models, tmp_path, is_atomic, expected) -> None:
    sql, orm = pytest.importorskip("sqlalchemy"), pytest.importorskip("sqlalchemy.orm")
    account, entry = models
    engine = sql.create_engine(f"sqlite:///{tmp_path}/bank.db")
    account.metadata.create_all(engine)

    def deposit():
        with orm.Session(engine) as session:
            found = session.get(account, 1)
            found.balance = (account if is_atomic else found).balance + 1
            session.commit()

    async def main():
        with orm.Session(engine) as session:
            session.add(entry(account=account(id=1)))
            session.commit()
        await asyncio.gather(asyncio.to_thread(deposit), asyncio.to_thread(deposit))
        with orm.Session(engine) as session:
            assert session.get(account, 1).serial == 7
            return session.get(account, 1).balance

    assert outcomes_of(main, folder=tmp_path) == expected
    engine.dispose()


@pytest.mark.slow
def test_an_async_session_is_compared_by_value(models) -> None:
    pytest.importorskip("aiosqlite")
    extension, account = pytest.importorskip("sqlalchemy.ext.asyncio"), models[0]
    engine = extension.create_async_engine("sqlite+aiosqlite://")

    async def main():
        async with engine.begin() as connection:
            await connection.run_sync(account.metadata.create_all)
        async with extension.AsyncSession(engine) as session:
            session.add(account(id=1))
            await session.commit()
            assert (await session.get(account, 1)).serial == 7
        await engine.dispose()

    verdict = verdict_on(program("main", main))
    assert verdict.holds, verdict
    assert not [each for each in verdict.notes if "history" in each], verdict.notes
