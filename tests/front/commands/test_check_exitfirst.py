"""`happysim check -x` on a suite."""

import json

SUITE = """
from happysim import program, suites

async def server():
    raise ValueError

lock = suites.server_lock(program("s", server), acquire=lambda: 0, release=id, expiry=3)
"""


def test_it_does_not_say_that_the_suite_goes_on(project):
    project.write("mine.py", SUITE)
    said = project.run("check", "mine.py", "-x", "--workers", "1")
    assert "ValueError" in said.out
    assert "the suite goes on" not in said.out + said.err


TWO_SUITES = """
from happysim import Faults, Node, suites

class Server(Node):
    leads: bool = False

    def on_start(self, host):
        self.leads = True

options = {"leads": "leads", "faults": Faults(), "nodes": 2}
correct = suites.leader_election(Server, term=lambda node: int(node.name[1]), **options)
broken = suites.leader_election(Server, term=lambda node: 1, **options)
"""


def test_the_openings_of_a_later_suite_do_not_wait_for_an_earlier_one(project):
    project.write("two.py", TWO_SUITES)
    said = project.run("check", "two.py", "-x", "--workers", "1", "--json")
    results = json.loads(said.out)["results"]
    assert [result["name"] for result in results if result["status"] != "skipped"] == [
        "correct.single_leader_per_term[openings]",
        "broken.single_leader_per_term[openings]",
    ]
