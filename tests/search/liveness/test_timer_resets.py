"""A timer that is reset repeatedly need not fire."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Host,
    Node,
    Property,
    World,
    action,
    bfs,
    by_rank,
    check,
    duplicating,
    eventually,
    message,
    on,
    ordered,
    patient,
    shrink,
    strongly_fair,
    uniform,
    unordered,
)
from tests.support.tables import combinations, slow_case


@message
class Beat: ...


class Leader(Node):
    repeats: bool = True

    def on_start(self, host: Host) -> None:
        host.set_timer("beat")

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        host.send("b", Beat())
        if self.repeats:
            host.set_timer("beat")


class Follower(Node):
    renews: tuple[bool, ...] = (True,)
    is_done: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("election")

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        if host.choose(self.renews):
            host.set_timer("election")

    @on.timer("election")
    def stand(self, host: Host) -> None:
        self.is_done = True


def pair(repeats: bool = True, renews: Any = (True,), network: Any = unordered) -> World:
    return World.of(Leader("a", repeats), Follower("b", renews), network=network())


@eventually(pair, fair=patient("beat"))
def stands(world: World) -> bool:
    return bool(world["b"].is_done)


def is_done(world: World, **how: Any) -> Property:
    return eventually(world, **how)(stands.function)


@pytest.mark.parametrize(
    ("network", "fair"),
    combinations([unordered, ordered, duplicating], ["weak", "strong", patient()]),
)
def test_heartbeats_postpone_an_election_as_long_as_they_arrive(network: Any, fair: Any) -> None:
    rules = [fair, patient("beat")]
    verdict = check(is_done(pair(network=network), fair=rules))
    assert "step 2 resets the timer `election` of b" in verdict.reason
    assert check(is_done(pair(False, network=network), fair=rules)).holds
    assert check(is_done(pair(renews=(False,), network=network), fair=rules)).holds


def test_a_fairness_rule_that_names_the_timer_still_makes_it_fire() -> None:
    assert check(stands.assuming(patient("beat"), strongly_fair("election"))).holds


@pytest.mark.parametrize("view", [None, slow_case(lambda world: len(world.in_flight))])
@pytest.mark.parametrize("by", [bfs(), uniform(1)], ids=["bfs", "uniform"])
def test_of_two_steps_to_one_state_a_lasso_takes_the_one_that_sets_the_timer(
    view: Any, by: Any
) -> None:
    prop = is_done(pair(renews=(False, True)), fair=patient("beat"), view=view)
    assert [each.choosing for each in shrink(check(prop, by=by)).schedule] == ["", "True"]


class Holder(Node):
    """Keeps renewing one of its leases, and is done when lease 0 expires."""

    renewed: int
    is_done: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("lease", 0, seconds=1)
        self.renew(host)

    @on.timer("renew")
    def renew(self, host: Host) -> None:
        host.set_timer("lease", self.renewed, seconds=1)
        host.set_timer("renew")

    @on.timer("lease")
    def expire(self, host: Host, lease: int) -> None:
        self.is_done |= lease == 0


def test_a_timer_with_other_data_is_not_postponed() -> None:
    assert check(is_done(World.of(Holder("b", 0)), fair=patient())).broken
    assert check(is_done(World.of(Holder("b", 1)), fair=patient())).holds
    assert not check(is_done(World.of(Holder("b", 1)), view=by_rank("renewed"))).broken


class Restless(Node):
    term: int = 0
    is_done: bool = False

    @action()
    def begin(self, host: Host) -> None:
        self.term += 1
        host.cancel_timer("end")
        host.set_timer("end", self.term, seconds=1)

    @on.timer("end")
    def end(self, host: Host, term: int) -> None:
        self.is_done = True


def test_under_a_view_a_timer_is_postponed_by_its_replacement() -> None:
    assert check(is_done(World.of(Restless("b")), view=lambda world: world["b"].term > 0)).broken
