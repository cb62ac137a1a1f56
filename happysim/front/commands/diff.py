"""`happysim diff`: shows where two saved traces diverge."""

from __future__ import annotations

import argparse
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from rich.console import Console

from happysim.content.plain_text import unescaped
from happysim.content.styled_text import cells, padded
from happysim.front.commands.hosted_traces import add_host_options, in_host
from happysim.front.reporting.replay_text import summary_of
from happysim.search.schedule import Run
from happysim.trace.changes import changes, raised
from happysim.trace.file.storage import read
from happysim.trace.render.diff import Difference, Divergence, first_divergence
from happysim.trace.render.timed_facts import facts_of, seconds
from happysim.trace.replay import replay


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `diff`."""
    command.description = (
        "Replay two traces, and show the first step at which they differ, in its "
        "action or in the state after it."
    )
    command.epilog = "Exit codes: 0 the runs are the same, 1 they differ, 2 bad usage or input."
    command.add_argument("traces", nargs=2, type=Path, metavar="TRACE", help="a saved trace")
    add_host_options(command)
    command.set_defaults(run=_diff)


def _diff(options: argparse.Namespace, console: Console) -> int:
    runs = []
    for path in options.traces:
        replayed = in_host(read(path), options, partial(replay, root=Path.cwd()))
        console.out(f"{path}: {unescaped(summary_of(replayed))}", highlight=False)
        if replayed.drift:
            console.out(unescaped(replayed.drift), highlight=False)
        runs.append(replayed.run)
    found = first_divergence(*runs)
    lines = _divergence_lines(found, runs, options.traces)
    console.out("", *map(unescaped, lines), sep="\n", highlight=False)
    return 0 if found is None else 1


def _divergence_lines(
    found: Divergence | None, runs: Sequence[Run], paths: Sequence[Path]
) -> Iterator[str]:
    """Yield the lines that describe `found`, the first difference between the two `runs`.

    `found` is None if they are the same. `paths` are their trace files.
    """
    if found is None:
        yield "The runs are the same."
        return
    if found.at_start:
        yield "The initial states differ:"
        yield from _table(found.at_start)
    if found.number == 0:
        yield "The steps are the same, and nothing else differs after them."
        return
    if found.number > 1:
        same = found.number - 1
        yield f"The first {same} steps are the same." if same > 1 else "Step 1 is the same."
    if found.facts:
        yield f"Step {found.number} is the same, and leads to different states:"
        yield f"  {found.choices[0]}"
        yield from _table(found.facts)
        return
    yield f"Step {found.number} is:"
    for path, run in zip(paths, runs, strict=True):
        yield f"  in {path}"
        yield from (f"    {line}" for line in _step(run, found.number))


def _table(facts: Sequence[Difference]) -> Iterator[str]:
    names = [unescaped(each.name) for each in facts]
    width = max(map(cells, names))
    for name, each in zip(names, facts, strict=True):
        yield f"  {padded(name, width)}  {each.one or 'no'} | {each.other or 'no'}"


def _step(run: Run, number: int) -> Iterator[str]:
    """Yield the lines for step `number` of `run`: its choice and its changes."""
    if number > len(run.schedule):
        yield "none: the run has ended"
        return
    choice = run.schedule[number - 1]
    yield f"{choice}, at {seconds(choice.at or 0)}" if facts_of(run) else str(choice)
    if number < len(run.worlds):
        yield from (f"  {each}" for each in changes(*run.worlds[number - 1 : number + 1]))
    else:
        yield f"  {raised(run)}"
