"""A pass names the actions that it needs to keep coming, and no others."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    action,
    bfs,
    check,
    eventual_synchrony,
    eventually,
    eventually_always,
    guided,
    leads_to,
    message,
    monitor,
    on,
    unfair,
    uniform,
    weakly_fair,
)
from happysim.sandbox import watchdog
from happysim.search.stages import follow_up_limits, users_may_stop
from happysim.search.stages.follow_up_limits import LimitReached
from happysim.testing import verify
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel


@message
class Price:
    edition: int


class Till(Node):
    edition: int = 0

    @on(Price)
    def update(self, host, sender, price):
        self.edition = max(self.edition, price.edition)


class Office(Node):
    edition: int = 0

    def publish(self, host):
        self.edition += 1
        host.send("till", Price(self.edition))


class SendsOnce(Office):
    @action
    def reprice(self, host):
        self.publish(host)


class Repeats(SendsOnce):
    def on_start(self, host):
        host.set_timer("repeat", seconds=1)

    @on.timer("repeat")
    def repeat(self, host):
        host.send("till", Price(self.edition))
        self.on_start(host)


class OnlyTicks(Repeats):
    @on.timer("repeat")
    def repeat(self, host):
        self.on_start(host)


class ByArticle(Office):
    @action(over=["tea", "jam"])
    def reprice(self, host, article):
        self.publish(host)


class Busy(SendsOnce):
    is_lit: bool = False

    @action
    def discount(self, host):
        self.publish(host)

    @action
    def blink(self, host):
        self.is_lit = not self.is_lit


class InTwoSteps(Office):
    is_draft: bool = False

    @action(when=lambda self: not self.is_draft)
    def reprice(self, host):
        self.edition += 1
        self.is_draft = True

    @action(when=lambda self: self.is_draft)
    def announce(self, host):
        self.is_draft = False
        host.send("till", Price(self.edition))


class Thrice(Office):
    @action(when=lambda self: self.edition < 3)
    def reprice(self, host):
        self.publish(host)


def shop(office=SendsOnce, drops=1, timing=None):
    return World.of(office("office"), Till("till"), faults=Faults(drops=drops), timing=timing)


def is_current(world):
    return world["till"].edition == world["office"].edition


def follows(*rules, **options):
    fair = [eventual_synchrony(), *rules]
    return leads_to(shop, when=lambda world: True, fair=fair, **options)(is_current)


def advice_on(prop, **options):
    verdict = check(prop, max_worlds=60, **options)
    assert not verdict.broken
    assert not any("ended early" in note for note in verdict.notes)
    answers = [note.answer for note in verdict.notes if "coming" in note]
    assert not (answers and verdict.holds)
    return "".join(answer.removeprefix("add ").partition(" to fair=")[0] for answer in answers)


@pytest.mark.parametrize(
    "timing", [None, slow_case(Timing(latency=(0.001, 0.01)))], ids=["untimed", "timed"]
)
@pytest.mark.parametrize(
    ("office", "drops", "names"),
    [
        (SendsOnce, 0, []),
        (Repeats, 1, []),
        (InTwoSteps, 0, []),
        slow_case(Thrice, 0, []),
        (SendsOnce, 1, ["reprice"]),
        slow_case(ByArticle, 1, ["reprice"]),
        slow_case(InTwoSteps, 1, ["reprice"]),
        (Busy, 1, ["discount", "reprice"]),
        slow_case(OnlyTicks, 1, ["reprice"]),
    ],
)
def test_only_the_actions_that_hide_a_lost_message_are_named(office, drops, names, timing):
    options = {"office": office, "drops": drops, "timing": timing}
    assert advice_on(follows(**options)) == (str(unfair(*names)) if names else "")
    if names:
        assert check(follows(unfair(*names), **options), max_worlds=5000).broken


@pytest.mark.parametrize(
    "by", [bfs(), slow_case(guided(runs=2, workers=1)), slow_case(uniform(runs=2, steps=10))]
)
def test_each_strategy_names_the_action(by):
    assert advice_on(follows(), by=by) == "unfair('reprice')"


@pytest.mark.parametrize(("office", "advice"), [(Repeats, ""), (SendsOnce, "unfair('reprice')")])
def test_an_action_is_not_named_just_because_the_goal_needs_it_twice(office, advice):
    declare = eventually(shop, fair=eventual_synchrony(), office=office)
    prop = declare(lambda world: is_current(world) and world["till"].edition >= 2)
    assert advice_on(prop) == advice


def test_a_lasting_goal_and_a_monitor_name_it():
    @eventually_always(shop, fair=eventual_synchrony())
    def has_a_price(world):
        return world["till"].edition > 0 or world["office"].edition == 0

    @monitor(shop, fair=eventual_synchrony())
    class lags:
        def __call__(self, world, moved):
            self.is_behind = not is_current(world)
            return True

        def is_hot(self):
            return self.is_behind

    assert advice_on(lags) == "unfair('reprice')"
    assert advice_on(has_a_price) == "unfair('reprice')"


def test_an_action_that_is_declared_fair_is_not_named():
    assert advice_on(follows(weakly_fair("reprice"))) == ""


def test_a_proof_names_it():
    class Turnstile(Node):
        quarter: int = 0

        @action
        def push(self, host):
            self.quarter = (self.quarter + 1) % 4

    declare = leads_to(World.of(Turnstile("t")), lambda world: True, fair=eventual_synchrony())
    prop = declare(lambda world: world["t"].quarter == 0)
    assert check(prop).withheld.exhaustive
    assert advice_on(prop) == "unfair('push')"


def test_no_cap_on_time_ends_this_search(monkeypatch):
    monkeypatch.setattr(follow_up_limits, "_SECONDS_MAX", -1e6)
    monkeypatch.setattr(watchdog, "_POLL_SECONDS", 0.001)
    assert advice_on(follows()) == "unfair('reprice')"


def test_there_is_no_proof_if_this_search_cannot_end(monkeypatch):
    def run_out_of_memory(*arguments):
        raise LimitReached("it ran out of memory")

    prop = follows().over(shop, office=Thrice, drops=0)
    assert check(prop).holds
    monkeypatch.setattr(users_may_stop, "limited", run_out_of_memory)
    assert check(prop).is_sampled
    verify(prop)
