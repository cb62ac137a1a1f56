"""A check keeps its verdict if code changes a global through a variable or a computed name."""

from dataclasses import dataclass
from pathlib import PurePosixPath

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
    durable,
    simulated,
)
from happysim.content.snapshots.global_objects import global_objects
from happysim.content.snapshots.tree import address_of
from happysim.sans_io import connect
from tests.content.test_held_globals import warnings_of, world_of


@dataclass(frozen=True)
class Entry:
    index: int


class Event:
    def __init__(self, index):
        self.index = index


class Holder:
    def __init__(self, event):
        self.event = event


EVENTS = []


def append_to(log, item):
    log.append(item)


@pytest.mark.parametrize("kind", [Entry, Event])
@pytest.mark.parametrize("wrap", [lambda it: it, lambda it: ("step", [it])], ids=["bare", "nested"])
def test_a_method_can_record_its_objects_in_a_global_that_it_passes_on(kind, wrap):
    events = []

    class Server:
        def __init__(self, name):
            self.last = kind(0)

        def step(self):
            self.last = kind((self.last.index + 1) % 3)
            append_to(events, wrap(self.last))

    scenario = world_of(Server, "step", allows=["state"])
    for _ in range(2):
        verdict = check(always(scenario)(lambda world: True), by=bfs())
        assert verdict.exhaustive
        assert "events" in warnings_of(verdict) or kind is Entry
    last_is_early = always(scenario)(lambda world: world["a"].impl.last.index < 2)
    assert len(check(last_is_early, by=bfs()).schedule) == 2


def test_a_constructor_can_record_them_too():
    events = []

    class Server:
        def __init__(self, name):
            self.first = Event(0)
            append_to(events, self.first)

        def step(self):
            pass

    assert check(always(world_of(Server, "step", allows=["state"]))(lambda world: True)).exhaustive


def test_a_handler_can_record_a_part_of_the_object_that_it_has_made():
    class Owner(Node):
        holder: Holder | None = None

        @action
        def replace(self, host):
            holder = Holder(Event(0))
            EVENTS.append(holder.event)
            self.holder = adopt(holder)

    scenario = always(lambda: World.of(Owner("a"), allows=["state"]))
    assert check(scenario(lambda world: True)).exhaustive


def test_the_other_parts_of_such_a_global_keep_their_identity():
    app = {"events": [], "open": Event(0), "closed": Event(0)}

    class Server:
        def __init__(self, name):
            self.phase = app["open"]
            self.last = None

        def step(self):
            assert self.phase is not app["closed"]
            self.phase = app["closed"]
            self.last = Entry(0)
            append_to(app["events"], self.last)

    verdict = check(always(world_of(Server, "step", allows=["state"]))(lambda world: True))
    assert len(verdict.schedule) == 2


def test_a_method_that_takes_turns_among_equal_globals_is_still_not_deterministic():
    tokens = [Event(0), Event(0)]
    turns = iter(range(1000))

    class Server:
        def __init__(self, name):
            self.token = None

        def step(self):
            self.token = tokens[next(turns) % 2]

    with pytest.raises(DeterminismError, match="not deterministic"):
        check(always(world_of(Server, "step", allows=["state"]))(lambda world: True))


def test_what_a_container_held_before_keeps_its_identity_in_later_checks():
    def put(table, key, value):
        table[key] = value

    table = {"first": Entry(0)}

    class Server:
        def __init__(self, name):
            self.entry = table["first"]
            self.last = None

        def record(self):
            self.last = Entry(1)
            put(table, "last", self.last)

        def look(self):
            assert self.entry is table["first"]

    for method in ("look", "record", "look"):
        verdict = check(always(world_of(Server, method, allows=["state"]))(lambda world: True))
        assert verdict.exhaustive
    assert not warnings_of(verdict)


def test_a_copied_value_from_a_registry_gets_a_warning_if_code_uses_is():
    table = {"first": Entry(0)}

    class Server:
        def __init__(self, name):
            self.entry = table["first"]
            self.is_first = False

        def step(self):
            table["last"] = Entry(1)
            self.is_first = self.entry is table["first"]

    scenario = world_of(Server, "step", allows=["state"])
    verdict = check(always(scenario)(lambda world: not world["a"].impl.is_first))
    assert "its own copy of an object in `table`" in warnings_of(verdict)


class Term:
    def __init__(self):
        self.count = 0


class SlottedTerm:
    __slots__ = ("count", "votes")

    def __init__(self):
        self.count = 0


def by_dict(term):
    term.__dict__["count"] = min(term.count + 1, 3)


def by_setattr(term):
    for name, value in {"count": min(term.count + 1, 3), "votes": 1}.items():
        setattr(term, name, value)


def server_of(terms, change):
    class Server:
        def __init__(self, name):
            self.terms = (terms["first"],)

        def step(self):
            change(self.terms[0])

        def fail(self):
            self.step()
            raise ValueError("it has failed")

    return Server


STRATEGIES = pytest.mark.parametrize(
    "by", [bfs(), simulated(runs=3, until=10)], ids=["search", "simulation"]
)


@STRATEGIES
@pytest.mark.parametrize(
    ("kind", "change"), [(Term, by_dict), (Term, by_setattr), (SlottedTerm, by_setattr)]
)
def test_an_object_from_a_global_becomes_a_copy_when_a_call_assigns_to_it(kind, change, by):
    terms = {"first": kind()}
    scenario = world_of(server_of(terms, change), "step")

    verdict = check(always(scenario)(lambda world: True), by=by)
    assert not verdict.broken
    assert "its own copy of an object in `terms`" in warnings_of(verdict)

    stays_low = always(scenario)(lambda world: world["a"].impl.terms[0].count < 3)
    assert len(check(stays_low, by=by).schedule) == 3
    assert terms["first"].count == 0
    assert not hasattr(terms["first"], "votes")


@STRATEGIES
def test_another_node_does_not_see_that_change(by):
    server = server_of({"first": Term()}, by_dict)

    class Owner(Node):
        impl: object = adopt(server, "a")

        @action(when=lambda self: self.name == "a")
        def step(self, host):
            self.impl.step()
            self.impl.step()
            assert self.impl.terms[0].count >= 2

    scenario = always(lambda: World.of(Owner("a"), Owner("b")))
    assert not check(scenario(lambda world: not world["b"].impl.terms[0].count), by=by).broken


@STRATEGIES
def test_a_call_that_raises_after_it_is_a_violation_and_leaves_the_global_alone(by):
    terms = {"first": Term()}
    verdict = check(always(world_of(server_of(terms, by_dict), "fail"))(lambda world: True), by=by)
    assert "it has failed" in verdict.reason
    assert terms["first"].count == 0


def test_the_disk_and_the_messages_of_that_call_get_the_changed_object():
    terms = {"a": Term(), "b": Term()}

    class Server:
        def __init__(self, name, saved, broadcast):
            self.term = saved or terms[name]
            self.broadcast = broadcast
            self.recovered = self.term.count
            self.heard = 0

        def step(self):
            if not self.term.count:
                by_dict(self.term)
                self.broadcast(self.term)

        def receive(self, message):
            self.heard = message.count

    kind = connect(Server, receive="receive", timeouts=["step"], durable="term")
    faults = Faults(crashes=1, restarts=1)
    nodes = kind("a", ["b"]), kind("b", ["a"])
    invariant = always(lambda: World.of(*nodes, faults=faults, allows=["state:terms"]))
    assert check(invariant(lambda world: True)).exhaustive
    for name, steps in [("heard", 2), ("recovered", 3)]:
        is_zero = invariant(lambda world, name=name: not getattr(world["a"].impl, name, 0))
        assert len(check(is_zero, by=bfs()).schedule) == steps


def test_a_handler_gets_the_copy_if_that_call_returns_the_object():
    terms = {"a": Term()}

    class Server:
        def __init__(self):
            self.term = terms["a"]

        def raised(self):
            by_dict(self.term)
            return True, self.term

    class Owner(Node):
        server: Server = adopt(Server)

        @action
        def step(self, host):
            assert self.server.raised()[1].count

    scenario = always(lambda: World.of(Owner("a"), allows=["state:terms"]))
    assert check(scenario(lambda world: True)).exhaustive


def test_a_global_that_is_the_result_of_that_call_keeps_its_original():
    original = Term()
    terms = {"a": original}

    class Server:
        def __init__(self):
            self.term = terms["a"]

        def all_terms(self):
            by_dict(self.term)
            return terms

    adopt(Server).all_terms()
    assert terms["a"] is original


def owner_with(handler):
    """Return a scenario with an object that has a term from a global, inside another constant."""
    holders = {"a": Holder(Term())}

    class Server:
        def __init__(self):
            self.holder = holders["a"]
            self.votes = []

        def raise_term(self):
            by_dict(self.holder.event)

        def requests(self):
            self.raise_term()
            yield self.holder.event.count
            self.votes.append(self.holder.event.count)

        def raise_and_drop(self):
            self.raise_term()
            self.holder = None

    class Owner(Node):
        server: Server = adopt(Server)
        is_done: bool = False

        @action(when=lambda self: not self.is_done)
        def step(self, host):
            self.is_done = True
            handler(self.server)

    return always(lambda: World.of(Owner("a")))


def test_a_part_that_a_handler_took_before_that_call_stays_in_the_object():
    def vote(server):
        votes = server.votes
        server.raise_term()
        votes.append(server.holder.event.count)

    assert check(owner_with(vote)(lambda world: world["a"].server.votes != [1])).broken


def test_a_generator_of_the_object_goes_on_with_the_copy():
    invariant = owner_with(lambda server: [*server.requests()])
    assert check(invariant(lambda world: world["a"].server.votes != [1])).broken


def test_the_verdict_also_warns_if_that_call_drops_the_object():
    verdict = check(owner_with(lambda server: server.raise_and_drop())(lambda world: True))
    assert "its own copy of an object in `holders`" in warnings_of(verdict)


def test_it_is_an_error_if_the_handler_still_has_the_original():
    def compare(server):
        term = server.holder.event
        server.raise_term()
        assert term.count == 1

    with pytest.raises(DeterminismError, match="`holders`"):
        check(owner_with(compare)(lambda world: True))


def test_a_path_that_caches_its_hash_has_not_changed():
    paths = {"a": PurePosixPath("/data/log")}

    class Server:
        def __init__(self, name):
            self.path = paths[name]
            self.is_usual = False

        def step(self):
            self.is_usual = self.path in {paths["a"]}

    verdict = check(always(world_of(Server, "step"))(lambda world: True))
    assert verdict.exhaustive
    assert not warnings_of(verdict)


def test_a_pass_names_the_global_that_an_upgraded_class_has_copied():
    logs = {"a": Holder([])}

    class Server:
        def __init__(self):
            self.log = logs["a"].event

        def save(self):
            self.log[:] = ["entry"]

    class Old(Node):
        term: int = durable(0)

    class New(Old):
        server: Server = adopt(Server)

        @action
        def save(self, host):
            self.server.save()

    faults = Faults(crashes=1, upgrades=(("a", New),))
    verdict = check(always(lambda: World.of(Old("a"), faults=faults))(lambda world: True))
    assert "`logs`" in " ".join(verdict.notes)


def test_a_new_registry_causes_no_walk_over_the_globals_of_other_checks(monkeypatch):
    events = []

    class Earlier:
        pass

    class Server:
        def __init__(self, name):
            self.last = None

        def step(self):
            self.last = Event(0)
            append_to(events, self.last)

    walks = []
    monkeypatch.setattr(global_objects(Earlier), "walk_again", lambda: walks.append(Earlier))
    assert check(always(world_of(Server, "step", allows=["state"]))(lambda world: True)).exhaustive
    assert not walks


def test_a_registry_that_one_check_has_found_counts_for_the_classes_of_another():
    events = []

    class Reader:
        def read(self):
            return events

    class Server:
        def __init__(self, name):
            self.last = None

        def step(self):
            self.last = Event(0)
            append_to(events, self.last)

    of_reader = global_objects(Reader)
    events.append(Event(0))
    first = of_reader.current()
    check(always(world_of(Server, "step", allows=["state"]))(lambda world: True))
    assert not first.objects[address_of(events[0])].is_registered
    assert of_reader.current().objects[address_of(events[-1])].is_registered
