"""`Decimal`, `datetime`, `UUID`, `Path` and their relatives in fields and messages."""

from __future__ import annotations

import asyncio
import json
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from fractions import Fraction
from pathlib import Path, PurePosixPath, PureWindowsPath
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from happysim import (
    Faults,
    FreezeError,
    Node,
    World,
    always,
    bfs,
    check,
    durable,
    message,
    on,
    shrink,
    simulated,
    smt,
    spawn,
    uniform,
)
from happysim.content.corrupt import corrupted
from happysim.content.describe import describe, in_python
from happysim.content.freeze import freeze, thaw
from happysim.real.encoding import Encoding
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

BERLIN = ZoneInfo("Europe/Berlin")
# Saved traces hold these texts, so they must never change.
TEXTS = [
    (Decimal("1.50"), "Decimal('1.50')"),
    (Decimal("1.5"), "Decimal('1.5')"),
    (Decimal(0), "Decimal('0')"),
    (Fraction(3, 2), "Fraction(3, 2)"),
    (datetime(2024, 10, 27, 2, 30), "datetime('2024-10-27T02:30:00')"),
    (datetime(2024, 10, 27, tzinfo=UTC), "datetime('2024-10-27T00:00:00+00:00')"),
    (
        datetime(2024, 10, 27, 2, 30, tzinfo=BERLIN, fold=1),
        "datetime('2024-10-27T02:30:00', ZoneInfo('Europe/Berlin'), 1)",
    ),
    (
        time(9, tzinfo=timezone(timedelta(hours=1), "CET")),
        "time('09:00:00', timezone(timedelta(0, 3600, 0), 'CET'), 0)",
    ),
    (date(2024, 2, 29), "date('2024-02-29')"),
    (timedelta(seconds=-1.5), "timedelta(-1, 86398, 500000)"),
    (UUID(int=10), "UUID('00000000-0000-0000-0000-00000000000a')"),
    (Path("a", "b"), "Path('a/b')"),
    (PurePosixPath("/a"), "PurePosixPath('/a')"),
    (PureWindowsPath("c:\\a"), "PureWindowsPath('c:/a')"),
]


@pytest.mark.parametrize(("value", "text"), TEXTS, ids=[text for _, text in TEXTS])
def test_a_value_has_a_stable_text_and_survives_freezing_and_json(value, text) -> None:
    frozen = freeze([value])
    assert describe(frozen) == in_python(frozen) == f"[{text}]"
    sent = Encoding().read(json.loads(json.dumps(Encoding().written(frozen))))
    assert repr(thaw(sent)) == repr([value])
    other = thaw(corrupted(freeze(value)))
    assert type(other) is type(value)
    assert other != value


ZONES = st.none() | st.just(UTC) | st.just(BERLIN) | st.just(timezone(-timedelta(seconds=3601)))


@given(st.decimals() | st.datetimes(timezones=ZONES) | st.times(timezones=ZONES) | st.timedeltas())
def test_thawing_restores_every_observable_detail(value) -> None:
    assert repr(thaw(freeze(value))) == repr(value)


def test_an_unknown_time_zone_class_or_subclass_is_rejected_by_name() -> None:
    class Mars(tzinfo):
        def utcoffset(self, moment):
            return timedelta(0)

    class Money(Decimal):
        pass

    with pytest.raises(FreezeError, match=r"due\[0\] holds a Mars"):
        freeze([datetime(2024, 1, 1, tzinfo=Mars())], "due")
    with pytest.raises(FreezeError, match="price holds a Money"):
        freeze(Money(1), "price")


@message
class Pay:
    key: UUID
    amount: Decimal
    due: datetime
    receipt: Path


PAY = Pay(UUID(int=1), Decimal("0.10"), datetime(2024, 1, 1, tzinfo=BERLIN), Path("r/1"))


class Account(Node):
    balance: Decimal = durable(Decimal(0))
    paid: dict[UUID, tuple[datetime, Path]] = durable({})

    @on(Pay)
    def pay(self, host, sender, payment):
        self.balance += payment.amount
        self.paid[payment.key] = payment.due, payment.receipt
        host.sync()
        if host.operation is not None:
            host.respond(self.balance)


class Payer(Node):
    def on_start(self, host):
        host.send("account", PAY)
        host.send("account", PAY)


def payments():
    return World.of(Account("account"), Payer("payer"), faults=Faults(crashes=1))


@always(payments)
def charged_once(world):
    return world["account"].balance <= Decimal("0.1")


@pytest.mark.slow
@pytest.mark.parametrize(
    "by", [bfs(), uniform(1), simulated(until=1, runs=2), smt()], ids=lambda by: type(by).__name__
)
def test_every_policy_finds_a_double_charge(by) -> None:
    assert check(charged_once, by=by).broken


def test_a_saved_trace_with_such_values_replays() -> None:
    text = dumps(trace_of(shrink(check(charged_once))))
    assert "Decimal('0.20')" in text
    assert replay(loads(text), Path(__file__).parents[2]).run.wrong is not None


def test_spawn_sends_and_stores_them(tmp_path) -> None:
    async def pay():
        async with spawn(Account("account"), folder=tmp_path) as nodes:
            return await nodes.call("account", PAY), nodes["account"].paid

    asyncio.run(pay())
    assert asyncio.run(pay()) == (Decimal("0.20"), {PAY.key: (PAY.due, PAY.receipt)})
