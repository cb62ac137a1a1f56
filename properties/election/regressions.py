"""Regression scenarios for leader election: scripted runs with late messages."""

from __future__ import annotations

from happysim import LeaderElection, RandomizedStrategy, World, always, reachable
from happysim.suites.names import server_names
from properties.support.scripted_runs import (
    ScriptedRun,
    every_step,
    has_synced,
    ignores,
    is_of_an_older_term,
    play,
    scripted,
    scripted_world,
    votes_once,
)


@scripted
def a_member_is_elected_again(kind: type[LeaderElection] = LeaderElection) -> ScriptedRun:
    plot = """
        fire n1 leader; n1 n2 n3; fire n2 leader; n1 n2
        fire n1 leader; n1 > n3; lose; fire n1 campaign; n1 n2 n3
    """
    return play(
        scripted_world(*(kind(name, RandomizedStrategy()) for name in server_names(3))), plot
    )


@always(a_member_is_elected_again)
def no_step_misleads_an_election(world: World) -> bool | str:
    synced = has_synced("current_term voted_for")
    return every_step(world, ignores(is_of_an_older_term), synced, votes_once)


@reachable(a_member_is_elected_again)
def the_fourth_term_is_led(world: World) -> bool:
    return (world["n3"].current_term, world["n3"].current_leader) == (4, "n1")
