"""Designs that retry forever are proved, unless they could tell the two lowerings apart."""

from contextlib import suppress
from dataclasses import asdict, fields, replace
from operator import attrgetter

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    always,
    check,
    durable,
    explore,
    quiescent,
    reachable,
    remote,
    state_sets,
    step_always,
)
from happysim.faults import byzantine
from happysim.invariants import Past
from happysim.model.waiting.retries.crowds import CrowdScheduler
from happysim.networks import ordered, tcp
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.provers import Provers
from happysim.search.state_sets.retries.differences import difference_in
from tests.oracles import retries_designs as designs

FAULTS = Faults(crashes=1, drops=1)
ANY_RETRIES = "the proof covers any number of retries"


class Database(Node):
    owner: str | None = durable(None)
    claims: int = durable(0)

    @remote
    def claim(self, host) -> bool:
        self.owner = self.owner or host.sender
        return self.owner == host.sender

    @remote
    def count(self, host) -> None:
        self.claims += 1

    @remote
    def read(self, host) -> str | None:
        return self.owner


class Worker(Node):
    has_won: bool | None = None

    async def on_start(self, host):
        self.has_won = await self.retry(host, "db", Database.claim())

    async def retry(self, host, to, request):
        while True:
            try:
                return await host.call(to, request, timeout=10)
            except (TimeoutError, ConnectionError):
                await host.sleep(1)


class Gateway(Worker):
    def on_start(self, host):
        pass

    @remote
    async def forward(self, host) -> bool:
        return await self.retry(host, "db", Database.claim())


class Indirect(Worker):
    async def on_start(self, host):
        self.has_won = await self.retry(host, "gateway", Gateway.forward())


class Rereader(Worker):
    async def on_start(self, host):
        await self.retry(host, "db", Database.read())
        await self.retry(host, "db", Database.claim())
        self.has_won = await self.retry(host, "db", Database.read()) == self.name


class Counting(Worker):
    async def on_start(self, host):
        await self.retry(host, "db", Database.count())


def workers(kind=Worker, faults=FAULTS, **options):
    return World.of(Database("db"), kind("a"), kind("b"), faults=faults, **options)


def behind_gateway(faults=FAULTS, **options):
    nodes = Database("db"), Gateway("gateway"), Indirect("a"), Worker("b")
    return World.of(*nodes, faults=faults, **options)


def one_winner(world):
    return sum(bool(node.has_won) for node in world.nodes(Worker)) <= 1


def owner_knows(world):
    node = world["a"]
    return node.has_won is None or node.has_won == (world["db"].owner == "a")


def says(prop, text, **options):
    """Return the notes of a search for `prop` once they contain `text`. It must decide nothing."""
    real = Prover(prop.scenario, [prop], replace(prop.scenario.bounds, **options))
    prover = Provers(real)
    for _ in range(30):
        for _ in prover.advance(prover.work + SECOND // 5):
            assert prop not in real.proved | real.found
        notes = " ".join((prover.obstacle(prop), *prover.notes_on(prop, {})))
        if text in notes:
            return notes
    pytest.fail(f"{text!r} is not in {notes!r}")


def test_the_default_proves_a_loop_of_retries():
    verdict = check(always(workers)(one_winner), workers=1)
    assert verdict.holds
    assert ANY_RETRIES in verdict.notes


@pytest.mark.parametrize(
    "prop",
    [
        always(behind_gateway)(one_winner),
        always(workers, kind=Rereader)(owner_knows),
        always(workers, network=ordered(), faults=Faults(crashes=1))(one_winner),
        always(workers, network=tcp(), faults=Faults(resets=1))(one_winner),
        step_always(behind_gateway)(lambda old, new: old["db"].owner in (None, new["db"].owner)),
        quiescent(workers, faults=Faults())(lambda w: w["a"].has_won != w["b"].has_won),
    ],
    ids=["a callee that waits", "a second read", "ordered", "tcp", "steps", "quiescent"],
)
def test_it_proves(prop):
    report = explore(prop.scenario, prop, by=state_sets())
    assert report[prop].holds
    assert ANY_RETRIES in report[prop].notes
    assert not report.warnings


def test_an_alarm_is_no_violation():
    class Clock(Node):
        is_odd: bool = False

        @remote
        def tick(self, host) -> bool:
            self.is_odd = not self.is_odd
            return self.is_odd

        @remote
        def read(self, host) -> bool:
            return self.is_odd

    class Ticking(Node):
        is_wrong: bool = False

        async def on_start(self, host):
            while True:
                is_odd = await host.call("clock", Clock.tick())
                with suppress(TimeoutError):
                    self.is_wrong |= is_odd != await host.call("clock", Clock.read(), timeout=1)

    prop = always(lambda: World.of(Clock("clock"), Ticking("a")))(lambda w: not w["a"].is_wrong)
    assert says(prop, "which attempt of a call")


def test_a_bug_and_a_goal_have_real_runs_beside_a_proof():
    safe = always(workers)(one_winner)
    wrong = always(workers)(lambda world: not world["b"].has_won)
    goal = reachable(workers)(lambda world: bool(world["a"].has_won))
    report = explore(workers, safe, wrong, goal, by=state_sets())
    assert report[safe].holds
    assert workers().after(*report[wrong].schedule)["b"].has_won
    assert workers().after(*report[goal].schedule)["a"].has_won


def test_a_growing_counter_gets_a_bound_that_does_not_limit_the_calls():
    prop = always(workers, kind=Counting, faults=Faults())(lambda world: world["db"].claims >= 0)
    notes = says(prop, "`claims` of Database is at most 3")
    assert "open call" not in notes
    assert check(prop, by=state_sets(), within=lambda world: world["db"].claims <= 3).holds


def test_a_down_node_counts_as_quiescent():
    prop = quiescent(workers)(lambda world: world["a"].has_won is not None)
    assert not check(prop, by=state_sets(), max_worlds=3000).holds
    assert check(prop, workers=1).broken


def test_a_design_that_never_becomes_quiescent_is_not_proved():
    class Polling(Worker):
        async def on_start(self, host):
            while True:
                await self.retry(host, "db", Database.read())

    prop = quiescent(workers, kind=Polling, faults=Faults())(one_winner)
    assert says(prop, "no run has reached a quiescent state")


def has_log(world):
    return world["server"].log is not None


class Peeking(Worker):
    @action(when=lambda self: len(self.awaiting) > 5)
    def give_up(self, host):
        self.has_won = True


def with_liar():
    return World.of(byzantine(Database, silent=1)("db"), Worker("a"))


timers = Past(0, lambda most, node: max(most, len(node.timers)), of=Worker)


@pytest.mark.parametrize(
    ("prop", "why"),
    [
        (always(workers)(lambda w: w["a"].open_calls < 1000), "it reads the timers, the open"),
        (always(workers)(lambda w: len(w["a"].timers) < 9), "it reads the timers"),
        (always(workers)(lambda w: len(w["a"].waiting_in("retry")) < 9), "the waiting runs"),
        (always(workers)(timers.reader(lambda w: timers.of(w, "a") < 9)), "a history variable"),
        (always(workers, kind=Peeking)(one_winner), "Peeking may read its own waits"),
        (always(with_liar)(one_winner), "a Byzantine node"),
        (always(designs.numbers)(has_log), "host.operation"),
        (always(designs.cancelling)(has_log), "host.cancel"),
        (always(designs.consuming)(has_log), "changes a field"),
        (always(behind_gateway, network=tcp(), faults=Faults(resets=1))(one_winner), "pile up"),
    ],
)
def test_it_declines(prop, why):
    assert "there is no proof for any number of retries" in says(prop, why)


NUMBERS = "call_numbers"
TEMPLATE = "it has {node.call_numbers}"
numbers_of = attrgetter(NUMBERS)


def matched_numbers(node):
    match node:
        case Worker(call_numbers=numbers):
            return numbers


@pytest.mark.parametrize(
    "read",
    [
        lambda node: getattr(node, "call_numbers", ()),
        lambda node: getattr(node, NUMBERS),
        lambda node: [*vars(node).values()],
        lambda node: asdict(node).values(),
        lambda node: [getattr(node, field.name) for field in fields(node)],
        lambda node: TEMPLATE.format(node=node),
        numbers_of,
        matched_numbers,
    ],
    ids=["getattr", "a global", "vars", "asdict", "fields", "format", "attrgetter", "match"],
)
def test_it_declines_a_node_that_reads_its_waits_indirectly(read):
    class Prying(Worker):
        @action(when=lambda self: "60" in str(read(self)))  # after that many calls
        def give_up(self, host):
            self.has_won = True

    assert difference_in(workers(Prying).tables) == "Prying may read its own waits"


def test_a_computed_name_or_a_docstring_is_no_read_of_the_waits():
    class Reflecting(Worker):
        async def on_start(self, host):
            """Claim, awaiting the answer."""
            request = getattr(Database, self.method)()
            self.has_won = await self.retry(host, "db", request)

        method = "claim"

    assert not difference_in(workers(Reflecting).tables)


def test_a_field_that_is_named_as_a_built_in_is_no_read_of_the_waits():
    class Filing(Worker):
        dir: str = ""

        @action(when=lambda self: not self.dir)
        def move(self, host):
            self.dir = "tmp"

    assert not difference_in(workers(Filing).tables)


def test_it_declines_a_constraint_on_timers():
    prop = always(workers)(one_winner)
    why = "the state constraint reads the timers"
    assert says(prop, why, within=lambda world: len(world["a"].timers) < 9)


def test_real_runs_withhold_an_unsound_proof(monkeypatch):
    monkeypatch.setattr(CrowdScheduler, "_join_crowd", lambda self, number: None)
    prop = always(designs.two_sleeps)(has_log)
    report = explore(prop.scenario, prop, by=state_sets(), max_worlds=3000)
    assert report[prop].unknown
    assert any("This is a bug of happysim" in warning for warning in report.warnings)


class Bank(Node):
    seen: bool = False
    total: int = 0

    @remote
    def pay(self, host) -> bool:
        self.total += not self.seen
        self.seen = True
        return True


class Payer(Node, client=True):
    paid: bool = False

    async def on_start(self, host):
        while not self.paid:
            with suppress(TimeoutError):
                self.paid = await host.call("bank", Bank.pay(), timeout=1)
            if not self.paid:
                await host.sleep(1)


def test_a_quiescent_property_of_a_client_that_retries_is_proved():
    @quiescent(lambda: World.of(Bank("bank"), Payer("payer"), faults=Faults(drops=1)))
    def pays_once(world):
        return world["bank"].total == 1 and world["payer"].paid

    assert check(pays_once, budget=1, workers=1).holds
