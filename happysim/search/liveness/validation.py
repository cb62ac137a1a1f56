"""Checks that a counterexample to a liveness property is one: a fair lasso, or a dead state.

Whether a cycle closes, and whether it starves a step that is always enabled, is decided here. The
rest uses code of the searches: a fresh `Walk` for the goal and strong fairness, and short
continuations for a dead state.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.content.plain_text import count_of
from happysim.model.choice import Kind
from happysim.search.liveness.graph import OWED
from happysim.search.liveness.lassos import in_space
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.renamed_calls import RenamedCalls
from happysim.search.liveness.stalls import Stalls
from happysim.search.liveness.walk import Walk
from happysim.search.schedule import worlds_under
from happysim.search.timing.liveness import TimedStalls, examined
from happysim.search.timing.plans import Manner
from happysim.spec.liveness.continuation import Ending
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken
from happysim.worlds.world import World

_RECOVERS = "the goal is reached after its last step"


def lasso_flaw(verdict: Broken, world: World) -> str | None:
    """Return why the possible run `verdict` from `world` need not miss its goal, or None."""
    prop, schedule, cycle = verdict.of, verdict.schedule, verdict.cycle or 0
    rules = verdict.rules.beyond_bound()
    if cycle > len(schedule):
        return f"its cycle of {count_of(cycle, 'step')} is longer than the run"
    if cycle and prop.liveness.view is None:
        worlds = worlds_under(rules, world, schedule)
        if not _have_equal_nodes(worlds[-1], worlds[-1 - cycle]):
            if cycle == 1:
                return "its last step does not return to the state before it"
            return f"its last {cycle} steps do not return to the state before them"
    if rules.kind is RunKind.TIMED and not cycle:
        return examined(world, prop, rules, lambda stalls: _flaw_of_timed_stall(verdict, stalls))
    check = _flaw_of_walk if verdict.stall is None else _flaw_of_stall
    return in_space(prop, world, rules, lambda space: check(verdict, space, world))


def renames_calls(verdict: Broken) -> bool:
    """Return whether the cycle of `verdict` closes only up to the numbers of its calls."""
    world = verdict.of.scenario.worlds[verdict.start]
    if not world.tables.has_waiting_handlers:
        return False

    def look(space: ProductSpace) -> bool:
        walk = Walk(space, space.first(world))
        steps = [choice for choice in verdict.schedule if choice.kind is not Kind.CLOCK]
        is_taken = all(walk.choose(replace(choice, at=None)) for choice in steps)
        return is_taken and walk.renames_calls(verdict.cycle or 0)

    return in_space(verdict.of, world, verdict.rules.beyond_bound(), look)


def _have_equal_nodes(one: World, other: World) -> bool:
    """Return whether two states have the same faults and local states, but for call numbers."""
    if one.ledger != other.ledger:
        return False
    slots = range(len(one.cells))
    changed = [slot for slot in slots if one.state_number(slot) != other.state_number(slot)]
    if not (changed and one.tables.has_waiting_handlers):
        return not changed
    calls = RenamedCalls(one.tables)
    return all(
        calls.of_state(slot, one.state_number(slot)).rest
        == calls.of_state(slot, other.state_number(slot)).rest
        for slot in changed
    )


def _flaw_of_walk(verdict: Broken, space: ProductSpace, world: World) -> str | None:
    walk = Walk(space, space.first(world))
    for number, choice in enumerate(verdict.schedule, 1):
        if choice.kind is not Kind.CLOCK and not walk.choose(replace(choice, at=None)):
            return f"the fairness rules do not allow step {number:,}, `{choice}`"
    if verdict.hot:
        return None if walk.continue_fairly(verdict.hot) else _RECOVERS
    cycle = verdict.cycle or 0
    begin = len(walk.taken) - cycle
    if walk.lasso(cycle) is None or (
        not walk.renames_calls(cycle) and _starves_a_step(walk, begin)
    ):
        return "it does not end in a fair cycle without the goal"
    return None


def _starves_a_step(walk: Walk, begin: int) -> bool:
    """Return whether a fair step, other than a timer, waits from `begin` on and is never taken."""
    flags = walk.space.labels.flags
    owed = [
        {e.label for e in offers if flags[e.label] & OWED and e.choice.kind is not Kind.FIRE}
        for offers in walk.offers[begin:]
    ]
    return bool(set.intersection(*owed) - {each.label for each in walk.taken[begin:]})


def _flaw_of_stall(verdict: Broken, space: ProductSpace, world: World) -> str | None:
    prefix = Prefix(space, space.first(world)).along(verdict.schedule)
    return _RECOVERS if _recovers(Stalls(space), prefix) else None


def _flaw_of_timed_stall(verdict: Broken, stalls: TimedStalls) -> str | None:
    points = stalls.follower.run(*stalls.follower.plan_for(verdict.schedule), Manner(True))
    prefixes = (stalls.at(points[-1].moment, is_slow) for is_slow in stalls.speeds)
    return _RECOVERS if all(_recovers(stalls, each) for each in prefixes) else None


def _recovers(stalls: Stalls, prefix: Prefix | None) -> bool:
    """Return whether `prefix` reaches the goal under each trial, once its faults have ended."""
    if prefix is None or (ended := prefix.repaired()) is None:
        return False
    runs = (stalls.dead.run(ended.start, each, 0, stalls.patience) for each in stalls.dead.trials())
    return all(each.ending is Ending.RECOVERED for each in runs)
