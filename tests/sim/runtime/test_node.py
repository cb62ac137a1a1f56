"""Simulated nodes: timers, crashes, pauses and actions, and the same semantics as in a search."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Crash,
    HandlerRaised,
    Host,
    Node,
    Pause,
    PropertyError,
    ProtocolError,
    ScenarioError,
    Script,
    Simulation,
    World,
    action,
    at,
    call,
    durable,
    message,
    on,
    randomly,
    simulate,
)
from happysim.sim.runtime.event_queue import NS
from properties.support.sizes import sized
from tests.sim.models import Alarm, Ask, Counter, Tick, asking, ticking

ROOT = Path(__file__).resolve().parents[3]


def test_a_timer_fires_once_after_its_delay() -> None:
    simulation = Simulation(World.of(Alarm("a"))).run(10)
    assert simulation.world["a"].rang == [NS]


class Resetting(Node):
    """Resets one timer twice, a second apart, and cancels another."""

    rang: list[int] = []

    def on_start(self, host: Host) -> None:
        host.set_timer("again", seconds=1)
        host.set_timer("late", seconds=1.5)
        host.set_timer("never", seconds=0.5)
        host.cancel_timer("never")

    @on.timer("again")
    def again(self, host: Host) -> None:
        if host.now < 3 * NS:
            host.set_timer("again", seconds=1)
            host.set_timer("late", seconds=1.5)

    @on.timer("late", "never")
    def late(self, host: Host) -> None:
        self.rang.append(host.now)


def test_a_reset_timer_fires_only_at_its_new_time_and_a_cancelled_one_never() -> None:
    simulation = Simulation(World.of(Resetting("r"))).run(20)
    assert simulation.world["r"].rang == [int(3.5 * NS)]


def test_timer_delays_are_drawn_from_the_nodes_own_stream() -> None:
    class Ranged(Alarm):
        def on_start(self, host: Host) -> None:
            host.set_timer("ring", seconds=(1.5, 3.0))

    def rang(seed: int, *others: Node) -> int:
        simulation = Simulation(World.of(Ranged("a"), *others), seed=seed).run(10)
        (found,) = simulation.world["a"].rang
        return found

    found = [rang(seed) for seed in range(40)]
    assert len(set(found)) == 40
    assert all(1.5 * NS <= each <= 3 * NS for each in found)
    # Adding a node does not shift the draws.
    assert found[:5] == [rang(seed, Ranged("b")) for seed in range(5)]


def test_a_crash_loses_timers_and_volatile_fields() -> None:
    simulation = Simulation(ticking(), faults=[at(3.5, Crash("n1"), lasting=1.0)]).run(20)
    counter = simulation.world["n1"]
    # The tick at 4 s arrives while the node is down.
    assert (counter.seen, counter.total) == ([5], 4)
    assert simulation.summary().links["source", "n1"].missed == 1


def test_a_node_restarts_with_on_start() -> None:
    simulation = Simulation(World.of(Alarm("a")), faults=[at(0.5, Crash("a"), lasting=2.0)]).run(10)
    assert simulation.world["a"].rang == [int(3.5 * NS)]


def test_every_timer_of_a_paused_node_fires_late_and_none_is_lost() -> None:
    simulation = Simulation(World.of(Alarm("a")), faults=[at(0.5, Pause("a"), lasting=2.0)]).run(10)
    assert simulation.world["a"].rang == [int(2.5 * NS)]


def test_messages_to_a_paused_node_wait_in_order() -> None:
    simulation = Simulation(ticking(), faults=[at(1.5, Pause("n1"), lasting=2.7)])
    simulation.run_until(4.1)
    assert simulation.world["n1"].seen == [1]
    simulation.run_until(4.2)
    assert simulation.world["n1"].seen == [1, 2, 3, 4]


def test_a_node_that_crashes_while_paused_comes_back_awake() -> None:
    faults = [at(1.5, Pause("n1"), lasting=10.0), at(2.5, Crash("n1"), lasting=1.0)]
    simulation = Simulation(ticking(), faults=faults).run(8)
    assert simulation.world["n1"].seen == [4, 5]


class Builder(Node):
    """Acts while it has fewer than three parts."""

    parts: list[int] = []

    @action(when=lambda self: len(self.parts) < 3)
    def build(self, host: Host) -> None:
        self.parts.append(host.now)


def test_an_action_is_taken_within_a_second_as_long_as_its_guard_holds() -> None:
    simulation = Simulation(World.of(Builder("b"))).run(60)
    parts = simulation.world["b"].parts
    assert len(parts) == 3
    assert all(0 < two - one <= NS for one, two in zip([0, *parts], parts, strict=False))


def test_a_client_asks_again_as_soon_as_it_has_its_answer() -> None:
    simulation = Simulation(asking())
    simulation.run_until(0.49)
    assert [call.done for call in simulation.world.history.calls] == [False]
    simulation.run_until(0.5)
    assert [call.done for call in simulation.world.history.calls] == [True, False]


@message
class Names:
    names: frozenset[str]


class Gatherer(Node):
    """Holds sets in several kinds of field, and records their iteration order."""

    names: set[str] = set()
    nested: dict[str, set[str]] = {}
    anything: Any = None
    order: list[str] = []

    def on_start(self, host: Host) -> None:
        if self.name == "g1":
            host.send("g2", Names(frozenset("zyxwvu")))
            host.set_timer("look")

    @on(Names)
    def take(self, host: Host, sender: str, message: Names) -> None:
        self.names = {name * 2 for name in message.names}
        self.nested["a"] = {name * 3 for name in message.names}
        self.anything = [frozenset(name * 4 for name in message.names)]
        self.order = list(message.names)
        host.set_timer("look")

    @on.timer("look")
    def look(self, host: Host) -> None:
        self.order += [*self.names, *self.nested.get("a", ())]
        for each in self.anything or ():
            self.order += list(each)


def test_sets_iterate_in_canonical_order_in_every_field() -> None:
    simulation = Simulation(World.of(Gatherer("g1"), Gatherer("g2"))).run(10)
    found = simulation.world["g2"].order
    assert found == [letter * times for times in (1, 2, 3, 4) for letter in "uvwxyz"]


class Repeater(Node):
    """Sends the same message repeatedly, or records what it receives."""

    heard: list[str] = []

    def on_start(self, host: Host) -> None:
        if self.name == "r1":
            host.set_timer("say")

    @on.timer("say")
    def say(self, host: Host) -> None:
        host.send("r2", Names(frozenset("zyxwvu")))
        host.set_timer("say")

    @on(Names)
    def hear(self, host: Host, sender: str, message: Names) -> None:
        self.heard.append("".join(message.names))


def test_sets_in_messages_are_stabilised_on_the_fast_path() -> None:
    simulation = Simulation(World.of(Repeater("r1"), Repeater("r2"))).run(10)
    heard = simulation.world["r2"].heard
    assert len(heard) > 6
    assert set(heard) == {"uvwxyz"}


@pytest.mark.slow
@pytest.mark.parametrize("seed", sized(["1"], ["0", "1", "4242"]))
def test_a_run_is_the_same_under_every_hash_seed(seed: str) -> None:
    program = (
        "from tests.sim.runtime.test_node import Gatherer\n"
        "from happysim import Simulation, World\n"
        "s = Simulation(World.of(Gatherer('g1'), Gatherer('g2')), seed=3, trace=True).run(10)\n"
        "print(*((each.at, str(each)) for each in s.schedule), s.world.lines())\n"
    )
    environment = {"PYTHONHASHSEED": seed, "PYTHONPATH": str(ROOT), "PATH": ""}
    run = subprocess.run(
        [sys.executable, "-c", program],
        env=environment,
        capture_output=True,
        text=True,
        check=True,
    )
    simulation = Simulation(World.of(Gatherer("g1"), Gatherer("g2")), seed=3, trace=True).run(10)
    own = " ".join(str((each.at, str(each))) for each in simulation.schedule)
    assert run.stdout.strip() == f"{own} {simulation.world.lines()}"


@message
class Bad:
    what: Any


def sending(what: Any) -> type[Node]:
    class Sender(Node):
        def on_start(self, host: Host) -> None:
            host.set_timer("go")

        @on.timer("go")
        def go(self, host: Host) -> None:
            host.send(*what)

        @on(Bad)
        def bad(self, host: Host, sender: str, message: Bad) -> None: ...

    return Sender


@pytest.mark.parametrize(
    ("what", "says"),
    [
        (("nobody", Bad(1)), "there is no node 'nobody'"),
        (("b", Tick(1)), "no handler for Tick"),
        (("b", Bad([1])), "mutable"),
        (("b", Bad(lambda: 1)), "cannot be compared"),
    ],
)
def test_a_simulation_rejects_the_same_messages_as_a_search(what: Any, says: str) -> None:
    kind = sending(what)
    simulation = Simulation(World.of(kind("a"), kind("b")))
    with pytest.raises(ProtocolError, match=says):
        simulation.run(5)


class Careless(Node):
    """Passes a mutable value as an operation, a result or a response."""

    wrong: str

    @on(Ask)
    def ask(self, host: Host, sender: str, ask: Ask) -> None:
        getattr(host, self.wrong)([1])


@pytest.mark.parametrize(
    ("wrong", "what"), [("invoke", "operation"), ("complete", "result"), ("respond", "answer")]
)
def test_a_mutable_value_is_rejected_in_a_history(wrong: str, what: str) -> None:
    world = World.of(Careless("n1", wrong), Script("c", lambda: (yield call("n1", Ask()))))
    with pytest.raises(ProtocolError, match=f"the {what} is a mutable list"):
        Simulation(world).run(5)


class Failing(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("go")

    @on.timer("go")
    def go(self, host: Host) -> None:
        raise ValueError("no more")


def test_a_handler_that_raises_ends_the_run_and_says_where() -> None:
    simulation = Simulation(World.of(Failing("f")))
    with pytest.raises(HandlerRaised, match=r"at 1 s: Failing.go on f raised ValueError: no more"):
        simulation.run(5)


def test_a_host_cannot_be_used_between_handlers() -> None:
    kept = []

    class Keeping(Alarm):
        @on.timer("ring")
        def ring(self, host: Host) -> None:
            kept.append(host)

    Simulation(World.of(Keeping("k"))).run(5)
    with pytest.raises(ProtocolError, match="after its handler has returned"):
        kept[0].set_timer("ring")


@pytest.mark.parametrize(
    ("use", "says"),
    [
        (lambda simulation: simulation.run(-1), "finite and not negative"),
        (lambda simulation: simulation.run(float("inf")), "finite"),
        (lambda simulation: simulation.run("1"), "number of seconds"),
        (lambda simulation: simulation.run_until(0.5), "the time is already"),
        (lambda simulation: simulation.crash("x"), "no node 'x'"),
        (lambda simulation: simulation.schedule, "trace=True"),
        (lambda simulation: Simulation("world"), "give it a World"),
        (lambda simulation: simulation.clog("a", "x"), "no such processes; it has a"),
        (lambda simulation: simulation.release("a", "a"), "a -> a is not clogged"),
        (lambda simulation: simulation.mend([("a", "a")], "x"), "there is no cut 'x'"),
        (lambda simulation: simulate(simulation.initial_world, max), "decorate the function"),
        (lambda simulation: Simulation(simulation.initial_world, properties=max), "give a list"),
        (lambda simulation: simulate(ticking, faults=at(1, Crash())), r"list, faults=\[...\]"),
        (lambda simulation: simulate(ticking, faults=[Crash()]), r"write at\(seconds, fault\)"),
        (lambda simulation: at(1, Crash), r"write Crash\(...\)"),
        (lambda simulation: randomly("crash", every=1), "is not a fault"),
    ],
)
def test_invalid_calls_are_rejected(use: Any, says: str) -> None:
    simulation = Simulation(World.of(Alarm("a"))).run(1)
    with pytest.raises((ScenarioError, PropertyError), match=says):
        use(simulation)


def test_a_step_is_one_event_and_a_predicate_stops_the_run() -> None:
    simulation = Simulation(ticking())
    assert simulation.run_until(lambda world: len(world["n1"].seen) == 3)
    assert simulation.seconds == "3.01"
    assert simulation.step()
    assert not simulation.run_until(lambda world: False, within=100)
    assert simulation.is_over
    assert not simulation.step()


class Client(Node):
    """A node that is a client: it records its own history."""

    answer: int | None = durable(default=None)

    def on_start(self, host: Host) -> None:
        host.invoke(Ask())
        host.set_timer("done")

    @on.timer("done")
    def done(self, host: Host) -> None:
        self.answer = 1
        host.complete(1)


def test_a_world_in_mid_run_keeps_its_timers_and_messages() -> None:
    """Its timers are restarted with their last delay."""
    world = World.of(Counter("n1"), Client("c"), Script("s", lambda: (yield call("n1", Ask()))))
    later = world.after("invoke s -> n1 Ask() as call 1")
    simulation = Simulation(later)
    simulation.run_until(0.9)
    assert [each.done for each in simulation.world.history.calls] == [False, True]
    simulation.run_until(1.0)
    assert simulation.world["c"].answer == 1
