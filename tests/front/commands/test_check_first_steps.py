"""What fails in the first steps of a connected object: its glue is an error, a handler a bug."""

import json

import pytest

from happysim import check
from tests.support.tables import slow_case

LIBRARY = """
class Pinger:
    def __init__(self, name, peers):
        self.peers, self.outbox, self.log = peers, [], []

    def ping(self):
        self.outbox += [(each, "ping") for each in self.peers]

    def receive(self, message):
        pass  # receive

    def submit(self, command):
        pass  # submit
"""
GLUE = """
from pinger import Pinger

from happysim import suites
from happysim.sans_io import connect

Server = connect(Pinger, receive="receive", outbox="outbox", timeouts="ping")
log = suites.replicated_log(
    Server, submit="submit", committed="impl.log", term=lambda node: 0, leads=lambda node: False
)
"""


def write(project, method):
    project.write("pinger.py", LIBRARY.replace(f"pass  # {method}", "1 // 0"))
    project.write("glue.py", GLUE)


@pytest.mark.parametrize("method", [slow_case("receive"), "submit"])
def test_an_exception_in_the_first_steps_is_one_violation_with_a_script(project, method):
    write(project, method)
    said = project.run("check", "glue.py", "--json")
    assert said.code == 1
    assert said.err.count("broken: ") == 1
    assert "the rest of the suite is skipped" in said.err
    assert "not checked: skipped" in json.dumps(json.loads(said.out))
    (trace,) = project.root.rglob("*.trace")
    assert "no_handler_raises" in trace.name
    if method == "receive":
        shown = project.run("show", str(trace), "--format", "python")
        assert (shown.code, ".receive(" in shown.out) == (0, True)


def test_the_function_check_gives_that_violation_too():
    glue = {}
    exec(LIBRARY.replace("pass  # submit", "1 // 0") + GLUE.replace("from pinger", "#"), glue)
    verdict = check(glue["log"])
    assert (verdict.of.name, len(verdict.schedule)) == ("no_handler_raises", 2)


@pytest.mark.slow
def test_a_trace_opens_although_an_accessor_fails(project):
    write(project, "receive")
    project.run("check", "glue.py")
    (trace,) = project.root.rglob("*.trace")
    project.write("glue.py", GLUE.replace("impl.log", "impl.lgo"))
    assert project.run("check", "glue.py").code == 2
    for command in ("show", "replay"):
        assert "ZeroDivisionError" in project.run(command, str(trace)).out
