"""Prints a verdict's shrunk counterexample, and where its trace was saved."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from rich.console import Console

from happysim.front.reporting.counterexamples import saved_trace, show
from happysim.front.reporting.progress import Progress
from happysim.model.choice import Choice
from happysim.spec.verdict import Broken, Holds
from happysim.trace.minimize import shrink_and_prove


class Printed(NamedTuple):
    """A verdict as it was drawn, the file of its trace, and why there is none if saving failed."""

    verdict: Broken | Holds
    trace: Path | None = None
    unsaved: str = ""


def print_picture(console: Console, picture: str) -> None:
    """Print a diagram: its colours are its own, and its texts are plain already."""
    Console.out(console, f"\n{picture}", highlight=False)


def print_run(
    console: Console, verdict: Broken | Holds, folder: Path | None, fold: bool = False
) -> Printed:
    """Print a verdict's run as a diagram; with a folder, keep its trace there."""
    print_picture(console, show(verdict, fold=fold, **diagram_options(console)))
    if folder is None:
        return Printed(verdict)
    path, text = saved_trace(verdict, folder)
    console.out(text, highlight=False)
    return Printed(verdict, path, "" if path else text)


def diagram_options(console: Console) -> dict[str, Any]:
    """How wide a picture may be there, and whether it has colors and lines."""
    return {
        "ascii": not console.encoding.startswith("utf"),
        "width": console.width if console.is_terminal else None,
        "color": console.is_terminal and not console.no_color,
    }


def print_counterexample(
    console: Console,
    verdict: Broken,
    folder: Path | None,
    shrunk: Broken | None = None,
    seconds: float | None = None,
) -> Printed:
    """Print a counterexample and save it. It is shrunk first, unless `shrunk` is that already."""
    best = shrink_on_terminal(verdict, console, seconds) if shrunk is None else shrunk
    before, after = len(verdict.schedule or ()), len(best.schedule or ())
    if after < before:
        console.out(f"\n{best.of.name}: found in {before} steps, shrunk to {after}")
    for note in dict.fromkeys((*verdict.notes, *best.notes)):
        console.out(f"{best.of.name}: {note}", highlight=False)
    return print_run(console, best, folder, fold=True)


def shrink_on_terminal(verdict: Broken, console: Console, seconds: float | None = None) -> Broken:
    """The verdict, shrunk; after Ctrl-C as small as it got."""
    best: list[tuple[Choice, ...]] = [verdict.schedule or ()]
    try:
        with Progress(console, f"shrinking {verdict.of.name}"):
            return shrink_and_prove(verdict, best.append, seconds)
    except KeyboardInterrupt:
        console.out("interrupted; this is the shortest counterexample so far", highlight=False)
        # Shrinking moves faults, so the original's course does not fit a shorter run.
        return replace(verdict, schedule=best[-1], course=None if best[1:] else verdict.course)
