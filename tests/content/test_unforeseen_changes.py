"""A check keeps its verdict if code changes a global through a variable or a computed name."""

from dataclasses import dataclass

import pytest

from happysim import DeterminismError, Node, World, action, adopt, always, bfs, check, simulated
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


class Term:
    def __init__(self):
        self.count = 0


def by_dict(term):
    term.__dict__["count"] = min(term.count + 1, 3)


def by_vars(term):
    vars(term).update(count=min(term.count + 1, 3))


def by_setattr(term):
    for name, value in {"count": min(term.count + 1, 3)}.items():
        setattr(term, name, value)


def by_base(term):
    object.__setattr__(term, "count", min(term.count + 1, 3))


class LoadedTerm(Term):
    def load(self):
        self.__dict__.update(count=min(self.count + 1, 3))


@pytest.mark.parametrize("by", [bfs(), simulated(runs=3, until=10)], ids=["search", "simulation"])
@pytest.mark.parametrize("change", [by_dict, by_vars, by_setattr, by_base, lambda it: it.load()])
def test_a_method_can_assign_to_a_computed_name_in_what_its_constructor_looked_up(change, by):
    terms = {"a": LoadedTerm() if change.__name__ == "<lambda>" else Term()}

    class Server:
        def __init__(self, name):
            self.term = terms[name]

        def step(self):
            change(self.term)

    scenario = world_of(Server, "step")
    verdict = check(always(scenario)(lambda world: True), by=by)
    assert not verdict.broken
    assert "no other code uses the objects in `terms`" in " ".join(verdict.notes)

    stays_low = always(scenario)(lambda world: world["a"].impl.term.count < 3)
    assert len(check(stays_low, by=by).schedule) == 3
    assert terms["a"].count == 0


def test_a_method_that_assigns_only_to_itself_or_a_copy_keeps_the_originals():
    terms = {"a": Term()}

    class Server:
        def __init__(self, name):
            self.term = terms[name]

        def load(self):
            for name, value in vars(self.term).items():
                setattr(self, name, value)
            assert self.term is terms["a"]

        def clear(self):
            self.__dict__.update(count=0)
            object.__setattr__(self, "is_clear", True)

        def copy(self):
            made = object.__new__(Server)
            made.__dict__.update(self.__dict__)
            return made

    verdict = check(always(world_of(Server, "load", "clear"))(lambda world: True))
    assert verdict.exhaustive
    assert not warnings_of(verdict)
