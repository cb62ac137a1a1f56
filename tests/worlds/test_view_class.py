"""A view behaves like its node, and logs every field that it reads."""

import abc
import copy
import dataclasses
import functools
import itertools
from collections.abc import Iterable, Sized
from typing import ClassVar, Protocol, runtime_checkable

import pytest

from happysim import (
    Faults,
    Node,
    NodeView,
    PropertyError,
    ProtocolError,
    Simulation,
    World,
    action,
    always,
    bfs,
    check,
    monitor,
    smt,
    step_always,
    swarm,
)
from happysim.model.byzantine import byzantine
from properties.support.sizes import sized

SUBCLASSES = []


class Device(Node, abc.ABC):
    def __init_subclass__(cls):
        super().__init_subclass__()
        SUBCLASSES.append(cls)

    @property
    def label(self):
        return f"device {self.name}"

    def watts(self):
        return 1


class Lamp(Device):
    VOLTS: ClassVar[int] = 230

    lit: bool = False
    log: list[int] = []
    _at: int = 5
    _values: int = 6

    @action(when=lambda self: not self.lit)
    def light(self, host):
        self.lit = True
        self.log.append(7)

    @property
    def label(self):
        return f"{super().label}, lit={self.lit}"

    @property
    def broken(self):
        return self.log.missing

    @functools.cached_property
    def is_bright(self):
        return self.lit

    def watts(self):
        return super().watts() + 59 * self.lit

    def is_plain(self):
        return type(self) is Lamp

    @classmethod
    def kind(cls):
        return cls

    @staticmethod
    def double(number):
        return 2 * number

    def __len__(self):
        return len(self.log)

    def __iter__(self):
        return iter(self.log)

    def __contains__(self, item):
        return item in self.log

    def __lt__(self, other):
        return len(self) < len(other)

    def __str__(self):
        return f"lamp {self.lit}"


class Switch(Node):
    on: bool = False

    def __eq__(self, other):
        return isinstance(other, Switch)

    def __hash__(self):
        return 3

    def __repr__(self):
        return "a switch"


@runtime_checkable
class HasLit(Protocol):
    lit: bool


def matched(node):
    match node:
        case Lamp(name, lit=True):
            return f"{name} shines"
        case Lamp():
            return "dark"
        case Node():
            return "other"


def class_of(node):
    return type(node)


def is_exactly(node, kind):
    return class_of(node) is kind


EXPRESSIONS = {
    "isinstance": lambda n: [isinstance(n, k) for k in (Lamp, Device, Node, Switch)],
    "abc": lambda n: [isinstance(n, k) for k in (Sized, Iterable, HasLit, abc.ABC)],
    "match": matched,
    "type is": lambda n: (type(n) is Lamp, type(n) is not Switch, type(type(n)) is type),
    "type in a helper": lambda n: is_exactly(n, Lamp),
    "type mapped": lambda n: list(map(type, [n])),
    "type as a key": lambda n: [kind for kind, _ in itertools.groupby([n], key=type)],
    "type in a method": lambda n: n.is_plain(),
    "__class__": lambda n: n.__class__,
    "len": len,
    "bool": bool,
    "iter": list,
    "in": lambda n: 7 in n,
    "order": lambda n: (Lamp("x") < n, n > Lamp("x")),
    "eq": lambda n: (n == Switch("x"), n != Switch("x"), n in [n]),
    "hash": lambda n: hash(n) == 3,
    "str": lambda n: (str(n), f"{n}"),
    "vars": lambda n: dict(vars(n)),
    "dir": dir,
    "hasattr": lambda n: [hasattr(n, a) for a in ("lit", "on", "watts", "__len__", "_world")],
    "asdict": dataclasses.asdict,
    "fields": lambda n: (dataclasses.is_dataclass(n), dataclasses.fields(n)),
    "replace": lambda n: vars(dataclasses.replace(n, name="z")),
    "copy": lambda n: (dict(vars(copy.copy(n))), dict(vars(copy.deepcopy(n)))),
    "super": lambda n: (n.label, n.watts()),
    "class members": lambda n: (n.kind(), n.double(2), n.VOLTS),
    "cached_property": lambda n: n.is_bright,
    "private names": lambda n: (n._at, n._values),
}


def room():
    return World.of(Lamp("a"), Switch("s"))


def outcome(expression, node):
    try:
        return copy.copy(expression(node))
    except (AttributeError, TypeError) as error:
        return type(error)


def real_nodes(lit):
    return [Lamp("a", lit, [7] * lit), Switch("s")]


@pytest.mark.slow
@pytest.mark.parametrize("name", [*EXPRESSIONS][:: sized(4, 1)])
def test_an_expression_gives_the_same_on_a_view_as_on_the_node(name):
    expression = EXPRESSIONS[name]

    @always(room)
    def same(world):
        got = [outcome(expression, each) for each in world.nodes()]
        wanted = [outcome(expression, each) for each in real_nodes(world["a"].lit)]
        return got == wanted or f"{got} != {wanted}"

    assert check(same).holds
    assert not check(same, by=swarm(1, runs=1)).broken


@pytest.mark.parametrize("by", [bfs(), swarm(1, runs=1)], ids=["search", "simulation"])
@pytest.mark.parametrize(
    "name",
    [
        *("match", "len", "bool", "iter", "in", "order", "str", "vars", "asdict", "copy"),
        *("super", "cached_property", "replace"),
    ],
)
def test_what_an_expression_reads_is_tracked(name, by):
    expression = EXPRESSIONS[name]
    at_first = outcome(expression, Lamp("a"))
    unchanged = always(room)(lambda world: outcome(expression, world["a"]) == at_first)
    verdict = check(unchanged, by=by)
    assert verdict.broken
    assert [each.what for each in verdict.schedule if each.node == "a"] == ["light"]


@pytest.mark.parametrize("by", [bfs(), swarm(1, runs=1), smt()], ids=["bfs", "swarm", "smt"])
@pytest.mark.parametrize("picks", [lambda n: isinstance(n, Lamp), lambda n: type(n) is Lamp])
def test_a_filter_by_class_is_not_vacuous(picks, by):
    dark = always(room)(lambda world: not any(n.lit for n in world.nodes() if picks(n)))
    assert check(dark, by=by).broken


@pytest.fixture(params=["search", "simulation"])
def world(request):
    return room() if request.param == "search" else Simulation(room()).world


def test_a_view_is_a_node_view_and_read_only(world):
    assert isinstance(world["a"], NodeView)
    assert not isinstance(Lamp("a"), NodeView)
    with pytest.raises(AttributeError, match="read-only"):
        world["a"].lit = True
    with pytest.raises(AttributeError, match="read-only"):
        del world["a"].lit
    assert repr(world["a"]) == "<a: (status)=up, lit=False, log=[], _at=5, _values=6, timers=[]>"
    assert repr(world["s"]) == "a switch"


def test_the_class_of_a_view_is_not_announced_as_a_subclass(world):
    assert world["a"].name == "a"
    assert [each.__name__ for each in SUBCLASSES].count("Lamp") == 1


def test_an_attribute_error_inside_a_property_is_not_replaced(world):
    with pytest.raises(AttributeError, match="'list' object has no attribute 'missing'"):
        _ = world["a"].broken


def test_a_world_contains_names_and_says_how_to_iterate(world):
    assert ("a" in world, "z" in world, bool(world)) == (True, False, True)
    for misuse in (list, len, lambda each: each["a"] in each):
        with pytest.raises(TypeError, match=r"world\.nodes\(\)"):
            misuse(world)


def test_a_byzantine_node_is_an_instance_of_its_honest_class():
    assert matched(World.of(byzantine(Lamp, silent=1)("a"))["a"]) == "dark"


def test_an_attribute_that_contradicts_the_world_is_rejected():
    class Sleepy(Node):
        is_up = property(lambda self: False)

    with pytest.raises(ProtocolError, match=r"a\.is_up is ambiguous"):
        _ = World.of(Sleepy("a"))["a"].is_up


def test_a_copy_in_a_simulation_keeps_its_state():
    simulation = Simulation(room())
    kept = copy.copy(simulation.world["a"])
    simulation.run(10)
    assert (kept.lit, kept.log, simulation.world["a"].log) == (False, [], [7])


class Old(Node):
    pass


class New(Node):
    extra: int = 1


def upgraded():
    return World.of(Old("n"), faults=Faults(crashes=1, upgrades=[("n", New)]))


@pytest.mark.parametrize("by", [bfs(), smt()], ids=["bfs", "smt"])
def test_the_class_of_an_upgraded_node_is_tracked(by):
    assert check(always(upgraded)(lambda world: isinstance(world["n"], Old)), by=by).broken


@pytest.mark.parametrize(
    "prop",
    [
        always(upgraded)(lambda world: isinstance(world["n"], Old)),
        always(upgraded)(lambda world: not world.nodes(New)),
        step_always(upgraded)(lambda before, after: type(before["n"]) is type(after["n"])),
    ],
)
def test_an_upgrade_is_seen_at_once_in_a_simulation(prop):
    simulation = Simulation(upgraded(), properties=[prop])
    simulation.crash("n")
    simulation.upgrade("n", New)
    assert simulation.run(1).broken[0] is prop


def test_a_monitor_cannot_keep_a_node_whose_eq_would_merge_its_states():
    @monitor(room)
    class Keeps:
        def __call__(self, world, name):
            self.kept = world["s"]
            return True

    with pytest.raises(PropertyError, match=r"Keeps\.kept holds a Switch"):
        check(Keeps)


def test_a_redundant_dataclass_decorator_leaves_views_hashable():
    @dataclasses.dataclass
    class Plain(Node):
        count: int = 0

    view = World.of(Plain("a"))["a"]
    assert (view in {view}, view == Plain("a"), view == Plain("a", 1)) == (True, True, False)


def test_type_works_in_a_helper_that_the_property_imports_itself(tmp_path, monkeypatch):
    (tmp_path / "late_helpers.py").write_text("def is_a(node, kind): return type(node) is kind")
    monkeypatch.syspath_prepend(tmp_path)

    @always(World.of(Node("n")))
    def nothing_is_plain(world):
        from late_helpers import is_a  # noqa: PLC0415 - the case under test

        return not is_a(world["n"], Node)

    assert check(nothing_is_plain).broken
