"""The text of a fault step gives its value back, and saved texts keep their meaning."""

from __future__ import annotations

from dataclasses import fields
from fractions import Fraction
from random import Random

import pytest

from happysim import Choice
from happysim.faults import Bridge, Partition, Ring
from happysim.model import fault_steps as steps
from happysim.model.choice import BUDGETS
from happysim.model.disk import DiskFault
from happysim.model.fault_text import FORMS, named_cut
from happysim.trace.file.spelling import is_choice, odd_character

NODES = ["a", "b", "c", "d", "ring", "but", "for", "x,", "y)", "none"]
PIECES = [*NODES, *steps.LINK_STATES, " ", " -> ", " | ", ", ", " but for ", "'", '"', "\\", "\n"]
PIECES += ["é", " (links: a -> b)", "'restored'", "''"]
DISK_FAULTS = [
    DiskFault("crashes", 2),
    DiskFault("crashes", reverts=(("log", 2), ("to", 1))),
    DiskFault("tears", 1, "log[3]"),
    DiskFault("lies", 3),
    DiskFault("wipes"),
    DiskFault("stales"),
    DiskFault("restores", backup=12),
    DiskFault("rots", address="synced"),
    DiskFault("misdirects", address="to[2]", other="to[0]"),
]


def drawn_name(random: Random) -> str:
    return "".join(random.choices(PIECES, k=random.randrange(5)))


def drawn_step(cls: type, random: Random) -> steps.FaultStep:
    if issubclass(cls, steps.OfCut):
        links = [tuple(random.sample(NODES, 2)) for _ in range(random.randrange(3))]
        cut = named_cut(cls, drawn_name(random), links, NODES, NODES)
        assert sorted(cut.links(NODES, NODES)) == sorted(links)
        return cut
    by_type = {
        "str": random.choice(NODES),
        "int": random.randrange(1, 10**10),
        "Fraction": Fraction(random.randrange(-2, 50), random.randrange(3, 12)),
    }
    by_name = {
        "target": random.choice(NODES),
        "name": drawn_name(random),
        "class_name": "Second",
        "spared": tuple(random.sample(NODES, random.randrange(3))),
        "mode": random.choice(list(steps.DISK_MODES)),
        "sides": (tuple(random.sample(NODES, 2)), (random.choice(NODES),)),
        "disk": random.choice([None, *(e for e in DISK_FAULTS if BUDGETS[e.budget] == cls.kind)]),
    }
    values = []
    for field in fields(cls):
        by_type["bool"] = random.random() < 0.5
        values.append(by_name[field.name] if field.name in by_name else by_type[field.type])
    return cls(*values)


@pytest.mark.parametrize("cls", FORMS, ids=lambda cls: cls.__name__)
def test_a_step_is_read_back_from_a_text_that_a_trace_can_hold(cls):
    random = Random(0)
    for _ in range(300):
        step = drawn_step(cls, random)
        text = str(Choice.of(step))
        assert Choice.parse(text).fault == step, text
        assert is_choice(text)
        assert not odd_character(text)
        assert step.end is None or step.is_ended_by(Choice.of(step.end).fault)


@pytest.mark.parametrize(
    ("text", "step"),
    [
        ("crash a losing 1 tearing log[3]", steps.Crash("a", DiskFault("tears", 1, "log[3]"))),
        ("restart a as Second", steps.Upgrade("a", "Second")),
        ("slow a 0.25 s", steps.Slow("a", 250_000_000)),
        ("clock a by -2 s drifting 1/8 stopped", steps.SetClock("a", -2, Fraction(1, 8), True)),
        ("clock a wall by -1 s", steps.SetWallClock("a", -(10**9))),
        ("disk a is quick", steps.SetDisk("a", "slow", is_on=False)),
        ("link a -> b is recorded", steps.Echo("a", "b", is_on=True)),
        ("link a -> b comes again", steps.Echo("a", "b", is_on=False)),
        ("link a -> b very slow", steps.Degrade("a", "b", "very slow")),
        ("link a -> b 'wan'", steps.Degrade("a", "b", "'wan'")),
        ("link a -> b restored", steps.Degrade("a", "b", "")),
        ("partition a | b c", steps.Partition((("a",), ("b", "c")))),
        ("cut rack switch", steps.Cut("rack switch", steps.Shape())),
        ("cut rack (links: a -> b)", steps.Cut("rack", steps.Shape(), (("a", "b"),))),
    ],
)
def test_a_saved_text_keeps_its_meaning(text, step):
    assert Choice.parse(text).fault == step
    assert str(Choice.of(step)) == text


@pytest.mark.parametrize(
    "text", ["crash a wiped", "slow a 1/0 s", "clock a by 0 s drifting -1", "clog a", "pause"]
)
def test_an_invalid_text_is_malformed(text):
    assert Choice.parse(text).fault == steps.Malformed()


@pytest.mark.parametrize(
    "fault",
    [
        Partition(["a"], ["b", "c"], ["d"]),
        Partition(["a", "b"], ["c"], ["d"], one_way=True),
        Partition(["ring", "a"], ["b"]),
        Bridge("a", ["b"], ["c", "d"]),
        Ring(("a", "c", "b", "d")),
    ],
    ids=str,
)
def test_a_built_in_cut_needs_no_list_of_links(fault):
    assert named_cut(steps.Cut, str(fault), fault.pairs(), NODES, NODES).text == str(fault)
