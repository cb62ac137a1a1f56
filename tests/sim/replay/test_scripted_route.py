"""A `ScriptedRoute` keeps each message until it is delivered or dropped explicitly."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Link, constant
from happysim.sim.replay.scripted_route import ScriptedRoute
from happysim.sim.runtime.event_queue import EventQueue
from happysim.sim.runtime.route import Route
from tests.sim.models import Tick


class Receiver:
    """Records the messages that it receives."""

    name = "b"

    def __init__(self) -> None:
        self.taken: list[int] = []

    @staticmethod
    def receive(route: Any, message: Tick, operation: Any, epoch: int) -> None:
        route.target.taken.append(message.number)


def pool(*numbers: int, ordered: bool = False) -> Any:
    """Return a route with ticks of these `numbers` in flight."""
    target: Any = Receiver()
    link = Link(constant(1.0))
    made = ScriptedRoute(EventQueue(), "a", target, None, link, lambda: 0.0, ordered=ordered)
    send(made, *numbers)
    return made


def send(through: ScriptedRoute, *numbers: int) -> None:
    for number in numbers:
        through.send(Tick(number), None, 0)


def there(found: ScriptedRoute) -> list[int]:
    return [each.message.number for each in found.in_flight]


def coming(found: ScriptedRoute) -> list[int]:
    return [each.message.number for each in found.coming()]


def test_a_scripted_route_has_no_fast_path() -> None:
    args: Any = (EventQueue(), "a", Receiver(), None, Link(constant(1.0)), lambda: 0.0)
    assert Route(*args, ordered=False).fast_path is not None
    assert ScriptedRoute(*args, ordered=False).fast_path is None


@pytest.mark.parametrize(("ordered", "first"), [(False, [1, 2, 1]), (True, [1])])
def test_only_the_first_message_can_arrive_on_an_ordered_link(
    ordered: bool, first: list[int]
) -> None:
    assert coming(pool(1, 2, 1, ordered=ordered)) == first


def test_the_oldest_equal_message_is_found_and_removed_on_delivery() -> None:
    found = pool(1, 2, 1)
    pending = found.find("Tick(number=1)")
    assert pending is found.in_flight[0]
    found.deliver(pending)
    assert (found.target.taken, there(found)) == ([1], [2, 1])
    assert found.find("Tick(number=3)") is None


@pytest.mark.parametrize(("ordered", "after"), [(False, [1, 2, 1]), (True, [1, 1, 2])])
def test_a_duplicate_arrives_next_on_an_ordered_link(ordered: bool, after: list[int]) -> None:
    found = pool(1, 2, ordered=ordered)
    found.copy(found.in_flight[0])
    assert (there(found), found.traffic.duplicated) == (after, 1)
    assert len({each.ticket for each in found.in_flight}) == 3


def test_a_duplicating_network_keeps_one_copy_forever() -> None:
    found = pool()
    found.copies = True
    send(found, 1, 1)
    for _ in range(2):
        found.deliver(found.in_flight[0])
    assert (found.target.taken, there(found)) == ([1, 1], [1])


def test_held_messages_can_arrive_after_the_last_clog_ends() -> None:
    found = pool(1)
    found.clog()
    found.clog()
    send(found, 2)
    found.release()
    send(found, 3)
    assert coming(found) == [1]
    found.release()
    assert coming(found) == [1, 2, 3]


def test_a_cut_loses_messages_in_flight_and_those_sent_meanwhile() -> None:
    found = pool(1)
    found.cut()
    send(found, 2)
    found.mend()
    send(found, 3)
    assert (there(found), coming(found), found.traffic.severed) == ([1, 2, 3], [3], 2)


def test_a_lost_message_does_not_hide_an_equal_one() -> None:
    found = pool(1)
    found.copies = True
    found.cut()
    found.mend()
    send(found, 1)
    assert coming(found) == [1]
    assert found.find("Tick(number=1)") is found.in_flight[1]


def test_a_lost_message_blocks_an_ordered_link_until_it_is_dropped() -> None:
    found = pool(1, ordered=True)
    found.cut()
    send(found, 2)
    found.mend()
    send(found, 3)
    assert (there(found), coming(found)) == ([1, 2, 3], [])
    found.drop(found.in_flight[0])
    found.drop(found.in_flight[0])
    assert coming(found) == [3]


@pytest.mark.parametrize("ordered", [False, True])
def test_a_crash_of_either_end_discards_messages_in_flight(ordered: bool) -> None:
    found = pool(1, 2, ordered=ordered)
    found.reset()
    assert (there(found), found.traffic.severed) == ([], 2)
