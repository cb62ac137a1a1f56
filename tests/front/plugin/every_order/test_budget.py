"""The default budget and its caps hold for a marked test."""

from __future__ import annotations

import pytest

from happysim.runner.time_shares import TimeShares

MANY_ORDERS = """
    import asyncio, pytest

    @pytest.mark.every_order(budget=0.05)
    async def test_many():
        order = []

        async def note(number):
            await asyncio.sleep(1)
            order.append(number)

        await asyncio.gather(*map(note, range(5)))
"""
RACE = """
    import asyncio, pytest

    @pytest.mark.every_order({options})
    async def test_race():
        order = []

        async def note(number):
            await asyncio.sleep(1)
            order.append(number)

        await asyncio.gather(note(1), note(2))
        assert order == [1, 2]
"""


@pytest.mark.parametrize("option", ["--happysim-seed=3", "--override-ini=happysim_workers=1"])
def test_an_option_of_the_default_strategy_keeps_the_budget(pytester, option):
    pytester.makepyfile(MANY_ORDERS)
    result = pytester.runpytest_inprocess("-v", option)
    result.assert_outcomes(passed=1)
    assert "0 exhaustive, 1 sampled" in result.stdout.str()


@pytest.mark.parametrize("options", ["", "max_worlds=1000"])
def test_shrinking_and_drawing_have_a_cap_also_after_a_replay(pytester, monkeypatch, options):
    accounts = []
    phase = TimeShares.phase

    def recorded_phase(shares, scenario, *arguments):
        accounts.append(scenario.function in shares._accounts)
        return phase(shares, scenario, *arguments)

    monkeypatch.setattr(TimeShares, "phase", recorded_phase)
    pytester.makepyfile(RACE.format(options=options))
    for _ in range(2):
        accounts.clear()
        pytester.runpytest_inprocess().assert_outcomes(failed=1)
        assert set(accounts) == {True}
