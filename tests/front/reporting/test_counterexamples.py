"""Counterexamples are drawn, and saved with the command that replays them."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim import Broken, Property, check
from happysim.front.reporting.counterexamples import show
from happysim.front.reporting.trace_commands import Origin, saved_trace
from happysim.trace.minimize import shrink_and_prove
from tests.front.reporting.test_results import (
    Counter,
    below_four,
    below_two,
    counting,
    looking,
    nine,
    three,
)


def save_trace(verdict: Broken, folder: Path) -> str:
    return saved_trace(verdict, folder, Origin()).text


@pytest.mark.parametrize(
    ("prop", "first", "last"),
    [
        (below_two, "below_two: Broken (in 2 steps, shortest)", "broken: n is 2"),
        (three, "three: Holds (reached in 3 steps)", "reached"),
        (below_four.over(looking), "below_four: Unknown (no violation in 3 random runs)", "runs)"),
        (nine, "nine: Broken (none of the 4 states satisfies it)", "satisfies it)"),
    ],
)
def test_a_picture_has_the_verdict_above_and_the_reason_below(
    prop: Property, first: str, last: str
) -> None:
    lines = show(check(prop), width=80).splitlines()
    assert lines[0] == first
    assert lines[-1].endswith(last)


def test_a_saved_trace_is_named_with_the_command_that_replays_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", root := str(Path(__file__).parents[3]))
    monkeypatch.syspath_prepend(root)
    verdict = check(below_two)
    assert isinstance(verdict, Broken)
    text = save_trace(shrink_and_prove(verdict), Path("kept"))
    path = next(Path("kept").rglob("*.trace"))
    assert text == f"saved: {path}\nreplay: happysim replay {path}"
    assert save_trace(shrink_and_prove(verdict), tmp_path / "kept") == text
    assert Origin().replay_line(tmp_path / "a b.trace") == "replay: happysim replay 'a b.trace'"


def test_a_violation_without_a_schedule_cannot_be_saved(tmp_path: Path) -> None:
    verdict = check(nine)
    assert isinstance(verdict, Broken)
    assert shrink_and_prove(verdict) is verdict
    assert save_trace(verdict, tmp_path) == ""
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_what_a_trace_cannot_hold_is_reported_and_not_saved(tmp_path: Path) -> None:
    class Inner(Counter): ...

    verdict = check(below_two.over(counting, kind=Inner))
    assert isinstance(verdict, Broken)
    text = save_trace(verdict, tmp_path)
    assert text.startswith("not saved: argument kind of the scenario is ")
    assert "define it at the top level, and give `connect` the name" in text
    assert not list(tmp_path.iterdir())
