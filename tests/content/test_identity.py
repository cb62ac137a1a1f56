"""A connected object that depends on the identity of its values behaves as in plain Python."""

import operator
from dataclasses import dataclass
from typing import NamedTuple

import pytest

from happysim import World, adopt, always, bfs, check, simulated
from happysim.content.snapshots.identity_use import identity_use
from happysim.content.snapshots.snapshot import Snapshot
from happysim.sans_io import connect


@dataclass(frozen=True)
class Request:
    command: str


class Entry(NamedTuple):
    command: str


@dataclass(frozen=True)
class Ticket:
    command: str

    def __eq__(self, other):
        return self is other

    def __hash__(self):
        return 0


NOTHING = Entry("add")


def by_is(one, other):
    return one is other


def by_helper(one, other):
    return Helpers.TABLE["same"](one, other)


def by_operator(one, other):
    return operator.is_(one, other)


def by_key(one, other, key=id):
    return key(one) == key(other)


def by_mark(one, other):
    vars(one)["is_marked"] = True
    is_same = hasattr(other, "is_marked")
    del vars(one)["is_marked"]
    return is_same


def closure():
    return lambda one, other: one is other


class Helpers:
    TABLE = {"same": by_is}


class Holder:
    def __init__(self, make, is_same=None):
        self.items = [make("add"), make("add")]
        self.current = self.items[0]
        self.is_same = is_same
        self.found = [True, False]

    def look(self, is_same=None):
        self.found = [(is_same or self.is_same)(item, self.current) for item in self.items]


def in_method(make, is_same):
    class Server(Holder):
        def work(self):
            self.look(is_same)

    return connect(lambda name: Server(make), timeouts=["work"])


def in_timeout(make, is_same):
    def work(server):
        server.look(is_same)

    return connect(lambda name: Holder(make), timeouts=[work])


def finds_the_first(world):
    return world["a"].impl is None or world["a"].impl.found == [True, False]


WAYS = [
    *((Request, way) for way in (by_is, by_helper, by_operator, by_key, by_mark, closure())),
    *((make, by_is) for make in (Entry, tuple, frozenset)),
    (Request, operator.is_),
    (Ticket, operator.eq),
]


@pytest.mark.parametrize("place", [in_method, in_timeout])
@pytest.mark.parametrize(("make", "is_same"), WAYS)
def test_equal_values_stay_apart_and_one_value_stays_one(place, make, is_same):
    kind = place(make, is_same)
    prop = always(lambda: World.of(kind("a")))(finds_the_first)
    assert check(prop, by=bfs()).holds
    assert not check(prop, by=simulated(runs=1, until=3)).broken


@pytest.mark.parametrize(("make", "is_same"), WAYS)
def test_a_function_that_the_object_holds_counts_as_its_code(make, is_same):
    copy = adopt(Holder(make, is_same))
    copy.look()
    assert copy.found == [True, False]


def test_a_global_tuple_stays_itself():
    class Slots(Holder):
        def are_free(self):
            return [item is NOTHING for item in self.items]

    slots = Slots(Entry)
    slots.items[1] = NOTHING
    assert adopt(slots).are_free() == [False, True]


def test_a_tuple_stays_one_in_a_cycle_and_in_a_set():
    holder = Holder(lambda command: (command, []), by_is)
    holder.current[1].append(holder.current)
    holder.entry = Entry("b")
    holder.entries = {Entry("a"), holder.entry}
    copy = adopt(holder)
    assert copy.current is copy.items[0] is copy.current[1][0]
    assert max(copy.entries) is copy.entry
    assert repr(copy) == repr(Snapshot.of(holder))


def test_the_stored_id_of_a_tuple_follows_its_copy():
    holder = Holder(Entry, by_key)
    holder.current = id(holder.items[1])
    copy = adopt(holder)
    assert copy.current == id(copy.items[1])


@pytest.mark.slow
def test_equal_values_in_a_message_stay_apart():
    class Server:
        def __init__(self, name, peers):
            self.peers = list(peers)
            self.outbox = []

        def work(self):
            if self.peers:
                self.outbox.append((self.peers.pop(), [Request("add"), Request("add")]))

        def receive(self, message):
            assert not by_is(*message)

    kind = connect(Server, receive="receive", outbox="outbox", timeouts=["work"])
    assert check(always(lambda: World.of(kind("a"), kind("b")))(lambda world: True)).holds


def test_an_assert_that_pytest_has_rewritten_is_not_a_use_of_identity():
    def checks(item):
        assert item.id is not None
        assert item.kind is operator.eq

    assert not identity_use(checks).depends
