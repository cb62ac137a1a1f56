"""Among equally short counterexamples, shrinking prefers the fewest delayed messages."""

from __future__ import annotations

import pytest

from happysim import Broken, Host, Node, World, always, bfs, check, message, on, replay, shrink
from happysim.search.schedule import follow
from happysim.search.shrinking.delayed import count_delayed


@message
class Note:
    text: str


class Writer(Node):
    def on_start(self, host: Host) -> None:
        host.send("reader", Note("z"))

    @on(Note)
    def go_on(self, host: Host, sender: str, note: Note) -> None:
        host.send("reader", Note("a"))


class Reader(Node):
    count: int = 0

    def on_start(self, host: Host) -> None:
        host.send("writer", Note("go"))
        host.set_timer("impatience")

    @on(Note)
    def read(self, host: Host, sender: str, note: Note) -> None:
        self.count += 1

    @on.timer("impatience")
    def give_up(self, host: Host) -> None:
        self.count += 1


def notes() -> World:
    return World.of(Reader("reader"), Writer("writer"))


@always(notes)
def stays_below(world: World) -> bool:
    return world["reader"].count < 3


@always(notes)
def is_untouched(world: World) -> bool:
    return not world["reader"].count


GO, FIRE = "deliver reader -> writer Note(text='go')", "fire reader impatience"
Z, A = (f"deliver writer -> reader Note(text='{text}')" for text in "za")


@pytest.mark.parametrize(
    ("schedule", "delayed"),
    [([GO, Z, A, FIRE], 0), ([Z, GO, A], 0), ([GO, A, Z], 1), ([FIRE], 2), ([GO, A, FIRE, Z], 1)],
)
def test_a_message_is_delayed_if_a_later_one_or_a_timer_overtakes_it(
    schedule: list[str], delayed: int
) -> None:
    assert count_delayed(follow(notes(), schedule)) == delayed


def test_the_shortest_run_of_a_search_is_put_in_order() -> None:
    broken = check(stays_below, by=bfs())
    assert isinstance(broken, Broken)
    assert count_delayed(follow(notes(), broken.schedule or ()))
    small = shrink(broken)
    assert list(map(str, small.schedule or ())) == [GO, Z, A, FIRE]
    assert small.shortest


def test_another_run_of_the_same_length_is_preferred_if_it_delays_less() -> None:
    small = shrink(check(is_untouched, by=replay([FIRE])))
    assert list(map(str, small.schedule or ())) == [Z]


def test_a_time_limit_leaves_the_best_run_so_far_and_says_so() -> None:
    small = shrink(check(stays_below, by=replay([FIRE, GO, A, Z])), seconds=0)
    assert list(map(str, small.schedule or ())) == [FIRE, GO, A, Z]
    assert not small.minimal
    assert "time limit" in small.notes[-1]
