"""A trace from before snapshots were interned, saved by commit 51960c6e, replays exactly."""

from pathlib import Path

from happysim.trace.file.parser import loads
from happysim.trace.file.record import record
from happysim.trace.replay import replay

SAVED = Path(__file__).with_name("saved_snapshots")


def test_a_trace_with_equal_copies_replays_exactly_and_is_saved_again_without_them() -> None:
    trace = loads((SAVED / "equal_copies.txt").read_text())
    assert "Site(name='b'), Site(name='b')" in trace.steps[2].choice
    again = replay(trace, SAVED.parents[2])
    assert again.broken
    assert again.as_recorded
    saved_again = record(again.run, prop=trace.prop, scenario=trace.scenario)
    assert "Site(name='b'), &Site(name='b')" in saved_again.steps[2].choice
    assert replay(saved_again, SAVED.parents[2]).as_recorded
