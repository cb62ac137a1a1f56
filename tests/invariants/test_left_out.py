"""A standard invariant leaves out no node, and no part of a value, in silence."""

from dataclasses import dataclass, field
from typing import NamedTuple

import pytest

from happysim import Faults, HappysimError, Node, World, action, bfs, check, durable, simulated
from happysim.invariants import (
    agreement,
    committed_on_quorum,
    converges,
    logs_agree,
    single_leader_per_term,
)


class Server(Node):
    term: object = durable(1)
    leads: object = False

    @action(when=lambda self: not self.leads)
    def take_over(self, host):
        self.leads = True


class Renamed(Node):
    term: object = durable(1)
    is_leader: bool = False


class Twin(Node):
    term: object = durable(1)
    leads: bool = True


class Voter(Node):
    term: int = 1
    has_voted: bool = False


def one_leader(*nodes, by=None, of=None, **options):
    world = World.of(Server("a"), *nodes, **options)
    return check(single_leader_per_term(world, term="term", leads="leads", of=of), by=by or bfs())


def upgrade_to(kind):
    return Faults(crashes=1, crashable=["b"], upgrades=(("b", kind),))


@pytest.mark.parametrize("by", [bfs(), simulated(runs=1, until=30)], ids=["search", "simulation"])
def test_an_upgrade_to_a_class_without_the_field_is_a_doubt(by):
    allows = ["unused:crashes", "unused:upgrades"]  # The simulation injects neither.
    (doubt,) = one_leader(Server("b", 2), faults=upgrade_to(Renamed), by=by, allows=allows).doubts
    assert "skips Renamed, which lacks `leads`" in doubt
    assert doubt.waiver == "skipped:Renamed"


def test_an_upgrade_out_of_the_named_class_is_a_doubt():
    options = {"faults": upgrade_to(Twin)}
    (doubt,) = one_leader(Server("b", 2), of=Server, **options).doubts
    assert "of=(..., Twin)" in doubt.answer
    assert one_leader(Server("b", 2), of=(Server, Twin), **options).holds


def test_a_class_with_another_name_for_the_field_is_a_doubt():
    (doubt,) = one_leader(Server("b", 2), Renamed("c")).doubts
    assert "although it has `is_leader`" in doubt
    assert one_leader(Server("b", 2), Renamed("c"), of=Server).holds
    assert one_leader(Server("b", 2), Renamed("c"), allows=["skipped:Renamed"]).holds
    assert one_leader(Server("b", 2), Voter("c")).holds


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ({"leads": {"x"}}, "leads= gave .* one invariant for each group"),
        ({"term": {"x": 1}}, "term= gave .* one invariant for each group"),
        ({"term": [1, 2]}, "term= gave .* one invariant for each group"),
        ({"term": "1"}, "can never be equal"),
        ({"term": (1, "b")}, "can never be equal"),
    ],
)
def test_a_leader_with_values_that_cannot_be_compared_is_an_error(fields, error):
    with pytest.raises(HappysimError, match=error):
        one_leader(Server("b", **fields))


@dataclass(eq=False, frozen=True)
class Ballot:
    number: int


def test_terms_need_no_eq():
    world = World.of(Server("a", Ballot(1)), Server("b", Ballot(1)))
    assert check(single_leader_per_term(world, term="term", leads="leads"), by=bfs()).broken


class Backup(Node):
    value: int = 0


class Primary(Node):
    data: int = 0


class Reader(Node, client=True):
    value: int = 7


def test_a_primary_with_another_name_for_the_value_is_a_doubt():
    world = World.of(Primary("p"), Backup("a"), Backup("b"))
    doubts = check(converges(world, value="value"), by=bfs()).doubts
    assert "skipped:Primary" in [doubt.waiver for doubt in doubts]


def test_a_client_is_a_replica_only_if_the_user_says_so():
    world = World.of(Reader("c"), Backup("a"), Backup("b"))
    with pytest.raises(HappysimError, match=r"pass of=Backup, or of=\(Backup, Reader\)"):
        check(converges(world, value="value"), by=bfs())
    assert check(converges(world, value="value", of=(Backup, Reader)), by=bfs()).broken


@dataclass(frozen=True)
class Entry:
    term: int
    command: str = field(compare=False)


class Follower(Node):
    log: tuple = ()

    @action(when=lambda self: not self.log)
    def commit(self, host):
        self.log = (Entry(1, self.name),)


@pytest.mark.parametrize(
    "invariant",
    [
        lambda world: logs_agree(world, committed="log"),
        lambda world: agreement(world, decided="log", undecided=()),
        lambda world: committed_on_quorum(world, committed="log", log="log", quorum=1),
    ],
)
def test_a_part_that_eq_ignores_has_to_be_named(invariant):
    with pytest.raises(HappysimError, match=r"differ in Entry\.command"):
        check(invariant(World.of(Follower("a"), Follower("b"))), by=bfs())
    world = World.of(Follower("a"), Follower("b"), allows=["uncompared:Entry.command"])
    assert check(invariant(world), by=bfs()).holds


class Slot(NamedTuple):
    term: int
    command: str

    def __eq__(self, other):
        return self.term == other.term

    __hash__ = tuple.__hash__


def test_an_eq_of_the_user_may_ignore_a_part_too():
    world = World.of(Follower("a", (Slot(1, "x"),)), Follower("b", (Slot(1, "y"),)))
    with pytest.raises(HappysimError, match=r"differ in Slot\.command"):
        check(logs_agree(world, committed="log"), by=bfs())


def test_a_flag_is_not_a_decision():
    world = World.of(Server("a"), Server("b"))
    with pytest.raises(HappysimError, match="no two decisions can differ"):
        check(agreement(world, decided="leads", undecided=False), by=bfs())
