"""The behaviour of a primary, its backups and the view service, along scripted schedules."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Faults, ProtocolError, World
from happysim.protocols.primary_backup import (
    Confirm,
    CurrentView,
    Mode,
    NotPrimary,
    PrimaryBackupServer,
    Replicate,
    Retired,
    Seal,
    Sealed,
    Session,
    Snapshot,
    View,
    ViewService,
    first_view,
)
from properties.primary_backup.safety import (
    READ,
    X1,
    X2,
    X3,
    a_deposed_primary_returns,
    a_server_restarts,
    client,
    servers_and_service,
    succeed,
    suspect,
)
from properties.support.worlds import ask
from tests.support.hosts import noting
from tests.support.worlds import answers

SETTLED = CurrentView(View(2, "n2"), is_settled=True)


def coming(world: World, kind: type) -> list[Any]:
    return [each.message for each in world.in_flight if isinstance(each.message, kind)]


@pytest.mark.parametrize(
    ("mode", "backups"), [(Mode.ASYNC, 0), (Mode.SEMI_SYNC, 1), (Mode.SYNC, 2)]
)
def test_a_command_is_answered_once_enough_backups_have_it(mode: Mode, backups: int) -> None:
    world = servers_and_service(
        3, client("c1", ("n1", X1)), mode=mode, suspects=False, network="unordered"
    )
    world = world.follow(*ask("c1", "n1"))
    for name in ("n2", "n3")[:backups]:
        assert world["n1"].answered == 0
        world = world.follow(f"deliver n1 -> {name} Repl", f"deliver {name} -> n1 Confirm")
    assert answers(world.follow("deliver n1 -> c1"), "c1") == [None]


def test_a_backup_takes_entries_in_order_and_a_gap_is_filled_by_the_timer() -> None:
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", X2))]
    world = servers_and_service(2, *clients, suspects=False, network="unordered")
    world = world.follow(*ask("c1", "n1"), *ask("c2", "n1"))
    both = tuple(world["n1"].log)
    world = world.follow("deliver n1 -> n2 Replicate(epoch=1, previous=(1, 1)")
    assert world["n2"].last == (0, 0)
    world = world.follow("fire n1 resend", f"deliver n1 -> n2 {Replicate(1, (0, 0), both)}")
    assert world["n2"].last == (1, 2)
    assert world["n2"].state == (("x", 2),)


def test_a_backup_that_lags_by_more_than_the_log_gets_a_snapshot() -> None:
    plan = [("n1", X1), ("n1", X2), ("n1", X3)]
    world = servers_and_service(
        2, client("c1", *plan), mode=Mode.ASYNC, suspects=False, log_max=1, network="unordered"
    )
    for _ in plan:
        world = world.follow(*ask("c1", "n1"), "deliver n1 -> c1")
    assert world["n1"].base == (1, 2)
    world = world.follow("fire n1 resend", "deliver n1 -> n2 Snapshot", "deliver n2 -> n1 Confirm")
    assert world["n2"].state == (("x", 3),)
    assert world["n1"].timers == ()


def test_a_duplicate_command_is_answered_again_but_not_applied() -> None:
    faults = Faults(duplicates=1)
    asking = client("c1", ("n1", X1))
    world = servers_and_service(1, asking, suspects=False, faults=faults, network="unordered")
    world = world.follow("invoke c1", "duplicate c1 -> n1", "deliver c1 -> n1", "deliver c1 -> n1")
    assert [each.target for each in world.in_flight] == ["c1", "c1"]
    assert world["n1"].number == 1


def test_each_command_is_answered_once_and_a_backup_that_has_all_is_sent_nothing() -> None:
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", X2))]
    world = servers_and_service(2, *clients, suspects=False, network="unordered")
    for name in ("c1", "c2"):
        world = world.follow(*ask(name, "n1"), "deliver n1 -> n2 Repl", "deliver n2 -> n1 Confirm")
        world = world.follow(f"deliver n1 -> {name}")
    assert world.in_flight == ()


def test_a_confirmation_of_an_older_epoch_does_not_count() -> None:
    primary, (host, sent) = PrimaryBackupServer("n1", View(3, "n1", ("n2",))), noting("n2")
    primary.take_confirm(host, "n2", Confirm(2, (0, 0), is_joined=True))
    assert (primary.confirmed, sent) == ({}, [])
    primary.take_confirm(host, "n2", Confirm(3, (0, 0), is_joined=True))
    assert (primary.confirmed, sent) == ({"n2": (0, 0)}, [])


def test_a_confirmation_of_a_newer_epoch_deposes_the_primary() -> None:
    primary, (host, sent) = PrimaryBackupServer("n1", View(3, "n1", ("n2",))), noting("n2")
    primary.take_confirm(host, "n2", Confirm(4, (0, 0), is_joined=True))
    assert not primary.is_primary
    assert (primary.epoch, primary.confirmed, sent) == (4, {}, [])


def test_a_restarted_backup_does_not_act_as_the_primary() -> None:
    faults = Faults(crashes=1, restarts=1, crashable=("n2",))
    world = servers_and_service(2, suspects=False, faults=faults)
    before = world["n2"]
    world = world.follow("crash n2", "restart n2")
    after = world["n2"]
    assert (after.joined, after.confirmed, after.timers) == (before.joined, {}, ())
    assert world.in_flight == ()


def test_a_view_in_which_everyone_answers_stays() -> None:
    world = servers_and_service(2, network="unordered").follow("fire views check")
    for _ in range(2):
        for name in ("n1", "n2"):
            ping = f"deliver views -> {name} CurrentView"
            world = world.follow(ping, f"deliver {name} -> views Here")
        world = world.follow("fire views check")
    assert (world["views"].epoch, world["views"].view) == (1, first_view("n1", "n2"))
    assert len(coming(world, CurrentView)) == 2


def test_a_server_that_has_not_sealed_is_asked_again() -> None:
    world = suspect(servers_and_service(3, mode="semi-sync", network="unordered"))
    world = world.follow(
        "deliver views -> n2 Seal", "deliver n2 -> views Sealed", "fire views check"
    )
    asked = [each.target for each in world.in_flight if each.message == Seal(2)]
    assert asked == ["n1", "n1", "n2", "n3", "n3"]


def test_an_epoch_that_servers_are_asked_to_seal_cannot_be_lost() -> None:
    faults = Faults(crashes=1, unsynced_loss=True, crashable=("views",))
    world = suspect(servers_and_service(2, faults=faults))
    crashes = [str(choice) for choice in world.choices() if "crash" in str(choice)]
    assert (world["views"].epoch, crashes) == (2, ["crash views"])


def test_a_settled_view_is_synced() -> None:
    faults = Faults(crashes=1, unsynced_loss=True, crashable=("views",))
    world = servers_and_service(2, faults=faults, network="unordered")
    world = succeed(suspect(world), "n2").follow(
        "deliver views -> n2 CurrentView(view=View(epoch=2"
    )
    world = world.follow("deliver n2 -> views Settled")
    crashes = [str(choice) for choice in world.choices() if "crash" in str(choice)]
    assert (world["views"].settled, crashes) == (View(2, "n2"), ["crash views"])


@pytest.mark.parametrize(
    ("mode", "sealed", "enough"),
    [
        (Mode.ASYNC, ("n3",), True),
        (Mode.SEMI_SYNC, ("n3",), False),
        (Mode.SEMI_SYNC, ("n2", "n3"), True),
        (Mode.SYNC, ("n3",), True),
        (Mode.SYNC, ("n1",), True),
        (Mode.SYNC, (), False),
    ],
)
def test_a_view_change_needs_a_server_with_every_acknowledged_command(
    mode: Mode, sealed: tuple[str, ...], enough: bool
) -> None:
    service = ViewService("views", ("n1", "n2", "n3"))
    service.sealed = dict.fromkeys(sealed, Sealed(2, 1, (0, 0), mode))
    assert service.is_enough() is enough


def test_a_backup_redirects_to_the_primary() -> None:
    world = servers_and_service(2, client("c1", ("n2", READ)), suspects=False)
    world = world.follow(*ask("c1", "n2"), "deliver n2 -> c1")
    assert answers(world, "c1") == [NotPrimary("n1")]


def test_a_sealed_server_rejects_its_old_primary_which_then_stops() -> None:
    world = servers_and_service(2, client("c1", ("n1", X1), ("n1", X2)), network="unordered")
    world = world.follow(*ask("c1", "n1"))
    world = succeed(suspect(world), "n2").follow("deliver n1 -> n2 Replicate")
    assert coming(world, Retired) == [Retired(2)]
    assert world["n2"].last == (0, 0)
    assert world["n1"].is_primary
    world = world.follow("deliver n2 -> n1 Retired")
    assert not world["n1"].is_primary
    assert world["n1"].timers == ()


def test_a_new_primary_answers_only_once_the_service_knows_its_view_is_settled() -> None:
    world = servers_and_service(2, client("c1", ("n2", X1)), network="unordered")
    world = succeed(suspect(world), "n2").follow(
        "deliver views -> n2 CurrentView(view=View(epoch=2"
    )
    world = world.follow(*ask("c1", "n2"))
    assert world["n2"].answered == 0
    assert world["views"].settled == first_view("n1", "n2")
    world = world.follow("deliver n2 -> views Settled", f"deliver views -> n2 {SETTLED}")
    assert world["views"].settled == View(2, "n2")
    assert world["n2"].answered == 1


def test_a_snapshot_replaces_a_deposed_primarys_unreplicated_entries() -> None:
    world = a_deposed_primary_returns().follow("deliver views -> n2 Seal(epoch=3)")
    assert world["n1"].last == (1, 1)
    world = world.follow(
        "deliver n2 -> views Sealed(epoch=3",
        "deliver views -> n2 CurrentView(view=View(epoch=3",
    )
    world = world.follow("deliver n2 -> n1 Replicate(epoch=3", "deliver n1 -> n2 Confirm(epoch=3")
    assert [each.last for each in coming(world, Snapshot)] == [(2, 1)]
    world = world.follow("deliver n2 -> n1 Snapshot")
    assert (world["n1"].last, world["n1"].state) == (world["n2"].last, world["n2"].state)
    assert answers(world.follow("deliver n1 -> c1"), "c1") == [NotPrimary("n2")]


@pytest.mark.parametrize(("kept", "refused"), [(None, True), (1, True), (2, False), (3, False)])
def test_only_clients_whose_command_is_undone_are_redirected(
    kept: int | None, refused: bool
) -> None:
    """This server has the second command of c, and the new primary has the one numbered `kept`."""
    server, (host, sent) = PrimaryBackupServer("n1", View(1, "n1")), noting("n2")
    server.sessions = {"c": Session(2, 1, None)}
    server.refuse_undone(host, "n2", {} if kept is None else {"c": Session(kept, 1, None)})
    assert sent == [("c", NotPrimary("n2"))] * refused


def test_a_restarted_primary_resumes_and_asks_for_its_backups_progress() -> None:
    world = a_server_restarts().follow(*ask("c1", "n1"), "crash n1", "restart n1")
    assert (world["n1"].last, world["n1"].confirmed) == ((1, 1), {})
    world = world.follow(f"deliver n1 -> n2 {Replicate(1, (1, 1), ())}", "deliver n2 -> n1 Confirm")
    # One was sent before the crash, and one in response to the confirmation.
    assert coming(world, Replicate) == [Replicate(1, (0, 0), tuple(world["n1"].log))] * 2
    assert world["n1"].timers == ("resend",)


@pytest.mark.parametrize(
    ("make", "says"),
    [
        (first_view, "distinct server names"),
        (lambda: first_view("n1", "n1"), "distinct server names"),
        (lambda: ViewService("views", ()), "distinct server names"),
        (lambda: ViewService("views", ["n1"]), "a tuple of names"),
        (lambda: PrimaryBackupServer("n1", first_view("n1"), log_max=-1), "log_max=-1"),
        (lambda: PrimaryBackupServer("n1", first_view("n1"), "semi"), "mode='semi'; give one of"),
    ],
)
def test_an_invalid_group_is_rejected(make: Any, says: str) -> None:
    with pytest.raises(ProtocolError, match=says):
        make()
