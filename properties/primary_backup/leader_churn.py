"""Primary-backup through many views: only confirmations from the current epoch count."""

from __future__ import annotations

from happysim import (
    PrimaryBackupServer,
    ViewService,
    World,
    always,
    bounded,
    eventually,
    monitor,
    reachable,
)
from happysim.protocols.primary_backup import Mode, first_view
from happysim.suites import leader_churn
from happysim.suites.names import server_names
from happysim.suites.protocols.primary_backup import invariants, monitors
from properties.support.sizes import slow


@slow
@bounded(by=leader_churn.churn(runs=6), unknown_passes=True)
def many_views(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer,
    service: type[ViewService] = ViewService,
    mode: str = "sync",
) -> World:
    names = server_names(3)
    settings = {"machine": leader_churn.Text(), "log_max": 2, "resend_seconds": 0.1}
    servers = [kind(name, first_view(*names), Mode(mode), **settings) for name in names]
    return leader_churn.with_clients(names, *servers, service("views", names, check_seconds=0.2))


sound_beliefs = monitor(many_views)(monitors.SoundBeliefs)
linearizable = monitor(many_views)(leader_churn.TextIsLinearizable)
sound_seals = always(many_views)(invariants.sound_seals)
state_transfer = always(many_views)(invariants.state_transfer)
converges = eventually(many_views)(monitors.text_converges)


@always(many_views)
def the_timer_flag_is_true(world: World) -> bool:
    """A server's flag `is_resending` is true exactly while its resend timer is set.

    Otherwise new commands would keep postponing the timer, or never set it.
    """
    servers = world.nodes(PrimaryBackupServer)
    return all(each.is_resending == ("resend" in each.timers) for each in servers)


@reachable(many_views)
def a_tenth_view_is_settled(world: World) -> bool:
    return bool(world["views"].settled.epoch >= 10)


sound_beliefs_in_semi_sync = sound_beliefs.over(many_views, mode="semi-sync")
linearizable_in_semi_sync = linearizable.over(many_views, mode="semi-sync")
converges_in_semi_sync = converges.over(many_views, mode="semi-sync")
