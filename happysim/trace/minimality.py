"""Tests a trace's claim to be minimal, which was made for the code that has saved it."""

from __future__ import annotations

from happysim.errors import HappysimError
from happysim.model.choice import Choice
from happysim.search.schedule import Run, follow_under
from happysim.spec.run_rules import RunKind
from happysim.trace.file.rules import rules_of
from happysim.trace.file.source_digest import SOURCE, source_digest
from happysim.trace.replayed import Replayed
from happysim.trace.saved_failure import is_saved_failure

# The test takes quadratic time, so a longer run is not tested.
_STEPS_MAX = 100


def is_claim_outdated(replayed: Replayed) -> bool:
    """Return whether the run of `replayed`, which fails as recorded, may have a needless step now.

    Each step of an untimed run of nodes is left out in turn. That costs too much for programs, so
    any change of their source counts. Other runs keep their claim.
    """
    trace = replayed.trace
    run = replayed.run
    tables = run.worlds[0].tables
    if tables.has_programs:
        return SOURCE in trace.setup and trace.setup[SOURCE] != source_digest(trace)
    if tables.externals or run.kind is not RunKind.UNTIMED or len(run.schedule) > _STEPS_MAX:
        return False
    if replayed.looks_ahead and not replayed.prop.divergence:
        return False
    return any(_fails_without(replayed, index) for index in range(len(_claimed(run))))


def _claimed(run: Run) -> tuple[Choice, ...]:
    """Return the steps of `run` that a claim is about: for `converges`, not its continuation.

    An older trace has made its claim for the whole run, so it may not hold for these.
    """
    return run.schedule[: len(run.schedule) - run.continuation]


def _fails_without(replayed: Replayed, index: int) -> bool:
    """Return whether the run of `replayed` has its failure without the step at `index`."""
    trace = replayed.trace
    prop = replayed.prop
    world = replayed.run.worlds[0]
    steps = _claimed(replayed.run)
    rest = steps[:index] + steps[index + 1 :]
    try:
        shorter = follow_under(rules_of(trace, prop, world), world, rest, prop, skip_missing=True)
    except HappysimError:  # That is another failure.
        return False
    if shorter.wrong is None:
        return False
    # The message of `converges` has the values at the end of a continuation.
    return bool(prop.divergence) or is_saved_failure(trace, prop, shorter.wrong, False)
