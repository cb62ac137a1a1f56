"""Parsers for the values of options: counts, seconds, ranges of seconds and timers."""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from fractions import Fraction
from pathlib import Path

from happysim._files import OutputError, check_folder
from happysim.errors import HappysimError
from happysim.model.timer import WAKE
from happysim.worlds.assembly import timer_names
from happysim.worlds.world import World

# The exit code for bad usage or input. It is never 1, which means that a property failed.
BAD_INPUT = 2
EXIT_CODES = "Exit codes: 0 passed, 1 failed, 2 bad usage or input, 3 inconclusive."

Range = tuple[Fraction, Fraction | None]


class UsageError(HappysimError):
    """Options conflict, or name something that does not exist."""


def count(text: str) -> int:
    """Parse an integer of at least 1."""
    if not (text.isdecimal() and int(text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number of at least 1")
    return int(text)


def positive(text: str) -> float:
    """Parse a finite number above 0."""
    try:
        number = float(text)
    except ValueError:
        number = 0.0
    if not 0 < number < float("inf"):
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive number")
    return number


def trace_folder(text: str) -> Path:
    """Parse the path of a folder in which traces will be saved."""
    try:
        check_folder(Path(text))
    except OutputError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return Path(text)


def exact_seconds(text: str) -> Fraction:
    """Parse a number of seconds without rounding."""
    try:
        return Fraction(text)
    except (ValueError, ZeroDivisionError):
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a number of seconds: write 0.001 or 1/3"
        ) from None


def seconds_range(text: str) -> Range:
    """Parse a range of seconds: `LEAST:MOST`, `LEAST:` (unbounded), or one number for both."""
    least, colon, most = text.partition(":")
    low = exact_seconds(least)
    high = (exact_seconds(most) if most else None) if colon else low
    if high is not None and high < low:
        raise argparse.ArgumentTypeError(f"{text!r}: the minimum is greater than the maximum")
    return low, high


def range_text(given: Range) -> str:
    """Format `given` in the syntax of `seconds_range`."""
    least, most = given
    return f"{least}:{'' if most is None else most}"


def add_timers(command: argparse.ArgumentParser) -> None:
    """Add `--timer`, which overrides the durations that handlers give their timers."""
    command.add_argument(
        "--timer",
        action="append",
        default=[],
        type=_timer_range,
        metavar="NAME=MIN:MAX",
        help="override the duration of the timer NAME with a range in seconds; may be repeated",
    )


def _timer_range(text: str) -> tuple[str, Range]:
    name, equals, seconds = text.rpartition("=")
    if not equals:
        raise argparse.ArgumentTypeError(f"{text!r}: write NAME=MIN:MAX, in seconds")
    return name, seconds_range(seconds)


def check_timers(names: Iterable[str], world: World) -> None:
    """Raise `UsageError` if one of `names` is a timer that no node of `world` handles."""
    processes = world.tables.processes
    declared = {timer for process in processes for timer in process.site.timers} - {WAKE}
    known = declared | timer_names(world.tables)
    for name in names:
        if name not in known:
            there = ", ".join(sorted(timer_names(world.tables, is_brief=True))) or "none"
            raise UsageError(f"--timer {name}: no node has such a timer; the timers are: {there}")
