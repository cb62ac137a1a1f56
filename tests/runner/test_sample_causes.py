"""A sample names the cause for which it has no proof, and offers only a bound that gives one."""

import re

import pytest

from happysim import (
    Node,
    Timing,
    World,
    action,
    always,
    check,
    eventually,
    message,
    monitor,
    on,
    quiescent,
    reachable,
    remote,
)
from happysim.front.reporting.results import result_of
from happysim.front.reporting.rows import Row, row_of
from happysim.front.verification import verdict_with_notes
from happysim.proofs import bounded_proof_of
from happysim.runner import bound_trial
from happysim.runner.samples import as_sample
from happysim.runner.turns import TurnLimits, take_turn
from happysim.runner.worker_searches import Search
from happysim.sans_io import connect
from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.endless_growth import keeps_growing_above
from happysim.search.state_sets.growing_parts import growing_in
from happysim.search.state_sets.sizes import Quantity
from happysim.spec.budget import Budget, budget_sample_of
from happysim.spec.missing_proof import Remedy
from happysim.spec.report import Report
from tests.support.provers import without_proof_for_all_values


@message
class Put:
    value: int


@message
class Stored:
    pass


class Writer(Node):
    version: int = 0

    def on_start(self, host):
        host.send("store", Put(0))

    @on(Stored)
    def write(self, host, sender, stored):
        if host.choose([True, False]):
            self.version += 1
            host.send("store", Put(self.version))


class Store(Node):
    value: int = 0

    @on(Put)
    def put(self, host, sender, put):
        self.value = put.value
        host.reply(Stored())

    @remote
    def get(self, host):
        return self.value


class TwoCounters(Node):
    first: int = 0
    second: int = 0
    stage: int = 0

    @action
    def count(self, host):
        self.first += 10
        self.stage = min(self.stage + 1, 3)

    @action
    def count_other(self, host):
        self.second += 1


class ManyCounters(Node):
    a: int = 0
    b: int = 0
    c: int = 0
    d: int = 0
    e: int = 0
    f: int = 0
    limited: int = 0

    @action(over=[*"abcdef"])
    def count(self, host, name):
        setattr(self, name, getattr(self, name) + 1)

    @action(when=lambda self: self.limited < 30)
    def count_to_limit(self, host):
        self.limited += 1


class Candidate(Node):
    """Its log grows only if it waits for the answer to its latest campaign."""

    term: int = 0
    log: list[int] = []

    @action
    def campaign(self, host):
        self.term += 1
        host.send("store", Put(0))

    @on(Stored)
    def win(self, host, sender, stored):
        if self.term not in self.log:
            self.log.append(self.term)


class Leader(Candidate):
    pass


class Talker(Node):
    text: str = ""

    @action
    def talk(self, host):
        self.text += "a"


class CountingTalker(Talker):
    count: int = 0

    @action
    def step(self, host):
        self.count += 1


class Chatter:
    def __init__(self, name):
        self.text = ""

    def talk(self):
        self.text += "a"


class Sleeper(Node):
    async def on_start(self, host):
        rounds = 0
        while True:
            await host.sleep(1)
            rounds += 1


class Retrier(Node):
    async def on_start(self, host):
        while True:
            try:
                await host.call("store", Store.get(), timeout=1)
            except TimeoutError:
                await host.sleep(1)


class Repeater(Node):
    def on_start(self, host):
        host.set_timer("again", seconds=1)

    @on.timer("again")
    def again(self, host):
        host.send("store", Put(1))
        host.set_timer("again", seconds=1)

    @on(Stored)
    def ignore(self, host, sender, stored):
        pass


class ClockReader(Repeater):
    last: float = 0.0

    @on(Stored)
    def ignore(self, host, sender, stored):
        self.last = host.now_seconds


class Content:
    def __call__(self, world, choice):
        return True


def scenario_with(kind, **options):
    return lambda: World.of(kind("node"), Store("store"), **options)


def is_stored(world):
    return world["node"].version == world["store"].value


def search_of(*properties, seconds=0.1):
    return Search(properties[0].scenario, [*properties], None, {}, None, budget=seconds)


def report_on(*properties, seconds=0.1):
    return take_turn(search_of(*properties, seconds=seconds), TurnLimits())


def growing_of(prop):
    return growing_in(CheckedSearch(prop.scenario, [], prop.scenario.bounds))


@pytest.mark.parametrize(
    ("kind", "text"),
    [
        (TwoCounters, "`first` and `second` of TwoCounters keep growing"),
        (ManyCounters, "`a`, `b`, `c`, `d`, `e` and `f` of ManyCounters keep growing"),
        (Leader, "`log` and `term` of Candidate keep growing"),
        (
            CountingTalker,
            "`count` of CountingTalker keeps growing, and `text` of Talker keeps taking new values",
        ),
        (Talker, "`text` of Talker keeps taking new values"),
        (connect(Chatter, timeouts="talk"), "the connected Chatter keeps taking new values"),
        (Sleeper, "local `rounds` of Sleeper.on_start keeps growing"),
        (Retrier, "the open calls of Retrier keep growing"),
        (Repeater, ""),
    ],
)
def test_all_that_grows_is_named_and_nothing_else(kind, text):
    assert growing_of(always(scenario_with(kind))(lambda world: True)).text == text


class BusyStore(Store):
    @action
    def count(self, host):
        self.value += 1


class Handler(Node):
    """Counts up to `most`, once the store has answered."""

    most: int | None
    is_ready: bool = False
    handled: int = 0

    async def on_start(self, host):
        while True:
            try:
                await host.call("store", Store.get(), timeout=1)
                self.is_ready = True
            except TimeoutError:
                await host.sleep(1)

    @action(when=lambda self: self.is_ready and self.handled != self.most)
    def handle(self, host):
        self.handled += 1


@pytest.mark.parametrize("most", [None, 60])
def test_a_counter_beside_a_busy_node_is_taken_for_finite_only_if_it_is(most):
    prop = always(lambda: World.of(Handler("node", most), BusyStore("store")))(lambda world: True)
    search = CheckedSearch(prop.scenario, [], prop.scenario.bounds)
    handled = Quantity(Handler, ("handled",), is_length=False)
    assert keeps_growing_above(50, handled, search) is (most is None)


def test_a_limit_allows_two_steps_of_any_size():
    bound = growing_of(always(scenario_with(TwoCounters))(lambda world: True)).bound
    assert {limit.path: limit.size for limit in bound.limits} == {("first",): 20, ("second",): 2}


@pytest.mark.parametrize(
    ("scenario", "cause", "remedy"),
    [
        (scenario_with(ClockReader, timing=Timing()), "reads (the|its) clock", Remedy.MORE_RUNS),
        (scenario_with(Repeater), "can send Put.* any number of times", Remedy.LIMIT_RESENDS),
    ],
)
def test_another_cause_is_named(scenario, cause, remedy):
    prop = always(scenario)(lambda world: len(world.in_flight) >= 0)
    report = report_on(prop, seconds=0.02)
    missing = budget_sample_of(report[prop]).missing_proof
    assert re.search(cause, missing.cause)
    assert re.search(cause, str(report[prop]))
    assert missing.remedy is remedy
    row = row_of("home", result_of(prop, report), report)
    assert Row.loads(row.dumps()).missing_proof == missing


class CountingRetrier(Retrier):
    calls: int = 0

    @action
    def count(self, host):
        self.calls += 1


@pytest.mark.parametrize(
    ("kind", "holds", "cause"),
    [
        (
            Retrier,
            lambda world: world["node"].open_calls >= 0,
            "the open calls of Retrier keep growing, and it reads the timers, the open calls",
        ),
        (CountingRetrier, lambda world: True, "`calls` of CountingRetrier keeps growing$"),
    ],
)
def test_retries_are_blamed_only_if_no_proof_can_cover_them(kind, holds, cause, monkeypatch):
    without_proof_for_all_values(monkeypatch)
    prop = always(scenario_with(kind))(holds)
    assert re.match(cause, budget_sample_of(report_on(prop, seconds=1)[prop]).missing_proof.cause)


def test_resends_are_named_beside_growth_if_they_too_rule_out_a_proof():
    def scenario():
        return World.of(Repeater("node"), Store("store"), Talker("talker"))

    prop = monitor(scenario)(Content)
    cause = budget_sample_of(report_on(prop, seconds=0.02)[prop]).missing_proof.cause
    assert re.fullmatch("`text` of Talker keeps .*, and .* any number of times", cause)


def test_a_limit_for_a_liveness_property_comes_with_a_caution():
    prop = eventually(scenario_with(Sleeper))(lambda world: True)
    budget = Budget()
    budget.growing = growing_of(prop)
    report = as_sample(Report.empty(prop.scenario, [prop], "budget"), budget)
    assert "may hide a livelock" in budget_sample_of(report[prop]).missing_proof.line()


def test_no_limit_is_advised_for_the_liveness_of_retries():
    prop = eventually(scenario_with(Retrier))(lambda world: True)
    budget = Budget()
    budget.growing = growing_of(prop)
    report = as_sample(Report.empty(prop.scenario, [prop], "budget"), budget)
    assert budget_sample_of(report[prop]).missing_proof.remedy is Remedy.MORE_RUNS


def test_a_quiescent_property_is_offered_a_bound_that_ends_in_holds():
    prop = quiescent(scenario_with(Writer))(is_stored)
    text = str(verdict_with_notes(prop, report_on(prop)))
    assert "`version` of Writer keep growing" in text
    within = eval(re.search(r"within=(lambda world: .*\))\)", text)[1])
    assert check(prop, within=within).holds


def tried(*properties):
    """Return the report of a trial after a search that has decided none of `properties`."""
    budget = Budget(1)
    budget.growing = growing_of(properties[0])
    report = Report.empty(properties[0].scenario, properties, "budget")
    return bound_trial.with_tried_bound(report, search_of(*properties), budget)


def test_no_bound_is_offered_that_excludes_a_goal():
    prop = quiescent(scenario_with(Writer))(is_stored)
    assert bounded_proof_of(tried(prop)[prop])
    goal = reachable(prop.scenario)(lambda world: world["store"].value == 5)
    assert bounded_proof_of(tried(prop, goal)[prop]) is None


def test_a_violation_that_only_the_trial_finds_is_reported():
    prop = quiescent(scenario_with(Writer))(lambda world: world["store"].value < 2)
    verdict = tried(prop)[prop]
    assert verdict.broken
    assert verdict.within is None
