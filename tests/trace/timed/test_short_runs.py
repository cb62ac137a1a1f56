"""A simulated counterexample ends up short, within the scenario's delays, and at its cause."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Broken,
    Host,
    Node,
    Property,
    Script,
    World,
    always,
    call,
    check,
    eventually,
    message,
    on,
    randomly,
    simulated,
    sleep,
    swarm,
)
from happysim.faults import Crash
from happysim.model.choice import Kind
from happysim.networks import Link, Network, ordered, uniform_latency, unordered
from happysim.search.schedule import initial_world
from happysim.sim.scripted import replay_in_time
from happysim.trace.bug_search import Effort
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.minimize import shrink_and_prove
from happysim.trace.replay import replay
from happysim.trace.timed.guided import guide_of, guided_replay

MS = 10**6
LINK = Link(uniform_latency(0.01, 0.05))


def shrunk(prop: Property, by: Any) -> Broken:
    """Find and shrink a violation, and check that its trace repeats it step by step."""
    long = check(prop, by=by)
    assert isinstance(long, Broken)
    short = shrink_and_prove(long)
    assert len(short.schedule) < len(long.schedule)
    world = initial_world(short.of.scenario, short.start)
    assert replay_in_time(world, short.schedule, short.of).broken is not None
    assert short.course is not None
    again = guided_replay(world, short.of, guide_of(trace_of(short), world), short.course)
    assert again.wrong is not None
    assert again.schedule[: len(short.schedule)] == short.schedule
    return short


def fails(broken: Broken, folder: Path) -> bool:
    return replay(read(save(trace_of(broken), folder)), Path.cwd(), Effort.FULL).broken


# -- safety: a lease that is shorter than a round trip may be --------------------------------------


@message
class Take: ...


@message
class Use: ...


@message
class Look: ...


LEASE = {"seconds": 0.09}


class Lessor(Node):
    is_leased: bool = False
    was_misused: bool = False

    @on(Take)
    def take(self, host: Host, sender: str, request: Take) -> None:
        self.is_leased = True
        host.set_timer("expiry", seconds=LEASE["seconds"])
        host.reply(None)

    @on.timer("expiry")
    def expire(self, host: Host) -> None:
        self.is_leased = False

    @on(Use)
    def use(self, host: Host, sender: str, request: Use) -> None:
        self.was_misused |= not self.is_leased
        host.reply(None)

    @on(Look)
    def look(self, host: Host, sender: str, request: Look) -> None:
        host.reply(self.is_leased)


def holder() -> Iterator[Any]:
    while True:
        yield call("lessor", Take())
        yield call("lessor", Use())
        yield sleep((0.1, 0.3))


def onlooker() -> Iterator[Any]:
    while True:
        yield call("lessor", Look())


def leased(is_ordered: bool = False) -> World:
    network = Network("room", default=LINK, delivery=ordered() if is_ordered else unordered())
    clients = Script("holder", holder), Script("a", onlooker), Script("b", onlooker)
    return World.of(Lessor("lessor"), *clients, network=network)


@always(leased)
def used_within_the_lease(world: World) -> bool:
    return not world["lessor"].was_misused


@pytest.mark.slow
@pytest.mark.parametrize("is_ordered", [False, True])
def test_needless_operations_go_and_the_delays_stay_in_range(is_ordered: bool) -> None:
    prop = used_within_the_lease.over(leased, is_ordered=is_ordered)
    short = shrunk(prop, simulated(1, runs=5, until=200, workers=1))
    # Two calls, the response to the first, and the expiry.
    own = [each for each in short.schedule if {each.node, each.source}.isdisjoint("ab")]
    kinds = ["invoke", "deliver", "deliver", "invoke", "fire", "deliver"]
    assert [each.kind.value for each in own] == kinds
    # The onlookers call at once, as their scripts say, and have at most one response each.
    assert {each.node for each in short.schedule if each.at == 0} == {"holder", "a", "b"}
    assert len(short.schedule) <= len(own) + 2 * 4
    steps = (each for each in trace_of(short).steps if each.sent is not None)
    assert all(10 * MS <= (each.at or 0) - (each.sent or 0) <= 50 * MS for each in steps)


@pytest.mark.slow
def test_a_longer_timeout_makes_the_short_trace_pass(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    short = shrunk(used_within_the_lease, simulated(1, runs=200, until=1, workers=1))
    assert fails(short, tmp_path)
    monkeypatch.setitem(LEASE, "seconds", 0.101)
    assert not fails(short, tmp_path)


def test_a_swarm_may_delay_any_message_instead_of_injecting_a_fault() -> None:
    short = shrunk(used_within_the_lease, swarm(1, runs=50, until=5, workers=1))
    # The six steps of the cause, and the onlookers' first calls, which are still in flight.
    assert len(short.schedule) == 6 + 2


class Watchdog(Lessor):
    def on_start(self, host: Host) -> None:
        host.set_timer("expiry", seconds=0.5)

    def take(self, host: Host, sender: str, request: Take) -> None:
        self.on_start(host)
        host.reply(None)

    def expire(self, host: Host) -> None:
        self.was_misused = True


def renewer() -> Iterator[Any]:
    while True:
        yield call("lessor", Take(), timeout=0.2)


def renewed() -> World:
    network = Network("room", default=LINK.with_(loss=0.1))
    return World.of(Watchdog("lessor"), Script("c", renewer), network=network)


@pytest.mark.usefixtures("only_new_modules")
def test_a_client_makes_every_call_of_its_script() -> None:
    prop = used_within_the_lease.over(renewed)
    short = shrunk(prop, simulated(1, runs=20, until=200, workers=1))
    # The calls at 0, 0.2 and 0.4 s are all made, and are all lost.
    assert [each.kind for each in short.schedule].count(Kind.DROP) == 3


# -- safety: needless rounds before the fault ------------------------------------------------------


class Renewer(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("renew", seconds=1)

    @on.timer("renew")
    def renew(self, host: Host) -> None:
        host.send("keeper", Take())
        self.on_start(host)


class Keeper(Node):
    was_late: bool = False

    @on(Take)
    def take(self, host: Host, sender: str, request: Take) -> None:
        host.set_timer("expiry", seconds=1.5)

    @on.timer("expiry")
    def expire(self, host: Host) -> None:
        self.was_late = True


@always(lambda: World.of(Renewer("m"), Keeper("keeper"), network=Network("r", default=LINK)))
def renewed_in_time(world: World) -> bool:
    return not world["keeper"].was_late


def test_needless_rounds_go_even_if_the_other_edits_use_up_the_patience(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("happysim.trace.timed.shrink._PATIENCE", 0)
    monkeypatch.setattr("happysim.trace.timed.shrink._PATIENCE_RUNS", 0)
    crashes = randomly(Crash("m"), every=100, lasting=50)
    short = shrunk(renewed_in_time, simulated(1, runs=50, until=60, faults=[crashes], workers=1))
    assert [str(each) for each in short.schedule] == [
        "fire m renew",
        "deliver m -> keeper Take()",
        "crash m",
        "fire keeper expiry",
    ]


# -- liveness: a greeting that is never sent again -------------------------------------------------


@message
class Hello: ...


@message
class Beat: ...


@message
class Stranger: ...


GREETS_AGAIN = {"is_on": False}


class Member(Node):
    def on_start(self, host: Host) -> None:
        host.send("registry", Hello())
        host.set_timer("beat", seconds=0.5)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        host.send("registry", Beat())
        host.set_timer("beat", seconds=0.5)

    @on(Stranger)
    def rejected(self, host: Host, sender: str, rejection: Stranger) -> None:
        if GREETS_AGAIN["is_on"]:
            host.reply(Hello())


class Registry(Node):
    knows: bool = False

    @on(Hello)
    def greet(self, host: Host, sender: str, hello: Hello) -> None:
        self.knows = True

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        if not self.knows:
            host.reply(Stranger())


@eventually(lambda: World.of(Member("m"), Registry("registry"), network=Network("r", default=LINK)))
def is_known(world: World) -> bool:
    return world["registry"].knows


def test_a_stuck_run_ends_at_its_cause_and_its_replay_goes_on_to_the_deadline(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    crashes = randomly(Crash("registry"), every=5, lasting=0.3)
    short = shrunk(is_known, simulated(1, runs=20, until=20, calm=10, faults=[crashes], workers=1))
    assert [str(each) for each in short.schedule] == [
        "crash registry",
        "restart registry",
        "fire m beat",
        "deliver m -> registry Beat()",
        "deliver registry -> m Stranger()",
    ]
    assert "still unmet at the deadline of 30 s" in short.notes[-1]
    assert fails(short, tmp_path)
    # The fix changes no state of the saved steps but the last, whose effect comes after them.
    monkeypatch.setitem(GREETS_AGAIN, "is_on", True)
    assert not fails(short, tmp_path)


# -- liveness: stuck without any fault -------------------------------------------------------------


class Forgetful(Node):
    """Never sends the greeting. Its timer first fires at the very start."""

    beats: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("beat", seconds=0)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        self.beats += 1
        if self.beats == 2:
            host.send("registry", Beat())
        host.set_timer("beat", seconds=(0.1, 5.0) if self.beats == 1 else 0.5)

    @on(Stranger)
    def rejected(self, host: Host, sender: str, rejection: Stranger) -> None: ...


def never_greeted() -> World:
    return World.of(Forgetful("m"), Registry("registry"), network=Network("r", default=LINK))


def test_a_run_that_is_stuck_from_the_start_ends_at_its_last_step_of_a_new_sort() -> None:
    short = shrunk(is_known.over(never_greeted), simulated(1, runs=1, until=20, workers=1))
    assert [str(each) for each in short.schedule] == [
        "fire m beat",
        "fire m beat",
        "deliver m -> registry Beat()",
        "deliver registry -> m Stranger()",
    ]


@pytest.mark.slow
def test_a_stuck_run_with_nothing_but_needless_faults_is_cut_short() -> None:
    prop = is_known.over(lambda: World.of(Registry("registry")))
    crashes = randomly(Crash("registry"), every=0.5, lasting=0.1)
    short = shrunk(prop, simulated(1, runs=1, until=40, calm=10, faults=[crashes], workers=1))
    assert 0 < len(short.schedule) <= 8
