"""A property that compares with a misspelling of the nodes' text gets a warning."""

from __future__ import annotations

import enum

import pytest

from happysim import Node, World, action, always, bfs, explore, leads_to, together
from happysim.invariants import agreement

TYPO = "commited"


class Phase(enum.Enum):
    WORKING = 1


class Member(Node):
    state: str = "working"
    label: str = ""
    events: tuple[str, ...] = ()
    phase: Phase = Phase.WORKING

    @action
    def decide(self, host):
        if self.state == "working":
            self.state = "committed"
            self.label = host.choose(["locked", "reading", "round_1", "stopped", "stoped"])
            for verb in ["cancel"]:
                self.events = ("cancelled", verb + "ed")


def pair():
    return World.of(Member("First"), Member("Second"))


def states(world):
    return [member.state for member in world.nodes(Member)]


def suspicions(prop):
    report = explore(prop.scenario, prop, by=bfs())
    assert not report[prop].broken
    return [note for note in report.notes_on(prop) if "compares with" in note]


def matches(world):
    match states(world):
        case ["commited", _]:
            return False
    return True


@pytest.mark.parametrize(
    "function",
    [
        lambda world: not {"commited", "working"} <= set(states(world)),
        lambda world: TYPO not in states(world),
        lambda world: states(world) != ["Committed", "working"],
        lambda world: states(world).count("committde") == 0,
        lambda world: "committad" not in states(world),
        lambda world: bool(matches(world)),
    ],
)
def test_a_misspelling_is_a_doubt(function):
    (note,) = suspicions(always(pair)(function))
    assert note.answer.startswith("write 'committed'")


def test_accessors_conditions_and_parts_are_read_too():
    assert suspicions(agreement(pair, decided=lambda node: node.state == TYPO, of=Member))
    waits = leads_to(pair, when=lambda world: TYPO in states(world))
    assert suspicions(waits(lambda world: "working" in states(world)))
    assert suspicions(together(pair, always(pair)(matches)))


def asserts(world):
    assert states(world), "Working"


@pytest.mark.parametrize(
    "function",
    [
        lambda world: world["First"].state not in ("failed", "unlocked", "blocked", "leading"),
        lambda world: world["First"].state not in ("round_2", "round_11", "stoped", "Second"),
        lambda world: world["First"].phase.name == "WORKING",
        lambda world: world["First"].state.upper() != "LOCKED",
        lambda world: world["First"].label not in ("committed", "commited"),
        lambda world: world["First"].state != "canceled",
        asserts,
    ],
)
def test_a_correct_property_has_no_doubt(function):
    assert not suspicions(always(pair)(function))
