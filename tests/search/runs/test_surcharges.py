"""The budget counts more for large states and for many properties, and nothing more for others."""

from __future__ import annotations

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    eventually,
    explore,
    message,
    on,
    ordered,
    portfolio,
    recovers,
    weakly_fair,
)
from happysim.content.freeze import freeze
from happysim.invariants import single_leader_per_term
from happysim.kernel.switch import VARIABLE
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.guided_search import GuidedSearch, Options
from happysim.search.liveness import probe_limit
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.stages.bounds import with_history_variables
from happysim.search.timing.searches import Guided, Live, Zones
from happysim.spec.budget import Budget
from happysim.spec.scenario import Bounds
from happysim.worlds.past import Past
from happysim.worlds.tables.surcharges import SMALL_CALL, size_of
from tests.models.growing_journal import journal
from tests.support.kernels import one_kernel

LARGE = 1000


@pytest.fixture(autouse=True)
def small_probes(monkeypatch):
    monkeypatch.setattr(probe_limit, "_WORK_MIN", 0)


def has_no_more(world):
    return len(world["archive"].lines) <= len(world["journal"].lines)


def has_three_batches(world):
    return len(world["archive"].lines) >= 3 * world["journal"].batch


def search_of(properties=1, **options):
    def scenario():
        return journal(**options)

    checked = [always(scenario)(has_no_more) for _ in range(properties)]
    return CheckedSearch(checked[0].scenario, checked, Bounds())


def guided_work(**options):
    runs = GuidedSearch(search_of(**options), Options(seed=1, workers=1), None)
    list(runs.advance(3000))
    runs.close()
    return runs.budget_work / runs.tally.steps


def random_work(**options):
    runs = MixedRuns(search_of(**options), seed=1)
    runs.run()
    return runs.budget_work / runs.explored.steps


def timed_work(kind):
    search = kind.search
    kind.advance(list(search.properties))
    return kind.budget_work / kind.explored.steps


def live_work(**options):
    return timed_work(Live(search_of(is_timed=True, has_users=False, **options), 1))


def timed_guided_work(**options):
    search = search_of(is_timed=True, has_users=False, **options)
    return timed_work(Guided(search, 1, Live(search, 1)))


def zone_work(**options):
    return timed_work(Zones(search_of(is_timed=True, **options), is_alone=True))


PARTICIPANTS = [guided_work, random_work, live_work, timed_guided_work, zone_work]


@pytest.mark.parametrize("work_of_step", PARTICIPANTS)
def test_a_step_costs_more_once_the_state_has_grown(work_of_step):
    assert work_of_step(batch=LARGE) > 3 * work_of_step(batch=1)


@pytest.mark.slow
@pytest.mark.parametrize("work_of_step", [guided_work, random_work, timed_guided_work])
def test_a_step_costs_more_with_many_properties(work_of_step):
    assert work_of_step(properties=60) > 3 * work_of_step(properties=1)


def test_small_states_and_a_few_properties_have_no_surcharge():
    search = search_of(properties=3)
    MixedRuns(search, seed=1).run()
    assert search.tables.surcharges.evaluations > 0
    assert search.tables.surcharges.total == 0


@pytest.mark.parametrize("length", [3, 25, 100, 1001])
def test_the_size_of_a_long_collection_is_estimated(length):
    # A frozen container counts as one value, and its type as another.
    assert size_of(freeze([(1, 2)] * length)) == 2 + 4 * length
    pairs = dict.fromkeys(range(length), (1, 2))
    assert size_of(freeze(pairs)) == pytest.approx(2 + 5 * length, rel=0.15)


KINDS = {
    "always": lambda scenario: always(scenario)(has_no_more),
    "recovers": lambda scenario: recovers(scenario)(has_three_batches),
    "eventually": lambda scenario: eventually(scenario, fair=weakly_fair("deliver", "fire", "act"))(
        has_three_batches
    ),
}


def counts_of(prop):
    budget = Budget(0.03, must_yield=True)
    report = explore(prop.scenario, prop, by=portfolio(workers=1), budget=budget)
    assert report.stopped == "budget"
    return report.worlds, report.steps, budget.work


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_a_budget_covers_fewer_states_if_they_are_large(kind):
    small, _, _ = counts_of(KINDS[kind](lambda: journal(1)))
    large, _, _ = counts_of(KINDS[kind](lambda: journal(LARGE)))
    assert large < 0.7 * small


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
@one_kernel
def test_the_counts_depend_on_neither_the_kernel_nor_an_earlier_search(kind, monkeypatch):
    prop = KINDS[kind](lambda: journal(40))
    first = counts_of(prop)
    assert counts_of(prop) == first
    monkeypatch.setenv(VARIABLE, "reference")
    assert counts_of(prop) == first


@pytest.mark.parametrize("work_of_step", [guided_work, random_work])
@one_kernel
def test_runs_cost_the_same_on_both_kernels(work_of_step, monkeypatch):
    first = work_of_step(batch=200, properties=8)
    monkeypatch.setenv(VARIABLE, "reference")
    assert work_of_step(batch=200, properties=8) == first


def test_guided_runs_pay_for_their_calls_if_no_property_reads_the_state():
    prop = always(lambda: journal(LARGE))(lambda world: True)
    search = CheckedSearch(prop.scenario, [prop], Bounds())
    runs = GuidedSearch(search, Options(seed=1, workers=1), None)
    list(runs.advance(5000))
    runs.close()
    assert runs.tally.surcharge > runs.tally.work


@message
class Line:
    pass


class Sender(Node):
    burst: int = 1

    @action
    def send(self, host):
        for _ in range(self.burst):
            host.broadcast(Line())

    @on(Line)
    def read(self, host, sender, line):
        pass


@pytest.mark.slow
def test_a_budget_covers_fewer_states_if_their_queues_are_long():
    def states_with(burst):
        def scenario():
            return World.of(*(Sender(name, burst=burst) for name in "abc"), network=ordered())

        return counts_of(always(scenario)(lambda world: True))[0]

    assert states_with(100) < states_with(4) / 2


def test_a_large_history_variable_has_a_surcharge_and_a_small_one_none():
    def surcharge(size):
        past = Past((), lambda _, node: (len(node.lines),) * size)

        def scenario():
            return journal(batch=1)

        @always(scenario)
        @past.reader
        def has_its_size(world):
            return len(past.of(world, "journal")) == size

        with_past = with_history_variables(has_its_size.scenario, [has_its_size])
        search = CheckedSearch(with_past, [has_its_size], Bounds())
        runs = GuidedSearch(search, Options(seed=1, workers=1), None)
        list(runs.advance(5000))
        runs.close()
        return runs.tally.surcharge

    assert surcharge(20) == surcharge(1)
    assert surcharge(LARGE) > LARGE


@message
class Flash:
    pass


class Blinker(Node):
    is_lit: bool = False

    @action
    def blink(self, host):
        self.is_lit = True
        host.send(self.name, Flash())
        self.is_lit = False

    @on(Flash)
    def see(self, host, sender, flash):
        pass


class Sleeper(Node):
    @action
    async def nap(self, host):
        await host.sleep(1)


def surcharge_of_action(kind, prop_of=None):
    def scenario():
        return World.of(kind("a"))

    prop = prop_of(scenario) if prop_of else always(scenario)(lambda world: True)
    search = CheckedSearch(with_history_variables(prop.scenario, [prop]), [prop], Bounds())
    tables = search.tables
    (world,) = search.starts.values()
    state = world.state_number(0)
    before = tables.surcharges.total
    tables.surcharges.add_call(0, state, None, tables.own_effects(0, state)[0])
    return tables.surcharges.total - before


def test_a_call_costs_more_if_the_handlers_wait():
    assert surcharge_of_action(Sleeper) > surcharge_of_action(Blinker) == 0


def test_a_call_costs_more_if_a_history_variable_repeats_it():
    def one_leader(scenario):
        return single_leader_per_term(scenario, term=lambda node: 1, leads="is_lit")

    assert surcharge_of_action(Blinker, one_leader) > SMALL_CALL
