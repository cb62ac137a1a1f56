"""Under the default budget, the search of an endless model stops early, and its runs go on."""

from __future__ import annotations

from dataclasses import replace
from itertools import chain, repeat

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    eventual_synchrony,
    explore,
    leads_to,
    monitor,
    on,
    ordered,
    portfolio,
    reachable,
)
from happysim.networks import causal, tcp, unordered
from happysim.proofs import bounded_proof_of
from happysim.runner.samples import as_sample
from happysim.search import turn_loop
from happysim.search.exhaustive.outlook import Frontier
from happysim.search.interleaved import interleaving
from happysim.search.interleaved.interleaving import Interleaving
from happysim.search.interleaved.passes import Passes
from happysim.search.runs.long_run import LongRun
from happysim.search.state_sets import endless_growth
from happysim.search.state_sets.prover import Prover
from happysim.search.turn_loop import TurnLoop
from happysim.spec.budget import Budget, Outlook, budget_sample_of
from tests.models.resending import Store, confirmed_is_stored, writer_and_disk
from tests.support.kernels import one_kernel
from tests.support.provers import without_proof_for_all_values
from tests.support.tables import slow_case

pytestmark = one_kernel

EARLY = replace(portfolio(workers=1), head_start=50)


def stored(**options):
    return always(writer_and_disk, most=None, **options)(confirmed_is_stored)


def searched(*properties, seconds=0.05, **options):
    budget = Budget(seconds, **options)
    return as_sample(explore(properties[0].scenario, *properties, by=EARLY, budget=budget), budget)


class Content:
    def __call__(self, world, choice):
        return True


class Counter(Node):
    most: int | None
    count: int = 0

    @action(when=lambda self: self.count != self.most)
    def add(self, host):
        self.count += 1


class Pinger(Counter):
    def on_start(self, host):
        host.set_timer("ping")

    @on.timer("ping")
    def ping(self, host):
        host.broadcast(Store(0))
        host.set_timer("ping")

    @on(Store)
    def ignore(self, host, sender, message):
        pass


def counting(kind, names, most, **options):
    nodes = [kind(name, most=most) for name in names]
    return always(lambda: World.of(*nodes, **options))(lambda world: True)


@pytest.fixture
def stops(monkeypatch):
    stopped = []
    stop = Passes.stop

    def recorded(passes):
        stopped.append(passes)
        stop(passes)

    monkeypatch.setattr(Passes, "stop", recorded)
    return stopped


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"network": ordered()}], ids=["unordered", "ordered"])
def test_the_runs_lose_no_work_to_a_search_that_stops(options, monkeypatch):
    early = searched(stored(**options))
    monkeypatch.setattr(TurnLoop, "may_save_work", lambda loop: False)
    whole = searched(stored(**options))
    assert 4 * early.worlds < whole.worlds
    assert early.runs >= whole.runs
    assert early.stopped == "budget"


@pytest.mark.slow
def test_the_graph_of_a_monitor_stops_too():
    prop = monitor(writer_and_disk, most=None)(Content)
    assert searched(prop, seconds=0.2).worlds == searched(prop, seconds=0.3).worlds


@pytest.mark.slow
@pytest.mark.parametrize("network", [unordered, slow_case(tcp), slow_case(causal)])
def test_fields_that_keep_growing_stop_the_search_without_any_message(network, stops):
    prop = counting(Counter, "abcdef", None, network=network())
    verdict = searched(prop)[prop]
    assert not budget_sample_of(verdict).may_be_finite
    assert "; no proof, because `count` keeps growing; " in verdict.reason
    assert stops


@pytest.fixture
def short_greedy_runs(monkeypatch):
    """Scale the greedy runs down to the small budgets of these tests."""
    monkeypatch.setattr(endless_growth, "_ROUNDS", 40)
    monkeypatch.setattr(endless_growth, "_WORK_MAX", 20_000)


@pytest.mark.slow
@pytest.mark.parametrize("names", ["ab", "abc"])
@pytest.mark.usefixtures("short_greedy_runs")
def test_a_search_stops_although_it_is_deeper_than_the_greedy_run(names, monkeypatch):
    monkeypatch.setattr(interleaving, "_LITTLE_MEMORY", 0)
    prop = counting(Counter, names, None)
    early = searched(prop)
    assert any("stopped early, because a field grows" in note for note in early[prop].notes)
    monkeypatch.setattr(TurnLoop, "may_save_work", lambda loop: False)
    whole = searched(prop)
    assert 2 * early.worlds < whole.worlds
    assert not any("stopped early" in note for note in whole[prop].notes)


@pytest.mark.usefixtures("short_greedy_runs")
def test_a_counter_whose_limit_only_the_long_run_sees_keeps_its_proof(stops):
    prop = counting(Counter, "ab", 80)
    assert searched(prop, seconds=0.06)[prop].exhaustive
    assert not stops


@pytest.mark.parametrize("memory", [0, interleaving._LITTLE_MEMORY])
@pytest.mark.usefixtures("short_greedy_runs")
def test_small_levels_keep_their_proof_beyond_the_long_run(memory, monkeypatch):
    monkeypatch.setattr(interleaving, "_LITTLE_MEMORY", memory)
    monkeypatch.setattr(interleaving, "_DEEP_PART", 0)
    scenario = counting(Counter, "a", 1000).scenario
    # Only the breadth-first search can prove a property that reads the messages.
    prop = always(scenario)(lambda world: not world.in_flight)
    assert searched(prop, seconds=0.6)[prop].holds is (memory > 0)


@pytest.mark.slow
@pytest.mark.parametrize("most", [slow_case(None), 60])
@pytest.mark.parametrize("kind", ["invariant", slow_case("monitor")])
def test_counters_may_be_finite_only_if_they_stop(kind, most):
    prop = counting(Counter, "abcd", most)
    if kind == "monitor":
        prop = monitor(prop.scenario)(Content)
    sample = budget_sample_of(searched(prop, seconds=0.01)[prop])
    assert sample.may_be_finite is (most is not None)


def test_a_search_that_is_on_course_to_end_gets_one_budget(monkeypatch):
    monkeypatch.setattr(Frontier, "outlook", Outlook.ENDING)
    prop = always(counting(Counter, "abcdefghijkl", 3).scenario)(lambda world: not world.in_flight)
    overruns = []
    work = budget_sample_of(searched(prop, seconds=0.02, on_overrun=overruns.append)[prop]).work
    assert (work // 20_000, overruns) == (1, [])


def test_the_budget_counts_all_work_that_is_done_and_no_other(monkeypatch):
    done = []
    conclude = Interleaving.conclude

    def count_and_conclude(loop):
        (long_run,) = (sampler for sampler in loop.samplers if isinstance(sampler, LongRun))
        assert loop.spare_work > 0
        done.append(loop.search_work)
        done.extend(part.budget_work for part in (loop.proofs, loop.guided, long_run))
        return conclude(loop)

    monkeypatch.setattr(Interleaving, "conclude", count_and_conclude)
    without_proof_for_all_values(monkeypatch)
    prop = counting(Counter, "abcd", None)
    work = budget_sample_of(searched(prop, seconds=0.5)[prop]).work
    assert min(done) > 0
    assert work == sum(done)


@pytest.mark.parametrize(("kind", "names", "most"), [(Counter, "ab", 60), (Pinger, "abc", 12)])
def test_a_search_that_will_end_is_not_stopped(kind, names, most, stops):
    prop = counting(kind, names, most)
    assert searched(prop)[prop].exhaustive
    assert not stops


@pytest.mark.slow
def test_the_search_goes_on_for_a_proof_or_a_run_that_was_asked_for(stops):
    prop = stored()
    searched(prop, seconds=0.01, wants_proof=True, must_yield=True)
    never = reachable(prop.scenario)(lambda world: False)
    searched(prop, never, seconds=0.01, must_yield=True)
    assert not stops


@pytest.mark.slow
def test_a_shortest_counterexample_outlasts_the_states(stops):
    prop = stored()
    unwritten = always(prop.scenario)(lambda world: world["disk"].value == 0)
    verdict = searched(prop, unwritten, seconds=0.01)[unwritten]
    assert stops
    assert (len(verdict.schedule), verdict.shortest) == (3, True)


@pytest.mark.slow
def test_the_prover_stops_at_a_bound_that_is_wide_enough(monkeypatch):
    without_proof_for_all_values(monkeypatch)
    provers = []
    monkeypatch.setattr(Prover, "stop_widening", lambda prover: provers.append(prover.work))
    prop = stored()
    assert bounded_proof_of(searched(prop, seconds=1)[prop])
    assert len(set(provers)) == 1


def fill_memory(monkeypatch, readings):
    """Let the memory seem full whenever `readings` says so, once a third of the budget is used."""
    pause = TurnLoop.pause

    def pause_or_stop(loop):
        budget = loop.bounds.budget
        if budget and (budget.earlier_work or budget.used > 1 / 3) and next(readings):
            loop.stop("memory")
        pause(loop)

    monkeypatch.setattr(TurnLoop, "pause", pause_or_stop)


def is_written(world):
    return world["writer"].written > 0


@pytest.mark.parametrize("is_of_liveness", [False, True])
def test_after_full_memory_the_pass_is_a_sample_that_says_so(is_of_liveness, monkeypatch):
    prop = stored()
    if is_of_liveness:
        declare = leads_to(prop.scenario, when=is_written, fair=eventual_synchrony())
        prop = declare(lambda world: world["disk"].value > 0)
    fill_memory(monkeypatch, chain([True], repeat(False)))
    verdict = searched(prop)[prop]
    assert budget_sample_of(verdict).is_capped
    assert any("the states filled the memory" in note for note in verdict.notes)


@pytest.mark.parametrize("wants_proof", [False, True])
def test_full_memory_is_no_pass_if_a_proof_is_wanted_or_runs_have_no_room(wants_proof, monkeypatch):
    prop = stored()
    fill_memory(monkeypatch, chain([True], repeat(not wants_proof)))
    report = searched(prop, wants_proof=wants_proof)
    assert (report.stopped, budget_sample_of(report[prop])) == ("memory", None)


@pytest.mark.slow
def test_the_loop_stops_at_the_memory_limit(monkeypatch):
    monkeypatch.setattr(turn_loop, "used_mib", lambda: 1 << 40)
    assert searched(stored()).stopped == "memory"
