"""`happysim show`: draws a saved trace as a diagram, table, plot or page, or exports it."""

from __future__ import annotations

import argparse
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any

from rich.console import Console

from happysim._files import check_output
from happysim.content.plain_text import unescaped
from happysim.front.commands.hosted_traces import add_host_options, in_host
from happysim.front.debugging.output_tap import muted
from happysim.front.reporting.counterexamples import show
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.replay_text import summary_of, verdict_of
from happysim.front.reporting.screen import Screen
from happysim.front.web.run_page import page_kind, save_page
from happysim.spec.property import Sort
from happysim.trace.changes import table
from happysim.trace.export.itf import itf
from happysim.trace.export.mermaid import mermaid
from happysim.trace.file.format import Trace
from happysim.trace.file.storage import read
from happysim.trace.render.diagram import diagram
from happysim.trace.render.plot import PLOT, plot
from happysim.trace.replay import replay

_FORMATS: dict[str, Any] = {"itf": itf, "quint": partial(itf, quint=True), "mermaid": mermaid}


def add_arguments(drawing: argparse.ArgumentParser) -> None:
    """Define the command `show`."""
    drawing.description = "Show a saved trace as a diagram, or export it."
    drawing.add_argument("trace", type=Path, metavar="TRACE", help="a .trace file")
    how = drawing.add_mutually_exclusive_group()
    how.add_argument("--table", action="store_true", help="list the fields that each step changed")
    how.add_argument(
        "--plot", type=Path, metavar="FILE", help="write an image of the run on a time axis to FILE"
    )
    how.add_argument(
        "--html",
        type=Path,
        metavar="FILE",
        help="write a page to FILE that steps through the run in a browser",
    )
    how.add_argument(
        "--format",
        dest="exports",
        choices=[*_FORMATS, "python"],
        help="write the run to stdout as ITF (the JSON trace format of Apalache and Quint), as "
        "ITF with exactly Quint's form of options, as a Mermaid sequence diagram, or as a Python "
        "script that repeats the calls on its adopted objects without happysim",
    )
    add_host_options(drawing)
    drawing.set_defaults(run=_show)


def _show(options: argparse.Namespace, console: Console) -> int:
    if options.html is not None:
        check_output(options.html, page_kind("show"))
    if options.plot is not None:
        check_output(options.plot, PLOT)
    return in_host(read(options.trace), options, partial(_show_trace, options, console))


@muted()
def _show_trace(options: argparse.Namespace, console: Console, trace: Trace) -> int:
    replayed = replay(trace, Path.cwd())
    screen = Screen.of(console)
    if replayed.drift:
        console.out(unescaped(replayed.drift), highlight=False)
    ending = "reached" if replayed.prop.sort is Sort.REACHABLE else "broken"
    labels: dict[str, Any] = {"title": summary_of(replayed), "ending": ending}
    if options.exports == "python":
        script = import_module("happysim.front.reproduction.script")  # asyncio is slow to load.
        homes = [trace.prop.partition(":")[0]]
        text = script.python_script(replayed.run, replayed.prop.scenario, homes=homes, **labels)
        print(text, file=options.stdout)
    elif options.exports is not None:
        print(_FORMATS[options.exports](replayed.run, **labels), file=options.stdout)
    elif options.plot is not None:
        plot(replayed.run, options.plot, **labels)
        console.out(f"written: {short_path(options.plot)}", highlight=False)
    elif options.html is not None:
        drawn = verdict_of(replayed) if replayed.broken else replayed.run
        save_page(drawn, options.html, **labels)
        console.out(f"written: {short_path(options.html)}; open it in a browser", highlight=False)
    elif options.table:
        console.out(table(replayed.run), highlight=False)
    elif replayed.broken:
        screen.write(show(verdict_of(replayed), fold=False, **screen.look))
    else:
        screen.write(diagram(replayed.run, title=labels["title"], **screen.look))
    return 0
