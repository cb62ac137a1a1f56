"""Each row of the table has the same verdicts with calls as with scripts and plain handlers."""

import re

import pytest

from happysim import show, shrink, shrink_in_time
from happysim.model.note import REPAIRS
from happysim.notes import NoteKind
from tests.styles.rows import STYLES, warnings_of
from tests.styles.table import ROWS

# What a user who has written calls should never have to read.
INTERNALS = r"happysim_|Answer\(|NodeCall|Failure\(| at 0x"


def each_of(rows):
    cases = [pytest.param(row, marks=[pytest.mark.slow] * row.is_slow) for row in rows]
    return pytest.mark.parametrize("row", cases, ids=lambda row: row.names.split()[0])


def assumptions(verdict):
    """Return the assumptions of `verdict`, without the style in the names of classes and steps."""
    notes = [note for note in verdict.notes if note.kind is NoteKind.ASSUMPTION]
    return [REPAIRS if it.detail == REPAIRS else re.sub("Plain|Calling", "", it) for it in notes]


@each_of(ROWS)
def test_the_broken_design_fails_for_its_reason(row):
    for style in STYLES:
        verdict = row.of_broken(style)
        assert verdict.broken, style
        assert re.search(row.reason, verdict.reason), style
        assert not re.search(INTERNALS, show(verdict)), style


@each_of(ROWS)
def test_the_correct_design_passes_without_a_warning_and_assumes_the_same(row):
    verdicts = {style: row.of_correct(style) for style in STYLES}
    for style, verdict in verdicts.items():
        assert verdict.holds or (row.is_sampled and verdict.unknown), style
        assert not warnings_of(verdict), style
    assert assumptions(verdicts["plain"]) == assumptions(verdicts["calls"])


@pytest.mark.slow
@each_of([row for row in ROWS if row.fault or row.control])
def test_the_broken_design_needs_the_fault(row):
    for style in STYLES:
        assert not row.of_broken_without_fault(style).broken, style


@pytest.mark.slow
@each_of([row for row in ROWS if row.names != "reachable"])  # That one has no counterexample.
def test_shrinking_keeps_the_reason(row):
    shrinker = shrink_in_time if row.control else shrink
    for style in STYLES:
        found = row.of_broken(style)
        shrunk = shrinker(found)
        assert re.search(row.reason, shrunk.reason), style
        assert not re.search(INTERNALS, show(shrunk)), style
