"""Each front end gives no verdict if a fault of the compiler makes a handler differ from Python."""

import pytest

from tests.support.compiler_faults import FOLLOWERS, LEASE, copy_in_loops, lose_identity

NO_VERDICT = "This is a bug in happysim, not in your design"
WORKERS = pytest.mark.parametrize("workers", ["1", "2"])
FAULTS = pytest.mark.parametrize(
    ("design", "put_back", "line"),
    [
        pytest.param(LEASE, lose_identity, "await host.sleep(10)", id="is"),
        pytest.param(FOLLOWERS, copy_in_loops, "await host.call(name", id="loop"),
    ],
)
VERIFIED = """
from happysim.testing import verify
import design

def test_design():
    verify(design.is_safe)
"""


def flat(text):
    return " ".join(text.split())


@pytest.mark.parametrize("design", [LEASE, FOLLOWERS], ids=["is", "loop"])
def test_without_a_fault_the_bug_of_each_design_is_found(project, design):
    project.write("design.py", design)
    assert project.run("check", "design.py", "--workers", "1").code == 1


@WORKERS
@FAULTS
def test_the_command_gives_no_verdict(project, monkeypatch, design, put_back, line, workers):
    project.write("design.py", design)
    put_back(monkeypatch)
    said = project.run("check", "design.py", "--workers", workers)
    assert said.code == 2
    assert NO_VERDICT in flat(said.out + said.err)
    assert line in said.out + said.err
    assert not list(project.root.rglob("*.trace"))


@WORKERS
@FAULTS
def test_pytest_gives_no_verdict(project, run, monkeypatch, design, put_back, line, workers):
    project.write("test_design.py", design)
    put_back(monkeypatch)
    result = run("-o", f"happysim_workers={workers}")
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    assert NO_VERDICT in flat(result.stdout.str())
    assert line in result.stdout.str()


def test_verify_gives_no_verdict(project, run, monkeypatch):
    project.write("design.py", LEASE)
    project.write("test_design.py", VERIFIED)
    lose_identity(monkeypatch)
    result = run("test_design.py")
    result.assert_outcomes(failed=1)
    assert NO_VERDICT in flat(result.stdout.str())


@FAULTS
def test_a_waiver_gives_the_verdict_and_says_so(project, monkeypatch, design, put_back, line):
    project.write("design.py", design.replace('("b"))', '("b"), allows=["unconfirmed-handlers"])'))
    put_back(monkeypatch)
    said = project.run("check", "design.py", "--workers", "1", "-v")
    assert said.code == 0
    assert "unconfirmed-handlers" in said.flat
