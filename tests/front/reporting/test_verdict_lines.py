"""The layout of verdicts, notes and totals."""

import pytest

from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.rows import Row
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.totals import Outcome, PassKind, passes_text, totals
from happysim.front.reporting.verdict_lines import verdict_lines
from happysim.model.note import approximation, assumption, info, unexplored
from happysim.spec.missing_proof import MissingProof, Remedy

COUNTS = "1,234,567 states, depth 9, 12.0 s", "1,234,567 states, 12.0 s", "1,234,567 states"
ASSUMED = tuple(assumption(f"the sentence {n}", f"assumption number {n}") for n in range(12))


def lines(*rows, width=80, is_verbose=False):
    screen = Screen(print, lambda title: ProgressLog(title, print), width)
    return [*verdict_lines(rows, screen, is_verbose)][1:]


def holds(name="fine", **fields):
    return Row("p.py", name, Outcome.PASSED, "Holds (exhaustive)", COUNTS, **fields)


def unknown(name="open", **fields):
    return Row("p.py", name, Outcome.INCONCLUSIVE, "Unknown", COUNTS, **fields)


def test_a_proof_has_no_line_but_its_verdict():
    row = holds(own=(unexplored("no leader"),), shared=ASSUMED)
    assert lines(row) == lines(holds())


def test_a_sample_has_one_line_with_what_is_proved_and_what_stops_a_proof():
    row = Row(
        "p.py",
        "safe",
        Outcome.SAMPLED,
        "sampled, no violation",
        details=("the budget ran out", "never ran: Server.vote"),
        shared=ASSUMED,
        proved_while="`term` is at most 2",
        missing_proof=MissingProof("`term` keeps growing", Remedy.MORE_RUNS),
    )
    assert lines(row)[1:] == [
        "    proved while `term` is at most 2; no proof, because `term` keeps growing"
    ]
    in_full = " ".join(lines(row, is_verbose=True))
    assert all(text in in_full for text in (*row.details, *ASSUMED, "--for=10m"))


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
    assert lines(unknown(shared=notes))[1:] == [
        "    assumes: assumption number 0; assumption number 1; assumption number 2;",
        "      assumption number 3; assumption number 4; 7 more, which -v lists",
        "    note: keys expired exactly on time",
    ]
    in_full = lines(holds(shared=notes), is_verbose=True)
    assert [line.partition(": ")[2] for line in in_full[2:]] == [*notes]


def test_the_caveats_of_an_open_verdict_are_never_folded_away():
    notes = tuple(unexplored(f"lack {n}") for n in range(9))
    assert lines(unknown(own=notes))[1:] == [f"    note: {note}" for note in notes]


def test_the_notes_of_a_scenario_stand_once_and_those_of_a_property_below_it():
    shared = (unexplored("no drop"),)
    first = unknown("a", own=(unexplored("no leader"),), shared=shared)
    rows = first, unknown("b", shared=shared), unknown("c")
    assert [line.partition("  Unknown")[0] for line in lines(*rows)] == [
        "  a",
        "    note: no leader",
        "  b",
        "    note (both above): no drop",
        "  c",
    ]


def test_a_row_keeps_the_kinds_of_its_notes_on_the_way_from_a_worker():
    row = holds(details=("why",), own=(unexplored("no leader"),), shared=ASSUMED)
    assert lines(Row.loads(row.dumps()), is_verbose=True) == lines(row, is_verbose=True)


def test_an_allowed_unknown_is_inconclusive_and_a_sample_is_not_a_pass():
    assert totals([Outcome.ALLOWED, Outcome.SAMPLED, Outcome.SKIPPED], "", "more") == (
        "1 inconclusive (1 allowed), 1 skipped; 1 sampled, no violation; more"
    )


def test_the_totals_of_pytest_say_what_each_pass_has_shown():
    kinds = [PassKind.CAUGHT, PassKind.PROVED, PassKind.BOUNDED, PassKind.PROVED]
    assert totals([Outcome.PASSED] * 4, passes=passes_text(kinds)) == (
        "2 proved, 1 proved within a bound, 1 caught, 0 failed, 0 inconclusive"
    )


def test_only_a_check_that_fails_says_0_passed():
    assert totals([Outcome.SAMPLED]) == "1 sampled, no violation"
    assert totals([Outcome.XFAILED]) == "1 failed as expected"
    assert totals([Outcome.SAMPLED, Outcome.INCONCLUSIVE]).startswith("0 passed, 0 failed, 1 inc")
