"""What `counting.forecast` says of a run that has missed its goal so far."""

from __future__ import annotations

import pytest

from happysim import World, eventually
from happysim.sandbox.stacks import is_supported
from happysim.spec.liveness import counting
from happysim.spec.liveness.counting import Outlook, forecast
from tests.models import slow_recoveries
from tests.models.slow_recoveries import LIMIT, Counting
from tests.support.liveness import Sender, Sink, Ticker, continued, never, prefix_of

pytestmark = pytest.mark.skipif(not is_supported(), reason="operands cannot be read")


@pytest.fixture(autouse=True)
def _short_watch(monkeypatch):
    monkeypatch.setattr(counting, "_WORK_MIN", 300)
    monkeypatch.setattr(counting, "_BLIND_WORK", 0)
    monkeypatch.setattr(counting, "_CALLS_MAX", 1000)


def forecast_for(node, rounds=8):
    prop = eventually(World.of(node))(slow_recoveries.is_done)
    return forecast(continued(prefix_of(prop), rounds))


class Exact(Counting):
    limit: int = LIMIT

    def has_counted(self, host):
        return self.ticks == self.limit


@pytest.mark.parametrize("limit", [20, 2003])
def test_a_count_is_followed_to_its_limit(limit):
    assert forecast_for(Exact("waiter", limit=limit)).outlook is Outlook.RECOVERS


@pytest.mark.parametrize("limit", [20, 2003])
def test_a_run_is_stuck_once_it_has_passed_its_limit_in_vain(limit):
    stuck = forecast_for(Exact("waiter", limit=limit, never=True))
    assert (stuck.outlook, stuck.period, stuck.is_random) == (Outlook.STUCK, 0, False)
    assert stuck.calls < 600


@pytest.mark.parametrize(
    ("limit", "outlook"), [(-1, Outlook.STUCK), (10**8, Outlook.UNDECIDED), (2**31, Outlook.STUCK)]
)
def test_a_limit_too_far_for_a_jump_decides_nothing_unless_it_is_beyond_the_horizon(limit, outlook):
    assert forecast_for(Exact("waiter", limit=limit)).outlook is outlook


def test_a_count_that_no_jump_moves_is_undecided_and_its_line_is_named():
    result = forecast_for(slow_recoveries.GrowingList("waiter"))
    line = slow_recoveries.GrowingList.is_ready.__code__.co_firstlineno + 2
    assert result.outlook is Outlook.UNDECIDED
    assert result.place == f"slow_recoveries.py, line {line}"
    assert result.calls < 600


class Skipping(Counting):
    def has_counted(self, host):
        return 2 * self.ticks == 2003


def test_a_value_that_is_skipped_after_a_jump_decides_nothing():
    assert forecast_for(Skipping("waiter")).outlook is Outlook.UNDECIDED


def test_a_limit_that_no_condition_shows_is_passed_blindly():
    assert forecast_for(slow_recoveries.Ages("waiter")).outlook is Outlook.RECOVERS
    assert forecast_for(slow_recoveries.Ages("waiter", never=True)).outlook is Outlook.STUCK


@pytest.mark.slow
@pytest.mark.parametrize("name", ["ThreeStages", "InTimerData"])
def test_counts_of_other_shapes_recover(name):
    assert forecast_for(getattr(slow_recoveries, name)("waiter")).outlook is Outlook.RECOVERS


class Timeouts(Counting):
    term: int = 0

    def has_counted(self, host):
        if self.ticks >= 7:
            self.ticks = 0
            self.term += host.choose([1, 2])
        return False


def test_a_count_that_starts_over_has_a_period_and_a_draw_is_noted():
    result = forecast_for(Timeouts("waiter"))
    assert (result.outlook, result.period, result.is_random) == (Outlook.STUCK, 5, True)


class Failing(Counting):
    def has_counted(self, host):
        assert self.ticks < 20
        return False


def test_a_run_that_raises_later_decides_nothing():
    assert forecast_for(Failing("waiter")).outlook is Outlook.UNDECIDED


class Stopping(Counting):
    def wait(self, host):
        if self.ticks < 20:
            super().wait(host)

    def has_counted(self, host):
        return False


def test_a_run_that_stops_later_is_stuck():
    assert forecast_for(Stopping("waiter")).outlook is Outlook.STUCK


def test_a_message_in_flight_arrives_first():
    world = World.of(Sender("a", (1,)), Sink("sink"))
    prop = eventually(world)(lambda world: bool(world["sink"].notes))
    assert forecast(continued(prefix_of(prop), 0))[:2] == (Outlook.RECOVERS, 0)


def test_a_goal_may_have_the_only_condition_and_read_the_messages():
    prop = eventually(World.of(Ticker("a")))(
        lambda world: world["a"].ticks == 30 and not world.in_flight
    )
    assert forecast(continued(prefix_of(prop), 8)).outlook is Outlook.RECOVERS


def test_if_operands_cannot_be_read_any_counter_leaves_it_undecided(monkeypatch):
    monkeypatch.setattr(counting, "is_supported", lambda: False)
    run = continued(prefix_of(never(World.of(Ticker("a")))), 8)
    assert forecast(run).outlook is Outlook.UNDECIDED
