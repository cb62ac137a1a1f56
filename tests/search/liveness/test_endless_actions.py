"""A pass names the actions that it needs to keep coming, and no others."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    bfs,
    call,
    check,
    eventual_synchrony,
    eventually,
    eventually_always,
    guided,
    leads_to,
    message,
    monitor,
    on,
    recovers,
    remote,
    simulated,
    unfair,
    uniform,
    weakly_fair,
)
from happysim.sandbox import watchdog
from happysim.search.stages import follow_up_limits, users_may_stop
from happysim.search.stages.follow_up_limits import LimitReached
from happysim.spec.property import PropertyError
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


@pytest.mark.parametrize(
    "timing", [None, slow_case(Timing(latency=(0.001, 0.01)))], ids=["untimed", "timed"]
)
@pytest.mark.parametrize(
    ("office", "drops", "advice"),
    [(SendsOnce, 1, "unfair('reprice')"), (Repeats, 1, ""), slow_case(InTwoSteps, 0, "")],
)
def test_recovers_names_an_action_that_hides_a_lost_message(office, drops, advice, timing):
    prop = recovers(shop, office=office, drops=drops, timing=timing)(is_current)
    assert advice_on(prop) == advice


def test_recovers_takes_both_answers():
    assert check(recovers(shop, fair=unfair("reprice"))(is_current), max_worlds=60).broken
    assert advice_on(recovers(shop, fair=weakly_fair("reprice"))(is_current)) == ""
    assert advice_on(recovers(shop, fair=unfair("reprice"), office=Repeats)(is_current)) == ""


def test_recovers_rejects_a_rule_that_it_would_ignore():
    with pytest.raises(PropertyError, match="no action 'reprize'"):
        check(recovers(shop, fair=unfair("reprize"))(is_current), max_worlds=60)
    with pytest.raises(PropertyError, match="use @eventually"):
        recovers(shop, fair=eventual_synchrony())


def test_recovers_may_ask_whether_a_user_can_still_do_something():
    def has_even_price(world):
        return is_current(world) and world["till"].edition % 2 == 0

    assert advice_on(recovers(shop, office=Repeats)(has_even_price)) == ""


def test_recovers_may_need_a_step_that_a_user_takes_once():
    class Resets(SendsOnce):
        has_lost: bool = False

        def on_restart(self, host):
            self.has_lost = True

        @action(when=lambda self: self.has_lost)
        def restore(self, host):
            self.has_lost = False

    world = World.of(Resets("office"), Till("till"), faults=Faults(crashes=1))
    prop = recovers(world)(lambda world: world["office"].is_up and not world["office"].has_lost)
    assert advice_on(prop) == ""


@pytest.mark.parametrize(
    ("office", "fair", "advice"),
    [
        (SendsOnce, "weak", "unfair('reprice')"),
        (SendsOnce, unfair("reprice"), "unfair('reprice')"),
        (SendsOnce, weakly_fair("reprice"), ""),
        (Repeats, "weak", ""),
    ],
)
def test_a_simulation_names_the_action(office, fair, advice):
    declare = eventually(shop, fair=fair, office=office)
    prop = declare(lambda world: is_current(world) and world["till"].edition > 0)
    verdict = check(prop, by=simulated(runs=2, until=20))
    answers = [note.answer for note in verdict.notes if "coming" in note]
    assert not verdict.broken
    assert [answer.split()[1] for answer in answers] == advice.split()


class Desk(Office):
    is_open: bool = False

    @remote
    def reprice(self, host):
        self.publish(host)

    @remote
    def toggle(self, host):
        self.is_open = not self.is_open


class RepeatingDesk(Desk):
    def on_start(self, host):
        host.set_timer("repeat", seconds=1)

    @on.timer("repeat")
    def repeat(self, host):
        host.send("till", Price(self.edition))
        self.on_start(host)


def reprices():
    while True:
        yield call("office", Desk.reprice())


def reprices_often():
    for _ in range(100):
        yield call("office", Desk.reprice())


def opens_and_closes():
    while True:
        yield call("office", Desk.toggle())
        yield call("office", Desk.toggle())


def scripted(script=reprices, office=Desk):
    faults = Faults(drops=1, droppable=("office", "till"))
    return World.of(office("office"), Till("till"), Script("clerk", script), faults=faults)


def test_an_endless_script_is_named():
    answer = unfair("clerk invoke")
    assert advice_on(follows().over(scripted)) == str(answer)
    assert advice_on(recovers(scripted)(is_current)) == str(answer)
    assert check(follows(answer).over(scripted), max_worlds=5000).broken
    assert check(recovers(scripted, fair=answer)(is_current), max_worlds=60).broken
    assert advice_on(follows(weakly_fair("clerk invoke")).over(scripted)) == ""


def test_a_script_is_not_named_if_it_ends_or_a_timer_repairs():
    assert advice_on(follows().over(scripted, script=reprices_often)) == ""
    assert advice_on(follows().over(scripted, office=RepeatingDesk)) == ""


def test_a_script_is_not_named_for_the_call_that_finishes_its_work():
    declare = leads_to(
        scripted, lambda world: True, fair=eventual_synchrony(), script=opens_and_closes
    )
    assert advice_on(declare(lambda world: not world["office"].is_open)) == ""


class Clerk(Node, client=True):
    async def on_start(self, host):
        while True:
            await host.call("office", Desk.reprice())


class SlowClerk(Node, client=True):
    async def on_start(self, host):
        while True:
            await host.call("office", Desk.reprice())
            await host.sleep(1)


class Temp(Node, client=True):
    async def on_start(self, host):
        for _ in range(100):
            await host.call("office", Desk.reprice())


class Porter(Node, client=True):
    async def on_start(self, host):
        while True:
            await host.call("office", Desk.toggle())
            await host.call("office", Desk.toggle())


def staffed(client=Clerk, office=Desk, timing=None):
    faults = Faults(drops=1, droppable=("office", "till"))
    return World.of(office("office"), Till("till"), client("clerk"), faults=faults, timing=timing)


@pytest.mark.parametrize(
    "timing", [None, slow_case(Timing(latency=(0.001, 0.01)))], ids=["untimed", "timed"]
)
@pytest.mark.parametrize("client", [Clerk, slow_case(SlowClerk)])
def test_an_endless_async_client_is_named(client, timing):
    world = staffed(client, timing=timing)
    answer = unfair("clerk call-in")
    assert advice_on(follows().over(world)) == str(answer)
    assert advice_on(recovers(world)(is_current)) == str(answer)
    assert check(follows(answer).over(world), max_worlds=5000).broken
    assert check(recovers(world, fair=answer)(is_current), max_worlds=60).broken
    never_stops = weakly_fair("clerk call-in")
    assert advice_on(follows(never_stops).over(world)) == ""
    assert advice_on(recovers(world, fair=never_stops)(is_current)) == ""


def test_a_simulation_names_an_async_client():
    declare = eventually(staffed, client=SlowClerk)
    prop = declare(lambda world: is_current(world) and world["till"].edition > 0)
    verdict = check(prop, by=simulated(runs=2, until=20))
    assert any("unfair('clerk call-in')" in note.answer for note in verdict.notes if note.is_doubt)


def test_an_async_client_is_not_named_if_it_ends_or_a_timer_repairs():
    assert advice_on(follows().over(staffed, client=Temp)) == ""
    assert advice_on(follows().over(staffed, office=RepeatingDesk)) == ""
    assert advice_on(follows(unfair("clerk call-in")).over(staffed, office=RepeatingDesk)) == ""


def test_an_async_client_is_not_named_for_the_call_that_finishes_its_work():
    declare = leads_to(staffed, lambda world: True, fair=eventual_synchrony(), client=Porter)
    assert advice_on(declare(lambda world: not world["office"].is_open)) == ""
