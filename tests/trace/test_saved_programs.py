"""Traces of programs outlast the Python, and the version of happysim, that saved them."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from happysim import bfs, check, simulated
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.support import comprehensions
from tests.support.saved_programs import beside_a_node, never_done

SAVED = Path(__file__).with_name("saved_programs")
WAYS = {
    "alone": (never_done, None),
    "beside": (beside_a_node, None),
    "timed": (never_done, simulated()),
}


@pytest.mark.parametrize("way", WAYS)
def test_every_python_writes_the_bytes_that_3_11_wrote(way) -> None:
    prop, by = WAYS[way]
    # The files are older than these headers.
    text = trace_of(check(prop, by=by)).text_of_run.replace("hash seeds: 6\n", "")
    text = text.replace("draws: by site\n", "")
    assert text == (SAVED / f"{way}.txt").read_text()


@pytest.mark.parametrize("way", WAYS)
def test_a_trace_in_which_all_programs_were_one_node_still_fails(way) -> None:
    again = replay(loads((SAVED / f"one_node_{way}.txt").read_text()), SAVED.parents[2])
    assert again.broken
    assert not again.missing


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["tasks", "threads"])
def test_a_comprehension_is_a_part_of_its_function_as_in_3_14(kind) -> None:
    prop = comprehensions.all_are_counted.over(comprehensions.shop, kind=kind)
    text = trace_of(check(prop, by=bfs())).text_of_run
    assert text == (SAVED / f"comprehensions_{kind}.txt").read_text()


@pytest.mark.parametrize("way", ["tasks", "threads", "timed"])
def test_a_trace_that_names_a_comprehension_replays_on_the_python_that_saved_it(way) -> None:
    again = replay(loads((SAVED / f"old_names_{way}.txt").read_text()), SAVED.parents[2])
    assert again.broken
    assert again.exact == (sys.version_info < (3, 12))


def test_a_trace_of_a_suite_whose_threads_switched_at_each_lock_replays() -> None:
    again = replay(loads((SAVED / "old_pace.txt").read_text()), SAVED.parents[2])
    assert again.prop.scenario.has_old_pace
    assert (again.broken, again.exact) == (True, True)
