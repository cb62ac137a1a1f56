"""Primary-backup replication over small scenarios, each searched exhaustively.

Safety is checked on a duplicating network, where a message may arrive at any time, any number of
times, or never. Convergence is checked without failure detection, because its pings never stop.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim import (
    Faults,
    Get,
    KeyValue,
    Put,
    Script,
    World,
    always,
    bounded,
    quiescent,
    reachable,
    step_always,
    together,
)
from happysim.invariants import single_leader_per_term as one_leader
from happysim.protocols.primary_backup import (
    ClientRequest,
    CurrentView,
    Mode,
    PrimaryBackupServer,
    View,
    ViewService,
    first_view,
)
from happysim.suites.clients import is_linearizable, send_requests
from happysim.suites.names import server_names
from happysim.suites.protocols.primary_backup import invariants
from properties.support.sizes import sized, slow
from properties.support.worlds import NETWORKS, ask, impatient, no_copy_in_flight

X1, X2, X3, READ = Put("x", 1), Put("x", 2), Put("x", 3), Get("x")
RESTART = Faults(crashes=1, crashable=("n1", "n2"), unsynced_loss=True)

# -- helpers for scenarios ------------------------------------------------------------------------


def client(name: str, *plan: tuple[str, Any]) -> Script:
    """Return a client that sends one command after another, each given as (server, command)."""
    return Script(
        name, send_requests, *((server, ClientRequest(command)) for server, command in plan)
    )


def servers_and_service(  # noqa: PLR0913
    size: int,
    *clients: Script,
    kind: type[PrimaryBackupServer] = PrimaryBackupServer,
    service: type[ViewService] = ViewService,
    mode: str = "sync",
    suspects: bool = True,
    log_max: int = 100,
    faults: Faults | None = None,
    network: str = "duplicating",
) -> World:
    """Return a world of servers n1 (the first primary), n2, ..., a view service, and `clients`.

    If `suspects` is true, the service may time out on any server and change the view.
    """
    names = server_names(size)
    first = first_view(*names)
    return World.of(
        *(kind(name, first, Mode(mode), machine=KeyValue(), log_max=log_max) for name in names),
        service("views", names, check_seconds=1.0 if suspects else None),
        *clients,
        faults=faults,
        network=NETWORKS[network](),
    )


def suspect(world: World) -> World:
    """Return the state after the view service has timed out on all servers and begun a view change.

    Its `Seal` messages, which ask the servers to leave the old epoch, are in flight.
    """
    return world.follow("fire views check", "fire views check")


def succeed(world: World, *servers: str) -> World:
    """Return the state after `servers` have answered a view change, and form the next view."""
    epoch = world["views"].epoch
    for name in servers:
        answer = f"deliver {name} -> views Sealed({epoch=},"
        world = world.follow(f"deliver views -> {name} Seal({epoch=})", answer)
    return world.follow("fire views check")


def epochs(highest: int) -> Callable[[World], bool]:
    """Return a state constraint: no epoch above `highest`, and no pings once it has a view."""

    def within(world: World) -> bool:
        epoch, view = world["views"].epoch, world["views"].view
        rests = view.epoch < highest or set(view.members) <= world["views"].heard
        return epoch <= highest and rests

    return within


# -- scenarios ------------------------------------------------------------------------------------


def two_clients(kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any) -> World:
    """A primary and a backup, without failure detection. c1 writes and reads, and c2 writes."""
    clients = [client("c1", ("n1", X1), ("n1", READ)), client("c2", ("n1", X2))]
    return servers_and_service(2, *clients, kind=kind, suspects=False, **options)


@slow
@bounded(within=epochs(2), max_depth=sized(14, None))
def failover(kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any) -> World:
    """The service suspects both servers; a client writes at n1, another reads at n2."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", READ))]
    return suspect(servers_and_service(2, *clients, kind=kind, **options))


@slow
@bounded(within=epochs(2), max_depth=sized(12, None))
def failover_and_a_crash(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any
) -> World:
    """A failover in which any one node may crash, lose unsynced writes, and restart."""
    faults = Faults(crashes=1, unsynced_loss=True)
    world = servers_and_service(2, client("c1", ("n1", X1)), kind=kind, faults=faults, **options)
    return suspect(world)


@bounded(within=epochs(3))
def a_deposed_primary_returns(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any
) -> World:
    """n2 has taken over and acknowledged a write. n1 returns, and must discard its own write."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", X2))]
    world = servers_and_service(2, *clients, kind=kind, **options).follow(*ask("c1", "n1"))
    world = succeed(suspect(world), "n2").follow(
        "deliver views -> n2 CurrentView(view=View(epoch=2,",
        "deliver n2 -> views Settled(epoch=2)",
        f"deliver views -> n2 {CurrentView(View(2, 'n2'), True)}",
        *ask("c2", "n2"),
        "deliver n2 -> c2",
        "deliver views -> n1 CurrentView(view=View(epoch=2,",
        "deliver n1 -> views Here()",
        "fire views check",
    )
    return world.follow("deliver views -> n1 Seal(epoch=3)", "deliver n1 -> views Sealed(epoch=3,")


@slow
@bounded(within=epochs(2))
def a_deposed_primary_of_three(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any
) -> World:
    """n2 has taken over, with n3 as its backup. n1 is unaware, and replicates a write to both."""
    world = servers_and_service(3, client("c1", ("n1", X1)), kind=kind, **options)
    return succeed(suspect(world.follow(*ask("c1", "n1"))), "n2", "n3")


@slow
@bounded(within=epochs(2), max_depth=sized(12, None))
def three_servers(kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any) -> World:
    """Of two backups, n3 has a write and n2 does not. The primary n1 misses the view change."""
    options = {"faults": Faults(drops=1), **options}
    world = servers_and_service(3, client("c1", ("n1", X1)), kind=kind, **options)
    world = suspect(world.follow(*ask("c1", "n1"), "deliver n1 -> n3 Replicate"))
    return world.follow("drop views -> n1 Seal", "deliver views -> n2 Seal")


@slow
@bounded(within=epochs(5), max_depth=6)
def an_old_primary_is_back(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any
) -> World:
    """The former primary n2, with a stale log, is a backup again when the primary n1 is suspected.

    n2 led epoch 2 with an unreplicated write. n1 acknowledges another in epochs 3 and 4, and n2 has
    not caught up in epoch 4.
    """
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", X2))]
    options = {"mode": "semi-sync", **options}
    world = servers_and_service(3, *clients, kind=kind, **options).follow(*ask("c1", "n1"))
    world = succeed(suspect(world), "n2", "n3")
    world = world.follow("deliver views -> n2 CurrentView(view=View(epoch=2,", *ask("c2", "n2"))
    world = succeed(suspect(world), "n1", "n3")
    world = world.follow(
        "deliver views -> n1 CurrentView(view=View(epoch=3,",
        "deliver n1 -> n3 Replicate(epoch=3, previous=(1, 1), entries=())",
        "deliver n3 -> n1 Confirm(epoch=3, last=(0, 0)",
        "deliver n1 -> n3 Replicate(epoch=3, previous=(0, 0)",
        "deliver n3 -> n1 Confirm(epoch=3, last=(1, 1)",
        "deliver n1 -> views Settled(epoch=3)",
    )
    world = succeed(suspect(world), "n1", "n2", "n3").follow(
        "deliver views -> n1 CurrentView(view=View(epoch=4,",
        "deliver n1 -> n3 Replicate(epoch=4",
        "deliver n3 -> n1 Confirm(epoch=4",
        "deliver n1 -> views Settled(epoch=4)",
        f"deliver views -> n1 {CurrentView(View(4, 'n1', ('n2', 'n3')), True)}",
    )
    return suspect(world)


@bounded(within=epochs(6), max_depth=6)
def a_log_that_has_not_joined(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any
) -> World:
    """A view change begins while the backup n3 has a write, but has not caught up with its primary.

    n3 got that write from n1 in epoch 3. n4 copied n2, which led epoch 4 without it. Now n1 leads
    n3 and n4, and n3 has missed the entries after that write. Then n1 is suspected.
    """
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", X2)), client("c3", ("n1", X3))]
    options = {"mode": "semi-sync", **options}
    world = succeed(suspect(servers_and_service(4, *clients, kind=kind, **options)), "n1", "n2")
    world = world.follow(
        "deliver views -> n1 CurrentView(view=View(epoch=2,",
        "deliver n1 -> n2 Replicate(epoch=2",
        "deliver n2 -> n1 Confirm(epoch=2",
        "deliver n1 -> views Settled(epoch=2)",
        *ask("c1", "n1"),
    )
    world = succeed(suspect(world), "n1", "n3").follow(
        "deliver views -> n1 CurrentView(view=View(epoch=3,",
        "deliver n1 -> n3 Replicate(epoch=3, previous=(2, 1)",
        "deliver n3 -> n1 Confirm(epoch=3, last=(0, 0)",
        "deliver n1 -> n3 Replicate(epoch=3, previous=(0, 0)",
    )
    world = succeed(suspect(world), "n2", "n4").follow(
        "deliver views -> n2 CurrentView(view=View(epoch=4,",
        "deliver n2 -> n4 Replicate(epoch=4",
    )
    world = succeed(suspect(world), "n1", "n3", "n4").follow(
        "deliver views -> n1 CurrentView(view=View(epoch=5,",
        *ask("c2", "n1"),
        *ask("c3", "n1"),
        "deliver n1 -> n3 Replicate(epoch=5, previous=(5, 2)",
        "deliver n3 -> n1 Confirm(epoch=5, last=(2, 1)",
    )
    return suspect(world).follow(
        "deliver views -> n4 Seal(epoch=6)", "deliver n4 -> views Sealed(epoch=6"
    )


@bounded(within=epochs(4), max_depth=6)
def a_server_comes_back(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any
) -> World:
    """n1 acknowledged a write with n2 in epoch 2. n3 has rejoined, but lacks that write.

    Messages from epoch 2 are still in flight. Then all servers are suspected.
    """
    world = servers_and_service(3, client("c1", ("n1", X1)), kind=kind, **options)
    world = succeed(suspect(world), "n1", "n2").follow(
        "deliver views -> n1 CurrentView(view=View(epoch=2,",
        "deliver n1 -> n2 Replicate(epoch=2",
        "deliver n2 -> n1 Confirm(epoch=2",
        "deliver n1 -> views Settled(epoch=2)",
        f"deliver views -> n1 {CurrentView(View(2, 'n1', ('n2',)), True)}",
        *ask("c1", "n1"),
        "deliver n1 -> n2 Replicate(epoch=2, previous=(0, 0), entries=(Entry",
        "deliver n2 -> n1 Confirm(epoch=2, last=(2, 1)",
        "deliver n1 -> c1",
    )
    return suspect(succeed(suspect(world), "n1", "n2", "n3"))


def a_short_log(kind: type[PrimaryBackupServer] = PrimaryBackupServer, **options: Any) -> World:
    """The primary keeps only one entry, so a backup that lags further needs a snapshot."""
    clients = [client("c1", ("n1", X1), ("n1", READ)), client("c2", ("n1", X2))]
    options = {"mode": "async", **options}
    return servers_and_service(2, *clients, kind=kind, suspects=False, log_max=1, **options)


@slow
@bounded(within=no_copy_in_flight)
def a_message_is_lost(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, mode: str = "sync", **options: Any
) -> World:
    """One message may be lost, except those of clients, which would retry."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", X2))]
    faults = Faults(drops=1, droppable=("n1", "n2", "views"))
    options = {"network": "unordered", "faults": faults, **options}
    return servers_and_service(2, *clients, kind=kind, mode=mode, suspects=False, **options)


@bounded(within=no_copy_in_flight)
def a_server_restarts(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, mode: str = "sync", **options: Any
) -> World:
    """The primary or the backup may crash, lose unsynced writes, and restart."""
    options = {"network": "unordered", "faults": RESTART, **options}
    return servers_and_service(
        2, client("c1", ("n1", X1)), kind=kind, mode=mode, suspects=False, **options
    )


@bounded(within=no_copy_in_flight)
def a_call_times_out() -> World:
    """As `a_server_restarts`, but the client stops waiting for a response that a crash has lost."""
    writer = Script("c1", impatient, "n1", ClientRequest(X1))
    return servers_and_service(2, writer, suspects=False, faults=RESTART, network="unordered")


# -- invariants -----------------------------------------------------------------------------------

prefix_consistency = always(two_clients)(invariants.prefix_consistency)
log_matching = always(two_clients)(invariants.log_matching)
state_matches_log = always(two_clients)(invariants.state_matches_log)
replication_quorum = always(failover)(invariants.replication_quorum)
durability = always(failover)(invariants.durability)
state_transfer = always(failover)(invariants.state_transfer)
retransmission = always(a_message_is_lost)(invariants.retransmission)
monotonic_history = step_always(failover_and_a_crash)(invariants.monotonic_history)
monotonic_with_snapshots = monotonic_history.over(a_short_log)
single_leader_per_term = one_leader(failover, term="epoch", leads="is_primary")
converges = quiescent(a_message_is_lost)(invariants.live_servers_agree)


@always(failover)
def linearizable(world: World) -> bool | str:
    """Each command takes effect once, between its request and its response."""
    return is_linearizable(world, KeyValue())


@always(failover)
def no_needless_timer(world: World) -> bool:
    """A primary's resend timer runs only while a backup lags or the view is not settled."""
    return not any(
        each.is_primary and each.is_settled and each.timers
        for each in world.nodes(PrimaryBackupServer)
        if all(each.confirmed.get(backup) == each.last for backup in each.view.backups)
    )


IN_EVERY_MODE = (
    prefix_consistency,
    log_matching,
    state_matches_log,
    retransmission,
    no_needless_timer,
)
safety_of_async = together(failover, *IN_EVERY_MODE, mode="async")
safety = together(failover, *IN_EVERY_MODE, replication_quorum, durability, linearizable)

without_suspicion = safety.over(two_clients)
async_in_one_view = linearizable.over(two_clients, mode="async")
through_a_crash = safety.over(failover_and_a_crash)
when_a_deposed_primary_returns = safety.over(a_deposed_primary_returns)
with_snapshots_of_a_deposed_primary = safety.over(
    a_deposed_primary_of_three, mode="semi-sync", log_max=0
)
when_an_old_primary_is_back = safety.over(an_old_primary_is_back)
with_a_log_that_has_not_joined = slow(safety.over(a_log_that_has_not_joined))
when_a_server_comes_back = safety.over(a_server_comes_back)
with_a_short_log_sync = safety.over(a_short_log, mode="sync")
with_a_short_log = safety_of_async.over(a_short_log)
converges_async = converges.over(a_message_is_lost, mode="async")
converges_on_ordered_links = converges.over(a_message_is_lost, network="ordered")
converges_after_a_restart = converges.over(a_call_times_out)

# -- witnesses, which show that the invariants are not vacuous ------------------------------------


@reachable(failover)
def a_write_survives_its_primary(world: World) -> bool:
    """c2 reads at n2 what c1 wrote at n1."""
    return any(each.result == 1 for each in world.history.of("c2") if each.done)


@reachable(failover)
def two_servers_think_they_lead(world: World) -> bool:
    """A deposed primary does not know it yet, which is why sealing is needed."""
    return world["n1"].is_primary and world["n2"].is_primary


@reachable(a_deposed_primary_returns)
def an_unacknowledged_write_is_undone(world: World) -> bool:
    """The deposed primary discards its unacknowledged write, and takes the new primary's state."""
    return bool(world["n1"].base[0]) and world["n1"].last == world["n2"].last


@reachable(a_short_log)
def a_backup_goes_on_from_a_snapshot(world: World) -> bool:
    return world["n2"].base > (1, 1) and world["n2"].last == (1, 3) and len(world["n2"].log) == 1


@reachable(failover, mode="async")
def known_limit_async_loses_answered_commands(world: World) -> bool:
    """In mode ASYNC the replicas converge, but may lose acknowledged commands."""
    return durability(world) is not True


@reachable(failover_and_a_crash)
def a_view_goes_on_without_its_dead_primary(world: World) -> bool:
    return not world["n1"].is_up and world["n2"].is_primary and world["n2"].is_settled
