"""A missing native kernel is mentioned once, after a slow search or a smaller default budget."""

from __future__ import annotations

import pytest

from happysim.front import policy_options
from happysim.front.commands import check_results
from happysim.front.plugin import session_summary
from happysim.kernel import switch
from happysim.spec import budget
from tests.front.plugin.conftest import Runner
from tests.support.project import LOCK, Project
from tests.support.tables import slow_case


@pytest.mark.parametrize(
    ("built", "chosen", "long", "times"),
    [
        (None, "", 0, 1),
        slow_case(None, "", 600, 0),
        slow_case(None, "reference", 0, 0),
        slow_case(object(), "", 0, 0),
    ],
)
def test_a_missing_kernel_is_named_after_a_long_search(
    project: Project,
    run: Runner,
    monkeypatch: pytest.MonkeyPatch,
    *,
    built: object,
    chosen: str,
    long: float,
    times: int,
) -> None:
    monkeypatch.setattr(switch, "native", lambda: (built, ""))
    monkeypatch.setenv("HAPPYSIM_KERNEL", chosen)
    for module in check_results, session_summary:
        monkeypatch.setattr(module, "_LONG", long)
    project.write("properties/lock.py", LOCK)
    assert project.run("check").err.count("slower reference kernel") == times
    assert run("-v").stdout.str().count("slower reference kernel") == times


COUNTER = """
from happysim import Node, World, action, always

class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count += 1

def counters():
    return World.of(Counter("a"), Counter("b"))

@always(counters)
def is_natural(world):
    return world["a"].count >= 0
"""


def test_only_the_default_budget_is_smaller_on_the_reference_kernel_and_a_note_says_so(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HAPPYSIM_KERNEL", "reference")
    for module in budget, policy_options:
        monkeypatch.setattr(module, "SECONDS", 0.05)
    project.write("properties/counter.py", COUNTER)
    note = "without the native kernel, the default budget is 0.01;"
    assert project.run("check").err.count(note) == 1
    assert note not in project.run("check", "--budget", "0.01").err
    output = run().stdout.str()
    assert output.count(note) == 1
    assert "warning" not in output
    assert policy_options.PolicyOptions(None, {}).default_budget == 0.01
    assert policy_options.PolicyOptions(None, {}, budget=3).default_budget == 3
