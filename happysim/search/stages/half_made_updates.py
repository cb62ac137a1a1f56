"""Distinguishes a race from one thread's update that a preemption has shown half made.

A sum is wrong halfway through a transfer, with or without a lock, and that is not a bug. So a
violation that appears just as a thread is preempted counts only if it outlasts all preemptions, or
if it needs two threads halfway at once, as two threads in one critical section do.
"""

from __future__ import annotations

from functools import partial

from happysim.search.programs.single_run import as_single_run
from happysim.search.verdict_run import run_of
from happysim.spec.finer_scenario import preemptions_in
from happysim.spec.property import Property
from happysim.spec.verdict import Broken, Verdict
from happysim.worlds.world import World


def ends_in_half_made_update(verdict: Verdict) -> bool:
    """Return whether `verdict` is a violation of an invariant by one thread's unfinished update."""
    if not isinstance(verdict, Broken) or not verdict.schedule:
        return False
    return as_single_run(verdict.of, partial(_is_half_made, verdict))


def _is_half_made(verdict: Broken) -> bool:
    *_, before, last = run_of(verdict).worlds
    has_just_stopped = preemptions_in(last).begun > preemptions_in(before).begun
    return has_just_stopped and _needs_only_one_thread(verdict.of, last)


def _needs_only_one_thread(invariant: Property, world: World) -> bool:
    """Return whether `invariant`, which `world` violates, holds again only with one last thread."""
    ongoing = preemptions_in(world).ongoing
    resumed = [after for _, after in world.steps() if preemptions_in(after).ongoing < ongoing]
    violating = [after for after in resumed if invariant.judge(after) is not None]
    if not violating:
        return ongoing == 1
    return all(_needs_only_one_thread(invariant, after) for after in violating)
