"""A bug in the process of an external node is one error, and never a violation."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from happysim import ExternalError, always, bfs, check, simulated, suites
from happysim.front.cli import main
from tests.external.support import COMMAND, alone, node

MODULE = """
from happysim import Node, World, always, external, suites

election = suites.leader_election(
    lambda name: external(name, {command!r}),
    leads=lambda node: node.view["leads"], term=lambda node: 1, nodes=2, timed={timed},
)

class Idle(Node):
    pass

def idle():
    return World.of(Idle("idle"), allows=["no-steps"])

@always(idle)
def unrelated(world):
    return True
"""
TEXTS = {
    "exits": "exited with code 3",
    "reads_clock": "is not deterministic",
    "keeps_state": "is not deterministic",
}


def write_suite(pytester: pytest.Pytester, bug: str, timed: bool = False) -> str:
    text = MODULE.format(command=[*COMMAND, "leader", bug], timed=timed)
    return pytester.makepyfile(test_leaders=text).name


@pytest.mark.parametrize("by", [bfs(), simulated()], ids=["search", "simulation"])
def test_a_search_that_collects_errors_raises_it(by: Any) -> None:
    scenario = always(alone, arguments=("leader", "exits"))(lambda world: True).scenario
    prop = always(scenario.collecting_errors())(lambda world: True)
    with pytest.raises(ExternalError, match=r"(?s)code 3.*the steps that led to it"):
        check(prop, by=by)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "timed"),
    [("exits", False), ("exits", True), ("reads_clock", True), ("keeps_state", False)],
)
def test_the_command_prints_it_once(
    bug: str, timed: bool, pytester: pytest.Pytester, capsys: pytest.CaptureFixture[str]
) -> None:
    code = main(["check", write_suite(pytester, bug, timed), "--workers", "1"])
    output = "".join(capsys.readouterr())
    assert output.count(TEXTS[bug]) == 1, output
    assert "Broken" not in output
    assert re.search("unrelated +Holds", output)
    assert not list(Path().rglob("*.trace"))
    assert code == 2


@pytest.mark.slow
@pytest.mark.parametrize("options", [["--for", "1h"], ["--job", "1"]], ids=str)
def test_it_ends_a_long_check(
    options: list[str], pytester: pytest.Pytester, capsys: pytest.CaptureFixture[str]
) -> None:
    target = f"{write_suite(pytester, 'exits')}::election"
    assert main(["check", target, "--workers", "1", "--json", *options]) == 2
    document = capsys.readouterr().out
    assert len(json.loads(document)["errors"]) == 1
    assert document.count(TEXTS["exits"]) <= 2  # It is also why its search was not checked.


@pytest.mark.slow
def test_pytest_fails_one_test_and_skips_the_others(pytester: pytest.Pytester) -> None:
    outcomes = pytester.runpytest(write_suite(pytester, "exits")).parseoutcomes()
    assert outcomes["failed"] == 1
    assert outcomes["passed"] == 1
    assert outcomes["skipped"] > 1


@pytest.mark.slow
@pytest.mark.parametrize("bug", TEXTS)
def test_check_raises_it_for_a_suite(bug: str) -> None:
    suite = suites.leader_election(
        lambda name: node(name, "leader", bug),
        leads=lambda server: server.view["leads"],
        term=lambda server: 1,
        nodes=2,
    )
    with pytest.raises(ExternalError, match=TEXTS[bug]):
        check(suite, workers=1)
