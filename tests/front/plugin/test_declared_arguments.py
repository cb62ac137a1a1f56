"""An argument of a trace reaches user code only if that code declares it."""

import sys
from dataclasses import replace
from types import ModuleType

import pytest
from hypothesis import strategies as st

from happysim import Faults, suites
from happysim.front.plugin.drawn_arguments import may_draw
from happysim.trace.file.declared_arguments import first_undeclared
from happysim.trace.file.format import dumps
from happysim.trace.file.storage import read

SCENARIO = """
from pathlib import Path

def logged(log="own.log", size=1, copy=Path("copy.log"), **rest):
    if log not in ("own.log", "listed.log") and type(log) is not tuple or rest or copy == 1:
        Path("was called").touch()
    return counting()

@always(logged)
def low(world):
    return world["a"].n < 2

fine = [always(logged, log=each)(lambda world: True) for each in ("listed.log", ("a", "b", 1))]
"""


@pytest.fixture
def trace_with(project):
    project.count("test_model.py", SCENARIO)
    path = project.trace("test_model.py::low")

    def edited(headers=(), **arguments):
        path.write_text(
            dumps(replace(read(path), arguments=(*arguments.items(),), **dict(headers)))
        )
        return str(path)

    yield edited
    assert not (project.root / "was called").exists()


@pytest.mark.parametrize(
    "arguments",
    [
        {"log": "../notes.txt"},
        {"log": b"own.log"},
        {"log": {"to": [1, ("\x1b.txt",)]}},
        {"log": ("b", "a", 1)},
        {"log": 1},
        {"copy": 1},
        {"size": "own.log"},
        {"other": 1},
    ],
)
def test_an_undeclared_argument_is_an_error_that_says_what_to_write(project, trace_with, arguments):
    said = project.run("show", trace_with(**arguments))
    [(key, value)] = arguments.items()
    assert said.code == 2
    assert f"line 4: logged was not called with {key}={value!r}" in said.err
    assert f"variant = low.over(logged, {key}={value!r})" in said.err


@pytest.mark.parametrize(
    "arguments", [{"log": "own.log"}, {"log": "listed.log"}, {"log": ("a", "b", 7)}, {"size": 2.5}]
)
def test_declared_texts_replay_with_any_numbers(project, trace_with, arguments):
    assert project.run("replay", trace_with(**arguments)).code == 1


def test_the_line_that_the_error_gives_lets_the_trace_replay(project, trace_with):
    path = trace_with(log=("new",))
    line = project.run("replay", path).err.partition("write in test_model: ")[2].splitlines()[0]
    project.edit("test_model.py", ("fine = ", f"{line}\nfine = "))
    assert project.run("replay", path).code == 1


@pytest.mark.parametrize(
    "words",
    [
        "replay {}",
        "replay --in-time {}",
        "shrink {}",
        "shrink --update {}",
        "diff {0} {0}",
        "realise {}",
    ],
)
def test_each_command_stops_before_the_call(project, trace_with, words):
    said = project.run(*words.format(trace_with(log="notes.txt")).split())
    assert said.code == 2
    assert "was not called" in said.out + said.err


def test_a_check_searches_instead(project, trace_with):
    trace_with({"loose": True}, log="notes.txt")
    assert project.run("check", "test_model.py::low").code == 1


@pytest.mark.parametrize("headers", [{}, {"test": "test_model.py::low"}])
def test_pytest_fails_the_trace(trace_with, run, headers):
    trace_with({"loose": True, **headers}, log="notes.txt")
    result = run("traces", "test_model.py::low", "--happysim-save=traces")
    result.assert_outcomes(failed=2)
    assert "logged was not called" in result.stdout.str()


@pytest.mark.parametrize(
    ("strategy", "drawn", "foreign"),
    [
        (st.sampled_from(["a.cfg", "b.cfg"]), "b.cfg", "notes.txt"),
        (st.lists(st.text("ab", max_size=3), max_size=2), ["ab", "b"], ["ab", "../a"]),
        (st.integers(1, 3).map("n{}".format), "n3", "n4"),
        (st.booleans(), True, "notes.txt"),
    ],
)
def test_a_strategy_declares_what_it_can_draw(strategy, drawn, foreign):
    assert may_draw(strategy, drawn)
    assert not may_draw(strategy, foreign)


TESTS = {
    "parametrize": """
@pytest.mark.parametrize("log", ["saved" + ".log"])
@always(logged)
def low(world):
    return world["a"].n < 2
""",
    "a swarm in verify": """
low = always(logged, log="own.log")(lambda world: world["a"].n < 2)

def test_low():
    verify(low.over(logged), by=swarm(runs=1, arguments={"log": ["saved" + ".log"]}))
""",
    "runs": """
@given(runs(logged, log=st.just("saved").map("{}.log".format)))
def test_low(run):
    assert run.world["a"].n < 2
""",
    "every_order": """
@pytest.mark.every_order
@given(log=st.just("saved").map("{}.log".format))
def test_low(log):
    async def main():
        assert logged(log) is None
    asyncio.run(main())
""",
}
HEAD = """
import asyncio, os, pytest
from hypothesis import given, strategies as st
from happysim import runs, swarm, verify

def logged(log):
    assert log != "notes.txt", "it was " + "reached"
    return counting()
"""


@pytest.mark.slow
@pytest.mark.parametrize("name", TESTS)
def test_the_text_that_a_test_has_made_replays_and_no_other(project, pytester, run, name):
    project.count("test_model.py", HEAD + TESTS[name])
    run("test_model.py", "--happysim-save=traces")
    [path] = project.root.glob("traces/*/*.trace")
    command = sys.executable, "-m", "happysim", "replay", str(path)
    assert pytester.run(*command).ret == 1
    path.write_text(path.read_text().replace(" 'saved.log'", " 'notes.txt'"))
    refused = pytester.run(*command)
    assert refused.ret == 2
    assert "was not called with log='notes.txt'" in refused.stderr.str()
    assert "it was reached" not in refused.stdout.str() + refused.stderr.str()


@pytest.mark.parametrize("name", ["raft", "chain", "primary_backup", "swim"])
@pytest.mark.parametrize("faults", [None, Faults(crashes=1, restarts=1)])
def test_a_suite_declares_what_its_simulations_draw(name, faults):
    module, drawn = ModuleType("empty"), 0
    for prop in {
        each.scenario.name: each for each in getattr(suites, name)(faults=faults)
    }.values():
        if (drawer := getattr(prop.scenario.bounds.by, "drawer", None)) is not None:
            for knobs in map(drawer(prop.scenario), range(20)):
                assert first_undeclared(module, prop, dict(knobs.arguments)) is None
                drawn += len(knobs.arguments)
            foreign = {"options": (("data", "notes.txt"),)}
            assert first_undeclared(module, prop, foreign) == "options"
    assert drawn
