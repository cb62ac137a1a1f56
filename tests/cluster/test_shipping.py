"""Every kind of suite can be sent to a worker, and behaves there as it does here."""

from dataclasses import replace

import pytest

from benchmarks.models import sampled
from happysim import Timing, World, always, explore, redis_server, suites
from happysim.cluster.shipping import Shipment, packed
from happysim.invariants import Past
from happysim.runner.worker_searches import Search, with_arguments
from happysim.sans_io import connect
from happysim.search.check import group_by_scenario
from properties.support.sizes import sized
from tests.support.dice import Die
from tests.support.redis import needs_redis
from tests.support.tables import slow_case

pytest.importorskip("cloudpickle")

ROLLS = Past(0, lambda most, node: max(most, len(node.rolls)), of=Die)


@ROLLS.reader
def keeps_rolls(world):
    return ROLLS.of(world, "die") == len(world["die"].rolls)


def log(**options):
    server = connect(sampled.Voter, receive="receive", timeouts=["on_timeout"])
    return suites.replicated_log(server, submit=lambda *_: None, committed=lambda _: [], **options)


def lock():
    redis = pytest.importorskip("redis")
    calls = {
        "acquire": lambda name: redis.Redis(host="redis.example").get("lock"),
        "release": lambda grant: None,
    }
    return suites.server_lock(redis_server("db"), expiry=10, **calls)


slow = pytest.mark.slow
SUITES = [
    pytest.param(lambda: sampled.connected_suite, id="connected"),
    slow_case(lambda: sampled.program_suite, id="programs"),
    slow_case(lambda: log(timing=Timing()), id="timed"),
    slow_case(log, id="submitting"),
    slow_case(suites.chain, id="duplicating"),
    slow_case(suites.election, id="pasts"),
    pytest.param(lock, id="server", marks=[slow, needs_redis]),
    slow_case(lambda: [always(lambda: World.of(Die("die")))(keeps_rolls)], id="own past"),
]


def outcome(search):
    by = with_arguments(search.policy, search.scenario, {"runs": 1, "workers": 1})
    report = explore(search.scenario, *search.properties, by=by, max_worlds=20)
    return report.steps, [*map(str, report.verdicts.values())]


@pytest.mark.parametrize("make", SUITES)
def test_a_copy_has_the_same_outcome(make):
    for scenario, properties in group_by_scenario([*make()])[: sized(1, 2)]:
        search = Search(replace(scenario), properties, None, {})
        here = outcome(search)
        shipment = Shipment(packed(search, without=None))
        with shipment.installed():
            assert outcome(shipment.job) == here
