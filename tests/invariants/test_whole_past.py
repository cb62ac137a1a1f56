"""History variables see a scenario's own steps, and a leadership inside one handler."""

from dataclasses import dataclass

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    message,
    on,
    remote,
    simulated,
    tcp,
)
from happysim.invariants import Past, agreement, fencing_monotonic, single_leader_per_term
from happysim.proofs import state_sets

STRATEGIES = pytest.mark.parametrize(
    "by",
    [None, bfs(), state_sets(), simulated(runs=1, until=30)],
    ids=["default", "bfs", "sets", "simulation"],
)


@message
class Order:
    pass


class Ear(Node):
    @on(Order)
    def hear(self, host, sender, order):
        pass

    @remote
    def vote(self, host):
        return True


class Server(Node):
    term: int = durable(1)
    has_led: bool = durable(False)
    leads: bool = False

    @action(when=lambda self: not self.has_led)
    def lead(self, host):
        self.has_led = True
        self.leads = True
        host.send("ear", Order())
        host.sync()

    @action(when=lambda self: self.leads)
    def step_down(self, host):
        self.leads = False


def pair(kind=Server, second_term=1, steps=(), **options):
    return World.of(kind("a"), kind("b", second_term), Ear("ear"), **options).follow(*steps)


def one_leader(scenario, **arguments):
    return single_leader_per_term(scenario, term="term", leads="leads", **arguments)


@STRATEGIES
@pytest.mark.parametrize("second_term", [1, 2])
def test_a_leader_of_the_first_steps_counts(by, second_term):
    prop = one_leader(pair, second_term=second_term, steps=("act a lead", "act a step_down"))
    assert check(prop, by=by).broken == (second_term == 1)


def test_a_leader_that_crashed_inside_a_first_step_counts():
    start = pair(faults=Faults(crashes=1, restarts=0, unsynced_loss=True))
    crashes = [
        choice for choice in start.listed_choices() if choice.crashing and choice.node == "a"
    ]
    assert check(one_leader(start.step(crashes[0])), by=bfs()).broken


def test_each_initial_state_has_only_its_own_first_steps():
    led = Past(False, lambda led, node: led or node.leads, of=Server)

    def branches():
        start = pair()
        return {name: start.follow(f"act {name} lead", f"act {name} step_down") for name in "ab"}

    @always(branches)
    @led.reader
    def agrees_with_the_field(world):
        return all(led.of(world, node) == node.has_led for node in world.nodes(Server))

    assert check(agrees_with_the_field, by=bfs()).holds


def test_the_first_steps_count_in_a_world_that_was_checked_before():
    start = pair()
    assert check(always(start)(lambda world: world["a"].term == 1), by=bfs()).holds
    assert check(one_leader(start.follow("act a lead", "act a step_down")), by=bfs()).broken


class Brief(Node):
    term: int = durable(1)
    has_led: bool = durable(False)
    leads: bool = False

    @action(when=lambda self: not self.has_led)
    def lead(self, host):
        self.has_led = True
        self._reign(host)

    def _reign(self, host):
        self.leads = True
        host.send("ear", Order())
        self.leads = False


class BriefAfterVote(Brief):
    async def lead(self, host):
        self.has_led = True
        if await host.call("ear", Ear.vote()):
            self._reign(host)


class BriefAtStart(Brief):
    def on_start(self, host):
        self.has_led = True
        self._reign(host)


class BriefByChoice(Brief):
    def lead(self, host):
        self.has_led = True
        if host.choose([False, True]):
            self._reign(host)


@STRATEGIES
@pytest.mark.parametrize("kind", [Brief, BriefAfterVote, BriefAtStart])
@pytest.mark.parametrize("second_term", [1, 2])
def test_a_leader_inside_one_handler_counts(by, kind, second_term):
    verdict = check(one_leader(pair, kind=kind, second_term=second_term), by=by)
    assert verdict.broken == (second_term == 1)
    assert not any("vacuous" in doubt for doubt in getattr(verdict, "doubts", ()))


@pytest.mark.parametrize(
    "options",
    [{"kind": BriefByChoice}, {"network": tcp()}, {"steps": ("act a lead",)}],
    ids=["choice", "tcp", "prefix"],
)
def test_it_counts_wherever_the_handler_runs(options):
    assert check(one_leader(pair(**{"kind": Brief, **options})), by=bfs()).broken


@dataclass
class Core:
    leads: bool = False

    def turn(self):
        self.leads = not self.leads

    def reign(self, host):
        self.leads = True
        host.send("ear", Order())
        self.leads = False


class BriefInside(Node):
    term: int = durable(1)
    has_led: bool = durable(False)
    core: Core = Core()

    @action(when=lambda self: not self.has_led)
    def lead(self, host):
        self.has_led = True
        self._reign(host)


class ByMethod(BriefInside):
    def _reign(self, host):
        self.core.reign(host)


class ByVariable(BriefInside):
    def _reign(self, host):
        core = self.core
        core.turn()
        host.send("ear", Order())
        core.turn()


class ByFunction(BriefInside):
    def _reign(self, host):
        reign_of(self, host=host)


def reign_of(node, host):
    node.core.reign(host)


@STRATEGIES
@pytest.mark.parametrize("kind", [ByMethod, ByVariable, ByFunction])
@pytest.mark.parametrize("second_term", [1, 2])
def test_it_counts_whatever_code_sets_the_field(by, kind, second_term):
    world = pair(kind, second_term)
    verdict = check(single_leader_per_term(world, term="term", leads="core.leads"), by=by)
    assert verdict.broken == (second_term == 1)
    assert not any("vacuous" in doubt for doubt in getattr(verdict, "doubts", ()))


class Hopeful(Brief):
    """Takes a leadership back before anybody has heard of it."""

    def _reign(self, host):
        self.leads = True
        if self.name == "a":
            host.send("ear", Order())
            return
        self.leads = False
        host.send("ear", Order())


class Deposed(Brief):
    """Is half updated while it sends."""

    def _reign(self, host):
        self.leads = True

    @action(when=lambda self: self.leads and self.term == 1)
    def step_down(self, host):
        self.leads = True
        self.term = 2
        host.send("ear", Order())
        self.leads = False


@STRATEGIES
@pytest.mark.parametrize(("kind", "second_term"), [(Hopeful, 1), (Deposed, 2)])
def test_other_states_inside_a_handler_do_not_count(by, kind, second_term):
    assert not check(one_leader(pair, kind=kind, second_term=second_term), by=by).broken


class Holder(Brief):
    token: int | None = None

    def _reign(self, host):
        self.token = 5 - self.term
        host.send("ear", Order())
        self.token = None


def test_a_token_and_a_decision_inside_one_handler_count():
    world = pair(Holder, 2)
    assert check(fencing_monotonic(world, token="token", order="term"), by=bfs()).broken
    assert check(agreement(world, decided="token"), by=bfs()).broken
