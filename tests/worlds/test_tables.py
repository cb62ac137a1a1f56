"""The tables cache every local step by number, and those numbers never reach the user."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Faults, Host, Node, ProtocolError, World, action, explore, message, on
from happysim.worlds.tables.rows import Numbering
from tests.support.nodes import Counter, Ping


def test_equal_values_have_one_number_that_maps_back_to_them() -> None:
    numbering = Numbering("zero")
    numbers = [numbering.number(value) for value in ("one", "zero", "one", ("one",))]

    assert numbers == [1, 0, 1, 2]
    assert [numbering.values[number] for number in numbers] == ["one", "zero", "one", ("one",)]
    assert len(numbering) == 3


def test_no_two_values_share_a_number_after_ctrl_c_at_any_point() -> None:
    class Interrupted(dict[Any, int]):
        """Raises one interrupt, right after it has added a value."""

        def setdefault(self, value: Any, number: int) -> int:  # type: ignore[override]
            known = super().setdefault(value, number)
            if value == "lost" and not numbering.interrupted:
                numbering.interrupted = True
                raise KeyboardInterrupt
            return known

    class Interruptible(Numbering):
        interrupted = False

    numbering = Interruptible()
    numbering._numbers = Interrupted()
    with pytest.raises(KeyboardInterrupt):
        numbering.number("lost")
    numbers = [numbering.number(value) for value in ("one", "lost", "two")]
    assert [numbering.values[number] for number in numbers] == ["one", "lost", "two"]


def test_two_messages_that_read_the_same_are_rejected_each_time() -> None:
    def message_class() -> Any:
        @message
        class Same: ...

        return Same

    first, second = message_class(), message_class()

    class Twins(Node):
        @action
        def send(self, host: Host) -> None:
            host.broadcast(first())
            host.broadcast(second())

        @on(first, second)
        def hear(self, host: Host, sender: str, same: Any) -> None: ...

    world = World.of(Twins("a"), Twins("b"))
    for _ in range(4):
        with pytest.raises(ProtocolError, match="two different messages are both written as Same"):
            explore(world)


def test_a_local_step_is_computed_once_whatever_the_rest_of_the_world_is() -> None:
    calls: list[int] = []

    class Spy(Node):
        count: int = 0

        @action(when=lambda self: self.count < 20)
        def up(self, host: Host) -> None:
            calls.append(self.count)
            self.count += 1

    world = World.of(Spy("a"), Counter("b", 9))
    for first in ("act a up", "act b up"):
        for second in ("act a up", "act b up"):
            world.after(first, second).choices()
    # 0, 1 and 2, each twice: the second run is the check for determinism.
    assert sorted(calls) == [0, 0, 1, 1, 2, 2]


class Chooser(Node):
    values: tuple[Any, ...] = ()

    @action(when=lambda self: len(self.values) < 2)
    def pick(self, host: Host) -> None:
        host.send("b", Ping(host.choose([2, 1])))

    @on(Ping)
    def ping(self, host: Host, sender: str, ping: Ping) -> None:
        self.values += (ping.value,)


@pytest.mark.parametrize(
    "warm_up", [(), ("act a pick choosing 1",), ("act a pick choosing 2", "crash b")], ids=len
)
def test_no_order_depends_on_what_was_seen_first(warm_up: tuple[str, ...]) -> None:
    world = World.of(Chooser("a"), Chooser("b"), faults=Faults(crashes=1, drops=1))
    world.after(*warm_up).choices()
    both = world.after("act a pick choosing 2", "act a pick choosing 1")

    assert [str(choice) for choice in both.choices() if choice.source] == [
        "deliver a -> b Ping(value=1)",
        "deliver a -> b Ping(value=2)",
        "drop a -> b Ping(value=1)",
        "drop a -> b Ping(value=2)",
    ]
    assert [sent.message.value for sent in both.in_flight] == [1, 2]


def test_the_lines_of_a_world_show_its_whole_state_in_a_fixed_order() -> None:
    faults = Faults(drops=1, crashes=1, partitions=1, unsynced_loss=True)
    world = World.of(Counter("a"), Counter("b", 0, 7), faults=faults).after("partition b | a")

    assert world.lines() == [
        "a.(status) = up",
        "a.limit = 3",
        "a.count = 0",
        "a.timers = []",
        "b.(status) = up",
        "b.limit = 0",
        "b.count = 7",
        "b.timers = []",
        "faults left: 1 0 1 1 0 1",
        "partition: b | a",
    ]
