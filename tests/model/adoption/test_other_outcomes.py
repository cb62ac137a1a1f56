"""An unmodified object meets three values of a large draw, and two orders of a set."""

import random
import secrets
import uuid
from dataclasses import dataclass
from datetime import date
from pathlib import PurePosixPath
from typing import Any

import pytest

from happysim import Node, World, action, adopt, always, bfs, check, explore, simulated, uniform
from happysim.sans_io import Timeout, connect
from happysim.spec import gate
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

pytestmark = pytest.mark.usefixtures("finer_steps")

CHOICES = {
    "rarely": lambda member: random.random() < 0.001,
    "almost always": lambda member: random.uniform(1, 2) < 1.999,
    "timeout": lambda member: 150 <= random.randint(150, 300) <= 300,
    "float id": lambda member: random.random(),
    "int id": lambda member: random.getrandbits(32),
    "long id": lambda member: random.getrandbits(64),
    "high bit": lambda member: random.getrandbits(64) >> 54 == 0,
    "uuid": lambda member: uuid.uuid4().hex,
    "token": lambda member: secrets.token_hex(8),
    "secret choice": lambda member: secrets.choice("ab"),
    "secret digits": lambda member: len([secrets.choice("0123456789") for _ in range(8)]),
    "secret number": lambda member: secrets.randbelow(1000) < 999,
    "first": lambda member: next(iter(member.names)),
    "first frozen": lambda member: next(iter(member.frozen)),
    "twice": lambda member: list(member.names) == list(member.names),
    "least": lambda member: min(member.names),
    "sorted": lambda member: sorted(member.names, reverse=True)[0],
    "first built": lambda member: len(next(iter(set("ab")))),
    "popped built": lambda member: len(set("ab").pop()),
    "least built": lambda member: min(set("ab")),
    "first built int": lambda member: next(iter(set(range(20, 22)))),
    "keys built": lambda member: len(dict.fromkeys(set("ab"))),
    "star built": lambda member: len([*set("ab")].pop()),
    "shard": lambda member: hash("key") % 1,
    "early hash": lambda member, of=hash: of("key") % 3,
    "int hash": lambda member: hash((1, 2)) % 3,
    "first int": lambda member: next(iter(member.numbers)),
    "first of subclass": lambda member: len(next(iter(member.peers))),
    "listed subclass": lambda member: len([*member.peers].pop()),
    "popped subclass": lambda member: len(member.peers.pop()),
    "shown subclass": lambda member: len(repr(member.peers)),
    "frozen subclass": lambda member: len(next(iter(Quorum("ab")))),
    "overriding subclass": lambda member: len(next(iter(Counted("ab")))),
    "colliding subclass": lambda member: next(iter(member.ports)) % 8,
    "least of subclass": lambda member: min(member.peers),
    "small subclass": lambda member: next(iter(Peers([1, 2]))),
}


SUBCLASSES = ["first of subclass", "listed subclass", "popped subclass", "shown subclass"]
SUBCLASSES += ["frozen subclass", "overriding subclass", "colliding subclass"]


class Peers(set):
    pass


class LivePeers(Peers):
    pass


class Quorum(frozenset):
    pass


class Counted(set):
    def __iter__(self):
        return super().__iter__()


class Member:
    def __init__(self, name, how):
        self.names = {"a", "b", "c"}
        self.frozen = frozenset(self.names)
        self.numbers = {1, 2}
        self.peers = LivePeers("abc")
        self.ports = Peers([8, 0])
        self.how = how
        self.chosen = None
        self.outbox = []

    def receive(self, message): ...

    def choose(self):
        self.chosen = CHOICES[self.how](self)


def pair(how):
    choose = Timeout("choose", when=lambda member: member.chosen is None)
    server = connect(
        lambda name: Member(name, how), receive="receive", outbox="outbox", timeouts=[choose]
    )
    return World.of(server("a"), server("b"))


def chosen_in(world):
    return [node.impl.chosen for node in world.nodes() if node.impl.chosen is not None]


@always(pair, how="first")
def agree(world):
    return len(set(chosen_in(world))) <= 1


def differ(world):
    return len(set(chosen_in(world))) == len(chosen_in(world))


def test_a_small_secret_choice_has_exactly_its_outcomes():
    seen = set()
    collects = always(pair, how="secret choice")(lambda w: not seen.update(chosen_in(w)))
    assert check(collects, by=bfs()).holds
    assert seen == {"a", "b"}


@pytest.mark.parametrize(
    "how", ["rarely", "almost always", "high bit", "secret number", "first", "first frozen"]
)
def test_another_outcome_is_found_and_its_trace_replays(how, pytestconfig):
    verdict = check(agree.over(pair, how=how), by=bfs())
    assert verdict.broken
    assert check(agree.over(pair, how=how), by=uniform(runs=40, workers=1)).broken
    if how == "first":
        text = dumps(trace_of(check(agree, by=bfs())))
        assert replay(loads(text), pytestconfig.rootpath).as_recorded


@pytest.mark.parametrize(
    ("how", "condition"),
    [
        ("timeout", agree.function),
        ("twice", agree.function),
        ("secret digits", agree.function),
        ("first built", agree.function),
        ("popped built", agree.function),
        ("keys built", agree.function),
        ("star built", agree.function),
        *((how, agree.function) for how in SUBCLASSES),
        ("shard", agree.function),
        ("early hash", agree.function),
        ("float id", differ),
        ("int id", differ),
        ("long id", differ),
    ],
)
def test_correct_code_passes_as_a_sample(how, condition):
    prop = always(pair, how=how)(condition)
    report = explore(prop.scenario, prop, by=bfs())
    assert report[prop].is_sampled
    assert gate.passes(report, prop)


@pytest.mark.parametrize(
    "how",
    [
        *("least", "sorted", "first int", "least built", "first built int", "int hash"),
        *("least of subclass", "small subclass"),
    ],
)
def test_an_order_that_cannot_differ_leaves_the_proof(how):
    assert check(agree.over(pair, how=how), by=bfs()).exhaustive


@pytest.mark.parametrize("how", ["uuid", "token"])
def test_a_token_is_not_varied(how):
    assert check(always(pair, how=how)(differ), by=bfs()).holds


SOURCES = {
    "private": random.Random,
    "system": random.SystemRandom,
    "drawn early": lambda: random.Random(random.randrange(3)),
    "seeded": lambda: random.Random(7),
    "named": lambda: random.Random(len(uuid.uuid4().hex)),
}


class Gambler:
    def __init__(self, source):
        self.source = SOURCES[source]()

    def is_lucky(self):
        return self.source.random() < 2

    def is_ready(self):
        return random.random() < 2


class Player(Node):
    gambler: Gambler
    has_won: bool = False

    @action(when=lambda self: not self.has_won)
    def play(self, host):
        self.has_won = self.gambler.is_lucky()


class Waiter(Node):
    gambler: Gambler
    has_gone: bool = False

    @action(when=lambda self: not self.has_gone and self.gambler.is_ready())
    def go(self, host):
        self.has_gone = True


@pytest.mark.parametrize(
    ("kind", "source", "is_proved"),
    [
        (Player, "private", False),
        (Player, "system", False),
        (Player, "drawn early", False),
        (Waiter, "seeded", False),
        (Player, "seeded", True),
        (Player, "named", True),
    ],
)
def test_a_draw_that_keeps_one_value_makes_a_sample_unless_it_is_a_token(kind, source, is_proved):
    prop = always(lambda: World.of(kind("a", adopt(Gambler, source))))(lambda w: w["a"].is_up)
    report = explore(prop.scenario, prop, by=bfs())
    assert report[prop].holds is is_proved
    assert gate.passes(report, prop)


class Ring:
    def __init__(self, members):
        self.members = set(members)

    def leader(self):
        return next(iter(self.members))


class Peer(Node):
    ring: Ring
    followed: object = None

    @action(when=lambda self: self.followed is None and self.ring.leader() == self.name)
    def lead(self, host):
        assert self.ring.leader() == self.name
        self.followed = self.name


class Follower(Node):
    ring: Ring
    followed: object = None

    @action(when=lambda self: self.followed is None)
    def follow(self, host):
        self.followed = self.ring.leader()


class Claimant(Node):
    ring: Ring
    followed: object = None

    @action(when=lambda self: self.followed is None and self.ring.leader() != self.name)
    def step_back(self, host):
        self.followed = "another"


class Holder(Node):
    ring: Ring

    @action
    def rest(self, host): ...


def rings(kind, members="ab"):
    return World.of(*(kind(name, adopt(Ring(members))) for name in "ab"))


def follows_its_leader(world):
    return all(node.followed in (None, node.ring.leader()) for node in world.nodes())


@pytest.mark.parametrize("kind", [Peer, Follower])
@pytest.mark.parametrize("by", [bfs(), simulated(until=1, runs=4)], ids=["bfs", "simulated"])
def test_guards_and_properties_see_the_order_of_the_handlers(kind, by):
    prop = always(rings, kind=kind)(follows_its_leader)
    assert not explore(prop.scenario, prop, by=by).has_failure


def test_an_order_that_only_a_guard_or_a_property_sees_is_varied():
    @always(rings, kind=Claimant)
    def a_never_steps_back(world):
        return world["a"].followed is None

    @always(rings, kind=Holder)
    def same_leader(world):
        return world["a"].ring.leader() == world["b"].ring.leader()

    assert check(a_never_steps_back, by=bfs()).broken
    assert check(same_leader, by=bfs()).broken


@pytest.mark.parametrize("members", [(1, 8), ((1, 2), (2, 1)), (0.5, 1.5)], ids=str)
def test_numbers_that_python_need_not_sort_give_no_proof(members):
    prop = always(rings, kind=Follower, members=members)(follows_its_leader)
    assert check(prop, by=bfs()).is_sampled


class Candidate:
    def __init__(self, name):
        self.timeout = random.uniform(150, 300)
        self.rounds = 0

    def retry(self):
        self.rounds += 1
        self.timeout = random.uniform(150, 300)


def candidates(setup=lambda world: world):
    server = connect(Candidate, timeouts=[Timeout("retry", when=lambda it: it.rounds < 1)])
    return setup(World.of(server("a", []), server("b", [])))


SETUPS = {
    "none": lambda world: world,
    "follow": lambda world: world.follow("fire a"),
    "after": lambda world: world.after("fire a retry"),
}


@pytest.mark.parametrize("setup", SETUPS)
def test_a_draw_in_a_first_start_or_in_a_step_of_the_scenario_accuses_nobody(setup):
    @always(candidates, setup=SETUPS[setup])
    def in_range(world):
        return all(150 <= node.impl.timeout <= 300 for node in world.nodes())

    report = explore(in_range.scenario, in_range, by=bfs())
    assert gate.passes(report, in_range)


class Lister:
    def __init__(self, name):
        self.order = list(set("ab"))

    def idle(self): ...


class Keeper(Node):
    lister: Any = None

    @action
    def idle(self, host): ...


@pytest.mark.parametrize(
    "node",
    [lambda: connect(Lister, timeouts="idle")("a"), lambda: Keeper("a", adopt(Lister, "a"))],
    ids=["connected", "adopted"],
)
def test_a_set_in_a_constructor_gives_no_proof(node):
    prop = always(lambda: World.of(node()))(lambda world: world["a"].is_up)
    assert check(prop, by=bfs()).is_sampled


def test_a_draw_in_a_first_start_gives_further_initial_states():
    @always(candidates)
    def begins_short(world):
        return world["b"].impl.rounds > 0 or world["b"].impl.timeout < 299

    assert check(begins_short, by=bfs()).start == "start b choosing 'greatest'"
    assert check(begins_short, by=simulated(until=1, runs=40)).broken


@dataclass(frozen=True)
class Address:
    host: object


@pytest.mark.parametrize(
    ("members", "can_differ"),
    [
        ((Address("a"), Address("b")), True),
        ((frozenset("a"), frozenset("b")), True),
        ((PurePosixPath("a"), PurePosixPath("b")), True),
        ((date(2020, 1, 1), date(2020, 1, 2)), True),
        ((Address(1), Address(2)), False),
    ],
)
def test_values_whose_hash_is_that_of_a_string_get_the_other_order(members, can_differ):
    @always(rings, kind=Follower, members=members)
    def same_leader(world):
        return len({node.followed for node in world.nodes()} - {None}) <= 1

    assert check(same_leader, by=bfs()).broken is can_differ


class Leader:
    def __init__(self, name):
        # Python iterates over these as 8, 1, and a copy in a state as 1, 8.
        self.members = {8, 1}
        self.has_led = False

    def is_first(self):
        return next(iter(self.members)) == 8

    def lead(self):
        assert self.is_first()
        self.has_led = True


def test_the_first_condition_of_a_timeout_sees_the_order_of_the_handlers():
    server = connect(Leader, timeouts=[Timeout("lead", when=Leader.is_first)])
    prop = always(lambda: World.of(server("a")))(lambda world: world["a"].is_up)
    assert not explore(prop.scenario, prop, by=bfs()).has_failure
