"""Guided runs see fields, and follow causes, in every style of model."""

from dataclasses import dataclass

import pytest

from happysim import Node, World, action, adopt, always, check, guided, message, on
from happysim.search.guided.episode import Limits, Plan
from happysim.search.guided.stepper import Stepper
from happysim.spec.scenario import Bounds
from happysim.specifications import UnorderedDict
from properties.support.sizes import sized

SEEDS = (1, 2, 3)


def parts_of(*nodes):
    """Return the kind and the field values of each process that guided runs see at first."""
    prop = always(lambda: World.of(*nodes))(lambda world: True)
    model = Plan(prop.scenario, [prop], Bounds(), 1, None, True).episode(0, Limits()).model
    stepper, values = Stepper(model), model.values.numbers.by_number
    parts = (part for slot in model.setup.nodes for part in stepper.current(slot).parts)
    return [(part.kind, [values[e.value] for e in part.columns.values()]) for part in parts]


class Storage:
    def __init__(self, term):
        self.term = term


class Library:
    def __init__(self, term):
        self.role, self.storage = "follower", Storage(term)


class Wrapper(Node):
    library: Library


def test_the_attributes_of_an_adopted_object_count_as_fields():
    parts = parts_of(Wrapper("a", adopt(Library, 4)), Wrapper("b", adopt(Library, 5)))
    assert parts == [(0, ["follower", 4]), (0, ["follower", 5])]


@dataclass
class Server:
    term: int
    role: str


class Lists(Node):
    term: list[int] = [1, 2]
    elections: int = 9
    role: list[str] = ["x", "y"]


class Dicts(Node):
    term: dict[str, int] = UnorderedDict(a=1, b=2)
    elections: int = 9
    role: dict[str, str] = {"a": "x", "b": "y"}


class Records(Node):
    servers: dict[str, Server] = {"a": Server(1, "x"), "b": Server(2, "y")}
    elections: int = 9


@pytest.mark.parametrize("kind", [Lists, Dicts, Records])
def test_the_entries_of_a_model_in_one_node_count_as_processes(kind):
    assert parts_of(kind("model")) == [(0, [9]), (1, [1, "x"]), (1, [2, "y"])]


class Relay(Node):
    """Only an unbroken chain of actions arrives, because each of many others starts it again."""

    stage: int = 0

    @action(over=lambda self: [self.stage])
    def pass_on(self, host, stage):
        self.stage += 1

    @action(over=range(300))
    def disturb(self, host, how):
        self.stage = 0


@pytest.mark.parametrize("seed", SEEDS)
def test_a_burst_follows_the_actions_that_a_step_enables(seed):
    stays_near = always(lambda: World.of(Relay("model")))(lambda world: world["model"].stage < 25)
    assert check(stays_near, by=guided(seed, runs=150, workers=1)).broken


@message
class Alarm:
    pass


class Ticking(Node):
    idle: int = 0
    alarms: int = 0

    @action
    def tick(self, host):
        self.idle = (self.idle + 1) % 30
        if not self.idle:
            host.broadcast(Alarm())

    @on(Alarm)
    def alarm(self, host, sender, _):
        self.idle, self.alarms = 0, self.alarms + 1


@pytest.mark.parametrize("seed", sized([2], SEEDS))
def test_a_timeout_of_many_ticks_is_one_trigger(seed):
    @always(lambda: World.of(*map(Ticking, "abc")))
    def few_alarms(world):
        return world["a"].alarms < 3

    assert check(few_alarms, by=guided(seed, runs=60, workers=1)).broken
