"""A row gives each random draw with the value that the code got, and the line that drew it."""

import logging
import random
import time

from happysim import Node, World, action, always, check, program, show, simulated
from happysim.sans_io import connect
from happysim.search.schedule import follow


class Voter(Node):
    delay: int = 0

    @action
    def vote(self, host):
        print("voting")  # noqa: T201
        logging.getLogger(__name__).warning("voting")
        host.choose(["the only option"])
        if host.choose([True, False]):
            self.delay = host.random.randint(5, 6)


def test_a_handler_s_choices_are_shown_with_their_lines_and_without_its_output(capsys, caplog):
    run = follow(World.of(Voter("a")), ["act a vote choosing True, 6"])
    capsys.readouterr()
    caplog.clear()
    assert (
        "act vote, choosing True at `if host.choose([True, False])`, "
        "6 at `self.delay = host.random.randint(5, 6)`"
    ) in show(run, width=200)
    assert not capsys.readouterr().out
    assert not caplog.records


def test_an_abridged_diagram_quotes_a_line_once():
    run = follow(World.of(Voter("a")), ["act a vote choosing False"] * 2)
    text = show(run, width=200, brief=())
    assert (text.count("choosing False"), text.count("host.choose")) == (2, 1)


class Server:
    def __init__(self, name, peers, send):
        self.delay = 0

    def receive(self, message): ...

    def expire(self):
        self.delay = random.randint(150, 152)


Connected = connect(Server, receive="receive", timeouts=["expire"])


def test_a_connected_object_s_draw_has_its_value_and_not_the_index_that_traces_have():
    run = follow(World.of(Connected("a")), ["fire a expire choosing 2"])
    assert "choosing 152 at `self.delay = random.randint(150, 152)`" in show(run, width=200)


def test_a_simulated_draw_is_explained_too():
    prop = always(lambda: World.of(Connected("a")))(lambda world: world["a"].impl.delay != 151)
    text = show(check(prop, by=simulated(runs=20)), width=200)
    assert "choosing 151 at `self.delay = random.randint(150, 152)`" in text


async def gamble():
    tries = random.randint(5, 7)
    delay = random.uniform(10, 20)
    assert (tries, delay) != (7, 15)


def test_a_program_s_draws_have_their_values_and_lines():
    run = follow(World.of(program("p", gamble)), ["fire p next choosing 2, 'middle'"])
    assert (
        "start, choosing 7 at `tries = random.randint(5, 7)`, "
        "15.0 at `delay = random.uniform(10, 20)`\n"
    ) in show(run, width=200)


async def gamble_after_other_calls():
    time.time()
    first = random.randint(5, 7)
    random.seed(1)
    second = random.randint(5, 7)
    assert first + second == 0


def test_a_clock_reading_and_a_draw_from_a_given_seed_are_not_choices():
    run = follow(World.of(program("p", gamble_after_other_calls)), ["fire p next choosing 2"])
    assert "start, choosing 7 at `first = random.randint(5, 7)`\n" in show(run, width=200)
