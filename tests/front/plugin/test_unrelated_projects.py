"""The plugin changes nothing for tests that do not use happysim."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from xdist import scheduler

from happysim.front.plugin.xdist_scheduler import LoadScheduling
from tests.front.plugin.conftest import Runner
from tests.test_lazy import run as run_python


@pytest.mark.slow
def test_a_tool_that_gets_every_name_of_every_module_loads_no_engine() -> None:
    code = """
import sys
__import__("happysim.front.pytest_plugin")
before = {name for name in sys.modules if name.startswith("happysim")}
[getattr(sys.modules[each], name) for each in before for name in dir(sys.modules[each])]
print({name for name in sys.modules if name.startswith("happysim")} - before)
"""
    assert run_python(code) == "set()"


def test_the_properties_that_a_test_records_are_not_taken_for_ours(
    pytester: pytest.Pytester, run: Runner
) -> None:
    pytester.makepyfile(
        "def test_it(record_property):\n"
        "    record_property('policy', 'retry')\n"
        "    record_property('witness', 3)\n"
    )
    result = run("-q")
    result.assert_outcomes(passed=1)
    result.stdout.no_fnmatch_line("happysim*")


class _Worker:
    shutting_down, happysim_searches = False, dict[str, int]()
    gateway = SimpleNamespace(id="gw")

    def __init__(self) -> None:
        self.batches: list[list[int]] = []
        self.send_runtest_some = self.batches.append

    def shutdown(self) -> None:
        self.shutting_down = True


class _Unwalked(list[int]):
    def __iter__(self) -> Any:
        raise AssertionError("the scheduler walks all pending tests")


def test_xdist_sends_the_same_batches_without_walking_the_pending_tests() -> None:
    def batches(kind: Any) -> list[Any]:
        config = SimpleNamespace(getvalue=lambda name: ["popen"] * 2, getoption=lambda name: 3)
        made = kind(config, SimpleNamespace(loadsched=lambda *words: None))
        made.pending, workers = _Unwalked(), [_Worker(), _Worker()]
        for each in workers:
            made.add_node(each)
            made.add_node_collection(each, [f"test_{n}" for n in range(40)])
        made.schedule()
        while busy := [each for each in workers if made.node2pending[each]]:
            for each in busy:
                made.mark_test_complete(each, made.node2pending[each][0])
        return [kind.__name__, *(each.batches for each in workers)]

    assert batches(LoadScheduling) == batches(scheduler.LoadScheduling)
