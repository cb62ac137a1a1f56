"""The suites with `network=tcp()`. `test_general_canaries.py` has the bugs that they must catch."""

import sys

import pytest

from benchmarks.bugs.canary_models import general_canaries as servers
from benchmarks.bugs.canary_models.canary_styles import suite
from happysim import Faults, ScenarioError, check, explore, external, message, ordered, suites
from happysim.networks import tcp
from properties.support.samples import divide_runs
from properties.support.sizes import sized
from tests.support.tables import slow_case

LOG = "replicated_log"
STORE = "linearizable_store"
# `TrustsDelivery` as an external node.
CHILD = """
import json, sys

for event in map(json.loads, sys.stdin):
    if event.get("do") == "start":
        name, log = event["node"], []
    elif "body" in event and "n1" in (name, event["src"]):
        log.append(event["body"]["command"])
        if name == "n1":
            print(json.dumps({"dest": "n2", "body": {"command": log[-1]}}))
    print(json.dumps({"done": True, "view": {"log": log}, "key": log}), flush=True)
"""


@message
class Append:
    command: str


def names(members):
    return {member.name for member in members}


@pytest.mark.parametrize("style", ["nodes", "tick", "timing", "timed"])
def test_the_members_keep_their_names_and_one_scenario_is_added(style):
    usual = names(suite(STORE, servers.Store, style))
    on_tcp = names(suite(STORE, servers.Store, style, network=tcp()))
    assert on_tcp == usual | {"linearizable[reconnections]"}


def test_a_scenario_has_resets_if_it_would_lose_messages():
    on_tcp = suite(STORE, servers.Store, "nodes", network=tcp())
    for member in suite(STORE, servers.Store, "nodes", network=ordered()):
        tables = on_tcp[member.name].scenario.tables
        assert tables.network is tcp()
        assert tables.faults.resets == member.scenario.tables.faults.drops


@pytest.mark.parametrize("style", ["nodes", "timing"])
@pytest.mark.parametrize(
    "scenario", ["random_faults", slow_case("long_outages"), slow_case("reconnections")]
)
def test_correct_servers_pass_with_evidence_of_resets(scenario, style):
    made = divide_runs(suite(STORE, servers.Mirror, style, network=tcp()), 10)
    member = made[f"linearizable[{scenario}]"]
    report = explore(member.scenario, member)
    assert not any(verdict.broken for verdict in report.verdicts.values())
    assert {"resets", "crashes"} <= report.evidence.faults


@pytest.mark.slow
@pytest.mark.parametrize("style", ["nodes", "timed"])
def test_only_the_given_faults_are_injected(style):
    def verdict(faults, divisor):
        made = suite(LOG, servers.TrustsDelivery, style, network=tcp(), faults=faults)
        member = divide_runs(made, divisor)["logs_agree[random_faults]"]
        return explore(member.scenario, member)[member]

    assert verdict(Faults(resets=1), 1).broken
    assert not verdict(Faults(partitions=1), sized(16, 4)).broken


@pytest.mark.slow
def test_external_nodes_lose_a_message_by_a_reset():
    made = suites.replicated_log(
        lambda name: external(name, [sys.executable, "-c", CHILD]),
        request=Append,
        committed=lambda node: node.view["log"],
        nodes=2,
        network=tcp(),
        faults=Faults(resets=1),
    )
    verdict = check(made["logs_agree[reconnections]"])
    assert verdict.broken
    assert verdict.of.name == "logs_agree[reconnections]"


def test_scenarios_that_need_a_loss_ask_for_resets():
    made = suite(STORE, servers.Store, "nodes", network=tcp(), faults=Faults(partitions=1))
    for name in "reconnections", "lost_replies", "progress in long_outages":
        assert made.left_out[name].startswith("faults= with resets")


@pytest.mark.parametrize(
    ("style", "options", "advice"),
    [
        ("asyncio", {"network": tcp()}, "n1 is a program"),
        ("nodes", {"network": tcp(), "faults": Faults(drops=1)}, r"give Faults\(resets=1\)"),
        ("nodes", {"faults": Faults(resets=1)}, "pass network=tcp"),
    ],
)
def test_what_does_not_fit_is_rejected_at_once(style, options, advice):
    with pytest.raises(ScenarioError, match=f"suites.{STORE}: .*{advice}"):
        suite(STORE, servers.Store, style, **options)


@pytest.mark.parametrize("options", [{"network": tcp()}, {"faults": Faults(resets=1)}])
@pytest.mark.parametrize(
    ("make", "advice"), [(suites.chain, f"suites.{STORE}"), (suites.swim, "scenario of your own")]
)
def test_the_suite_of_a_shipped_protocol_names_another_way(make, advice, options):
    with pytest.raises(ScenarioError, match=f"takes neither network=tcp.*{advice}"):
        make(**options)
