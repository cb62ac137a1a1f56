"""The layout of verdicts, notes and totals."""

import pytest

from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.rows import Row
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.totals import Outcome, totals
from happysim.front.reporting.verdict_lines import verdict_lines
from happysim.model.note import approximation, assumption, info, unexplored

COUNTS = "1,234,567 states, depth 9, 12.0 s", "1,234,567 states, 12.0 s", "1,234,567 states"
ASSUMED = tuple(assumption(f"the sentence {n}", f"assumption number {n}") for n in range(12))


def lines(*rows, width=80, is_verbose=False):
    screen = Screen(print, lambda title: ProgressLog(title, print), width)
    return [*verdict_lines(rows, screen, is_verbose)][1:]


def holds(name="fine", **fields):
    return Row("p.py", name, Outcome.PASSED, "Holds (exhaustive)", COUNTS, **fields)


@pytest.mark.parametrize("width", [40, 80, 120, None])
@pytest.mark.parametrize("length", [1, 30, 42, 58, 59, 78])
def test_a_verdict_fits_and_is_whole_beside_a_name_of_any_length(width, length):
    name, broken = "n" * length, "Broken (in 1,000 steps, shortest)"
    got = lines(holds(), Row("p.py", name, Outcome.FAILED, broken, COUNTS), width=width)
    assert sum("Holds (exhaustive)" in line for line in got) == 1
    assert sum(broken in line for line in got) == 1
    assert sum(f"  {name} " in f"{line} " for line in got) == 1
    assert all(len(line) <= min(width or 80, 80) for line in got if line.strip() != name)


def test_many_assumptions_and_an_approximation_take_three_lines():
    notes = (*ASSUMED, approximation("keys expired exactly on time", "Redis expiry"), info("run 3"))
    assert lines(holds(shared=notes))[1:] == [
        "    assumes: assumption number 0; assumption number 1; assumption number 2;",
        "      assumption number 3; assumption number 4; 7 more, which -v lists",
        "    note: keys expired exactly on time",
    ]
    in_full = lines(holds(shared=notes), is_verbose=True)
    assert [line.partition(": ")[2] for line in in_full[2:]] == [*notes]


def test_caveats_are_never_folded_away():
    notes = tuple(unexplored(f"lack {n}") for n in range(9))
    assert lines(holds(own=notes))[1:] == [f"    note: {note}" for note in notes]


def test_the_notes_of_a_scenario_stand_once_and_those_of_a_property_below_it():
    shared = (unexplored("no drop"),)
    rows = holds("a", own=(unexplored("no leader"),), shared=shared), holds("b", shared=shared)
    assert [line.partition("  Holds")[0] for line in lines(*rows, holds("c"))] == [
        "  a",
        "    note: no leader",
        "  b",
        "    note (both above): no drop",
        "  c",
    ]


def test_a_row_keeps_the_kinds_of_its_notes_on_the_way_from_a_worker():
    row = holds(details=("why",), own=(unexplored("no leader"),), shared=ASSUMED)
    assert lines(Row.loads(row.dumps())) == lines(row)


def test_an_allowed_unknown_is_inconclusive_and_a_sample_is_not_a_pass():
    assert totals([Outcome.ALLOWED, Outcome.SAMPLED, Outcome.SKIPPED], "", "more") == (
        "1 inconclusive (1 allowed), 1 skipped; 1 sampled, no violation; more"
    )


def test_only_a_check_that_fails_says_0_passed():
    assert totals([Outcome.SAMPLED]) == "1 sampled, no violation"
    assert totals([Outcome.XFAILED]) == "1 failed as expected"
    assert totals([Outcome.SAMPLED, Outcome.INCONCLUSIVE]).startswith("0 passed, 0 failed, 1 inc")
