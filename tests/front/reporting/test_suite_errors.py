"""An error in the glue of a suite names a line of the user, and only options of that suite."""

from inspect import signature

import pytest

from happysim import ScenarioError, check, suites
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.invariants.accessors import value_of
from happysim.suites.implementations.options import OWN_KEYWORDS
from tests.support.tables import slow_case

GLUE = """
import asyncio, time
from happysim import Node, on, program, suites

class Maximum:
    value = 0

class Replica:
    def __init__(self, name):
        self.inner = Maximum()

    def increase(self):
        self.inner.value += 1

    def merge(self, other):
        self.inner.value = max(self.inner.value, other.inner.value)

class Voter(Node):
    term: int = 0
    leads: bool = False

    def on_start(self, host):
        host.set_timer("t", seconds=1)

    @on.timer("t")
    def read_clock(self, host):
        self.term = int(time.time())

async def server():
    await asyncio.Event().wait()

"""
LINE = GLUE.count("\n") + 1
CRDT = "suites.state_crdt(Replica, updates=Replica.increase, {}).commutative"
ELECTION = "suites.leader_election({}, term='term').single_leader_per_term"


@pytest.mark.parametrize(
    ("suite", "wanted"),
    [
        (CRDT.format("value='inner.valu'"), f"no attribute 'valu'\n  at p.py:{LINE},"),
        (CRDT.format("value='inner.value', merge='join'"), f"'join'\n  at p.py:{LINE},"),
        (ELECTION.format("Voter, leads='lead'"), f"term, leads\n  at p.py:{LINE},"),
        (ELECTION.format("Voter, leads='leads'"), 'pass allows=["time"] to the suite'),
        (ELECTION.format("lambda name: program(name, server), leads='leads'"), "read `app.leads`"),
    ],
)
def test_an_error_says_where_and_what_to_write(project, suite, wanted):
    project.write("p.py", f"{GLUE}mine = {suite}")
    said = project.run("check", "p.py", "--workers", "1", "-x")
    assert wanted in said.err
    assert "World.of" not in said.err


@pytest.mark.parametrize(
    ("keyword", "wanted"),
    [("no_effect", "only for linearizable_store and fenced_lock"), ("timout", "mean timeout=")],
)
def test_an_unknown_keyword_gets_advice_that_fits(keyword, wanted):
    with pytest.raises(ScenarioError, match=wanted):
        suites.replicated_log(print, committed="log", submit="submit", **{keyword: 1})


@pytest.mark.parametrize("suite", OWN_KEYWORDS)
def test_that_advice_knows_the_keywords_of_each_suite(suite):
    _, *keywords, _ = signature(getattr(suites, suite)).parameters
    assert OWN_KEYWORDS[suite].split() == keywords


class Maximum:
    def __init__(self):
        self.fields = {"value": 0}

    def read(self):
        return self.fields["value"]

    def absorb(self, other):
        self.fields["value"] = max(self.read(), other.value)


class Wrapper:
    def __init__(self, name):
        self.inner = Maximum()

    def increase(self):
        self.inner.fields["value"] += 1

    @property
    def value(self):
        return self.inner.read()


@pytest.mark.parametrize(
    "value", ["inner.fields.value", slow_case("inner.read"), slow_case(Wrapper.value)]
)
def test_a_crdt_takes_the_accessors_of_the_other_suites(value):
    replica = Wrapper("a")
    replica.increase()
    assert value_of(value, replica) == 1
    suite = suites.state_crdt(
        Wrapper,
        updates=Wrapper.increase,
        merge="inner.absorb",
        value=value,
        replicas=2,
        operations=2,
    )
    assert not check(suite.commutative).broken


def test_a_property_of_a_node_is_an_accessor(project):
    leader = "class Usurper(Node):\n    term: int = 1\n    leads = property(lambda self: True)\n"
    project.write("p.py", f"{GLUE}{leader}mine = {ELECTION.format('Usurper, leads=Usurper.leads')}")
    said = project.run("check", "p.py", "--workers", "1", "-x")
    assert said.code == 1
    assert "term 1" in said.out


def test_an_unknown_keyword_points_at_the_call():
    with pytest.raises(ScenarioError) as raised:
        suites.leader_election(lambda name: None, term="term", leads="leads", speed=2)
    assert "test_suite_errors.py" in error_as_text(raised.value)
