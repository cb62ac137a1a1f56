"""Regression scenarios for primary-backup: scripted runs with late messages."""

from __future__ import annotations

from typing import Any

from happysim import PrimaryBackupServer, ViewService, World, always, reachable
from happysim.protocols.primary_backup.messages import CurrentView, Settled, first_view
from happysim.suites.leader_churn import Text
from properties.primary_backup import safety as primary_backup
from properties.support.scripted_runs import (
    BOTH,
    ScriptedRun,
    every_step,
    has_synced,
    ignores,
    keeps,
    never_goes_back,
    play,
    scripted,
    scripted_world,
    writers,
)
from properties.support.sizes import slow


@slow
@scripted
def a_primary_returns(
    kind: type[PrimaryBackupServer] = PrimaryBackupServer, service: type[ViewService] = ViewService
) -> ScriptedRun:
    """The primary n1 is removed with an unreplicated command, and returns as a backup.

    It then becomes the primary again, and n2 rejoins as its backup.
    """
    plot = """
        ask a; n1 n2; ask b; lose
        fire views check; fire views check; views n2; fire views check; views n2
        views n1; fire views check; views n1 n2; ask c; n1 n2
        fire views check; fire views check; views n1; fire views check; views n1
        views n2; fire views check; views n1 n2
    """
    servers = [kind(name, first_view(*BOTH), machine=Text()) for name in BOTH]
    return play(
        scripted_world(*servers, service("views", BOTH), **writers(a="n1", b="n1", c="n2")), plot
    )


def is_of_an_older_view(node: Any, message: Any) -> bool:
    if isinstance(message, CurrentView | Settled):
        return bool(getattr(message, "view", message).epoch < node.view.epoch)
    return bool(getattr(message, "epoch", node.epoch) < node.epoch)


@always(a_primary_returns)
def no_step_misleads_a_view(world: World) -> bool | str:
    return every_step(
        world,
        ignores(is_of_an_older_view),
        has_synced("epoch view settled is_settled joined last sessions"),
        never_goes_back,
        keeps(
            primary_backup.log_matching,
            primary_backup.prefix_consistency,
            primary_backup.durability,
            primary_backup.retransmission,
        ),
    )


@reachable(a_primary_returns)
def the_first_view_is_back_without_what_was_lost(world: World) -> bool:
    view = world["views"].settled
    return (view.epoch, view.members, world["n1"].state) == (5, BOTH, "a c ")
