"""A correct object is still proved if a global leads to its own state, or a cache has seen it."""

import heapq
import itertools
import random
from copy import deepcopy
from dataclasses import dataclass
from functools import cache, cached_property, lru_cache, partial

import pytest

from happysim import Faults, Node, World, action, adopt, always, bfs, check
from happysim.content.snapshots import foreseen_changes, global_objects, held_globals
from happysim.content.snapshots.snapshot import Snapshot
from happysim.sans_io import connect
from tests.content.test_held_globals import world_of


def assert_is_proved(scenario):
    verdict = check(always(scenario)(lambda world: True), by=bfs(), max_worlds=200)
    assert verdict.exhaustive
    assert not [note for note in verdict.notes if note.is_caveat]


class Storage:
    vote = None


class Options:
    def __init__(self):
        self.is_paused = False


class Term:
    def __init__(self):
        self.number = 0


@dataclass(frozen=True)
class Cluster:
    size: int

    @cached_property
    def quorum(self):
        return self.size // 2 + 1


@dataclass(frozen=True, order=True)
class Entry:
    index: int


class Address:
    def __init__(self, index):
        self.index = index


@dataclass
class Request:
    hops: int = 0


PARTS = {"storage": Storage(), "options": Options(), "term": Term(), "cluster": Cluster(3)}
COMMANDS = [{"key": "x"}, Address(1), Request()]


def vote(self):
    self.part.vote = "a"


def save(self):
    for name, value in {"number": 1}.items():
        setattr(self.part, name, value)


@pytest.mark.parametrize(
    ("key", "change"),
    [("storage", vote), ("term", save), ("cluster", lambda self: self.part.quorum)],
)
def test_a_method_can_change_what_only_the_constructor_has_looked_up(key, change):
    class Server:
        work = change

        def __init__(self, name):
            self.part = PARTS[key]

    assert_is_proved(world_of(Server, "work"))


class Holder:
    def __init__(self, options):
        self.options = options


class Operated(Node):
    holder: Holder = adopt(Holder(PARTS["options"]))

    @action
    def pause(self, host):
        self.holder.options.is_paused = True


def test_a_handler_can_change_it_too():
    assert_is_proved(lambda: World.of(Operated("a")))


class Replica:
    def __init__(self, name, peers, saved):
        self.log = saved or []
        self.outbox = []
        self.has_sent = False

    def propose(self, command):
        self.log.append(command)

    def commit(self):
        for command in self.log:
            if isinstance(command, dict):
                command["is_done"] = True

    def replicate(self):
        if self.log and not self.has_sent:
            self.has_sent = True
            self.outbox.append(("b", {"log": self.log}))

    def receive(self, message):
        for command in message["log"]:
            if isinstance(command, Request):
                command.hops += 1

    def dump(self):
        return deepcopy(self.log)


@pytest.mark.parametrize("index", range(2))
def test_a_command_from_a_global_list_can_be_changed_copied_and_sent_again(index):
    timeouts = ["commit", "replicate"]
    kind = connect(Replica, receive="receive", outbox="outbox", timeouts=timeouts, durable="dump")

    class Proposer(kind):
        @action(when=lambda self: not self.impl.log)
        def propose(self, host):
            self.call("propose", COMMANDS[index])

    faults = Faults(crashes=1, restarts=1, crashable=["a"])
    assert_is_proved(lambda: World.of(Proposer("a", ["b"]), kind("b", ["a"]), faults=faults))


INITIAL = {"a": {"starts": 0}}


class Recovering:
    def __init__(self, disk, is_restart, broadcast):
        self.disk = disk
        broadcast("hello")
        if is_restart:
            disk["starts"] = 1

    def receive(self, message):
        pass


def recovering(name, saved, broadcast):
    return Recovering(saved or INITIAL[name], saved is not None, broadcast)


@dataclass
class UnhashableFactory:
    def __call__(self, name, saved, broadcast):
        return recovering(name, saved, broadcast)


@pytest.mark.parametrize("make", [recovering, UnhashableFactory()], ids=["function", "object"])
def test_a_restart_can_change_the_durable_part_that_a_factory_took_from_a_global(make):
    kind = connect(make, receive="receive", durable="disk")
    assert_is_proved(lambda: World.of(kind("a"), faults=Faults(crashes=1)))
    assert INITIAL == {"a": {"starts": 0}}


DEFAULTS = {"members": ["a", "b"]}


def test_a_restart_can_change_a_saved_list_that_came_from_a_global():
    class Server:
        def __init__(self, name, saved):
            if saved:
                saved["members"].reverse()

        def dump(self):
            return {"members": DEFAULTS["members"]}

    kind = connect(Server, durable="dump")
    assert_is_proved(lambda: World.of(kind("a"), faults=Faults(crashes=2, restarts=2)))


ENTRIES = [Entry(0)]


def test_a_value_from_a_global_equals_its_copy_in_a_message():
    assert Snapshot.of({"entry": ENTRIES[0]}) == Snapshot.of({"entry": Entry(0)})
    assert Snapshot.of(COMMANDS[2]).copy() is not COMMANDS[2]


def test_looking_for_changes_does_not_change_the_text_of_a_partial():
    parts = [ENTRIES[0], partial(len, "")]
    assert Snapshot.of(parts).tree == Snapshot.of(parts).tree


def stepping(make):
    class Server:
        def __init__(self, name):
            self.index = 0
            self.held = None

        def step(self):
            self.index = (self.index + 1) % 4
            self.held = make(self)

    return world_of(Server, "step", allows=["state"])


@cache
def digest(entry):
    return entry.index * 7


def after_digest(server):
    entry = Entry(server.index)
    return entry, digest(entry)


@lru_cache(maxsize=2)
def others(index):
    return [other for other in range(4) if other != index]


@lru_cache(maxsize=2)
def resolved(index):
    return Entry(index)


@cache
def address_of(server):
    return Address(server.index)


LISTS = {}
TIMERS = []


def from_memo(server):
    return LISTS.setdefault(server.index, [server.index])


def in_heap(server):
    entry = Entry(server.index)
    heapq.heappush(TIMERS, entry)
    return entry


LAST = None


def as_last(server):
    global LAST  # noqa: PLW0603
    LAST = Entry(server.index)
    return LAST


class Timer:
    running = []

    def __init__(self, server):
        Timer.running += [self]


MAKERS = {
    "an argument": after_digest,
    "an evicted list": lambda server: others(server.index),
    "an evicted value": lambda server: resolved(server.index),
    "a cached method": address_of,
    "a dict of results": from_memo,
    "a heap": in_heap,
    "a variable": as_last,
    "a list that is added to": Timer,
}


@pytest.mark.parametrize("make", MAKERS.values(), ids=MAKERS)
def test_a_state_does_not_depend_on_what_earlier_runs_have_left_in_a_global(make):
    assert_is_proved(stepping(make))


SOURCES = {"numbers": itertools.count(), "draws": random.Random(1), "most": 2}


@pytest.mark.parametrize(
    ("key", "take"), [("numbers", next), ("draws", lambda source: source.random())]
)
def test_an_iterator_or_a_generator_of_draws_is_the_objects_own(key, take):
    class Server:
        def __init__(self, name):
            self.source = SOURCES[key]
            self.taken = []

        def work(self):
            if len(self.taken) < SOURCES["most"]:
                self.taken.append(take(self.source))

    scenario = world_of(Server, "work", allows=["state:SOURCES"])
    assert check(always(scenario)(lambda world: True)).exhaustive


def test_a_growing_cache_does_not_have_the_module_read_again(monkeypatch):
    @cache
    def entry_at(index):
        return Entry(index)

    class Log:
        def __init__(self):
            self.last = entry_at(0)

        def grow(self):
            self.last = entry_at(self.last.index + 1)

    log = adopt(Log)
    monkeypatch.setattr(global_objects, "names_near", None)
    log.grow()
    assert "index=1" in repr(log)


class Phase:
    def __init__(self, index):
        self.index = index


GRAPH = [Phase(index) for index in range(6)]
for phase in GRAPH:
    vars(phase).update(following=tuple(GRAPH))
del phase


def counting(monkeypatch, module, name):
    calls = []
    function = getattr(module, name)
    monkeypatch.setattr(module, name, lambda it: calls.append(None) or function(it))
    return calls


def test_a_graph_of_globals_is_not_walked_along_every_path(monkeypatch):
    calls = counting(monkeypatch, foreseen_changes, "attributes_of")
    assert Snapshot.of([GRAPH[0]]).copy()[0] is GRAPH[0]
    assert len(calls) < 4 * len(GRAPH) ** 2


ROUTES = {index: [index] for index in range(50)}


def test_the_parts_of_a_table_are_not_compared_one_by_one(monkeypatch):
    class Router:
        def __init__(self):
            self.routes = ROUTES

        def is_intact(self):
            return self.routes is ROUTES

    calls = counting(monkeypatch, held_globals, "_content_of")
    assert adopt(Router).is_intact()
    assert len(calls) < 10


@dataclass(frozen=True)
class Voters:
    names: frozenset


NAMES = "abcdefghij"
MEMBERS = {"dict": {"names": set(NAMES)}, "value": Voters(frozenset(NAMES))}


@pytest.mark.parametrize("key", MEMBERS)
def test_a_set_inside_a_global_iterates_in_one_order(key):
    class Server:
        def __init__(self):
            self.members = MEMBERS[key]

        def order(self):
            assert self.members == MEMBERS[key]
            return "".join(self.members["names"] if key == "dict" else self.members.names)

    assert adopt(Server).order() == NAMES
