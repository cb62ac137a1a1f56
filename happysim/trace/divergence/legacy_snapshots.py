"""Translates the steps of traces whose snapshots have the legacy format; see `interning.py`."""

from __future__ import annotations

import re
from dataclasses import replace

from happysim.content.snapshots.interning import legacy_format
from happysim.content.snapshots.snapshot import Snapshot, snapshots_in
from happysim.search.schedule import Run
from happysim.trace.changes import fields_of
from happysim.trace.file.format import Trace


def holds_snapshots(run: Run) -> bool:
    """Return whether a message of `run`, or a field in one of its states, holds a snapshot."""
    slots = range(len(run.worlds[0].cells))
    fields = (tuple(fields_of(world, slot).values()) for world in run.worlds for slot in slots)
    return bool(_sent(run)) or any(any(snapshots_in(values)) for values in fields)


def with_current_texts(trace: Trace, legacy: Run) -> Trace:
    """Return `trace` with today's text for each snapshot that its `legacy` run has sent."""
    sent = _sent(legacy)
    if not sent:
        return trace
    with legacy_format():
        by_old_text = {repr(snapshot): snapshot for snapshot in sent}
    pattern = re.compile("|".join(map(re.escape, sorted(by_old_text, key=len, reverse=True))))

    def current_text(match: re.Match[str]) -> str:
        old = by_old_text[match[0]]
        return repr(old if old.uncopied else Snapshot.of(old.copy()))

    steps = [replace(step, choice=pattern.sub(current_text, step.choice)) for step in trace.steps]
    return replace(trace, steps=tuple(steps))


def _sent(run: Run) -> list[Snapshot]:
    envelopes = run.worlds[0].tables.envelopes.values
    return [snapshot for envelope in envelopes for snapshot in snapshots_in(envelope.message)]
