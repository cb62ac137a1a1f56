"""A failing `every_order` test shows its own assertion, and saves a trace that replays."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from happysim.front.cli import main
from happysim.front.plugin.every_order import search
from tests.support.project import fresh_imports

RACE = """
import asyncio, time
import pytest

@pytest.fixture
def box(tmp_path):
    return {"count": 0, "folder": str(tmp_path), "made": time.time()}

class TestShop:
    @pytest.mark.parametrize("step", [1], ids=["a b"])
    async def test_counter(self, box, step):
        async def increment():
            seen = box["count"]
            await asyncio.sleep(0.01)
            box["count"] = seen + step

        await asyncio.gather(increment(), increment())
        assert box["count"] == 2
"""
QUIET = ("-q", "-p", "no:cacheprovider", "--every-order")


@pytest.fixture
def run(pytester, capsys, monkeypatch):
    """Return a function that runs a line of `happysim`, with the imports of a new process."""
    monkeypatch.setenv("COLUMNS", "200")

    def run(line: str) -> tuple[int, str]:
        capsys.readouterr()
        with fresh_imports(pytester.path):
            return main(shlex.split(line)[1:]), "".join(capsys.readouterr())

    return run


def command_in(result: pytest.RunResult) -> str:
    (line,) = (each for each in result.outlines if each.startswith("replay: "))
    return line.removeprefix("replay: ")


def traces(pytester) -> list[Path]:
    return sorted(pytester.path.rglob("*.trace"))


@pytest.mark.slow
def test_a_failure_is_the_tests_own_and_replays_until_it_is_fixed(pytester, run) -> None:
    pytester.makepyfile(**{"tests/test_race": RACE})
    result = pytester.runpytest(*QUIET)
    result.stdout.fnmatch_lines(
        [
            '>       assert box?"count"? == 2',
            "tests/test_race.py:17: AssertionError",
            "saved: .happysim/test_race/test_counter--*.trace",
            "FAILED tests/test_race.py::TestShop::test_counter?a b? - assert 1 == 2 (* steps)",
        ]
    )
    code, shown = run(f"{command_in(result)} --watch world.lines()[0]")
    assert code == 1, shown
    assert "as recorded" in shown
    pytester.makepyfile(**{"tests/test_race": RACE.replace("= seen + step", "+= step")})
    code, shown = run(command_in(result))
    assert code == 0, shown
    assert "no longer violated" in shown
    assert "warning" not in shown


@pytest.mark.slow
def test_the_update_flag_accepts_the_trace_of_a_test(pytester) -> None:
    pytester.makepyfile(test_race=RACE)
    pytester.runpytest(*QUIET, "--happysim-save", "traces")
    (path,) = traces(pytester)
    path.write_text(re.sub(r"\bfaults \w+", "faults 0000", path.read_text()))
    pytester.makepyfile(test_race=RACE.replace("await asyncio.sleep(0.01)", "pass"))
    result = pytester.runpytest("traces")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*doubt: *"])
    pytester.runpytest("traces", "--happysim-update").assert_outcomes(passed=1)
    pytester.runpytest("traces").assert_outcomes(passed=1)


@pytest.mark.slow
def test_a_later_session_tries_the_trace_first_and_saves_the_same(pytester, monkeypatch) -> None:
    pytester.makepyfile(test_race=RACE)
    pytester.runpytest(*QUIET, "--happysim-save", "first")
    pytester.runpytest(*QUIET, "--happysim-save", ".second", "test_race.py")
    monkeypatch.setattr(search, "until_raised", None)
    result = pytester.runpytest(*QUIET, "--happysim-save", ".second", "test_race.py")
    result.stdout.fnmatch_lines(["FAILED * - assert 1 == 2 (* steps)"])
    second, first = traces(pytester)
    assert (first.name, first.read_text()) == (second.name, second.read_text())


@pytest.mark.slow
def test_the_command_has_the_options_that_the_test_needs(pytester, run) -> None:
    pytester.makepyfile(
        conftest="def pytest_addoption(parser): parser.addoption('--limit', type=float)",
        test_job="""
        import asyncio, pytest

        @pytest.fixture
        def limit(request):
            return request.config.getoption("limit") or pytest.skip("no limit")

        async def test_in_time(limit):
            await asyncio.wait_for(asyncio.to_thread(int), limit)
        """,
    )
    options = "--limit=1", "-xk", "time", "--every-order-option", "latency=(0,2)"
    command = command_in(pytester.runpytest(*QUIET, *options))
    assert command.startswith("happysim replay --pytest=--limit=1 .happysim/")
    code, shown = run(command)
    assert (code, "TimeoutError" in shown) == (1, True), shown
    code, shown = run(command.replace("--pytest=--limit=1", ""))
    assert (code, "pass --pytest=OPTIONS" in shown, "no limit" in shown) == (2, True, True), shown


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("test = 'wipe.py::main'", "does not look like a file of tests"),
        ("test = '../test_outside.py::test_it'", "there is no test"),
        ("test = 7", "expected a str"),
        ("test = 'test_it.py::test_it'\nargument: flag = ('allows=[]',)", "cannot set `allows`"),
    ],
)
def test_a_trace_names_only_tests_of_the_project(pytester, run, arguments, said) -> None:
    pytester.makepyfile(wipe="open('imported', 'w')", test_it="open('imported', 'w')")
    header = "happysim trace 2\nproperty: a:b\nscenario: happysim:every_order\nargument: "
    pytester.makefile(".trace", a=f"{header}{arguments}\n\nworld ?\nend\n")
    code, shown = run("happysim replay a.trace")
    assert (code, said in shown) == (2, True), shown
    assert not (pytester.path / "imported").exists()


EXAMPLES = """
import asyncio
from hypothesis import given, settings, strategies, target

@settings(database=None, derandomize=True)
@given(strategies.integers(0, 3))
async def test_first(seconds):
    target(seconds)
    done, _ = await asyncio.wait([asyncio.create_task(asyncio.sleep(seconds))], timeout=1.5)
    assert done
"""


@pytest.mark.slow
def test_only_the_last_example_of_hypothesis_is_saved(pytester, run) -> None:
    pytester.makepyfile(EXAMPLES)
    command = command_in(pytester.runpytest(*QUIET))
    (trace,) = traces(pytester)
    assert "argument: example = {'seconds': 2}" in trace.read_text()
    code, shown = run(command)
    assert (code, "assert done" in shown) == (1, True), shown


@pytest.mark.slow
def test_a_saved_trace_is_a_test_of_its_own_also_under_xdist(pytester) -> None:
    pytester.makepyfile(test_race=RACE)
    pytester.makeini("[pytest]\naddopts = -n 1")
    result = pytester.runpytest_subprocess(*QUIET, "--happysim-save", "traces")
    result.stdout.fnmatch_lines(["replay: happysim replay traces/*", "FAILED * (* steps)"])
    result = pytester.runpytest_subprocess("traces")
    result.assert_outcomes(failed=1)
    assert 'where box["count"] = 1' in " ".join(result.stdout.str().split())
    pytester.makepyfile(test_race=RACE.replace("= seen + step", "+= step"))
    pytester.runpytest_subprocess("traces").assert_outcomes(passed=1)
