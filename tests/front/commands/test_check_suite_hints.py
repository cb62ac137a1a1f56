"""A suite's members that pass have no lines of their own, so its summary has their hints."""

SOURCE = """
from tests.suites.test_general_rules import ELECTION, servers, suite

election = suite(ELECTION, servers.Resigns, "nodes")
"""


def test_the_hint_of_a_passing_member_is_printed_once(project):
    project.write("resigns.py", SOURCE)
    said = project.run("check", "resigns.py::election.never_stuck[steady_state]", "-v")
    assert (said.code, said.out.count("hint: the leader kept changing")) == (0, 1), said
