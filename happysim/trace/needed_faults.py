"""Finds out which faults a saved trace or a new counterexample needs."""

from __future__ import annotations

from dataclasses import replace

from happysim.model.choice import Choice
from happysim.model.start_names import crashes_of_start
from happysim.search.shrinking.shrink import shrink
from happysim.search.verdict_run import run_of
from happysim.spec.injected_faults import InjectedFaults
from happysim.spec.verdict import Broken
from happysim.trace.explanation.explain import faults_of_failure
from happysim.trace.replayed import Replayed


def faults_of_trace(replayed: Replayed, verdict: Broken) -> InjectedFaults:
    """Return the faults that a trace needed when it was saved. `verdict` is that of its replay.

    They come from the file, because another bug may now end its run before the first fault, or
    let it fail without one.
    """
    trace = replayed.trace
    steps = [*crashes_of_start(trace.start), *(Choice.parse(e.choice, e.at) for e in trace.steps)]
    saved = InjectedFaults.of_steps(filter(None, steps), trace.is_timed)
    # A check has shrunk a timed run too, although its trace makes no claim.
    was_shrunk = trace.found in ("shortest", "1-minimal") or verdict.rules.kind.has_times
    if not saved.total or was_shrunk or not replayed.as_recorded:
        return saved
    # A search for a shorter run could find another bug.
    verdict = replace(verdict, shortest=False, minimal=False)
    return InjectedFaults.of(shrink(verdict, prove_worlds=0, quick=True))


def needs_other_faults(shrunk: Broken, known: InjectedFaults) -> bool:
    """Return whether the run of `shrunk` passes without a fault of a kind that `known` lacks."""
    faults = InjectedFaults.of(shrunk)
    if not faults.kinds_beyond(known):
        return False
    # If shrinking was cut short, a shorter run may do without that fault.
    if not (faults.is_timed or shrunk.minimal or shrunk.shortest):
        return False
    run = run_of(shrunk)
    for fault in faults_of_failure(shrunk, run):
        first = run.schedule[fault.steps[0] - 1]
        # Without the crash, its run passes whether or not it needs a torn write in that crash.
        kinds = InjectedFaults.of_steps([first], faults.is_timed)
        if kinds.total and kinds.kinds_beyond(known) == kinds.kinds:
            return True
    return False
