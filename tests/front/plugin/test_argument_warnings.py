"""Each front end names the undeclared texts of a trace before it calls the scenario with them."""

import sys
from dataclasses import replace

import pytest

from happysim.trace.file.format import dumps
from happysim.trace.file.storage import read

SCENARIO = """
import os

def logged(log="own.log"):
    if log not in ("own.log", "listed.log"):
        os.write(1, b"the scenario runs")
        os.write(2, b"the scenario runs")
    return counting()

@always(logged)
def low(world):
    return world["a"].n < 2

fine = [always(logged, log="listed.log")(lambda world: True)]
"""
WARNING = "the trace calls logged with"


@pytest.fixture
def trace_with(project):
    project.count("test_model.py", SCENARIO)
    path = project.trace("test_model.py::low")

    def with_log(log, **headers):
        path.write_text(dumps(replace(read(path), arguments=(("log", log),), **headers)))
        return str(path)

    return with_log


@pytest.mark.parametrize(
    ("log", "named"),
    [
        ("../notes.txt", "log = '../notes.txt'"),
        (b"notes.txt", "log = b'notes.txt'"),
        ({"to": [1, ("\x1b.txt",)]}, r"'to', '\x1b.txt' in log"),
    ],
)
def test_a_text_is_named_wherever_it_is_nested(project, trace_with, log, named):
    said = project.run("show", trace_with(log))
    assert f"line 4: {WARNING} {named}, which no property of test_model declares" in said.err


@pytest.mark.parametrize("log", ["own.log", "listed.log", (1, 2.5)])
def test_declared_texts_and_numbers_are_not_named(project, trace_with, log):
    said = project.run("replay", trace_with(log))
    assert (said.code, WARNING in said.out + said.err) == (1, False)


@pytest.mark.parametrize("command", ["replay", "shrink", "show"])
def test_a_command_names_it_once_before_the_scenario_runs(project, trace_with, command):
    path = trace_with(f"{command}.txt")
    project.edit("test_model.py", ("os.write(2, b", "__import__('sys').exit("))
    assert project.run(command, path).err.count(f"{WARNING} log = '{command}.txt'") == 1


@pytest.mark.parametrize("target", ["traces", "test_model.py"])
def test_pytest_names_it_although_it_captures_output(trace_with, run, target):
    trace_with("../notes.txt", loose=True)
    result = run(target, "--happysim-save=traces", "--show-capture=no")
    assert result.stdout.str().count(WARNING) == 1


@pytest.mark.slow
def test_a_trace_that_needs_its_test_is_named_first_by_both_front_ends(pytester, trace_with, run):
    path = trace_with("../notes.txt", test="test_model.py::low")
    before, _, after = (
        pytester.run(sys.executable, "-m", "happysim", "replay", path)
        .stderr.str()
        .partition("the scenario runs")
    )
    assert WARNING in before
    assert WARNING not in after
    assert WARNING in run("traces", "--tb=no").stdout.str().partition("short test summary")[0]
