"""Brings a saved trace up to date with the code, for `shrink --update` and `--happysim-update`."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.search.schedule import follow_under
from happysim.spec.run_rules import UNTIMED
from happysim.spec.verdict import Broken, Holds
from happysim.trace.file.format import Trace, TraceError, dumps, one_line
from happysim.trace.file.hosted import TEST
from happysim.trace.file.record import record, trace_of
from happysim.trace.file.setup import setup_of
from happysim.trace.file.storage import accept, back_up, overwrite
from happysim.trace.minimize import shrink_and_prove
from happysim.trace.replayed import Replayed


class Updated(NamedTuple):
    """What was done to a trace, and the `path` that was written, if any."""

    text: str
    path: Path | None = None


def _record_again(path: Path, old: Trace, new: Trace) -> Updated:
    """Replace the trace `old` at `path` by `new`, unless they have the same text."""
    if dumps(new) == dumps(old):
        return Updated("it is up to date")
    note = back_up_if_reworded(path, old, new)
    saved = overwrite(path, old, new)
    return Updated("; ".join(filter(None, [f"recorded again as {saved.name}", note])), saved)


def back_up_if_reworded(path: Path, old: Trace, new: Trace) -> str:
    """Keep a copy of the trace `old` at `path` if `new` has another message. Return a note, or "".

    The identity of a failure is a heuristic, so `new` may be the trace of another bug.
    """
    if one_line(new.reason) == old.reason:
        return ""
    return f"its message has changed, so the old trace is kept as {back_up(path, old)}"


def require_saved_failure(replayed: Replayed) -> None:
    """Raise `TraceError` if an update would replace the failure of a trace by another."""
    if not replayed.finds_other_failure:
        return
    state = "is gone, but" if replayed.is_gone else "may be hidden, because"
    raise TraceError(
        f"its own failure {state} its replay finds another: {replayed.run.wrong or 'no message'}; "
        "the trace stays as it is, so fix that failure first, or save it with `happysim check`; if "
        "only the message has changed, put the new one in the trace's line `reason`"
    )


def record_violation(path: Path, trace: Trace, verdict: Broken | Holds) -> Updated:
    """Replace `trace` at `path` by the witness or the shrunk counterexample of `verdict`."""
    if isinstance(verdict, Broken):
        verdict = shrink_and_prove(replace(verdict, shortest=False, minimal=False), quick=False)
    return _record_again(path, trace, trace_of(verdict, trace.test, trace.options))


def update_passing(path: Path, replayed: Replayed) -> Updated:
    """Update the trace at `path`, whose replay has passed.

    No saved step is dropped, because the bug needs them all if it comes back.
    """
    trace, closest = replayed.trace, replayed.searched.closest
    world = replayed.run.worlds[0]
    run = follow_under(UNTIMED, world, closest, skip_missing=True)
    steps = len(trace.steps)
    is_followed = replayed.followed == steps
    is_one_run = trace.cycle is None and len(run.schedule) == len(closest) >= steps
    # The trace of an `every_order` test has no states.
    if is_followed and is_one_run and trace.scenario != TEST:
        now = record(run, prop=trace.prop, scenario=trace.scenario)
        new = replace(trace, first=now.first, defaults=now.defaults, steps=now.steps, found="")
        # The new states do not remove these doubts.
        needs_accept = replayed.looks_ahead or replayed.untested
        new = replace(new, accepted=len(new.steps) if needs_accept else None)
        if trace.setup:
            new = replace(new, setup={**trace.setup, **setup_of(replayed.prop.scenario, world)})
        return _record_again(path, trace, new)
    if not replayed.may_hide_bug:
        return Updated("it stays as it is")
    accept(path, trace, replayed.followed)
    text = "accepted that it passes"
    if not is_followed:
        text = f"accepted that it follows {replayed.followed} of {count_of(steps, 'step')}"
    # The update of a folder accepts this also for a user who has not seen the doubt.
    if replayed.stale:
        text += (
            f"; before this update, {replayed.stale}; if that was renamed, rename it in the trace "
            "too, and delete the line `accept`"
        )
    return Updated(text, path)
