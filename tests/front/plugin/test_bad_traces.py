"""A bad trace fails as a test of its own, and hides no other."""

import pytest

SCENARIO = """
def sized(size=1):
    if size == 0:
        raise SystemExit(0)
    return counting()

@always(sized)
def low(world):
    return world["a"].n < 2
"""


@pytest.fixture
def trace(project):
    """Save a trace whose bug is fixed."""
    project.count("test_model.py", SCENARIO)
    path = project.trace("test_model.py::low")
    project.edit("test_model.py", ('return world["a"].n < 2', "return True"))
    return path


def test_a_scenario_that_exits_for_one_trace_fails_no_other(project, trace, run):
    text = trace.read_text().replace("found:", "argument: size = 0\nfound:")
    project.write("traces/a/exits.trace", text)
    run("traces").assert_outcomes(failed=1, passed=1)


@pytest.mark.parametrize("content", [b"", bytes(400)], ids=["empty", "zeros"])
def test_a_trace_that_a_crash_has_emptied_is_an_error(project, trace, run, content):
    project.write("traces/a/whole.trace", trace.read_text())
    trace.write_bytes(content)
    assert "1 passed, 0 failed, 0 inconclusive; 1 error" in project.run("replay", "traces").out
    run("traces").assert_outcomes(failed=1, passed=1)
