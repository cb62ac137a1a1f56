"""The line that shows how far a search is."""

from __future__ import annotations

import io

import pytest
from rich.console import Console

from happysim.front.reporting import progress
from happysim.front.reporting.progress import Progress
from happysim.kernel.contract import Exploration


class Clock:
    def __init__(self) -> None:
        self.seconds = 100.0

    def __call__(self) -> float:
        return self.seconds


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch, _no_hurry: None) -> Clock:
    made = Clock()
    monkeypatch.setattr(progress, "_FIRST_SECONDS", 10.0)
    monkeypatch.setattr(progress.time, "perf_counter", made)
    return made


def lines_at(console: Console, clock: Clock, *seconds: float) -> list[str]:
    """Return the distinct texts of the progress line at the times `seconds`."""
    found: list[str] = []
    with Progress(console, "two_clients()") as line:
        for now in seconds:
            clock.seconds = 100.0 + now
            line(Exploration(worlds=int(1000 * now), steps=int(4000 * now), depth=7))
            text = str(line.status.status) if line.status else ""
            if text not in found:
                found.append(text)
    return found


def test_progress_is_logged_rarely_if_the_output_is_not_a_terminal(
    clock: Clock, capsys: pytest.CaptureFixture[str]
) -> None:
    out = io.StringIO()
    console = Console(file=out, force_terminal=False)
    assert lines_at(console, clock, 1, 9) == [""]
    assert capsys.readouterr().err == ""
    clock.seconds = 100.0
    lines_at(console, clock, *range(1, 60))
    first, *rest = capsys.readouterr().err.splitlines()
    assert first.startswith("two_clients(): 10,000 states, 4,000 transitions/s, depth 7, ")
    assert first.endswith(" MiB, 10 s; Ctrl-C stops with partial results")
    assert [line.split()[1] for line in rest] == ["20,000", "40,000"]
    assert out.getvalue() == ""


def test_progress_shows_states_speed_depth_memory_and_time(clock: Clock) -> None:
    console = Console(file=io.StringIO(), force_terminal=True)
    first, second = lines_at(console, clock, 2, 12)
    assert first.startswith("two_clients(): 2,000 states, 4,000 transitions/s, depth 7, ")
    assert first.endswith(" MiB, 2 s")
    assert second.startswith("two_clients(): 12,000 states, 4,000 transitions/s, depth 7, ")


def test_progress_is_updated_at_most_five_times_a_second(clock: Clock) -> None:
    console = Console(file=io.StringIO(), force_terminal=True)
    lines = lines_at(console, clock, 0.1, 0.19, 0.3, 0.4, 0.45, 0.9)
    assert [line.partition(" states")[0] for line in lines] == [
        "two_clients()",
        "two_clients(): 300",
        "two_clients(): 900",
    ]
