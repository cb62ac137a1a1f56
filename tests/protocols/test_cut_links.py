"""Reports of cut links: when they are sent, which server is removed, and lease renewal."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import ChainMaster, ChainServer, PrimaryBackupServer, Simulation, ViewService, World
from happysim.model.script import Operation
from happysim.protocols.chain.messages import Ack, Alive, Hello, Lease, Ping, first_chain
from happysim.protocols.links import Reached, Unreachable, server_to_remove
from happysim.protocols.primary_backup import Confirm, Mode, NotPrimary, Sealed, View, first_view
from tests.support.handlers import NAMES, SECOND, host_of, sent


@pytest.mark.parametrize(
    ("before", "blamed"), [([], "b"), (["ab"], "b"), (["cd"], "b"), (["ac"], "a")]
)
def test_a_server_that_reports_a_second_peer_is_the_one_removed(
    before: list[Any], blamed: str
) -> None:
    assert server_to_remove(before, "a", "b") == blamed


@pytest.mark.parametrize("is_pinged", [True, False])
def test_a_chain_server_reports_its_successor_after_four_resends(is_pinged: bool) -> None:
    head, host = ChainServer("n1", first_chain(*NAMES), has_leases=is_pinged), host_of()
    for resend in range(5):
        assert not sent(host)
        host.now = 7 * SECOND + resend * SECOND // 2
        head.lose_patience(host)
    assert sent(host) == [("master", Unreachable("n2"))] * is_pinged


@pytest.mark.parametrize(("server", "seconds"), [("n3", 1.0), ("n2", None)])
def test_a_master_accepts_only_reports_of_successors_and_only_if_it_pings(
    server: str, seconds: Any
) -> None:
    master = ChainMaster("master", NAMES, check_seconds=seconds)
    master.hear_complaint(host_of(), "n1", Unreachable(server))
    assert not master.refused


def test_one_healed_link_does_not_heal_another() -> None:
    master = ChainMaster("master", NAMES, apart=[("n1", "n2"), ("n1", "n3")])
    master.hear_of_link(host_of(), "n1", Reached("n2"))
    assert master.apart == [("n1", "n3")]


def test_a_lease_lasts_four_fifths_of_a_round() -> None:
    host = host_of()
    ChainMaster("master", NAMES, check_seconds=5.0).grant(host, "n1", Alive(SECOND))
    assert sent(host) == [("", Lease(1, 5 * SECOND))]


def test_a_lease_is_renewed_four_times_a_round() -> None:
    master = ChainMaster("master", ("n1",), check_seconds=1.0)
    run = Simulation(World.of(master, ChainServer("n1", first_chain("n1"))))
    assert run.run(0.9).world["n1"].lease_until / SECOND == pytest.approx(0.75 + 0.8, abs=0.02)


@pytest.mark.parametrize(("seconds", "pings"), [(1.0, 1), (None, 0)])
def test_a_restarted_server_is_pinged_immediately(seconds: Any, pings: int) -> None:
    host = host_of()
    ChainMaster("master", NAMES, check_seconds=seconds).greet(host, "n1", Hello(2))
    assert len(sent(host, Ping)) == pings


def test_a_response_resets_a_backups_silence() -> None:
    primary = PrimaryBackupServer("n1", first_view(*NAMES), is_watched=True)
    primary.lose_patience(host_of(), "n2")
    primary.take_confirm(host_of(), "n2", Confirm(1, (0, 0), True))
    primary.lose_patience(host := host_of(now=9 * SECOND), "n2")
    assert not sent(host)


def test_a_primary_reports_nothing_before_the_service_has_pinged() -> None:
    primary, host = PrimaryBackupServer("n1", first_view(*NAMES)), host_of(now=9 * SECOND)
    primary.lose_patience(host_of(), "n2")
    primary.lose_patience(host, "n2")
    primary.give_up(host, "n2")
    assert not sent(host)


@pytest.mark.parametrize(
    ("complaints", "sealing", "members"),
    [
        (["n1 n2"], NAMES, ("n1", "n3")),
        (["n1 n2", "n1 n3"], NAMES, ("n2", "n3")),
        (["n1 n2", "n1 n3"], ["n1"], ("n1",)),
        (["n2 n1"], NAMES, NAMES),
        (["n1 gone", "n1 n2"], NAMES, ("n1", "n3")),
    ],
)
def test_a_primary_that_reaches_no_backup_is_replaced_if_they_suffice(
    complaints: list[str], sealing: Any, members: tuple[str, ...]
) -> None:
    service, host = ViewService("views", NAMES, epoch=2), host_of()
    for sender, server in map(str.split, complaints):
        service.hear_complaint(host, sender, Unreachable(server))
    service.sealed = dict.fromkeys(sealing, Sealed(2, 1, (0, 0), Mode.SYNC))
    service.check(host)
    assert (service.view.epoch, service.view.members) == (2, members)
    service.check(host)
    assert (service.epoch, service.to_replace) == (2, None), "and that is the end of it"


@pytest.mark.parametrize(("sealing", "is_enough"), [("n1", True), ("n2", False)])
def test_async_mode_also_needs_a_server_of_the_settled_view(sealing: str, is_enough: bool) -> None:
    sealed = {sealing: Sealed(3, 1, (0, 0), Mode.ASYNC)}
    assert ViewService("v", NAMES, settled=View(2, "n1"), sealed=sealed).is_enough() is is_enough


@pytest.mark.parametrize(("name", "named"), [("n1", None), ("n2", "n1")])
def test_a_deposed_primary_does_not_redirect_to_itself(name: str, named: str | None) -> None:
    server, host = PrimaryBackupServer(name, first_view(*NAMES), epoch=2), host_of(name)
    server.take(host, Operation("c", 1), "x")
    assert host.respond.call_args.args == (NotPrimary(named),)


def test_a_response_resets_a_successors_silence() -> None:
    head = ChainServer("n1", first_chain(*NAMES), has_leases=True, silent_since=0)
    head.take_ack(host_of(), "n2", Ack(1, 0, 0))
    head.lose_patience(host := host_of(now=9 * SECOND))
    assert not sent(host)


def test_a_restarted_master_removes_no_server_in_its_first_round() -> None:
    """Leases from before its restart may still be valid."""
    master, host = ChainMaster("master", NAMES, check_seconds=1.0), host_of()
    master.on_start(host)
    master.grant(host, "n1", Alive(0))
    master.check(host)
    assert master.chain.servers == NAMES
