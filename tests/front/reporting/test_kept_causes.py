"""A folded report keeps the user's actions, and the last changes of what the property reads."""

import asyncio

import pytest

from happysim import (
    Node,
    Timing,
    World,
    action,
    always,
    check,
    message,
    on,
    program,
    rpc,
    show,
    uniform,
)


@message
class Order:
    by: str


@message
class Ball:
    hits: int
    spin: str


class Coach(Node):
    has_spoken: bool = False

    @action(over=["rally"], when=lambda self: not self.has_spoken)
    def start(self, host, drill):
        self.has_spoken = True
        host.send("player", Order("coach"))


class Wall(Node):
    @on(Ball)
    def bounce(self, host, sender, ball):
        host.reply(ball)


class Player(Node):
    hits: int = 0
    score: int = 0

    @on(Order)
    def obey(self, host, sender, order):
        host.send("wall", Ball(1, ""))

    @on(Ball)
    def hit(self, host, sender, ball):
        self.hits, self.score = ball.hits, ball.hits // 4
        host.reply(Ball(ball.hits + 1, "abcdefg"[ball.hits % 7] * 60))


def report_of(score, timing):
    def court():
        return World.of(Coach("coach"), Player("player"), Wall("wall"), timing=timing)

    prop = always(court)(lambda world: world["player"].score < score)
    return show(check(prop, by=None if timing else uniform(runs=1, steps=200)), width=80)


@pytest.mark.parametrize("timing", [None, Timing(latency=(0.01, 0.1))], ids=["untimed", "timed"])
def test_a_short_run_is_not_folded(timing):
    assert " steps\n" not in report_of(4, timing).partition("\n")[2]


@pytest.mark.slow
@pytest.mark.parametrize("timing", [None, Timing(latency=(0.01, 0.1))], ids=["untimed", "timed"])
def test_a_long_run_keeps_the_action_and_ten_changes(timing):
    text = report_of(12, timing)
    assert len(text.partition("\nthis run")[0].splitlines()) <= 80
    wanted = ["start('rally')", "Order(", *(f"score: {n - 1} → {n}" for n in range(3, 13))]
    assert [each for each in wanted if each not in text] == []


class Desk:
    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def stamp(self, number):
        return f"form {number} " * 4


class Visitor:
    def __init__(self, name):
        self.name, self.status = name, ""

    async def run(self):
        for number in range(6):
            form = await rpc.call("desk", "stamp", number, timeout=5)
            for copy in "abc":
                setattr(self, f"{copy}{number}", form)
            self.status = f"{self.name} has {number}"
        await asyncio.sleep(1)


def test_an_abridged_run_of_programs_keeps_the_values_that_the_property_reads():
    names = "ann", "bob"

    def office():
        visitors = [program(name, Visitor(name), overlaps=0) for name in names]
        return World.of(program("desk", Desk()), *visitors)

    prop = always(office)(lambda world: any(world[e].app.status != f"{e} has 5" for e in names))
    text = show(check(prop, by=uniform(runs=20, steps=200)), width=80)
    assert "abridged" in text
    assert [(e, n) for e in names for n in range(6) if f"{e} has {n}" not in text] == []


class Clerk(Node):
    entry: str = ""
    count: int = 0
    is_busy: bool = False

    @action(over=lambda self: [f"form {self.count}"], when=lambda self: not self.is_busy)
    def file(self, host, form):
        self.is_busy = True
        host.send("wall", Ball(0, ""))

    @on(Ball)
    def note(self, host, sender, ball):
        self.is_busy, self.count = False, self.count + 1
        self.entry = f"{self.count}: {'a long remark ' * 12}#{self.count}."


@pytest.mark.slow
def test_long_values_leave_room_for_the_actions_between_their_changes():
    def office():
        return World.of(Clerk("clerk"), Wall("wall"))

    text = show(check(always(office)(lambda world: "#20." not in world["clerk"].entry)), width=100)
    wanted = [*(f"#{n}." for n in range(11, 21)), *(f"file('form {n}')" for n in range(11, 20))]
    assert [each for each in wanted if each not in text] == []


COUNTER = """
from happysim import Node, World, action, always

class Counter(Node):
    count: int = 0
    text: str = ""

    @action()
    def add(self, host):
        self.count += 1
        self.text = chr(ord("A") + self.count) * 32

def counter():
    return World.of(Counter("counter"))

@always(counter)
def small(world):
    return world["counter"].count < 26
"""


def test_the_command_draws_a_short_run_whole_if_its_report_fits_into_100_lines(project):
    project.write("counter.py", COUNTER)
    said = project.run("check", "counter.py", "--workers", "1").out
    assert "abridged" not in said
    assert 85 < len(said.splitlines()) <= 100
