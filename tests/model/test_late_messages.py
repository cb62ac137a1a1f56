"""On `ordered()`, a message may arrive after its sender has crashed and restarted."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    guided,
    program,
    remote,
    replay,
    simulated,
    smt,
    state_sets,
)
from happysim.errors import ScenarioError, ScheduleError
from happysim.faults import Crash, at
from happysim.model.choice import Choice
from happysim.networks import Link, Network, constant, ordered
from happysim.search.shrinking.shrink import shrink


class Writer(Node):
    boots: int = durable(0)

    def on_start(self, host):
        self.boots += 1
        if self.boots == 1:
            host.send("store", Store.write())
        else:
            host.send("janitor", Janitor.restarted())


class Janitor(Node):
    @remote
    def restarted(self, host):
        host.send("store", Store.clean())


class Store(Node):
    is_written: bool = False
    is_clean: bool = False

    @remote
    def write(self, host):
        self.is_written = True

    @remote
    def clean(self, host):
        self.is_written = False
        self.is_clean = True


def cleanup(outlives_sender=True, timing=None):
    network = Network(
        "lan", default=Link(constant(0.01)), delivery=ordered(outlives_sender=outlives_sender)
    )
    nodes = Writer("writer"), Store("store"), Janitor("janitor")
    network.add_link("writer", "store", Link(constant(1)))
    faults = Faults(crashes=1, crashable=["writer"])
    return World.of(*nodes, network=network, faults=faults, timing=timing)


@always(cleanup)
def stays_clean(world):
    return not (world["store"].is_clean and world["store"].is_written)


SPARING = "crash writer leaving messages to store"
SIMULATED = simulated(until=2, runs=20, faults=[at(0.1, Crash("writer"), lasting=0.1)])


@pytest.mark.parametrize("by", [None, bfs(), guided(), state_sets(), SIMULATED], ids=str)
def test_a_write_arrives_after_the_cleanup_for_its_dead_sender(by):
    assert SPARING in map(str, check(stays_clean, by=by).schedule)
    narrow = stays_clean.over(cleanup, outlives_sender=False)
    assert not check(narrow, by=by, max_worlds=2000).broken


def test_the_solver_proves_nothing_of_it():
    assert not check(stays_clean, by=smt()).holds


def test_it_does_so_within_its_latency():
    timing = Timing(latency=(0, 1))
    assert SPARING in map(str, check(stays_clean.over(cleanup, timing=timing)).schedule)
    assert check(stays_clean.over(cleanup, timing=timing, outlives_sender=False)).holds


def test_only_links_with_messages_are_offered_and_the_plain_crash_empties_all():
    world = cleanup()
    assert [str(step) for step in world.choices() if step.is_crash] == ["crash writer", SPARING]
    assert not world.after("crash writer").in_flight
    assert world.after(SPARING).in_flight == world.in_flight


@pytest.mark.parametrize("names", ["writer", "nobody", "janitor, store", "store, store"])
def test_a_crash_spares_only_other_processes_in_their_order(names):
    with pytest.raises(ScheduleError):
        cleanup().after(f"crash writer leaving messages to {names}")


def test_the_option_is_a_flag_that_removes_the_step():
    with pytest.raises(ScheduleError):
        cleanup(outlives_sender=False).after(SPARING)
    with pytest.raises(ScenarioError, match="write True or False"):
        ordered(outlives_sender="no")


def test_shrinking_spares_no_link_in_vain():
    _, *rest = check(stays_clean, by=bfs()).schedule
    found = check(stays_clean, by=replay([f"{SPARING}, janitor", *rest]))
    assert str(shrink(found, prove_worlds=0).schedule[0]) == SPARING


class Mover(Writer):
    left: int = durable(1)
    right: int = durable(0)

    @action(when=lambda self: self.left > 0)
    def move(self, host):
        self.left = 0
        host.sync()
        self.right = 1


def test_a_crash_inside_a_handler_spares_links_too():
    faults = Faults(crashes=1, crashable=["m"])
    world = World.of(Mover("m"), Store("store"), network=ordered(), faults=faults)
    text = "act m move crashing at sync 1 leaving messages to store"
    assert Choice.parse(text) in world.choices()
    assert world.after(text).in_flight == world.in_flight
    assert not world.after("act m move crashing at sync 1").in_flight


def test_a_message_of_a_node_outlives_it_beside_a_program_too():
    async def idle(): ...

    def beside(outlives_sender):
        nodes = Writer("writer"), Store("store"), Janitor("janitor"), program("other", idle)
        network = ordered(outlives_sender=outlives_sender)
        return World.of(*nodes, network=network, faults=Faults(crashes=1, crashable=["writer"]))

    assert check(stays_clean.over(beside, outlives_sender=True)).broken
    assert check(stays_clean.over(beside, outlives_sender=False)).holds


class Ledger(Node):
    events: tuple[str, ...] = ()

    @remote
    def note(self, host, event):
        self.events += (event,)


class Relay(Node):
    @remote
    def forward(self, host, event):
        host.send("ledger", Ledger.note(event))


class Payer(Node):
    boots: int = durable(0)
    has_paid: bool = durable(False)

    def on_start(self, host):
        self.boots += 1
        if self.boots == 1:
            host.send("ledger", Ledger.note("begin"))
        elif self.has_paid:
            host.send("relay", Relay.forward("recovered"))
            host.send("ledger", Ledger.note("next"))

    @action(when=lambda self: self.boots == 1 and not self.has_paid)
    def pay(self, host):
        self.has_paid = True
        host.sync()
        host.send("ledger", Ledger.note("end"))


def payment(outlives_sender=True):
    nodes = Payer("payer"), Ledger("ledger"), Relay("relay")
    faults = Faults(crashes=1, crashable=["payer"])
    return World.of(*nodes, network=ordered(outlives_sender=outlives_sender), faults=faults)


@always(payment)
def late_begin_is_ended(world):
    return world["ledger"].events != ("recovered", "begin", "next")


@pytest.mark.parametrize("by", [None, bfs(), state_sets()], ids=str)
def test_an_invariant_sees_that_message_arrive_without_the_unsent_one(by):
    verdict = check(late_begin_is_ended, by=by)
    assert "crashing at sync 1 leaving messages to ledger" in str(verdict.schedule)


def test_it_holds_if_no_message_outlives_its_sender():
    assert check(late_begin_is_ended.over(payment, outlives_sender=False)).holds
