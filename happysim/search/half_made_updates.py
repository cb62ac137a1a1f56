"""Distinguishes a race from one thread's update that a preemption has shown half made.

A sum is wrong halfway through a transfer, with or without a lock, and that is not a bug. So a
violation that appears just as a thread is preempted counts only if it outlasts all preemptions, or
if it needs two threads halfway at once, as two threads in one critical section do.
"""

from __future__ import annotations

from happysim.model.program_form import SEVERAL_PREEMPTIONS
from happysim.spec.finer_scenario import finer_options, preemptions_in
from happysim.spec.property import Property, Sort
from happysim.worlds.world import World


def may_see_half_made_updates(prop: Property) -> bool:
    """Return whether `prop` is an invariant in the search with several preempted threads."""
    return prop.sort is Sort.ALWAYS and SEVERAL_PREEMPTIONS in finer_options(prop.scenario)


def is_half_made(invariant: Property, before: World, after: World) -> bool:
    """Return whether the state `after` a step violates `invariant` only by an unfinished update."""
    preemptions = preemptions_in(after)
    if not preemptions.ongoing:
        return False
    if invariant.judge(before) is not None:  # A run goes on only after such a violation.
        return True
    has_just_stopped = preemptions.begun > preemptions_in(before).begun
    return has_just_stopped and _needs_only_one_thread(invariant, after)


def _needs_only_one_thread(invariant: Property, world: World) -> bool:
    """Return whether `invariant`, which `world` violates, holds again only with one last thread."""
    ongoing = preemptions_in(world).ongoing
    resumed = [after for _, after in world.steps() if preemptions_in(after).ongoing < ongoing]
    violating = [after for after in resumed if invariant.judge(after) is not None]
    if not violating:
        return ongoing == 1
    return all(_needs_only_one_thread(invariant, after) for after in violating)
