"""The local search shortens runs of every style of model, and for every kind of property."""

from dataclasses import replace

import pytest

from happysim import (
    Broken,
    Node,
    World,
    action,
    adopt,
    always,
    eventually,
    on,
    recovers,
    shrink,
    unfair,
)
from happysim.search.liveness.lassos import follow_lasso, follow_stall
from happysim.search.runs.work import call_cost, state_weight
from happysim.search.schedule import follow, initial_world
from happysim.spec.run_rules import UNTIMED
from tests.search.shrinking.test_local_search import Ask, Grant, Voter, election, voters
from tests.support.kernels import one_kernel

pytestmark = one_kernel

# c's election raises the term in all later messages. Two wins of three steps each suffice.
NEEDLESS = ["act c campaign", "deliver c -> a Ask(term=1)", *election("a", "b", 2)]
NEEDLESS += election("a", "b", 3)


def lengths(prop, run):
    """Return the steps that deletion leaves of `run`, and those that the local search leaves."""
    assert run.wrong is not None
    broken = Broken(prop, schedule=run.schedule, reason=run.wrong)
    broken = replace(broken, cycle=run.cycle, hot=run.hot, stall=run.stall)
    return [len(shrink(broken, prove_worlds=states).schedule) for states in (0, 1)]


def start_of(prop):
    return initial_world(prop.scenario, "")


class Cluster(Node):
    """Three voters in one node, which keeps the messages as (kind, sender, receiver, term)."""

    terms: dict[str, int] = dict.fromkeys("abc", 0)
    wins: dict[str, int] = dict.fromkeys("abc", 0)
    network: set[tuple[str, str, str, int]] = set()

    @action(over=[*"abc"])
    def campaign(self, host, name):
        self.terms[name] += 1
        self.network |= {("ask", name, to, self.terms[name]) for to in "abc" if to != name}

    @action(over=lambda self: self.network)
    def receive(self, host, kind, sender, name, term):
        self.network.remove((kind, sender, name, term))
        if kind == "ask" and term > self.terms[name]:
            self.terms[name] = term
            self.network.add(("grant", name, sender, term))
        elif kind == "grant" and term == self.terms[name]:
            self.wins[name] += 1


@pytest.mark.slow
def test_a_model_in_one_node_loses_an_election_that_changes_later_arguments():
    prop = always(World.of(Cluster("n")))(lambda world: world["n"].wins["a"] < 3)
    steps = ["campaign('c')", "receive('ask', 'c', 'a', 1)"]
    for term in (2, 3, 4):
        steps += ["campaign('a')", f"receive('ask', 'a', 'b', {term})"]
        steps += [f"receive('grant', 'b', 'a', {term})"]
    run = follow(start_of(prop), [f"act n {each}" for each in steps], prop)
    # The first campaign wins twice.
    assert lengths(prop, run) == [11, 8]


class Tally:
    def __init__(self, size=0):
        self.wins, self.padding = 0, [*range(size)]


class Adopter(Voter):
    tally: Tally | None = None

    @on(Grant)
    def grant(self, host, sender, grant):
        super().grant(host, sender, grant)
        self.tally.wins = self.wins


def adopters(size=0):
    return World.of(*(Adopter(name, tally=adopt(Tally, size)) for name in "abc"))


@pytest.mark.slow
def test_an_adopted_object_loses_a_needless_election():
    prop = always(adopters)(lambda world: world["a"].tally.wins < 2)
    assert lengths(prop, follow(start_of(prop), NEEDLESS, prop)) == [8, 6]


class Primary(Node):
    """Asks its backup, or every node, and counts only the backup's answer."""

    asks_all: bool = False
    backup: str = "b"
    answers: int = 0

    @action(when=lambda self: self.backup == "b")
    def reconfigure(self, host):
        self.backup = "c"

    @action
    def ask(self, host):
        host.broadcast(Ask(self.answers + 1), to=["b", "c"] if self.asks_all else [self.backup])

    @on(Grant)
    def grant(self, host, sender, grant):
        self.answers += sender == self.backup


@pytest.mark.slow
@pytest.mark.parametrize("asks_all", [False, True])
def test_a_needless_reconfiguration_goes_although_another_node_then_answers(asks_all):
    world = World.of(Primary("a", asks_all), Voter("b"), Voter("c"))
    prop = always(world)(lambda world: world["a"].answers < 4)
    steps = ["act a reconfigure"]
    for term in (1, 2, 3, 4):
        steps += ["act a ask", *election("a", "c", term)[1:]]
    assert lengths(prop, follow(start_of(prop), steps, prop)) == [13, 12]


class Queue(Node):
    """Serves a poll unless it holds four jobs, which it never gets rid of."""

    jobs: int = 0
    is_served: bool = False

    def on_start(self, host):
        host.set_timer("poll", 1.0)

    @on.timer("poll")
    def poll(self, host):
        self.is_served = self.jobs < 4
        host.set_timer("poll", 1.0)

    @action(over=[1, 2], when=lambda self, jobs: self.jobs + jobs <= 4)
    def add(self, host, jobs):
        self.jobs += jobs


def queue():
    return World.of(Queue("q"))


def is_served(world):
    return world["q"].is_served


# No step can be deleted, but two batches do the same.
ONE_BY_ONE = ["act q add(1)"] * 4


def test_a_lasso_gets_a_shorter_stem():
    prop = eventually(queue, fair=unfair("add"))(is_served)
    run = follow_lasso(UNTIMED, start_of(prop), [*ONE_BY_ONE, "fire q poll"], prop, 1)
    assert lengths(prop, run) == [5, 3]


@pytest.mark.slow
def test_a_dead_state_is_reached_sooner():
    prop = eventually(queue, fair=unfair("add"))(is_served)
    run = follow_stall(UNTIMED, start_of(prop), ONE_BY_ONE, prop)
    assert run.stall is not None
    assert lengths(prop, run) == [4, 2]


def test_a_state_that_never_recovers_is_reached_sooner():
    prop = recovers(queue)(is_served)
    assert lengths(prop, follow(start_of(prop), ONE_BY_ONE, prop)) == [4, 2]


@pytest.mark.parametrize("costly", [adopters(500), World.of(Cluster("n"))], ids=["large", "alone"])
def test_costly_states_get_a_smaller_search(costly):
    prop = always(voters)(bool)
    assert state_weight(prop, costly) > state_weight(prop, voters()) == 1


def test_a_call_costs_more_in_a_larger_adopted_object():
    assert call_cost(adopters(500)) > 10 * call_cost(adopters())
