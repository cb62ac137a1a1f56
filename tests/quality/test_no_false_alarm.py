"""No strategy, network or suite accuses a correct protocol, whatever its style and its timeouts.

Each case is one combination, and its number seeds the remaining choices. The soak takes every pair
of values for the strategies, and each value for the suites. `make test` takes a smaller sample.
"""

from __future__ import annotations

import random
from functools import partial
from itertools import product

import pytest

import happysim
from happysim import (
    Faults,
    Script,
    World,
    always,
    check,
    eventual_synchrony,
    eventually,
    explore,
    post,
    program,
    suites,
    weakly_fair,
)
from happysim.errors import ScenarioError
from happysim.faults import Crash, Partition, randomly
from happysim.networks import causal, duplicating, ordered, unordered
from happysim.proofs import state_sets
from happysim.search.check import group_by_scenario
from happysim.spec.policy import POLICIES
from happysim.spec.property import PropertyError
from properties.support.sizes import sized
from tests.models import correct
from tests.support.own_servers import Central, Elsewhere, ask
from tests.support.tables import with_all_pairs

NETWORKS = {"unordered": unordered(), "ordered": ordered(), "duplicating": duplicating()}
NETWORKS["causal"] = causal()
WAITS, SERVERS = ("ticks", "deadline", "back-off"), ("n1", "n2", "n3")
STATES = sized(300, 700)
RUNS = {"runs": 20, "workers": 1}
IN_TIME = {"runs": 2, "until": 6, "calm": 40, "workers": 1}
STRATEGIES = {
    "portfolio": lambda seed, faults: happysim.portfolio(seed=seed, workers=1),
    "swarm": lambda seed, faults: happysim.swarm(seed, menu=faults, core="all", **IN_TIME),
    "bfs": lambda seed, faults: happysim.bfs(),
    "dfs": lambda seed, faults: happysim.dfs(),
    "state_sets": lambda seed, faults: state_sets(),
    "guided": lambda seed, faults: happysim.guided(seed, 8, workers=1),
    "uniform": lambda seed, faults: happysim.uniform(seed, **RUNS),
    "delays": lambda seed, faults: happysim.delays(seed, **RUNS),
    "pct": lambda seed, faults: happysim.pct(seed, **RUNS),
    "smt": lambda seed, faults: happysim.smt(steps_max=40, effort=10**5, search=False),
    "induction": lambda seed, faults: happysim.induction(steps_max=40),
    "simulated": lambda seed, faults: happysim.simulated(
        seed, faults=[randomly(e, every=1, lasting=1) for _, e in faults], core="all", **IN_TIME
    ),
}
PARTITIONS = (("splits", Partition()), ("cuts", Partition(one_way=True)))
CRASHES = (("crashes", Crash(down_max=1)),)


def test_every_built_in_strategy_is_tried() -> None:
    built_in = {name for name, make in POLICIES.items() if make.__module__.startswith("happysim.")}
    assert built_in == set(STRATEGIES)


def budgets(network: str) -> Faults:
    return Faults(crashes=1, unsynced_loss=True, partitions=1, drops=2 * (network != "causal"))


def guarantees(network: str, faults: Faults, may_copy: bool = False) -> tuple[str, ...]:
    if network == "ordered":
        return "no copies", "in order", *["no gaps"] * (not faults.drops and not faults.crashes)
    return ("no copies",) * (network != "duplicating" and not may_copy)


def streamer(network: str, faults: Faults, wait: str, ticks: int, may_copy: bool = False):
    timeout = correct.Timeout(wait, ticks).restarted()
    return lambda name, peers: correct.Streamer(
        name, guarantees(network, faults, may_copy), timeout
    )


def election(is_connected, wait, ticks, network, strategy):
    make = correct.election_server(is_connected, wait, ticks)
    servers = [make(name) if is_connected else make(name, ()) for name in SERVERS]
    world = World.of(*servers, faults=budgets(network), network=NETWORKS[network])

    def leaders(now):
        up = [each.impl if is_connected else each for each in now.nodes() if each.is_up]
        return [each.term for each in up if each.leads]

    is_safe = always(world)(lambda now: len(leaders(now)) == len(set(leaders(now))))
    elects = eventually(world, fair=eventual_synchrony())(lambda now: bool(leaders(now)))
    return [is_safe, elects], CRASHES + PARTITIONS


def appender():
    yield post("n1", correct.Append("a"))


def stream(wait, ticks, network, strategy):
    faults = Faults(partitions=1)
    make = streamer(network, faults, wait, ticks, may_copy=strategy == "swarm")
    servers = [make(name, ()) for name in SERVERS[:2]]
    world = World.of(*servers, Script("c", appender), faults=faults, network=NETWORKS[network])
    is_prefix = always(world)(lambda now: now["n2"].log in ((), now["n1"].log))
    flows = eventually(world, fair=eventual_synchrony())(lambda now: now["n2"].serial > 1)
    return [is_prefix, flows], PARTITIONS


def one_node(wait, ticks, network, strategy):
    # In a simulation each tick takes up to a second.
    ticks = 2 if strategy in ("swarm", "simulated") else ticks
    spec = correct.StopAndWait("spec", correct.Timeout(wait, ticks).restarted())
    world = World.of(spec, network=NETWORKS[network])
    in_order = always(world)(lambda now: now["spec"].received in ((), (0,), (0, 1)))
    fair = [weakly_fair("tick"), happysim.strongly_fair("deliver")]
    return [in_order, eventually(world, fair=fair)(lambda now: now["spec"].sent == 2)], ()


def programs(wait, ticks, network, strategy):
    faults = Faults(crashes=1, crashable=("ledger",), drops=int(network != "causal"))
    client = program("client", partial(correct.retry, wait, ticks))
    world = World.of(correct.Ledger("ledger"), client, faults=faults, network=NETWORKS[network])
    once = always(world)(lambda now: now["ledger"].log in ((), ("a",), ("a", "b")))
    ends = eventually(world, fair=eventual_synchrony())(lambda now: len(now["ledger"].log) == 2)
    # A search has no fairness rule that keeps a program's timeout from firing first every time.
    return [once, ends] if strategy in ("swarm", "simulated") else [once], (
        ("crashes", Crash("ledger")),
        *PARTITIONS,
    )


STYLES = {
    "nodes": partial(election, False),
    "connected": partial(election, True),
    "stream": stream,
    "one node": one_node,
    "programs": programs,
}


def may_be_rejected(network: str, strategy: str) -> bool:
    """Return whether the manual says that some of this combination is not supported."""
    return network == "causal" or strategy in ("smt", "induction")


def numbered(cases, step: int | None, always_taken=()):
    """Return some `cases` with their numbers: for `make test`, each `step`th and `always_taken`."""
    cases = [*cases]
    paired = with_all_pairs(cases) if step else cases[1::3]
    return [
        pytest.param(number, *case, id="-".join(case))
        for number, case in enumerate(cases)
        if case in always_taken or sized(step and number % step == 0, case in paired)
    ]


@pytest.mark.parametrize(
    ("seed", "style", "network", "strategy"),
    numbered(product(STYLES, NETWORKS, STRATEGIES), 43, [("stream", "ordered", "swarm")]),
)
def test_no_strategy_accuses(seed: int, style: str, network: str, strategy: str) -> None:
    draw = random.Random(seed)
    wait = draw.choice([*WAITS, *["clock"] * (style == "connected")])
    is_timed = strategy in ("swarm", "simulated")
    ticks = draw.choice([3, 20] if is_timed else [3, 20, 150, 800])
    try:
        properties, faults = STYLES[style](wait, ticks, network, strategy)
        for prop in properties:
            limit = STATES // 6 if style == "programs" else STATES
            verdict = check(prop, by=STRATEGIES[strategy](seed, faults), max_worlds=limit)
            assert not verdict.broken, (wait, ticks, verdict)
    except (ScenarioError, PropertyError):
        if not may_be_rejected(network, strategy):
            raise


def general_suite(kind: str, draw: random.Random, network: str) -> suites.Suite:
    wait, ticks = draw.choice(WAITS), draw.choice([3, 120])
    options = {"network": NETWORKS[network], "nodes": 3, "seed": draw.randrange(1000)}
    if kind in ("nodes", "connected"):
        server, impl = correct.election_server(kind == "connected", wait, ticks), "impl."
        impl *= kind == "connected"
        return suites.leader_election(server, leads=impl + "leads", term=impl + "term", **options)
    # These have a server that must not stay down.
    drops = int(network != "causal")
    choices = [Faults(partitions=1), Faults(crashes=1, unsynced_loss=True, drops=drops)]
    options["faults"] = faults = draw.choice(choices)
    if kind == "store":
        return suites.linearizable_store(
            Central, request=ask, no_effect=Elsewhere, value="value", **options
        )
    if kind == "lock":
        return suites.fenced_lock(
            Central, request=ask, no_effect=Elsewhere, token="value", expires=False, **options
        )
    server = streamer(network, faults, wait, ticks)
    if kind == "log":
        return suites.replicated_log(server, request=correct.Append, committed="log", **options)
    first = lambda node: node.log[0] if node.log else None  # noqa: E731
    return suites.consensus(server, request=correct.Append, decided=first, **options)


# `Central` does not detect duplicates.
SUITES = [
    (kind, network)
    for kind, network in product(
        ["log", "consensus", "nodes", "connected", "store", "lock"], NETWORKS
    )
    if kind not in ("store", "lock") or network != "duplicating"
]


QUICK_SUITES = [("consensus", "unordered")]


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "kind", "network"), numbered(SUITES, None, QUICK_SUITES))
def test_no_suite_accuses(seed: int, kind: str, network: str) -> None:
    suite = general_suite(kind, random.Random(seed), network)
    for scenario, members in group_by_scenario([*suite]):
        report = explore(scenario, *members, max_worlds=sized(100, 800))
        assert not [each for each in report.verdicts.values() if each.broken], scenario
