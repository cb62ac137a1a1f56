"""Audits the state keys of external nodes, and finds the steps that led to their errors."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from happysim.content.overriding import overriding
from happysim.errors import ExternalError, HappysimError
from happysim.model.external_control import THIS_THREAD, ExternalControl, RepliesDiffer
from happysim.model.note import assumption, doubt, vacuous
from happysim.sandbox.watchdog import interruptible
from happysim.search.liveness.labels import Labels
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import Stop
from happysim.spec.verdict import Unknown

_KEYS = assumption("the audited state keys are complete")
_SECONDS_MIN = 5.0
# A simulated run may have thousands of steps.
_STEPS_SHOWN = 20
_AUDIT_INTERRUPTED = Stop("interrupt", after=" during the audit of external nodes").reason


@contextmanager
def external_nodes_used() -> Iterator[Collection[ExternalControl]]:
    """Collect the external nodes that a search uses inside the context."""
    with overriding(THIS_THREAD, "used", used := dict[ExternalControl, None]()):
        yield used


def audited(report: Report, used: Collection[ExternalControl]) -> Report:
    """Check that external nodes' states behave alike if the search took them to be equal.

    `used` has the nodes, which are compared by their state keys. Return `report`. A verdict with a
    schedule was confirmed by a replay when it was found. One without depends on every state, so it
    needs this audit.
    """
    if report.is_simulated:
        return report
    unconfirmed = [
        prop
        for prop, verdict in report.verdicts.items()
        if not verdict.unknown and verdict.schedule is None
    ]
    if not used or not unconfirmed:
        return report
    try:
        with interruptible():
            for control in used:
                control.audit()
    except KeyboardInterrupt:
        unknown = {prop: Unknown(prop, reason=_AUDIT_INTERRUPTED) for prop in unconfirmed}
        verdicts = {**report.verdicts, **unknown}
        return replace(report, verdicts=verdicts, complete=False, stopped="interrupt")
    report = report.with_notes([*_unmatched_rules(report)])
    if any(control.has_merged for control in used):
        return replace(report, held_fixed=(*report.held_fixed, _KEYS))
    return report


def _unmatched_rules(report: Report) -> Iterator[OwnNote]:
    """Yield a doubt for each name in `fair=` that no step of a proof had, so it may be misspelt.

    The steps of an external node are not known before the search.
    """
    for prop, verdict in report.verdicts.items():
        if not (verdict.holds and prop.liveness.rules):
            continue
        for name in Labels(report.scenario.tables, prop).unmatched_names():
            said = f"fair= names {name!r}, but no step has that name"
            note = vacuous(said, said)
            yield prop, doubt(note, "correct it, or remove it", waiver=f"unused:{name}")


@contextmanager
def errors_traced(
    scenario: Scenario, bounds: Bounds, search: Callable[[Scenario, Bounds], Report]
) -> Iterator[None]:
    """Catch an `ExternalError`, add the steps that led to it, and raise it again.

    The steps come from a second `search`, which records errors instead of raising them. It is
    quicker than the first, because the replies and failures of the child processes are cached.
    """
    began = time.perf_counter()
    try:
        yield
    except RepliesDiffer:
        raise  # No steps reproduce it.
    except ExternalError as error:
        if "worlds" in vars(scenario):
            recording = scenario.collecting_errors()
            vars(recording)["worlds"] = scenario.worlds
            recording = recording.with_new_tables()
            recording.tables.errors = recording.errors
            # The error at hand matters more than one in this search.
            with suppress(HappysimError), overriding(THIS_THREAD, "traces_error", True):
                seconds = time.perf_counter() - began + _SECONDS_MIN
                _add_steps(error, search(recording, replace(bounds, seconds=seconds)))
        raise


def _add_steps(error: ExternalError, report: Report) -> None:
    """Append the last steps of the run in `report` that ends in `error` to its message."""
    for verdict in report.verdicts.values():
        if verdict.broken and verdict.reason == str(error):
            lines = [str(choice) for choice in verdict.schedule[-_STEPS_SHOWN:]]
            if left_out := len(verdict.schedule) - len(lines):
                lines.insert(0, f"... {left_out:,} more ...")
            error.args = ("\n    ".join([f"{error}\n  the steps that led to it:", *lines]),)
