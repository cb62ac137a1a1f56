"""Regression scenarios for SWIM: scripted runs with late messages."""

from __future__ import annotations

from collections.abc import Iterator

from happysim import CRDTStore, MembershipProtocol, World, always, reachable
from happysim.model.choice import Choice, Kind
from happysim.protocols.swim import Leave
from properties.support.scripted_runs import (
    CRASHES,
    ScriptedRun,
    arriving,
    every_step,
    has_synced,
    play,
    scripted,
    scripted_world,
)

FAILED_PROBE = "fire m1 probe; fire m1 period"


@scripted
def a_member_is_suspected_twice(kind: type[MembershipProtocol] = MembershipProtocol) -> ScriptedRun:
    """m2 responds, is suspected, refutes it, is declared dead, returns, leaves, and restarts."""
    plot = f"""
        fire m1 period; m1 m2; fire m1 period; {FAILED_PROBE}; m1 m2
        fire m1 period; {FAILED_PROBE}; {FAILED_PROBE}; {FAILED_PROBE}; m1 m2
        ask a; m2 > m1; crash m2; restart m2; fire m2 period; m2 > m1
    """
    members = [kind(name, suspicion_factor=1, gossip_factor=5) for name in ("m1", "m2")]
    return play(scripted_world(*members, a=("m2", Leave())), plot)


@scripted
def a_watched_node_falls_silent(kind: type[MembershipProtocol] = MembershipProtocol) -> ScriptedRun:
    node = CRDTStore("m2")
    plot = f"fire m1 period; m1 m2; fire m1 period; {FAILED_PROBE}; {FAILED_PROBE}; m1 m2"
    return play(scripted_world(kind("m1", nodes=[node]), node), plot)


@scripted
def members_join_and_restart(kind: type[MembershipProtocol] = MembershipProtocol) -> ScriptedRun:
    """m2 and m3 join through m1, which has no seeds, restarts, and finds them again."""
    members = kind("m1", ()), kind("m2", ("m1", "m2")), kind("m3", ("m1",))
    plot = "m1 m2; m1 m3; lose; crash m1; restart m1; m1 m2 m3"
    return play(scripted_world(*members), plot)


def ignores_stale_messages(choice: Choice, before: World, after: World) -> Iterator[str]:
    """Yield violations if a step acts on a stale message, or mishandles suspicions or gossip."""
    old, new = before[choice.node], after[choice.node]
    if not hasattr(new, "claims") or not (old.is_up and new.is_up):
        return
    if new.has_left:
        if before.faults_left["crashes"] < CRASHES:
            yield "a request to leave is obeyed again after a restart"
        return
    if set(new.suspicions) != set(new.suspected_members):
        yield f"time runs for {list(new.suspicions)}, and suspected are {new.suspected_members}"
    for name, claim in new.claims.items():
        if (
            claim != old.claims.get(name)
            and name not in new.watched
            and new.gossip.get(name, 2) > 1
        ):
            yield f"news of {name} does not go round as often as it should"
    if (
        choice.what == "period"
        and new.probe
        and not new.probe.is_indirect
        and new.sequence <= old.sequence
    ):
        yield "a probe has the number of an earlier one"
    if choice.kind is Kind.DELIVER:
        age = old.sequence - getattr(arriving(choice, before), "sequence", old.sequence)
        if age > 0 and old.probe != new.probe:
            yield "a probe is answered by the answer to an earlier one"
        if age > 1 and new.watched and old.claims != new.claims:
            yield "a suspicion is cleared by an answer from before it"


@always(a_member_is_suspected_twice)
def no_step_misleads_a_member(world: World) -> bool | str:
    return every_step(world, has_synced("incarnation served met"), ignores_stale_messages)


steps_are_safe_while_joining = no_step_misleads_a_member.over(members_join_and_restart)
steps_are_safe_for_a_watcher = no_step_misleads_a_member.over(a_watched_node_falls_silent)


@reachable(a_member_is_suspected_twice)
def it_is_alive_in_its_fourth_incarnation(world: World) -> bool:
    return world["m1"].claims["m2"].incarnation == 3 and "m2" in world["m1"].alive_members


@reachable(a_member_is_suspected_twice)
def it_is_declared_dead_in_between(world: World) -> bool:
    return "m2" in world["m1"].dead_members


@reachable(members_join_and_restart)
def the_first_knows_all_again(world: World) -> bool:
    return world["m1"].incarnation == 1 and len(world["m1"].alive_members) == 3


@reachable(a_watched_node_falls_silent)
def an_answer_clears_the_watched_node(world: World) -> bool:
    return world["m1"].claims["m2"].incarnation == 1 and "m2" in world["m1"].alive_members
