"""The behaviour of a chain's servers and master, along scripted schedules."""

from __future__ import annotations

from typing import Any, cast

import pytest

from happysim import Faults, Get, Host, KeyValue, ProtocolError, Put
from happysim.model.script import Operation
from happysim.protocols.chain import (
    Chain,
    ChainMaster,
    ChainServer,
    CurrentChain,
    Failed,
    Forward,
    Joined,
    Reads,
    Redirect,
    Snapshot,
    first_chain,
)
from happysim.protocols.chain.messages import Entry
from happysim.protocols.machine import Journal
from properties.chain.craq import a_reader_is_taken_out
from properties.chain.safety import (
    READ,
    X1,
    X2,
    Watchdog,
    a_server_joins,
    a_tail_returns,
    chain_of,
    client,
)
from properties.support.worlds import ask
from tests.support.hosts import Noting, noting
from tests.support.worlds import answers


def test_an_update_is_answered_by_the_tail_and_acknowledged_up_the_chain() -> None:
    world = chain_of(3, client("c1", ("n1", X1)), network="unordered").follow(*ask("c1", "n1"))
    world = world.follow("deliver n1 -> n2 Forward", "deliver n2 -> n3 Forward")
    assert answers(world.follow("deliver n3 -> c1"), "c1") == [None]
    assert (world["n3"].stable, world["n2"].stable, world["n1"].stable) == (1, 0, 0)
    world = world.follow("deliver n3 -> n2 Ack", "deliver n2 -> n1 Ack(epoch=1, last=1, stable=1)")
    assert world["n1"].sent == []
    assert world["n1"].timers == ()


def test_reordered_updates_are_applied_in_order() -> None:
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", X2))]
    world = chain_of(2, *clients, network="unordered").follow(*ask("c1", "n1"), *ask("c2", "n1"))
    both = tuple(world["n1"].sent)
    world = world.follow("deliver n1 -> n2 Forward(epoch=1, previous=1")
    assert world["n2"].last == 0
    world = world.follow("fire n1 resend", f"deliver n1 -> n2 {Forward(1, 0, both)}")
    assert (world["n2"].last, world["n2"].state) == (2, (("x", 2),))


def test_requests_are_redirected_to_the_server_that_serves_them() -> None:
    world = chain_of(2, client("c1", ("n2", X1), ("n1", READ)))
    for server in ("n2", "n1"):
        world = world.follow(*ask("c1", server), f"deliver {server} -> c1")
    assert answers(world, "c1") == [Redirect("n1"), Redirect("n2")]


@pytest.mark.parametrize(
    ("machine", "dirty"),
    [(KeyValue(), {"x": True, "y": False}), (Journal(), {"x": True, "y": True})],
)
def test_a_key_is_dirty_by_its_own_updates_or_by_any_without_keys(
    machine: Any, dirty: dict[str, bool]
) -> None:
    server = ChainServer("n1", first_chain("n1", "n2"), Reads.ANY, machine=machine)
    assert not any(server.is_dirty(Get(key)) for key in dirty)
    server.sent = [Entry(1, Put("x", 1), Operation("c1", 1))]
    assert {key: server.is_dirty(Get(key)) for key in dirty} == dirty


@pytest.mark.parametrize(("dirty", "asked"), [(False, 0), (True, 1)])
def test_craq_answers_a_clean_key_alone_and_asks_the_tail_of_a_dirty_one(
    dirty: bool, asked: int
) -> None:
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", READ))]
    world = chain_of(2, *clients, reads="any", network="unordered")
    world = world.follow(*(ask("c1", "n1") if dirty else ()), *ask("c2", "n1"))
    assert len(world["n1"].asking) == asked
    if dirty:
        world = world.follow("deliver n1 -> n2 AskVersion", "deliver n2 -> n1 Version(number=0")
    assert answers(world.follow("deliver n1 -> c2"), "c2") == [None]


def test_a_removed_server_redirects_its_pending_queries_to_the_tail() -> None:
    world = a_reader_is_taken_out().follow("deliver n1 -> c2")
    assert answers(world, "c2") == [Redirect("n2")]
    assert world["n1"].asking == {}


def test_a_tail_that_restarts_asks_for_the_newest_chain_before_it_answers() -> None:
    world = a_tail_returns().follow("restart n2", *ask("c1", "n1"))
    world = world.follow(*ask("c2", "n2"), "deliver n2 -> c2")
    assert answers(world, "c2") == [Redirect("n2")]
    news = CurrentChain(Chain(2, ("n1",)), life=2)
    world = world.follow("deliver n2 -> master Hello(life=2)", f"deliver master -> n2 {news}")
    assert world["n2"].chain == Chain(2, ("n1",))
    assert world["n2"].is_sure


def test_a_server_that_joins_is_full_once_it_has_the_state() -> None:
    world = a_server_joins(network="unordered")
    chain = world["master"].chain
    assert chain == Chain(2, ("n1", "n2"), (("n2", 2),))
    world = world.follow("deliver master -> n2 CurrentChain(chain=Chain(epoch=2")
    assert not world["n2"].is_full
    world = world.follow(
        "deliver master -> n1 CurrentChain(chain=Chain(epoch=2", "deliver n1 -> n2 Snapshot"
    )
    assert world["n2"].is_full
    assert world["n2"].state == world["n1"].state == (("x", 1),)
    world = world.follow("deliver n2 -> master Joined(since=2)")
    assert world["master"].chain == Chain(2, ("n1", "n2"))


@pytest.mark.parametrize(("back", "sent_away"), [("n1", 1), ("n2", 0)])
def test_a_rejoining_server_redirects_a_client_only_if_it_was_the_head(
    back: str, sent_away: int
) -> None:
    """n2 got the update from n1, which may still forward it."""
    server, (host, sent) = ChainServer(back, first_chain("n1", "n2", "n3")), noting()
    server.apply(Entry(1, "x", Operation("c1", 1)))
    left = tuple(name for name in ("n1", "n2", "n3") if name != back)
    server.take_chain(host, "master", CurrentChain(Chain(2, left)))
    server.take_chain(host, "master", CurrentChain(Chain(3, (*left, back), ((back, 3),))))
    server.take_snapshot(host, left[-1], Snapshot(3, 0, 0, (), ()))
    assert server.is_full
    assert sent.count(("c1", Redirect(left[0]))) == sent_away


@pytest.mark.parametrize(
    ("make", "says"),
    [
        (first_chain, "distinct server names"),
        (lambda: first_chain("n1", "n1"), "distinct server names"),
        (lambda: ChainMaster("m", ["n1"]), "a tuple of names"),
        (lambda: ChainMaster("m", ("n1",), spares=("n1",)), "are also in servers"),
        (
            lambda: ChainServer("n1", first_chain("n1"), "all"),
            "reads='all'; give one of Reads",
        ),
    ],
)
def test_an_invalid_chain_is_rejected(make: Any, says: str) -> None:
    with pytest.raises(ProtocolError, match=says):
        make()


@pytest.mark.parametrize(("sender", "epoch"), [("n3", 1), ("n9", 1), ("n1", 0), ("n1", 2)], ids=str)
def test_updates_are_taken_from_the_predecessor_in_this_epoch_alone(
    sender: str, epoch: int
) -> None:
    server = ChainServer("n2", first_chain("n1", "n2", "n3"))
    update = Entry(1, "x", Operation("c1", 1))
    server.take_updates(cast(Host, None), sender, Forward(epoch, 0, (update,)))
    assert (server.last, server.sent) == (0, [])


class Network:
    """A host that sends nothing."""

    def sync(self) -> None:
        """Do nothing."""

    def broadcast(self, sent: object, to: object) -> None:
        """Do nothing."""


def test_a_server_reported_as_failed_does_not_count_as_alive() -> None:
    master, host = ChainMaster("master", ("n1", "n2")), cast(Host, Network())
    master.heard = {"n1", "n2"}
    master.take_report(host, "n1", Failed("n2"))
    assert (master.chain, master.heard) == (Chain(2, ("n1",)), {"n1"})
    assert not master.is_back("n2")


def test_a_server_that_fails_while_it_joins_leaves_the_place_to_another() -> None:
    master, host = ChainMaster("master", ("n1",), spares=("n2", "n3")), cast(Host, Network())
    master.append(host, "n2")
    assert master.chain == Chain(2, ("n1", "n2"), (("n2", 2),))
    master.heard = {"n1", "n3"}
    assert not master.is_back("n3")
    master.take_out(host, "n2")
    assert master.chain == Chain(3, ("n1",))
    assert master.is_back("n3")


def test_a_silent_server_is_removed_and_rejoins_when_it_responds() -> None:
    world = chain_of(3, pings=True, network="unordered").follow("fire master")
    for server in ("n1", "n3"):
        world = world.follow(f"deliver master -> {server} CurrentChain", f"deliver {server}")
    world = world.follow("fire master")
    assert world["master"].chain == Chain(2, ("n1", "n3"))
    assert world["master"].timers == ("check",)
    for server, epoch in (("n1", 2), ("n2", 1), ("n3", 2)):
        ping = f"deliver master -> {server} CurrentChain(chain=Chain(epoch={epoch}"
        world = world.follow(ping, f"deliver {server} -> master Here")
    world = world.follow("fire master")
    assert world["master"].chain == Chain(3, ("n1", "n3", "n2"), (("n2", 3),))


def test_a_joining_server_is_still_joining_after_another_fails() -> None:
    master, host = ChainMaster("master", ("n1", "n2"), spares=("n3",)), cast(Host, Network())
    master.append(host, "n3")
    master.take_out(host, "n1")
    assert master.chain == Chain(3, ("n2", "n3"), (("n3", 2),))
    master.take_out(host, "n2")
    assert master.chain.epoch == 3  # n3 alone would not have the state


def test_joined_counts_only_for_the_current_join() -> None:
    master = ChainMaster(
        "master", ("n1",), spares=("n2",), chain=Chain(5, ("n1", "n2"), (("n2", 5),))
    )
    host, _ = noting()
    master.take_joined(host, "n2", Joined(3))
    assert master.chain.joining == (("n2", 5),)
    master.take_joined(host, "n2", Joined(5))
    assert master.chain == Chain(5, ("n1", "n2"))


def test_the_master_syncs_a_decision_before_announcing_it() -> None:
    master, host = ChainMaster("master", ("n1", "n2")), Noting()
    master.take_report(cast(Host, host), "n1", Failed("n2"))
    assert (host.syncs, len(host.sent)) == (1, 2)
    master.append(cast(Host, host), "n2")
    master.take_joined(cast(Host, host), "n2", Joined(3))
    assert (master.chain.joining, host.syncs) == ((), 2)


def test_a_server_syncs_its_incarnation_and_the_newest_chain() -> None:
    server, host = ChainServer("n2", first_chain("n1", "n2")), Noting()
    server.on_start(cast(Host, host))
    assert (server.life, host.syncs) == (1, 1)
    server.take_chain(cast(Host, host), "master", CurrentChain(Chain(2, ("n1",))))
    assert (server.chain.epoch, host.syncs) == (2, 2)


def test_a_duplicate_update_is_answered_again_by_the_head_but_not_applied() -> None:
    world = chain_of(1, client("c1", ("n1", X1)), faults=Faults(duplicates=1), network="unordered")
    world = world.follow("invoke c1", "duplicate c1 -> n1 Update", "deliver c1 -> n1 Update")
    world = world.follow("deliver c1 -> n1 Update")
    assert [each.target for each in world.in_flight] == ["c1", "c1"]
    assert world["n1"].last == 1


def test_a_new_successor_is_asked_for_its_progress_and_sent_only_missing_updates() -> None:
    world = chain_of(3, client("c1", ("n1", X1)), Watchdog("dog", "n2"), network="unordered")
    world = world.follow(*ask("c1", "n1"), "act dog", "deliver dog -> master")
    world = world.follow("deliver master -> n1 CurrentChain", "deliver master -> n3 CurrentChain")
    assert f"deliver n1 -> n3 {Forward(2, 1, ())}" in map(str, world.choices())
    assert not any(isinstance(each.message, Snapshot) for each in world.in_flight)
    world = world.follow(f"deliver n1 -> n3 {Forward(2, 1, ())}", "deliver n3 -> n1 Ack(epoch=2")
    assert f"deliver n1 -> n3 {Forward(2, 0, tuple(world['n1'].sent))}" in map(str, world.choices())


def test_only_a_tail_that_may_answer_names_a_version() -> None:
    """n1 asks the tail n2, which has restarted and not yet confirmed that it is the tail."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", READ))]
    faults = Faults(crashes=1, restarts=1, crashable=("n2",))
    world = chain_of(2, *clients, reads="any", faults=faults, network="unordered")
    world = world.follow(*ask("c1", "n1"), *ask("c2", "n1"), "crash n2", "restart n2")
    before = len(world.in_flight)
    assert not any(str(each).startswith("deliver n1 -> n2 AskV") for each in world.choices())
    assert len(world.in_flight) == before


def test_neighbours_in_a_chain() -> None:
    chain = first_chain("a", "b", "c")
    assert (chain.before("a"), chain.before("c"), chain.before("x")) == (None, "b", None)
    assert (chain.after("a"), chain.after("c"), chain.after("x")) == ("b", None, None)
