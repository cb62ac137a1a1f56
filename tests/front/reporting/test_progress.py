"""The line that shows how far a search is."""

from __future__ import annotations

import io
import re
import sys
import time
from contextlib import redirect_stderr, redirect_stdout

import pytest
from rich.cells import cell_len
from rich.console import Console

from happysim.front.reporting import progress
from happysim.front.reporting.progress import Progress, ProgressHistory, ProgressLog
from happysim.kernel.contract import Exploration
from happysim.sandbox import watchdog
from happysim.sandbox.poll_listeners import call_innermost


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


def test_a_long_run_shows_its_time_instead_of_old_counts(
    clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(progress, "current_place", lambda: "a run was at 2 s")
    lines: list[str] = []
    with ProgressLog("polls()", lines.append) as log:
        clock.seconds += 10
        log(Exploration(worlds=108, steps=108, depth=1))
        clock.seconds += 10
        log._refresh()
    assert lines[0].startswith("polls(): 108 states")
    assert lines[1].startswith("polls(): running, 20 s; a run was at 2 s")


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


@pytest.mark.parametrize("title", ["t()", "cluster(" + "size=3, " * 20 + ")", "世界" * 40, "a\nb"])
@pytest.mark.parametrize("width", [40, 80])
def test_a_line_fits_the_width_and_keeps_its_counts(clock: Clock, title: str, width: int) -> None:
    lines: list[str] = []
    log = ProgressLog(title, lines.append, width)
    clock.seconds += 100
    log(Exploration(worlds=12_345_678, steps=99_999_999, depth=123))
    (line,) = lines
    assert cell_len(line) <= width
    assert "\n" not in line
    assert re.fullmatch(rf"{title[0]}.*: 12,345,678 states, .*100 s(;.*)?", line)


def test_short_searches_count_towards_the_first_line(clock: Clock) -> None:
    lines: list[str] = []
    history = ProgressHistory()
    for title in "abcdef":
        with ProgressLog(title, lines.append, history=history) as log:
            clock.seconds += 4
            log.update(lambda seconds: "busy")
    assert [line[0] for line in lines] == ["c"]


@pytest.mark.parametrize("is_terminal", [False, True])
@pytest.mark.parametrize("has_alarm", [False, True], ids=["helper thread", "SIGALRM"])
def test_polls_show_progress_and_leave_redirected_streams_alone(
    is_terminal: bool, has_alarm: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(progress, "_FIRST_SECONDS", 0.0)
    monkeypatch.setattr(progress, "_EVERY_SECONDS", 0.0)
    monkeypatch.setattr(watchdog, "_POLL_SECONDS", 0.01)
    if not has_alarm:
        monkeypatch.setattr(watchdog._SystemTimer, "is_free", lambda: False)
    screen, own = io.StringIO(), io.StringIO()
    with (
        redirect_stdout(screen),
        redirect_stderr(screen),
        Progress(Console(force_terminal=is_terminal), "t"),
        redirect_stdout(own),
        redirect_stderr(own),
        watchdog.Watchdog(None, None),
    ):
        for _ in range(1000):
            if "t: running, " not in screen.getvalue():
                time.sleep(0.01)
    assert "t: running, " in screen.getvalue()
    assert own.getvalue() == ""


def test_a_listener_is_hidden_from_the_code_that_it_interrupts() -> None:
    calls: list[str] = []

    def listener() -> None:
        raise BrokenPipeError

    before = sys.gettrace()
    sys.settrace(lambda frame, *_: calls.append(frame.f_code.co_name))
    try:
        call_innermost([listener])
        cell_len("")
    finally:
        sys.settrace(before)
    assert calls[:2] == ["call_innermost", "cell_len"]
