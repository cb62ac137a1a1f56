"""Failing traces of one scenario or suite share one report."""

from itertools import pairwise

import pytest

from tests.front.plugin.conftest import Runner
from tests.support.project import Project

SOURCE = """
from happysim import Node, World, action, always

class Counter(Node):
    n: int = 0

    @action(over=lambda self: range(1, 4))
    def add(self, host, amount):
        self.n += amount

def counting():
    return World.of(Counter("a"))

def elsewhere():
    return World.of(Counter("a"))

@always(counting)
def small(world):
    return world["a"].n < 60 or "too large"

@always(counting)
def tiny(world):
    return world["a"].n < 10

other = small.over(elsewhere)
"""


@pytest.fixture
def project(pytester, capsys):
    pytester.makeini("[pytest]\n")
    made = Project(pytester.path, capsys)
    made.write("p.py", SOURCE)
    return made


def saved(project, name, amounts, prop="small", scenario="counting"):
    steps = "".join(f"act a add({each}) @ ?\n" for each in amounts)
    head = f"happysim trace 2\nproperty: p:{prop}\nscenario: p:{scenario}\n"
    project.write(f"traces/{name}.trace", f"{head}\nworld ?\n{steps}end\n")
    return f"traces/{name}.trace"


def different_runs(project):
    return [saved(project, f"{at:02}", [3] * at + [2, 1] + [3] * (19 - at)) for at in range(12)]


def diagrams(text):
    """Count them by their first step."""
    return sum(line.split()[:1] == ["1"] and "add(" in line for line in text.splitlines())


def test_a_run_is_drawn_once(project):
    paths = saved(project, "a", [3] * 20), saved(project, "b", [3] * 4, "tiny")
    said = project.run("replay", *paths)
    assert (said.code, diagrams(said.out)) == (1, 1)
    assert "on the same run as traces/a.trace" in said.flat


@pytest.mark.slow
def test_another_scenario_has_its_own_report(project):
    paths = [*different_runs(project), saved(project, "z", [3] * 20, "other", "elsewhere")]
    report = project.run("replay", *paths).out
    assert diagrams(report.partition("traces/z.trace")[2]) == 1


@pytest.mark.slow
def test_the_diagrams_of_a_scenario_have_a_limit(project):
    paths = different_runs(project)
    said = project.run("replay", *paths)
    assert 1 < diagrams(said.out) < 9
    assert said.flat.count("alone draws: too large") == len(paths) - diagrams(said.out)
    assert diagrams(project.run("replay", paths[-1]).out) == 1
    assert diagrams(project.run("replay", *paths, "--watch", "a.n").out) == len(paths)


@pytest.mark.slow
def test_a_much_shorter_run_is_drawn_although_the_report_is_full(project):
    long = [saved(project, f"{at}", [1] * at + [2] + [1] * (58 - at)) for at in range(4)]
    report = project.run("replay", *long, saved(project, "z", [3] * 20)).out
    parts = [report[a:b] for a, b in pairwise([*map(report.index, long), report.index("traces/z")])]
    assert diagrams(parts[-1]) == 0
    assert diagrams(report.partition("traces/z.trace")[2]) == 1


@pytest.mark.slow
def test_pytest_draws_as_many_unless_it_is_asked_for_all(project, pytester):
    paths, run = different_runs(project), Runner(pytester)
    result = run("traces", "-r", "N")
    result.assert_outcomes(failed=len(paths))
    assert 1 < diagrams(result.stdout.str()) < 9
    assert result.stdout.str().count("replay: happysim replay traces/") == len(paths)
    assert diagrams(run("traces", "-r", "N", "--happysim-full").stdout.str()) == len(paths)


SUITE = """
from happysim.suites import Suite

here = small.over(counting, "small[here]"), tiny.over(counting, "tiny[here]")
counts = Suite("counts", [here, small.over(elsewhere, "small[there]")])
"""


def traces_of_a_suite(project):
    """The longest comes first by name, and no run continues another."""
    project.write("p.py", SOURCE + SUITE)
    return (
        saved(project, "a", [1] * 60, "counts.small[here]"),
        saved(project, "b", [3] * 20, "counts.small[there]", "elsewhere"),
        saved(project, "c", [2] * 5, "counts.tiny[here]"),
    )


def test_a_suite_draws_only_its_shortest_trace(project):
    said = project.run("replay", *traces_of_a_suite(project))
    assert (said.code, diagrams(said.out)) == (1, 1)
    assert diagrams(said.out.partition("traces/b.trace")[0]) == 1
    assert said.flat.count("alone draws: too large") == 2


@pytest.mark.slow
def test_json_lists_the_traces_of_a_suite_in_the_given_order(project):
    paths = traces_of_a_suite(project)
    out = project.run("replay", *paths, "--json").out
    assert sorted(paths, key=out.index) == [*paths]


@pytest.mark.slow
def test_pytest_draws_only_the_shortest_trace_of_a_suite(project, pytester):
    traces_of_a_suite(project)
    result = Runner(pytester)("traces", "-r", "N")
    result.assert_outcomes(failed=3)
    assert diagrams(result.stdout.str()) == 1
    assert result.stdout.str().count("alone draws: too large") == 2


@pytest.mark.slow
def test_a_folder_stands_for_the_traces_below_it(project):
    saved(project, "a", [3] * 20)
    saved(project, "__main__/b", [3] * 4, "tiny")
    project.write("traces/other.trace", "the file of another tool\n")
    said = project.run("replay", "traces")
    assert (said.code, "2 failed" in said.out) == (1, True)
    project.write("env/pyvenv.cfg", "")
    project.write("env/installed.trace", "happysim trace 2\n")
    said = project.run("replay", ".")
    assert (said.code, "2 failed" in said.out) == (1, True)
    project.write("empty/notes.txt", "")
    said = project.run("replay", "empty")
    assert (said.code, "empty: no trace" in said.err) == (2, True)
