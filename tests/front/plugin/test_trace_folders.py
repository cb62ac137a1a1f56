"""A plain `pytest` replays the traces outside `testpaths`, or fails."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.front.plugin.conftest import Runner
from tests.support.project import Project

BROKEN = "@always(counting)\ndef test_small(world):\n    return world['a'].n < 2\n"


@pytest.fixture(autouse=True)
def _with_testpaths(project: Project, pytester: pytest.Pytester) -> None:
    pytester.makeini("[pytest]\ntestpaths = tests\n")
    project.count("tests/test_counter.py", BROKEN)


def traces_in(ids: list[str]) -> list[str]:
    return [each.partition("/")[0] for each in ids if ".trace" in each]


@pytest.mark.slow
def test_the_folder_traces_is_collected_without_its_python_files(
    project: Project, run: Runner
) -> None:
    run("--happysim-save=traces").stdout.no_fnmatch_line("*not replayed*")
    project.write("traces/test_other.py", "def test_other(): ...")
    assert len(ids := run.collected()) == 2
    assert traces_in(ids) == ["traces"]
    assert traces_in(run.collected("-o", "testpaths=tests traces")) == ["traces"]
    for options in ["tests"], ["--ignore=traces"], ["-o", "norecursedirs=traces"]:
        assert not traces_in(run.collected(*options))


@pytest.mark.slow
def test_another_folder_is_collected_if_traces_are_saved_there_and_named_otherwise(
    project: Project, run: Runner
) -> None:
    run("--happysim-save=regressions")
    assert traces_in(run.collected("--happysim-save=regressions")) == ["regressions"]
    project.count("tests/test_counter.py", BROKEN.replace("< 2", "< 9"))
    result = run()
    assert result.ret == 1
    result.stdout.fnmatch_lines(["happysim: the session fails: 1 trace in regressions was not*"])
    for options in ["tests"], ["--ignore=regressions"]:
        assert run(*options).ret == 0


@pytest.mark.slow
def test_the_default_folder_is_only_a_cache(run: Runner) -> None:
    run("-o", "norecursedirs=").stdout.no_fnmatch_line("*not replayed*")
    assert [*Path(".happysim").rglob("*.trace")]
    assert not traces_in(run.collected("-o", "norecursedirs="))


def test_the_traces_of_another_tool_are_left_alone(project: Project, run: Runner) -> None:
    project.write("tests/test_counter.py", "def test_it(): ...")
    project.write("traces/boot.trace", "0.001 open /etc/hosts\n")
    project.write("traces/conftest.py", "raise SystemExit")
    result = run("-q")
    result.assert_outcomes(passed=1)
    result.stdout.no_fnmatch_line("happysim*")


@pytest.mark.slow
def test_the_workers_of_xdist_collect_the_folder_too(run: Runner) -> None:
    run("--happysim-save=traces")
    run("-n2").assert_outcomes(failed=2)
