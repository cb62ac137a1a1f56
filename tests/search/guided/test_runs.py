"""Guided runs take the steps that worlds take, and the same ones on both kernels."""

from importlib import import_module

import pytest

from benchmarks.bugs import general_suites
from benchmarks.planted.deep_bugs import abd
from benchmarks.planted.public_bugs import (
    adopted_paxos,
    adopted_raft_members,
    one_node_elasticsearch,
    one_node_epaxos,
    tikv,
)
from happysim import World, always, check, guided, monitor, quiescent, step_always
from happysim.kernel.switch import VARIABLE
from happysim.search.guided.episode import Limits, Plan
from happysim.search.guided.model import FLOODING, PLAIN, REDELIVERIES
from happysim.spec.scenario import Bounds
from properties.raft.bugs import leases
from properties.raft.bugs import safety as broken_raft
from properties.support.sizes import sized
from tests.search.guided.protocols import (
    NETWORKS,
    Gossip,
    gossip,
    leader_completeness,
    oddities,
    relays,
)
from tests.support.kernels import needs_native, one_kernel
from tests.support.tables import combinations

FAULTS = {
    "messages": {"drops": 2, "duplicates": 2, "partitions": 2},
    "crashes": {"crashes": 2, "partial_sends": 1, "unsynced_loss": True, "down_max": 1},
    "disks": {"crashes": 3, "wipes": 1, "stales": 1, "lies": 1, "fills": 1},
}
STYLES = {"plain": PLAIN, "redeliveries": REDELIVERIES, "flooding": FLOODING}


def episode(*properties, style=PLAIN, seed=1, novelty=None, **bounds):
    bounds = Bounds(**{"history": True, "uses_up": True, **bounds})
    plan = Plan(properties[0].scenario.afresh(), properties, bounds, seed, novelty, True)
    return plan.episode(style, Limits())


def responding_early():
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(general_suites.FOLDER)
        register = import_module("abd_register")
    return register.BUGS["repairs_in_background"]()["linearizable[3_nodes]"]


def schedules(made, count):
    for _ in range(count):
        if made.run() is None:
            return
        yield made.model.schedule(made.runs.steps())


@pytest.mark.slow
@pytest.mark.parametrize("network", NETWORKS)
@pytest.mark.parametrize("faults", [*FAULTS][:: sized(6, 1)])
@one_kernel
def test_each_run_ends_in_the_state_that_its_steps_reach_in_a_world(network, faults):
    seen = set()

    def note(world):
        seen.add((world.digest(), world.history))
        return True

    made = episode(always(gossip, network=network, **FAULTS[faults])(note))
    first, budgets = made.search.starts[""], set()
    declared = {name for name in FAULTS[faults] if name not in ("unsynced_loss", "down_max")}
    # These networks have no step that pays this budget.
    declared.discard({"duplicating": "duplicates", "ordered": "partial_sends"}.get(network))
    for count, schedule in enumerate(schedules(made, 5000)):
        last = first.after(*schedule)
        assert (last.digest(), last.history) in seen
        budgets.update(name for step in schedule for name in step.budgets)
        if count >= 100 and budgets >= declared:
            break
    assert budgets >= declared


@pytest.mark.parametrize(
    ("style", "network", "faults"),
    combinations(["redeliveries", "flooding"], NETWORKS, [*FAULTS][:: sized(6, 1)]),
)
@one_kernel
def test_each_state_of_a_run_with_late_messages_is_real_and_checked(style, network, faults):
    seen = set()

    def note(world):
        seen.add((world.digest(), world.history))
        return True

    def within(world):
        return world["a"].taken < 3

    prop = always(relays, network=network, **FAULTS[faults])(note)
    made = episode(prop, style=STYLES[style], within=within)
    for schedule in schedules(made, sized(8, 30)):
        world = made.search.starts[""]
        for step in schedule:
            world = world.after(step)
            assert (world.digest(), world.history) in seen
            assert within(world)


def watching(scenario=gossip, **arguments):
    @monitor(scenario, **arguments)
    class Most:
        def __init__(self):
            self.most = 0

        def __call__(self, world, name):
            self.most = max(self.most, world["a"].seen)
            return True

    return Most


def everything(scenario=gossip, **arguments):
    return [
        always(scenario, **arguments)(lambda world: len(world["a"].heard) < 9),
        step_always(scenario, **arguments)(lambda _, after: after["b"].seen < 99),
        quiescent(scenario, **arguments)(lambda world: len(world.history.completed) < 9),
    ]


CASES = {
    "stale messages": lambda: episode(broken_raft.late_reply_counted, history=False),
    "raft": lambda: episode(leader_completeness(crashes=1), uses_up=False, seed=2**70),
    "adopted": lambda: episode(adopted_raft_members.CORRECT),
    "one node": lambda: episode(one_node_elasticsearch.CORRECT),
    "records in one node": lambda: episode(one_node_epaxos.CORRECT),
    "several classes": lambda: episode(tikv.CORRECT),
    "ballots": lambda: episode(abd.CORRECT),
    "responses": lambda: episode(responding_early()),
    "odd values": lambda: episode(always(oddities)(lambda world: True)),
    "monitor": lambda: episode(watching(crashes=1)),
    "within": lambda: episode(*everything(), within=lambda world: world["a"].seen < 3),
    "novelty": lambda: episode(
        *everything(), novelty=lambda world: sum(each.seen for each in world.nodes(Gossip))
    ),
    **{
        f"{network} {faults}": lambda n=network, f=faults: episode(
            *everything(network=n, **FAULTS[f])
        )
        for network, faults in zip([*NETWORKS, "ordered"], [*FAULTS, "messages"], strict=True)
    },
    "redeliveries in paxos": lambda: episode(adopted_paxos.CORRECT, style=REDELIVERIES),
    "redeliveries in raft": lambda: episode(
        broken_raft.late_reply_counted, style=REDELIVERIES, history=False
    ),
    **{
        f"monitor, {name}": lambda style=STYLES[name]: episode(
            watching(relays, crashes=1), style=style, novelty=lambda world: world["b"].taken
        )
        for name in ("redeliveries", "flooding")
    },
    **{
        f"{network} {faults}, {name}": lambda n=network, f=faults, style=STYLES[name]: episode(
            *everything(relays, network=n, **FAULTS[f])[: 2 + (f == "disks")], style=style
        )
        for network in NETWORKS
        for faults in FAULTS
        for name in ("redeliveries", "flooding")
    },
}


@needs_native
@pytest.mark.parametrize("case", CASES)
@one_kernel
def test_both_kernels_make_the_same_runs(monkeypatch, case):
    def runs():
        made = CASES[case]()
        count = 20 if case.startswith((*NETWORKS, "monitor", "redeliveries")) else 40
        return [(each, made.runs.counts()) for each in schedules(made, count)], type(made.runs)

    native, kind = runs()
    monkeypatch.setenv(VARIABLE, "reference")
    reference, other = runs()
    assert kind is not other
    assert reference == native


@pytest.mark.slow
@one_kernel
def test_rejected_requests_do_not_exhaust_the_search():
    # The client must reach the leader three times in a row, and in most runs it is rejected.
    def initial_state():
        tables = leases.reads_by_lease().tables
        return World(tables, tables.first[:-2], *tables.first[-2:])

    stale_read = leases.a_lease_outlasts_a_term.over(initial_state)
    # It takes tens of thousands of runs, and the first violation ends them.
    assert check(stale_read, by=guided(runs=500_000, workers=1)).broken


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, sized(2, 6)))
@one_kernel
def test_a_call_follows_a_response_before_the_work_behind_it(seed):
    assert check(responding_early(), by=guided(seed, runs=2000, workers=1)).broken
