"""Progress under pytest: a transient line on a terminal, and few lines in a log."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

import pytest

from happysim.front.plugin.session_progress import SessionProgress
from happysim.front.reporting import progress
from happysim.kernel.contract import Exploration

COLUMNS = 60
# No search here reports counts, and each handler lasts for several polls.
SLOW = """
import time
from happysim import Node, World, always
from happysim.front.plugin import session_progress
from happysim.front.reporting import progress
from happysim.sandbox import watchdog

progress._FIRST_SECONDS = progress._EVERY_SECONDS = session_progress._TRANSIENT_AFTER = 0.0
watchdog._POLL_SECONDS = 0.01

class Slow(Node):
    def on_start(self, host):
        time.sleep(0.03)

def a_scenario_whose_name_is_too_long_for_one_line_of_this_terminal(node):
    return World.of(Slow(node), allows=["time", "no-steps"])

scenario = a_scenario_whose_name_is_too_long_for_one_line_of_this_terminal
test_one = always(scenario, node="a")(lambda world: world["a"].is_up)
test_two_with_a_name_that_is_so_long_that_it_wraps = always(scenario, node="b")(
    lambda world: world["b"].is_up
)
"""


def screen_after(output: str) -> list[str]:
    """Return the rows that a terminal of `COLUMNS` shows after `output`."""
    rows: list[list[str]] = [[]]
    row = column = 0
    for count, command, letter in re.findall(r"\x1b\[([\d;]*)(\w)|(.)", output, re.DOTALL):
        if command == "A":
            row -= 1
        elif command == "C":
            column += int(count)
        elif command == "K":
            del rows[row][column:]
        elif letter == "\r":
            column = 0
        elif letter:
            if letter == "\n" or column == COLUMNS:
                row, column = row + 1, 0
                rows += [[]] * (row == len(rows))
            if letter != "\n":
                rows[row] += " " * (column + 1 - len(rows[row]))
                rows[row][column] = letter
                column += 1
    return ["".join(each).rstrip() for each in rows]


def on_terminal(*options: str) -> str:
    """Run pytest on a pseudo-terminal, and return all that it has written."""
    pty, termios = pytest.importorskip("pty"), pytest.importorskip("termios")
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (24, COLUMNS))
    env = os.environ | {"TERM": "xterm", "COLUMNS": str(COLUMNS)}
    env |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_PLUGINS": "happysim.front.pytest_plugin"}
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", *options]
    output = b""
    with subprocess.Popen(command, stdout=theirs, env=env):
        os.close(theirs)
        with suppress(OSError):  # Linux reports the end in this way.
            while chunk := os.read(ours, 4096):
                output += chunk
    os.close(ours)
    return output.decode()


@pytest.mark.slow
@pytest.mark.parametrize("options", [["-q"], [], ["-v"]], ids=["quiet", "default", "verbose"])
def test_on_a_terminal_only_the_output_of_pytest_remains(
    pytester: pytest.Pytester, options: list[str]
) -> None:
    pytester.makepyfile(test_slow=SLOW)
    output = on_terminal(*options)
    assert re.search(r"a_scenario_whose\w*\.\.\.: running, \d+ s", output)
    rows = screen_after(output)
    assert not any("running" in each for each in rows)
    if options == ["-v"]:
        assert "that_it_wraps PASSED" in "".join(each.ljust(COLUMNS) for each in rows)
    else:
        assert any(re.fullmatch(r"(test_slow.py )?\.\. +\[100%\]", each) for each in rows)


@pytest.mark.slow
def test_a_pipe_gets_one_short_line_although_no_search_reports_counts(
    pytester: pytest.Pytester,
) -> None:
    pytester.makepyfile(test_slow=SLOW)
    result = pytester.runpytest_subprocess("-v", "-p", "no:hypothesispytest")
    result.assert_outcomes(passed=2)
    (line,) = (each for each in result.outlines if ": running, " in each)
    assert len(line) <= 80


@pytest.mark.parametrize(
    ("searches", "is_quiet", "logged_at"),
    [
        ([20] * 10, False, [5, 65, 125, 185]),
        ([3] * 100, False, []),
        ([1000], False, [5, 65, 130, 260, 520, 820]),
        ([60] * 10, True, []),
        ([1000], True, [120, 240, 480, 780]),
    ],
)
def test_a_log_gets_at_most_one_line_a_minute(
    searches: list[int], is_quiet: bool, logged_at: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = SimpleNamespace(now=0, perf_counter=lambda: clock.now)
    monkeypatch.setattr(progress, "time", clock)
    monkeypatch.setattr(progress, "_FIRST_SECONDS", 5.0)
    times: list[int] = []
    output: Any = SimpleNamespace(can_erase=False, is_busy=False, reports=0, width=200)
    output.write, output.open = lambda line: times.append(clock.now), lambda: None
    display_of = SessionProgress(output, is_quiet)
    for seconds in searches:
        with display_of("title") as display:
            for _ in range(seconds):
                clock.now += 1
                display(Exploration())
        output.reports += 1
    assert times == logged_at
