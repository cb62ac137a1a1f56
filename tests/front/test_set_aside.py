"""An exception that is not a violation is counted in the totals, and shown with -v."""

from __future__ import annotations

import asyncio

import pytest

from happysim import World, check, explore, no_deadlock, program, simulated
from happysim.front.reporting.results import result_of
from happysim.front.reporting.rows import Row, row_of
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.verdict_lines import omission_lines
from happysim.model.note import SET_ASIDE
from happysim.suites.server_lock.contenders import until_error


def gathering(error):
    async def fail():
        await asyncio.sleep(1)
        raise error

    async def main():
        await asyncio.gather(fail(), asyncio.sleep(2), return_exceptions=True)

    return World.of(program("p", main))


@pytest.mark.slow
@pytest.mark.parametrize("by", [None, simulated(runs=1)], ids=["search", "simulation"])
@pytest.mark.parametrize(
    ("error", "is_doubt"), [(NameError, [True]), (KeyError, [False]), (ConnectionError, [])]
)
def test_a_bug_that_gather_returns_is_a_doubt_or_a_note(by, error, is_doubt):
    verdict = check(no_deadlock(gathering, error=error), by=by)
    assert [note.is_doubt for note in verdict.notes if note.startswith(error.__name__)] == is_doubt


def test_a_summary_has_the_note_once_also_for_the_rows_of_workers():
    prop = no_deadlock(gathering, error=KeyError)
    report = explore(prop.scenario, prop)
    row = Row.loads(row_of("file", result_of(prop, report), report).dumps())
    assert row.has_note
    text = " ".join(omission_lines([row, row], Screen(print, None), is_verbose=True))
    assert text.count("note: KeyError (") == 1


def test_an_error_that_the_suite_for_locks_tolerates_is_a_note():
    async def worker():
        raise ConnectionResetError

    verdict = check(no_deadlock(lambda: World.of(program("p", until_error(worker)))))
    (note,) = (note for note in verdict.notes if note.detail == SET_ASIDE)
    assert note.startswith("ConnectionResetError")


@pytest.mark.parametrize("is_of_module", [True, False])
def test_a_missing_attribute_is_a_doubt_only_for_a_module(is_of_module):
    async def fail():
        (asyncio if is_of_module else None).slep(1)

    async def main():
        await asyncio.gather(fail(), return_exceptions=True)

    prop = no_deadlock(lambda: World.of(program("p", main)))
    report = explore(prop.scenario, prop)
    (note,) = (note for note in report.notes if note.startswith("AttributeError"))
    assert note.is_doubt == is_of_module
    row = row_of("file", result_of(prop, report), report)
    lines = omission_lines([row], Screen(print, None), is_verbose=True)
    assert is_of_module or "AttributeError" in " ".join(lines)
