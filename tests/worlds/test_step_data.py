"""A step gives its name and its arguments as values: in Python, in JSON and in ITF."""

from __future__ import annotations

import enum
import json

import pytest

from happysim import Faults, Node, Script, World, action, always, check, message, on, simulated
from happysim.clients import call, choose
from happysim.content.json_form import json_form
from happysim.search.schedule import follow
from happysim.search.verdict_run import run_of
from happysim.trace.export.itf import itf
from happysim.trace.export.steps import step_records


class Color(enum.Enum):
    RED = 1


@message
class Paint:
    color: Color
    spots: frozenset[int]


class Shop(Node):
    dried: bool = False

    @action(over=[("a", (1, 2))])
    def open(self, host, door, hours):
        host.choose(["only"])
        host.choose([Color.RED, None])
        host.send("shop", {"type": "hello", "n": 1})

    @on.foreign
    def hear(self, host, sender, said):
        host.set_timer("close", seconds=1)

    @on(Paint)
    def paint(self, host, sender, paint):
        host.set_timer("dry", (3, "x"), seconds=1)
        host.reply(7)

    @on.timer("dry")
    def dry(self, host, coat):
        self.dried = True

    @on.timer("close")
    def close(self, host):
        pass


def customer():
    spot = yield choose([10, 11])
    yield call("shop", Paint(Color.RED, frozenset({spot, 9})))


def shop():
    faults = Faults(crashes=1, duplicates=1, partitions=1)
    return World.of(Shop("shop"), Node("other"), Script("c", customer), faults=faults)


PAINT = Paint(Color.RED, frozenset({9, 10}))
EXPECTED = [
    ("act shop open('a', (1, 2)) choosing C", "open", {"door": "a", "hours": (1, 2)}, (Color.RED,)),
    ("deliver shop", "hello", {"type": "hello", "n": 1}, ()),
    ("fire shop close", "close", {}, ()),
    ("invoke c", "invoke", {"message": PAINT}, (10,)),
    ("duplicate", "duplicate", {"message": PAINT}, ()),
    ("deliver c", "Paint", {"color": Color.RED, "spots": {9, 10}}, ()),
    ("deliver shop -> c", "answer", {"call": 1, "result": 7}, ()),
    ("fire shop dry", "dry", {"coat": (3, "x")}, ()),
    ("partition", "partition", {"sides": [["other"], ["shop"]]}, ()),
    ("crash shop", "crash", {}, ()),
]  # fmt: skip


@pytest.fixture(scope="module")
def run():
    world, schedule = shop(), []
    for start, *_ in EXPECTED:
        schedule.append(next(each for each in world.choices() if str(each).startswith(start)))
        world = world.step(schedule[-1])
    return follow(shop(), map(str, schedule))


def test_each_kind_of_step_has_its_values(run) -> None:
    assert [(e.name, e.arguments, e.chosen) for e in run.steps] == [e[1:] for e in EXPECTED]
    assert (run.steps[5].message, run.steps[5].source, run.steps[5].node) == (PAINT, "c", "shop")


def test_json_has_the_values_in_plain_form(run) -> None:
    records = json.loads(json.dumps(step_records(run)))
    assert [records[0][key] for key in ("name", "arguments", "chosen")] == [
        "open",
        {"door": "a", "hours": [1, 2]},
        ["RED"],
    ]
    assert records[3]["arguments"] == {"message": {"color": "RED", "spots": [9, 10]}}
    assert json_form({1: b"\xff", (2, None): float("inf")}) == {"1": "ff", "[2, null]": "inf"}


def test_itf_has_the_variables_of_quints_drivers(run) -> None:
    states = json.loads(itf(run, quint=True))["states"]
    assert [each["mbt::actionTaken"] for each in states] == ["init", *(e[1] for e in EXPECTED)]
    first, second = (each["mbt::nondetPicks"] for each in states[:2])
    assert first == {key: {"tag": "None", "value": {"#tup": []}} for key in second}
    assert second["door"] == {"tag": "Some", "value": "a"}
    assert second["node"] == {"tag": "Some", "value": "shop"}


def test_a_simulated_run_has_values_too() -> None:
    run = run_of(check(always(shop)(lambda world: not world["shop"].dried), by=simulated()))
    assert (run.steps[-1].name, run.steps[-1].arguments) == ("dry", {"coat": (3, "x")})
    assert next(e for e in run.steps if e.name == "Paint").message.color is Color.RED
