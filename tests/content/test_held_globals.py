"""An object that holds a part of a global behaves as in plain Python, or the check says so."""

import random
import weakref
from collections import ChainMap
from copy import deepcopy
from dataclasses import dataclass
from functools import cache, lru_cache, partial
from types import SimpleNamespace
from typing import ClassVar, NamedTuple

import pytest

from happysim import (
    DeterminismError,
    Faults,
    Node,
    World,
    action,
    adopt,
    always,
    bfs,
    check,
    simulated,
)
from happysim.content.snapshots import global_objects
from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.note import NoteKind
from happysim.sans_io import Timeout, connect


class Role:
    pass


class Named:
    def __init__(self, name):
        self.name = name


class WithTable:
    def __init__(self):
        self.following = {"tick": "tock"}


@dataclass(frozen=True)
class Record:
    name: str


class Pair(NamedTuple):
    name: str


def wrapped(name):
    return lambda: name


KINDS = {
    "plain": Role,
    "bare": object,
    "named": lambda: Named("n"),
    "with a dict": WithTable,
    "dataclass": lambda: Record("n"),
    "named tuple": lambda: Pair("n"),
    "list": list,
    "closure": lambda: wrapped("n"),
}
TABLE = {kind: {"old": make(), "new": make()} for kind, make in KINDS.items()}
ROLES = [Role(), Role()]
SETTINGS = SimpleNamespace(roles=SimpleNamespace(old=Role(), new=Role()))


class Lookups:
    ROLES = {"old": Role(), "new": Role()}


@cache
def cached_role(name):
    return Role()


@lru_cache
def recent_role(name):
    return Role()


@lru_cache
def recent_record(name):
    return Record(name)


def in_attribute(name):
    return in_attribute.roles[name]


in_attribute.roles = ChainMap({"old": Role()}, {"new": Role()})


def in_closure():
    roles = {"old": Role(), "new": Role()}
    return lambda name: roles[name]


def in_table(kind):
    return lambda name: TABLE[kind][name]


LOOKUPS = {
    **{kind: in_table(kind) for kind in KINDS},
    "in a list": lambda name: ROLES[name == "new"],
    "in an object": lambda name: getattr(SETTINGS.roles, name),
    "in a class": lambda name: Lookups.ROLES[name],
    "in a closure": in_closure(),
    "in a cache": cached_role,
    "in a bounded cache": recent_role,
    "a value in a bounded cache": recent_record,
    "in an attribute of a function": in_attribute,
}


def server_with(look_up):
    class Server:
        def __init__(self, name):
            self.role = look_up("old")
            self.seen = ()

        def promote(self):
            self.role = look_up("new")

        def look(self):
            self.seen = self.role is look_up("old"), self.role is look_up("new")

    return Server


def world_of(kind, *timeouts, **options):
    return lambda: World.of(connect(kind, timeouts=timeouts)("a"), **options)


def never_sees(scenario, seen):
    return always(scenario)(lambda world: world["a"].impl.seen != seen)


def warnings_of(verdict):
    """Return the text of its doubts, also of those that the scenario accepts."""
    kinds = NoteKind.UNEXPLORED, NoteKind.ACCEPTED
    doubts = (note for note in verdict.notes if note.kind in kinds)
    return " ".join(note for note in doubts if "no other code uses" not in note)


def is_proved(prop):
    verdict = check(prop)
    return verdict.exhaustive and "own copy" not in warnings_of(verdict)


@pytest.mark.parametrize("look_up", LOOKUPS.values(), ids=LOOKUPS)
def test_an_object_from_a_global_stays_itself(look_up):
    scenario = world_of(server_with(look_up), "promote", "look")
    assert check(never_sees(scenario, (True, False))).broken
    assert check(never_sees(scenario, (False, True))).broken
    assert is_proved(never_sees(scenario, (False, False)))


@pytest.mark.parametrize(("kind", "size"), [(Named, 2), (Record, 2), (Named, None)])
def test_a_cache_that_has_evicted_a_result_or_is_large_gets_a_warning(kind, size, monkeypatch):
    monkeypatch.setattr(global_objects, "_WATCHED_MAX", 12)
    resolve = lru_cache(maxsize=size)(kind)

    class Server:
        def __init__(self, name):
            self.index = 0
            self.peer = None
            self.seen = ()

        def step(self):
            self.index = min(self.index + 1, 20)
            self.peer = resolve(self.index)

        def look(self):
            self.seen = self.index == 20 and self.peer is resolve(20)

    verdict = check(never_sees(world_of(Server, "step", "look"), True))
    assert "its own copy of an object in `resolve`" in warnings_of(verdict)


TOKENS = [Role() for _ in range(8)]
TOKENS.sort(key=lambda token: -id(token))


def test_a_set_of_equal_tokens_has_the_order_of_their_global():
    class Server:
        def __init__(self):
            self.held = set(TOKENS)

        def order(self):
            return [TOKENS.index(token) for token in self.held]

    server = adopt(Server)
    assert [original.value for original in server._happysim.now().held.originals] == TOKENS
    assert server.order() == list(range(8))


def test_it_stays_itself_in_a_simulation():
    scenario = world_of(server_with(in_table("plain")), "look")
    assert check(never_sees(scenario, (True, False)), by=simulated(runs=1, until=30)).broken


def test_it_is_still_the_key_of_a_global_dict():
    following = {ROLES[0]: ROLES[1], ROLES[1]: ROLES[0]}

    class Server:
        def __init__(self, name):
            self.role = ROLES[0]

        def switch(self):
            self.role = following[self.role]

    assert is_proved(always(world_of(Server, "switch"))(lambda world: True))


OLD_ROLE = Role()
NEW_ROLE = Role()


def named_role(name):
    return OLD_ROLE if name == "old" else NEW_ROLE


@pytest.mark.parametrize("is_alone", [True, False], ids=["alone", "in a tuple"])
@pytest.mark.parametrize("look_up", [*LOOKUPS.values(), named_role], ids=[*LOOKUPS, "a name"])
def test_it_stays_itself_in_durable_state(look_up, is_alone):
    class Server(server_with(look_up)):
        def __init__(self, name, saved):
            super().__init__(name)
            self.has_restarted = saved is not None
            if self.has_restarted:
                self.role = saved if is_alone else saved[0]

    durable = (lambda server: server.role) if is_alone else ["role"]
    node = connect(Server, timeouts=["promote", "look"], durable=durable)

    def restarting():
        return World.of(node("a"), faults=Faults(crashes=1, restarts=1))

    def never_sees_later(seen):
        def has_not_seen(world):
            server = world["a"].impl
            return server is None or not server.has_restarted or server.seen != seen

        return always(restarting)(has_not_seen)

    assert check(never_sees_later((False, True))).broken
    assert is_proved(never_sees_later((False, False)))


@pytest.mark.parametrize(
    ("reads", "is_warned"),
    [
        (lambda world: world["a"].impl.role is not TABLE["with a dict"]["old"], True),
        (lambda world: bool(TABLE["with a dict"]["old"].following), False),
    ],
    ids=["is", "an attribute"],
)
def test_an_unchanged_copy_gets_a_warning_only_if_a_property_uses_is(reads, is_warned):
    class Server:
        def __init__(self, name):
            self.role = TABLE["with a dict"]["old"]

        def work(self):
            pass

    verdict = check(always(world_of(Server, "work"))(reads))
    assert "no other code uses the objects in `TABLE`" in " ".join(verdict.notes)
    assert ("its own copy of an object in `TABLE`" in warnings_of(verdict)) == is_warned


@pytest.mark.parametrize("kind", ["plain", "named", "dataclass"])
def test_a_property_can_compare_what_only_the_constructor_has_looked_up(kind):
    class Server:
        def __init__(self, name, role=TABLE[kind]["old"]):
            self.role = role
            self.name = name

        def rename(self):
            self.name = "b"

    def is_not_old(world):
        return world["a"].impl.role is not TABLE[kind]["old"]

    assert check(always(world_of(Server, "rename"))(is_not_old)).broken


NAMED = {"old": Named(0), "new": Named(1)}


def test_a_counter_of_the_object_does_not_count_as_a_change_of_a_global():
    class Server(server_with(NAMED.get)):
        name = 0

        def count(self):
            self.name |= 1

        def look(self):
            self.seen = self.role is NAMED["old"], self.role is NAMED["new"]

    assert is_proved(never_sees(world_of(Server, "count", "look"), (False, False)))


class Counting:
    count = 0

    def add(self):
        self.count += 1


FIRST_COUNTERS = [Counting()]
SECOND_COUNTERS = [Counting()]


def test_each_copy_is_named_even_if_no_step_follows_it():
    class Server:
        def __init__(self, name):
            self.counters = []

        def take(self):
            self.counters = [FIRST_COUNTERS[0], SECOND_COUNTERS[0]]

    once = Timeout("take", when=lambda server: not server.counters)
    verdict = check(always(world_of(Server, once))(lambda world: True))
    assert "`FIRST_COUNTERS`" in warnings_of(verdict)
    assert "`SECOND_COUNTERS`" in warnings_of(verdict)


def test_a_copy_in_a_message_gets_a_warning_if_the_object_uses_is():
    class Server:
        def __init__(self, name, broadcast):
            self.broadcast = broadcast
            self.seen = ()

        def work(self):
            self.broadcast(TABLE["with a dict"]["new"])
            self.broadcast(WithTable())

        def receive(self, role):
            self.seen = role is TABLE["with a dict"]["new"]

    node = connect(Server, receive="receive", start="work")
    verdict = check(never_sees(lambda: World.of(node("a"), node("b")), True))
    assert "its own copy of an object in `TABLE`" in warnings_of(verdict)


class Candidate:
    def promote(self, server):
        server.stage = STAGES["leader"]


STAGES = {"candidate": Candidate(), "leader": Candidate()}


def test_a_state_object_that_changes_its_server_stays_itself():
    class Server:
        def __init__(self, name):
            self.stage = STAGES["candidate"]

        def promote(self):
            self.stage.promote(self)

    def is_known(world):
        return world["a"].impl.stage in STAGES.values()

    assert is_proved(always(world_of(Server, "promote"))(is_known))


class Early:
    def __init__(self):
        self.token = None

    def take(self):
        self.token = LATE_TOKENS[0]

    def has_it(self):
        return self.token is LATE_TOKENS[0]


adopt(Early)
LATE_TOKENS = [object()]


def test_a_global_may_be_defined_after_the_first_object_was_adopted():
    early = adopt(Early)
    early.take()
    assert adopt(early).has_it()


@pytest.mark.parametrize("kind", ["plain", "bare"])
def test_a_message_holds_the_original_too(kind):
    class Server:
        def __init__(self, name, peers):
            self.peers = list(peers)
            self.outbox = []

        def work(self):
            if self.peers:
                self.outbox.append((self.peers.pop(), {"role": TABLE[kind]["new"]}))

        def receive(self, message):
            assert message["role"] != TABLE[kind]["new"], "it has arrived"

    node = connect(Server, receive="receive", outbox="outbox", timeouts=["work"])
    verdict = check(always(lambda: World.of(node("a"), node("b")))(lambda world: True))
    assert verdict.broken
    assert "it has arrived" in verdict.reason


@pytest.mark.parametrize("other", [lambda: ROLES[1], lambda: deepcopy(ROLES[0])])
def test_messages_that_differ_only_in_identity_count_as_one_with_a_doubt(other):
    class Server:
        def __init__(self, name, peers):
            self.peers = peers
            self.outbox = []

        def work(self):
            self.outbox += [(peer, role) for peer in self.peers for role in (ROLES[0], other())]
            self.peers = []

    node = connect(Server, receive=lambda it, role: None, outbox="outbox", timeouts=["work"])
    verdict = check(always(lambda: World.of(node("a"), node("b")))(lambda world: True))
    assert verdict.unknown
    assert "identity of an object in `ROLES`" in warnings_of(verdict)
    allows = [doubt.waiver for doubt in verdict.doubts]
    accepted = always(lambda: World.of(node("a"), node("b"), allows=allows))
    assert check(accepted(lambda world: True)).exhaustive


PEERS = ["a", "b", "c"]
PEER_SET = {"a", "b", "c", "d", "e", "f"}


@pytest.mark.parametrize("peers", [PEERS, PEER_SET])
def test_a_global_container_that_is_only_read_costs_no_proof(peers):
    class Server:
        def __init__(self, name):
            self.peers = peers
            self.seen = ()
            self.votes = set()

        def look(self):
            self.votes.add(len(PEERS) + len(PEER_SET))
            self.seen = tuple(self.peers)

    in_order = tuple(sorted(peers))
    prop = always(world_of(Server, "look"))(lambda world: world["a"].impl.seen in ((), in_order))
    assert is_proved(prop)


def writer_of(log, write):
    class Server:
        def __init__(self, name):
            self.log = log
            self.seen = ()

        def look(self):
            self.seen = len(log)

    return type("Writer", (Server,), {"write": write})


def assign_slice(self):
    self.log[:] = ["entry"]


def add_in_place(self):
    self.log += ["entry"][len(self.log) :]


@pytest.mark.parametrize("write", [assign_slice, add_in_place, lambda self: self.log.sort()])
def test_a_write_to_a_list_that_a_method_reads_from_its_global_gets_a_warning(write):
    verdict = check(never_sees(world_of(writer_of([], write), "write", "look"), 1))
    assert "its own copy of an object in `log`" in warnings_of(verdict)


def test_such_a_write_is_an_error_if_it_was_not_foreseen():
    def write(self):
        entries = self.log
        entries[:] = ["entry"]

    with pytest.raises(DeterminismError, match="`log`"):
        check(never_sees(world_of(writer_of([], write), "write", "look"), 1))


def test_a_write_to_the_copy_of_a_set_gets_a_warning():
    def write(self):
        self.log.add("c")

    verdict = check(never_sees(world_of(writer_of({"a", "b"}, write), "write", "look"), 3))
    assert "its own copy of an object in `log`" in warnings_of(verdict)


def test_a_mutable_default_of_a_part_that_a_step_creates_is_not_hidden():
    class Entry:
        def __init__(self, acks=[]):  # noqa: B006
            self.acks = acks

    class Server:
        def __init__(self, name):
            self.entries = []

        def propose(self):
            if len(self.entries) < 2:
                self.entries.append(Entry())

        def acknowledge(self):
            if len(self.entries) == 1 and not self.entries[0].acks:
                self.entries[0].acks.append("b")

    def is_second_new(world):
        return not any(entry.acks for entry in world["a"].impl.entries[1:])

    verdict = check(always(world_of(Server, "propose", "acknowledge"))(is_second_new))
    assert "its own copy of an object in `acks`" in warnings_of(verdict)


class Store:
    def __init__(self):
        self.term = 0
        self.log = []

    def save(self):
        self.term = 1
        self.log[:] = ["entry"]


STORES = {"a": Store()}
LOGS = {"a": []}


def test_state_that_only_the_constructor_takes_from_a_global_is_the_objects_own():
    class Server:
        def __init__(self, name):
            self.store = STORES[name]
            self.log = LOGS[name]

        def save(self, other=None):
            if not isinstance(other, Server):
                self.store.save()
                self.log[:] = ["entry"]

    assert is_proved(always(world_of(Server, "save"))(lambda world: True))
    assert (STORES["a"].term, STORES["a"].log, LOGS["a"]) == (0, [], [])


@pytest.mark.parametrize("by", [bfs(), simulated(runs=2, until=10)], ids=["search", "simulation"])
def test_state_that_a_method_also_reads_from_a_global_gets_a_warning(by):
    class Server:
        def __init__(self, name):
            self.store = STORES[name]
            self.seen = ()

        def save(self):
            self.store.save()

        def look(self):
            self.seen = STORES["a"].term

    verdict = check(never_sees(world_of(Server, "save", "look"), 1), by=by)
    assert "its own copy of an object in `STORES`" in warnings_of(verdict)


class Saver:
    __module__ = "a_library"

    def __init__(self, log):
        self.log = log

    def save(self):
        self.log[:] = ["entry"]


class Keeper:
    def __init__(self, name):
        self.store = STORES[name]
        self.peers = PEERS

    def save(self):
        self.store.save()


@pytest.mark.parametrize("make", [Keeper, lambda name: Saver(STORES[name].log)])
def test_state_that_a_property_reads_from_a_global_gets_a_warning(make):
    def is_unsaved(world):
        return world["a"].impl and not STORES["a"].log

    verdict = check(always(world_of(make, "save"))(is_unsaved))
    assert "its own copy of an object in `STORES`" in warnings_of(verdict)


def test_a_property_can_read_a_global_that_the_object_does_not_change():
    def has_peers(world):
        return isinstance(world["a"].impl, Keeper) and world["a"].impl.peers == PEERS

    assert is_proved(always(world_of(Keeper, "save"))(has_peers))


@pytest.mark.parametrize("by", [bfs(), simulated(runs=2, until=10)], ids=["search", "simulation"])
@pytest.mark.parametrize("draws", [False, True], ids=["in the initial state", "later"])
def test_such_a_pass_assumes_that_no_change_was_overlooked(draws, by):
    def write(entries):
        entries[:] = ["entry"]

    class Server:
        def __init__(self, name):
            self.log = LOGS[name]
            self.patience = draws and random.randrange(2)

        def save(self):
            write(self.log)

    verdict = check(always(world_of(Server, "save"))(lambda world: not LOGS["a"]), by=by)
    assert "no adopted object changes its copy of an object in `LOGS`" in " ".join(verdict.notes)


def test_a_new_closure_as_factory_does_not_have_the_module_read_again(monkeypatch):
    def adopted(name):
        return adopt(lambda: Keeper(name))

    adopted("a")
    monkeypatch.setattr(global_objects, "names_near", None)
    assert adopted("a").peers == PEERS


class Giver(Node):
    keeper: Keeper | None = None

    def on_start(self, host):
        assert self.name in STORES
        self.keeper = adopt(Keeper, self.name)

    @action
    def save(self, host):
        self.keeper.save()


class Reader(Giver):
    @action
    def look(self, host):
        assert not STORES["a"].log


@pytest.mark.parametrize("kind", [Giver, Reader])
def test_state_that_a_later_handler_reads_from_a_global_gets_a_warning(kind):
    verdict = check(always(lambda: World.of(kind("a")))(lambda world: True))
    assert ("its own copy of an object in `STORES`" in warnings_of(verdict)) == (kind is Reader)


class LateGiver(Node):
    keeper: Keeper | None = None

    @action
    def save(self, host):
        self.keeper = adopt(Keeper, self.name)
        self.keeper.save()


class DefaultGiver(Node):
    keeper: Keeper = adopt(Keeper, "a")

    @action
    def save(self, host):
        self.keeper.save()


class DrawingKeeper(Keeper):
    def __init__(self, name):
        super().__init__(name)
        self.patience = random.randrange(2)


@pytest.mark.parametrize("by", [bfs(), simulated(runs=2, until=10)], ids=["search", "simulation"])
@pytest.mark.parametrize(
    "kind", [Giver, LateGiver, DefaultGiver, connect(DrawingKeeper, timeouts=["save"])]
)
def test_a_pass_names_the_global_whenever_the_object_is_made(kind, by):
    verdict = check(always(lambda: World.of(kind("a")))(lambda world: True), by=by)
    assert not verdict.broken
    assert "no other code uses the objects in `STORES`" in " ".join(verdict.notes)
    assert "STORES" not in warnings_of(verdict)


def make_saver(name, log):
    return Saver(log)


class Factory:
    def __init__(self):
        self.logs = {"a": []}

    def make(self, name):
        return Saver(self.logs[name])

    __call__ = make


def enclosing(logs):
    return lambda name: Saver(logs[name])


class SaverGiver(Node):
    saver: Saver | None = None

    def on_start(self, host):
        self.saver = adopt(Saver(LOGS[self.name]))


def adopted_saver(log):
    return adopt(Saver, log)


class HelpedGiver(SaverGiver):
    def on_start(self, host):
        (self.saver,) = (adopted_saver(log) for log in LOGS.values())


class OwningGiver(SaverGiver):
    logs: ClassVar = {"a": []}

    def on_start(self, host):
        self.saver = adopt(Saver, self.logs[self.name])


class Voting:
    def __init__(self, name):
        self.counts = COUNTS[name]

    def save(self):
        self.counts["votes"] |= 1


COUNTS = {"a": {"votes": 0}}
NEW_LOGS = {}


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        (connect(partial(make_saver, log=[]), timeouts="save"), "log"),
        (connect(Factory().make, timeouts="save"), "Factory"),
        (connect(enclosing({"a": []}), timeouts="save"), "logs"),
        (connect(lambda name: Saver(NEW_LOGS.setdefault(name, [])), timeouts="save"), "NEW_LOGS"),
        (connect(lambda name, given=LOGS: Saver(given[name]), timeouts="save"), "given"),
        (connect(Factory(), timeouts="save"), "Factory"),
        (connect(Voting, timeouts="save"), "COUNTS"),
        (SaverGiver, "LOGS"),
        (HelpedGiver, "LOGS"),
        (OwningGiver, "OwningGiver.logs"),
    ],
)
def test_and_however_a_library_is_given_the_part(kind, name):
    verdict = check(always(lambda: World.of(kind("a"), allows=["state"]))(lambda world: True))
    assert f"no other code uses the objects in `{name}`" in " ".join(verdict.notes)


TEMPLATE = Saver([])


def test_a_handler_can_adopt_a_global_object_again():
    class Resetting(Node):
        saver: Saver = adopt(TEMPLATE)

        @action
        def save(self, host):
            self.saver.save()

        @action
        def reset(self, host):
            self.saver = adopt(TEMPLATE)

    assert is_proved(always(lambda: World.of(Resetting("a")))(lambda world: True))


def registering(register):
    class Server:
        def __init__(self, name):
            self.token = Role()
            self.seen = ()
            register(self)

        def work(self):
            self.seen = 1

    return Server


def in_list(registry=[]):  # noqa: B006
    return lambda server: registry.append(server.token)


def in_dict(registry={}):  # noqa: B006
    def register(server):
        registry[len(registry) + 1] = server

    return register


def in_weak_set(registry=weakref.WeakSet()):  # noqa: B006
    return lambda server: registry.add(server.token)


@pytest.mark.parametrize("register", [in_list(), in_dict(), in_weak_set()])
def test_a_registry_that_only_the_constructor_fills_makes_no_difference(register):
    kind = registering(register)
    assert is_proved(always(world_of(kind, "work", allows=["state"]))(lambda world: True))
    assert adopt(kind, "a")._happysim.now() == adopt(kind, "a")._happysim.now()


def test_an_intern_table_gets_a_warning():
    class Symbol:
        table = {}

        def __new__(cls, name):
            return cls.table.setdefault(name, object.__new__(cls))

    Symbol("new")
    scenario = world_of(server_with(Symbol), "look", allows=["state"])
    verdict = check(never_sees(scenario, (True, False)), by=bfs())
    assert "`Symbol.table`" in warnings_of(verdict)


def test_the_text_and_the_value_of_an_object_do_not_depend_on_its_globals():
    kind = server_with(in_table("list"))
    shared = kind("a")
    private = kind("a")
    private.role = []
    assert adopt(shared)._happysim.now().held
    assert repr(adopt(shared)) == repr(Snapshot.of(private))
    assert adopt(shared) == adopt(private) == shared


def test_a_part_that_two_attributes_reach_stays_one():
    class Server:
        def __init__(self):
            self.before = []
            self.role = TABLE["with a dict"]["old"]
            self.following = self.role.following
            self.again = self.before

        def is_intact(self):
            is_global = self.following is TABLE["with a dict"]["old"].following
            return is_global and self.role.following is self.following and self.again is self.before

    assert adopt(Server).is_intact()


def test_the_size_of_the_test_session_does_not_hide_a_global(request, monkeypatch):
    crowd = [Role() for _ in range(global_objects._OBJECTS_MAX)]
    monkeypatch.setattr(request.config, "crowd", crowd, raising=False)
    monkeypatch.setattr(request, "param", Role(), raising=False)
    before = Named(Role())
    since = Named(Role())

    def look():
        return before, request, since

    objects = global_objects.GlobalObjects(frozenset({look})).current().objects
    values = [found.value for found in objects.values()]
    assert any(value is request.param for value in values)
    assert any(value is before.name for value in values)
    assert any(value is since.name for value in values)
