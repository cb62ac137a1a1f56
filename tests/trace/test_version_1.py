"""Traces of version 1 still replay, and a divergence is reported as it was then.

`version_1/` holds some as they were written. Each is replayed by pytest too, as any trace is.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.storage import read
from happysim.trace.replay import replay
from happysim.trace.timed.strict import replay_trace
from tests.trace.version_1 import variants

ROOT = Path(__file__).resolve().parents[2]
TRACES = sorted((ROOT / "tests/trace/version_1").glob("*.trace"))


@pytest.mark.parametrize("path", TRACES, ids=lambda path: path.stem)
def test_it_replays_as_recorded(path: Path) -> None:
    trace = read(path)
    assert path.read_text().startswith("happysim trace 1\n")
    replayed = replay(trace, ROOT)
    assert replayed.broken
    assert replayed.exact, replayed.drift
    assert len(replayed.run.schedule) == len(trace.steps)
    assert loads(dumps(trace)) == trace


def test_each_variant_of_a_shipped_protocol_has_its_trace() -> None:
    saved = {path.stem.partition("--")[0] for path in TRACES}
    assert variants.nobody_is_suspected_after_a_greeting.name in saved
    assert variants.the_head_never_goes_back.name in saved
    assert variants.what_was_confirmed_is_there.name in saved


def test_it_replays_in_virtual_time() -> None:
    (timed,) = (path for path in TRACES if "budgets: unlimited" in path.read_text())
    assert replay_trace(read(timed), ROOT).broken


@pytest.mark.parametrize(
    ("old", "new", "says"),
    [
        ("store.limit = 9", "store.limit = 7", "store.limit is now 9, but was 7 in the trace"),
        ("    store.limit = 9\n", "", "store.limit is now 9, but is not in the trace"),
        ("store.limit", "store.size", "store.size was 9 in the trace, but no longer exists"),
        ("c1.sent", "c1.sent", "the messages in flight or the fault budgets differ"),
    ],
)
def test_the_first_field_that_drifted_is_named(old: str, new: str, says: str) -> None:
    text = next(path.read_text() for path in TRACES if path.stem.startswith("kept"))
    # Pretend that the initial state was different.
    other = text.replace("world 1ed003df", "world 00000000").replace(old, new, 1)
    assert (
        replay(loads(other), ROOT).drift
        == f"trace, line 9: replay diverged in the initial state: {says}"
    )
