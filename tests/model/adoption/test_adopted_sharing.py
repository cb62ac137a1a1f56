"""An adopted object that keeps a value from a field of its node never loses a write silently."""

import hashlib
from dataclasses import dataclass
from typing import Any

import pytest

import happysim
from happysim import (
    Node,
    ProtocolError,
    World,
    action,
    adopt,
    always,
    check,
    durable,
    simulate,
)
from happysim.invariants import monotonic
from tests.support.tables import slow_case


@dataclass
class Cell:
    count: int = 0


class Library:
    def __init__(self, storage=None):
        self.storage = storage

    def keep(self, storage):
        self.storage = storage

    def write(self):
        write(self.storage)

    def read(self):
        return self.storage.count if isinstance(self.storage, Cell) else len(self.storage)


class Replayed(Library):
    def __init__(self, storage):
        self.storage, self.hasher = storage, hashlib.sha256()


def write(storage):
    match storage:
        case dict():
            storage[len(storage)] = 1
        case list():
            storage.append(1)
        case set():
            storage.add(len(storage))
        case Cell():
            storage.count += 1


class Server(Node):
    disk: Any = durable(None)
    library: Any = None
    other: Any = None
    steps: int = 0

    @action(when=lambda self: self.steps < 2)
    def step(self, host):
        self.steps += 1
        self.work()

    def work(self):
        self.library.write()


def server(disk, start, work=Server.work):
    def on_start(self, host):
        start(self)

    return type("Server", (Server,), {"on_start": on_start, "work": work})("a", disk)


def searched(node):
    world = World.of(node)
    while world.choices():
        world = world.step(world.choices()[0])
    assert check(always(lambda: World.of(node))(lambda world: True)).holds
    return world["a"]


def simulated(node):
    return simulate(lambda: World.of(node), until=5).world["a"]


def by_position(node):
    node.library = adopt(Library, node.disk)


def by_keyword(node):
    node.library = adopt(Library, storage=node.disk)


def in_an_object(node):
    node.library = adopt(Library(node.disk))


def in_a_closure(node):
    node.library = adopt(lambda: Library(node.disk))


def by_a_method(node):
    node.library = adopt(Library)
    node.library.keep(node.disk)


def by_assignment(node):
    node.library = adopt(Library)
    node.library.storage = node.disk


def replayed(node):
    node.library = adopt(Replayed, node.disk)


def to_two_objects(node):
    node.other, node.library = adopt(Library, node.disk), adopt(Library, node.disk)


def and_written_at_once(node):
    by_position(node)
    node.library.write()


def before_it_is_stored(node):
    storage = {}
    node.library = adopt(Library, storage)
    node.disk = storage


WAYS = by_position, by_keyword, in_an_object, in_a_closure, by_a_method, by_assignment
WAYS += replayed, to_two_objects, before_it_is_stored
both = pytest.mark.parametrize("run", [searched, simulated])


@pytest.mark.slow
@both
@pytest.mark.parametrize("give", [*WAYS, and_written_at_once])
def test_a_write_that_would_miss_the_field_is_rejected(run, give):
    with pytest.raises(ProtocolError, match=r"shares with Server\.disk.*`self\.disk = \.\.\.`"):
        run(server({}, give))


@both
@pytest.mark.parametrize("disk", [[], set(), Cell()], ids=["list", "set", "dataclass"])
def test_so_is_a_write_to_any_other_mutable_value(run, disk):
    with pytest.raises(ProtocolError, match=r"shares with Server\.disk"):
        run(server(disk, by_position))


@both
def test_the_error_names_a_nested_value(run):
    def give(node):
        node.library = adopt(Library, node.disk["logs"][0])

    with pytest.raises(ProtocolError, match=r"Server\.disk\['logs'\]\[0\]"):
        run(server({"logs": [[]]}, give))


@both
def test_a_write_through_an_attribute_is_rejected(run):
    with pytest.raises(ProtocolError, match=r"Server\.disk"):
        run(server([[]], by_position, lambda node: node.library.storage[0].append(1)))


@both
def test_a_value_may_be_shared_in_the_scenario(run):
    disk = {}
    with pytest.raises(ProtocolError, match=r"Server\.disk"):
        run(Server("a", disk, adopt(Library, disk)))


@both
def test_two_objects_cannot_share_a_value_that_is_in_no_field(run):
    def give(node):
        storage = []
        node.library, node.other = adopt(Library, storage), adopt(Library, storage)

    with pytest.raises(ProtocolError, match=r"Server\.other.*adopt one object that holds both"):
        run(server(None, give))


@pytest.mark.slow
@both
@pytest.mark.parametrize("give", WAYS)
def test_an_object_may_read_the_value(run, give):
    assert run(server({}, give, lambda node: node.library.read())).steps == 2


@both
@pytest.mark.parametrize("disk", [{}, [], set(), Cell()], ids=["dict", "list", "set", "dataclass"])
def test_it_reads_what_the_node_has_written(run, disk):
    def work(node):
        write(node.disk)
        node.other = node.library.read()

    assert run(server(disk, by_position, work)).other == 2


@pytest.mark.parametrize(
    "by", [None, slow_case(happysim.simulated(until=5, runs=1))], ids=["search", "timed"]
)
def test_so_does_a_property(by):
    def cluster():
        return World.of(server([], by_position, lambda node: write(node.disk)))

    def size(node):
        return node.library.read() if node.library else 0

    assert check(always(cluster)(lambda world: size(world["a"]) < 2), by=by).broken
    assert check(monotonic(cluster, lambda node: -size(node)), by=by).broken


def test_a_verdict_says_that_a_copy_has_missed_a_change():
    def work(node):
        node.disk = [*node.disk, 1]
        node.other = node.library.read()

    node = server([], by_position, work)
    unchanged = always(lambda: World.of(node))(lambda world: not world["a"].other)
    assert "copy of the field `disk`" in check(unchanged).doubts[0]
    assert check(unchanged.over(lambda: World.of(node, allows=["state:disk"]))).holds


@both
def test_a_node_may_store_each_write_itself(run):
    def work(node):
        node.library.write()
        node.disk = list(node.library.storage)

    assert run(server([], by_position, work)).disk == [1, 1]


@both
def test_a_value_that_the_node_gives_away_or_copies_is_not_shared(run):
    def given_away(node):
        node.library, node.disk = adopt(Library, node.disk), []

    def copied(node):
        node.library, node.other = adopt(node.disk), adopt(node.disk)

    assert run(server([], given_away)).library.storage == [1, 1]
    assert run(server([[]], copied, lambda node: node.library[0].append(1))).disk == [[]]


@both
def test_a_method_may_change_an_argument_that_it_does_not_keep(run):
    def work(node):
        adopt.call(node.library, lambda _, storage: write(storage), node.disk)

    assert run(server([], lambda node: setattr(node, "library", adopt(Library)), work)).disk == [
        1,
        1,
    ]


def takes_its_storage(node):
    node.library = adopt(Library, [])
    node.disk = node.library.storage


@both
def test_a_write_to_a_part_that_the_node_has_taken_from_the_object_is_rejected(run):
    with pytest.raises(ProtocolError, match=r"shares with Server\.disk"):
        run(server(None, takes_its_storage))


@both
def test_a_node_may_store_such_a_part_after_each_write(run):
    def work(node):
        node.library.write()
        node.disk = node.library.storage

    assert run(server(None, takes_its_storage, work)).disk == [1, 1]


def test_a_copy_that_has_missed_a_change_inside_a_field_is_a_doubt():
    def give(node):
        node.library = adopt(Library, node.disk["log"])

    def work(node):
        node.disk["log"].append(1)
        node.other = node.library.read()

    node = server({"log": []}, give, work)
    verdict = check(always(lambda: World.of(node))(lambda world: not world["a"].other))
    assert [note.waiver for note in verdict.doubts] == ["state:disk"]


def test_a_node_may_give_away_the_first_item_of_its_queue():
    def work(node):
        node.library.keep(node.disk[0])
        node.disk.pop(0)
        node.other = node.library.read()

    node = server([[1], [1, 2]], lambda node: setattr(node, "library", adopt(Library)), work)
    assert searched(node).other == 2


def test_a_stale_copy_that_only_a_property_reads_is_a_doubt():
    node = server(None, takes_its_storage, lambda node: node.disk.append(1))
    verdict = check(always(lambda: World.of(node))(lambda world: not world["a"].library.read()))
    assert [note.waiver for note in verdict.doubts] == ["state:disk"]


def test_a_node_may_keep_the_latest_result_of_the_object():
    def work(node):
        node.library.storage.append([node.steps])
        node.other = node.library.storage[-1]
        node.library.read()

    def start(node):
        node.library = adopt(Library, [[0]])
        node.other = node.library.storage[-1]

    assert searched(server(None, start, work)).other == [2]


def verdict_on(disk, start, work):
    node = server(disk, start, work)
    return check(always(lambda: World.of(node))(lambda world: world["a"].library.read() >= 0))


def gives_an_item(node):
    node.library = adopt(Library, node.disk[0])


def stores_a_result_inside(node):
    node.library = adopt(Library, [])
    node.disk = [node.library.storage]


@pytest.mark.parametrize("start", [gives_an_item, stores_a_result_inside])
def test_a_write_to_a_shared_item_leaves_no_proof(start):
    verdict = verdict_on([[]], start, lambda node: node.disk[0].append(1))
    assert verdict.is_sampled
    assert not verdict.doubts
    assert verdict_on([[]], start, lambda node: node.library.read()).holds


def test_a_write_that_a_result_inside_a_field_misses_leaves_no_proof():
    assert verdict_on(None, stores_a_result_inside, Server.work).is_sampled


@pytest.mark.parametrize("change", [Server.work, lambda node: node.disk.append(1)])
def test_a_write_to_a_result_that_is_stored_after_the_start_leaves_no_proof(change):
    def start(node):
        node.library = adopt(Library, [])

    def work(node):
        if node.steps == 1:
            node.disk = node.library.storage
        else:
            change(node)

    assert verdict_on(None, start, work).is_sampled
