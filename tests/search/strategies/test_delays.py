"""`delays` delivers messages oldest first, with a few exceptions."""

from __future__ import annotations

import pytest

from happysim import (
    Host,
    Node,
    ScenarioError,
    World,
    always,
    check,
    delays,
    message,
    on,
    uniform,
)

ROUNDS = 12


@message
class Ball:
    number: int


@message
class Note:
    number: int


class Server(Node):
    """Plays a ball to and fro, and sends a note on the same link in each of the first rounds."""

    notes: int = 1

    def on_start(self, host: Host) -> None:
        self.play(host, "wall", Ball(0))

    @on(Ball)
    def play(self, host: Host, sender: str, ball: Ball) -> None:
        if ball.number < self.notes:
            host.send(sender, Note(ball.number))
        if ball.number < ROUNDS:
            host.send(sender, Ball(ball.number + 1))


class Wall(Node):
    balls: int = 0
    notes: int = 0
    late: int = 0

    @on(Ball)
    def bounce(self, host: Host, sender: str, ball: Ball) -> None:
        self.balls += 1
        host.send(sender, ball)

    @on(Note)
    def read(self, host: Host, sender: str, note: Note) -> None:
        self.notes += 1
        self.late += self.balls == ROUNDS


def rally(notes: int = 1) -> World:
    return World.of(Server("server", notes), Wall("wall"))


@always(rally)
def some_note_is_in_time(world: World) -> bool:
    return bool(world["wall"].late < world["server"].notes)


def test_one_message_is_overtaken_by_many_on_its_own_link() -> None:
    # With uniform choices, only one run in 2^23 skips the note 23 times.
    assert check(some_note_is_in_time, by=uniform(1, runs=100)).unknown
    assert check(some_note_is_in_time, by=delays(1, runs=100)).broken


def test_no_more_messages_are_held_back_than_the_depth_says() -> None:
    of_two = some_note_is_in_time.over(rally, notes=2)
    assert check(of_two, by=delays(1, runs=200, depth=1)).unknown
    assert check(of_two, by=delays(1, runs=200, depth=2)).broken


@pytest.mark.parametrize("name", ["runs", "depth", "steps"])
def test_a_count_below_one_is_rejected(name: str) -> None:
    with pytest.raises(ScenarioError, match=rf"delays\({name}=0\): give a whole number"):
        delays(1, **{name: 0})
