"""Regression scenarios for clients and roll calls: scripted runs with late messages."""

from __future__ import annotations

from typing import Any

from happysim import CRDTStore, RaftNode, RollCall, World, always, reachable
from happysim.suites.leader_churn import Text, Writer
from properties.support.scripted_runs import (
    ScriptedRun,
    every_step,
    has_synced,
    ignores,
    play,
    scripted,
    scripted_world,
)


@scripted
def a_roll_call_is_answered_late(roll: type[RollCall] = RollCall) -> ScriptedRun:
    """n1 pings n2 in rounds. n2 responds only to the first, and is heard in the second."""
    plot = "n1 > n2; fire n1 roll; n2 > n1; fire n1 roll; fire n1 roll; fire n1 roll"
    return play(scripted_world(CRDTStore("n1", roll_call=roll(rounds=2)), CRDTStore("n2")), plot)


@always(a_roll_call_is_answered_late)
def an_answer_counts_from_its_own_round(world: World) -> bool:
    return world["n1"].roll_call.number <= 3 or world["n1"].status().alive == ("n1",)


@reachable(a_roll_call_is_answered_late)
def it_counts_for_two_rounds_more(world: World) -> bool:
    return world["n1"].roll_call.number == 3 and world["n1"].status().alive == ("n1", "n2")


@scripted
def a_node_asks_thrice(kind: type[Writer] = Writer) -> ScriptedRun:
    plot = "c n1; fire n1 election; c n1; fire c write; fire c write; c n1"
    return play(scripted_world(RaftNode("n1", Text()), kind("c", ("n1",))), plot)


def answers_an_earlier_command(node: Any, message: Any) -> bool:
    return bool(node.name == "c" and message.serial < node.serial)


@always(a_node_asks_thrice)
def no_step_gives_a_serial_to_two_commands(world: World) -> bool | str:
    synced = has_synced("commands serial told")
    return every_step(world, ignores(answers_an_earlier_command), synced)


@reachable(a_node_asks_thrice)
def the_node_has_three_results(world: World) -> bool:
    return bool(world["c"].told[0] == 3)
