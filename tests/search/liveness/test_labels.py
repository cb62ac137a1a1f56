"""The fairness that each enabled step gets under each rule."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    World,
    action,
    by_rank,
    durable,
    eventual_synchrony,
    message,
    on,
    ordered,
    patient,
    strongly_fair,
    unfair,
    unlimited,
    unordered,
    weakly_fair,
)
from happysim.errors import ScenarioError
from happysim.search.liveness.graph import FAULT, OWED, PATIENT, STRONG
from tests.support.kernels import one_kernel
from tests.support.liveness import Note, Sender, Sink, Ticker, never, walk_of

pytestmark = one_kernel
LETTERS = {OWED: "o", STRONG: "s", FAULT: "f", PATIENT: "p"}


def fairness(world, *steps, **options):
    """Map each enabled step after `steps` to the letters of its flags, and "h" if it is held."""
    walk = walk_of(never(world, **options), *steps)
    flags = walk.space.labels.flags
    return {
        str(offer.choice): "".join(LETTERS[flag] for flag in LETTERS if flags[offer.label] & flag)
        + "h" * offer.is_held
        for offer in walk.offers[-1]
    }


class Chooser(Node):
    picked: int = 0

    @action(over=(0, 1, 2))
    def pick(self, host, number):
        self.picked = number


STEPS = {
    "deliver": "deliver a -> sink Note(number=1)",
    "tick": "fire t tick",
    "idle": "act c pick(0)",
    "one": "act c pick(1)",
    "two": "act c pick(2)",
    "restart": "restart down",
    "drop": "drop a -> sink Note(number=1)",
}
DEFAULT = {"deliver": "o", "tick": "o", "idle": "", "one": "o", "two": "o"}
DEFAULT |= {"restart": "f", "drop": "f"}


@pytest.mark.parametrize(
    ("fair", "changes"),
    [
        ("weak", {}),
        ("strong", {"deliver": "os", "tick": "os", "one": "os", "two": "os"}),
        (unfair(), {"deliver": "", "tick": "", "one": "", "two": ""}),
        (strongly_fair(Note), {"deliver": "os"}),
        (strongly_fair("deliver"), {"deliver": "os"}),
        (unfair("sink Note"), {"deliver": ""}),
        (unfair("sink", "t"), {"deliver": "", "tick": ""}),
        (unfair("a", "down"), {}),
        (weakly_fair("down"), {}),
        (unfair("pick"), {"one": "", "two": ""}),
        (unfair("c pick(2)"), {"two": ""}),
        ([unfair("pick"), strongly_fair("pick(1)")], {"one": "os", "two": ""}),
        (weakly_fair("restart"), {"restart": "of"}),
        (weakly_fair("t restart"), {}),
        (eventual_synchrony(), {"restart": "of"}),
        (patient(), {"tick": "oph"}),
        (patient("t tick", awaits=Note), {"tick": "op"}),
        ([patient(), unfair("deliver")], {"tick": "op", "deliver": ""}),
    ],
    ids=str,
)
def test_the_last_rule_that_names_a_step_decides(fair, changes):
    nodes = Sender("a", (1,)), Sink("sink"), Ticker("t"), Chooser("c"), Sink("down")
    world = World.of(*nodes, faults=Faults(crashes=1, drops=1))
    expected = {STEPS[name]: flags for name, flags in (DEFAULT | changes).items()}
    assert fairness(world, "crash down", fair=fair) == expected


@message
class Answer: ...


class Asker(Sink):
    asks: bool = False

    def on_start(self, host):
        host.set_timer("wait")
        if self.asks:
            host.send("b", Note())

    @on(Answer)
    def hear(self, host, sender, answer):
        self.notes = ()

    @on.timer("wait")
    def give_up(self, host): ...


class Teller(Sink):
    messages: tuple = ()

    def on_start(self, host):
        for sent in self.messages:
            host.send("a", sent)


@pytest.mark.parametrize("network", [unordered, ordered])
@pytest.mark.parametrize(
    ("asks", "messages", "rules", "is_held"),
    [
        (False, (), [], False),
        (True, (), [], True),
        (False, (Note(),), [], False),
        (False, (Answer(),), [], True),
        (False, (Note(), Answer()), [], True),
        (False, (Note(), Answer()), [unfair("deliver")], False),
    ],
)
def test_a_timer_awaits_its_own_messages_and_the_named_ones(
    network, asks, messages, rules, is_held
):
    world = World.of(Asker("a", asks=asks), Teller("b", messages=messages), network=network())
    found = fairness(world, fair=[patient(awaits=[Answer]), *rules])
    assert found["fire a wait"] == "op" + "h" * is_held


@pytest.mark.parametrize(
    ("fair", "drops", "flags"),
    [("weak", 1, ["o", ""]), ("strong", 1, ["os", "os"]), ("weak", unlimited, ["o", "o"])],
)
def test_under_a_view_only_the_least_message_of_a_class_is_weakly_fair(fair, drops, flags):
    world = World.of(Sender("a", (10, 9)), Sink("sink"), faults=Faults(drops=drops))
    found = fairness(world, fair=fair, view=by_rank("number"))
    assert [found[f"deliver a -> sink Note(number={number})"] for number in (9, 10)] == flags


class Writer(Ticker):
    saved: int = durable(0)

    def tick(self, host):
        host.send("sink", Note())
        self.saved += 1
        host.sync()


@pytest.mark.parametrize(("fair", "flags"), [("strong", "f"), (patient(), "fph")], ids=str)
def test_a_crash_inside_a_handler_is_a_fault_that_waits_as_its_timer_does(fair, flags):
    world = World.of(
        Writer("w"), Sender("a", (1,)), Sink("sink"), faults=Faults(crashes=1, unsynced_loss=True)
    )
    found = fairness(world, fair=fair)
    assert {found[step] for step in found if " crashing " in step} == {flags}


def test_a_node_that_has_failed_on_its_full_disk_has_to_crash():
    world = World.of(Writer("w"), Sink("sink"), faults=Faults(fills=1, frees=0))
    assert fairness(world, "fill w", "fire w tick")["crash w"] == "of"


@pytest.mark.parametrize(
    ("rule", "error"),
    [
        (
            unfair("t tock"),
            "unfair('t tock'): the scenario has no timer, action, message, node or kind of choice "
            "'t tock'; the nearest is 't tick'",
        ),
        (patient("Note"), "patient('Note'): the scenario has no timer 'Note'; the nearest is "),
        (
            patient("tick", awaits="Vote"),
            "patient('tick', awaits=[Vote]): the scenario has no message 'Vote'; "
            "the nearest is 'Note'",
        ),
    ],
)
def test_a_misspelt_name_is_an_error_with_the_nearest_one(rule, error):
    with pytest.raises(PropertyError) as raised:
        fairness(World.of(Ticker("t"), Sink("sink")), fair=rule)
    assert str(raised.value).startswith(f"<lambda>: {error}")


def test_a_rule_takes_only_names_and_classes():
    with pytest.raises(ScenarioError, match="3 does not name a step"):
        unfair(3)
