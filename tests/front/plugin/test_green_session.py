"""What a passing session says to its reader, and to other tools."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.front.test_default_budget import MODELS
from tests.support.project import COUNTER

TWO = """
small = always(counting)(lambda world: world["a"].n < 9)
positive = always(counting)(lambda world: world["a"].n >= 0)
"""


GREEN = """
import pytest

test_beats = always(beating)(fine)
test_counts = always(counters, count=3)(counted)
test_runs = always(programs)(runs_fine)
test_ends = always(counters, most=2)(counted)
test_rises = reachable(counters, most=2)(lambda world: world["a"].count == 2)

@pytest.mark.every_order
async def test_jitter():
    await asyncio.sleep(random.random())

@pytest.mark.every_order
async def test_sleep():
    await asyncio.sleep(1)
"""


@pytest.mark.parametrize("options", [(), pytest.param(("-n1",), marks=pytest.mark.slow)])
def test_a_green_session_adds_only_its_totals(project, run, options):
    project.write("test_a.py", MODELS + GREEN)
    result = run("-q", "--happysim-budget=0.03", "-ohappysim_workers=1", *options)
    result.assert_outcomes(passed=7)
    dots = next(at for at, line in enumerate(result.outlines) if line.endswith("[100%]"))
    assert not any("test_a.py" in line for line in result.outlines[:dots])
    assert result.outlines[dots + 1 : -1] == [
        "happysim: 2 proved, 1 reached, 0 failed, 0 inconclusive; 4 sampled, no violation"
    ]


@pytest.mark.slow
def test_junit_records_a_sample_and_its_proved_bound(project, run):
    project.write("test_a.py", f"{MODELS}prop = always(counters, count=4)(counted)")
    result = run("--happysim-budget=0.1", "--junitxml=out.xml", "-ohappysim_workers=1")
    assert "0 passed" not in result.stdout.str()
    recorded = Path("out.xml").read_text()
    assert 'name="outcome" value="sampled"' in recorded
    assert 'name="proved_while" value="every `count`' in recorded


def test_each_test_runs_its_own_search_if_its_coverage_is_recorded(project, run, searches):
    plugin = "config.pluginmanager.register(object(), 'TestmonCollect')"
    project.write("conftest.py", f"def pytest_configure(config):\n    {plugin}\n")
    project.write("test_a.py", COUNTER + TWO)
    run().assert_outcomes(passed=2)
    assert searches == [("counting()", ["small"]), ("counting()", ["positive"])]
