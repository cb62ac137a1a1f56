"""`happysim explore`: steps through a scenario's states in a browser."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from rich.console import Console

from happysim.errors import HappysimError
from happysim.front.commands.hosted_traces import add_host_options, in_host
from happysim.front.discovery.property_files import cases_in, import_file, parse_target
from happysim.front.options import UsageError, positive, trace_folder
from happysim.front.reporting.replay_text import verdict_of
from happysim.front.web.explorer_model import ExplorerModel, Subject, properties_over
from happysim.sandbox.installation import install_command
from happysim.sandbox.loaded_sources import record_sources
from happysim.search.check import group_by_scenario
from happysim.spec.property import Property
from happysim.spec.scenario import scenario_of
from happysim.trace.file.format import Trace
from happysim.trace.file.storage import is_trace, read
from happysim.trace.replay import replay

_SECONDS = 20.0


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `explore`."""
    command.description = (
        "Start a local web server on which you choose each step of a scenario, inspect the "
        "state of every node, search for a violation and save it as a trace. The page "
        "keeps the path in its URL. The server listens on 127.0.0.1 only and requires the "
        "token in the address that it prints. Needs the `explore` extra (starlette and "
        "uvicorn). For an exhaustive search, use `happysim check`."
    )
    command.add_argument(
        "target",
        metavar="FILE[::NAME]",
        help="a property, a scenario (with all its properties), a file with one scenario, "
        "or the path of a saved trace",
    )
    command.add_argument(
        "--port", type=_port, default=0, help="the port to listen on (default: a free port)"
    )
    command.add_argument(
        "--save",
        type=trace_folder,
        default=Path("traces"),
        metavar="FOLDER",
        help="the folder in which the page saves traces (default: traces)",
    )
    command.add_argument(
        "--seconds",
        type=positive,
        default=_SECONDS,
        help=f"wall-clock limit for each search started from the page (default: {_SECONDS:g})",
    )
    add_host_options(command)
    command.set_defaults(run=_explore)


def _port(text: str) -> int:
    if not (text.isdecimal() and int(text) < 1 << 16):
        raise argparse.ArgumentTypeError(f"{text!r} is not a port; use a number from 0 to 65535")
    return int(text)


def _explore(options: argparse.Namespace, console: Console) -> int:
    path = parse_target(options.target).path
    if is_trace(path) and (trace := read(path)).test:
        return in_host(trace, options, partial(_serve, options, console))
    return _serve(options, console, None)


def _serve(options: argparse.Namespace, console: Console, bound: Trace | None) -> int:
    subject = _of_trace(bound, Path.cwd()) if bound else subject_of(options.target, Path.cwd())
    record_sources()  # The server compares the files with these texts.
    try:
        from happysim.front.web.explorer_server import serve  # noqa: PLC0415 - optional
    except ModuleNotFoundError as error:
        raise UsageError(
            f"`happysim explore` needs starlette and uvicorn ({error.name} is missing): "
            + install_command("starlette", "uvicorn")
        ) from None
    explored = ExplorerModel(subject, options.save, options.seconds, bound)
    explored.look("", None, 0)  # Report errors here, not in the browser.

    def announce(address: str) -> None:
        console.out(
            f"{subject.scenario}: open {address}\nPress Ctrl-C to stop the server.", highlight=False
        )
        if options.watched_stdout.error is not None:
            raise UsageError("the explorer was not started, because its address cannot be shown")

    with suppress(KeyboardInterrupt):  # The normal way to stop the server.
        serve(explored, options.port, announce)
    return 0


def _of_trace(trace: Trace, root: Path) -> Subject:
    replayed = replay(trace, root)
    prop, verdict = replayed.prop, verdict_of(replayed) if replayed.broken else None
    checked = properties_over(prop.scenario, [prop])
    return Subject(prop.scenario, checked, replayed.start, replayed.run.schedule, verdict)


def subject_of(target: str, root: Path) -> Subject:
    """Resolve `target` (`FILE::NAME`) to a scenario and the properties to check in it.

    A property selects its own scenario, and is the only one checked. A trace selects the scenario
    of its property, and the run that its replay produces. A file with one scenario needs no name.
    Raises `HappysimError` for anything else.
    """
    parsed = parse_target(target)
    if parsed.name is None and is_trace(parsed.path):
        return _of_trace(read(parsed.path), root)
    module = import_file(parsed.path, root)
    stated = cases_in(module)
    scenarios = _scenarios_in(module, stated)
    names = [function.__name__ for function in scenarios] + [prop.name for prop in stated]
    known = ", ".join(dict.fromkeys(names)) or "none"
    named: object
    if parsed.name is not None:
        by_name: dict[str, object] = {function.__name__: function for function in scenarios}
        by_name |= vars(module) | {prop.name: prop for prop in stated}
        named = by_name.get(parsed.name)
    elif len(scenarios) == 1:
        named = scenarios[0]
    elif scenarios:
        raise UsageError(
            f"{target}: name a scenario or a property as {target}::NAME; it has {known}"
        )
    else:
        raise UsageError(
            f"{target}: the file has no scenario; write a function that returns a World"
        )
    if isinstance(named, Property) and parsed.name is not None:
        if cases := [prop.name for prop in stated if prop.case_of is named]:
            raise UsageError(f"{target}: name one of its cases: {', '.join(cases)}")
        named.name = parsed.name
        return Subject(named.scenario, properties_over(named.scenario, [named]))
    groups = group_by_scenario([prop for prop in stated if prop.scenario.function is named])
    if groups:
        # Prefer the scenario with the fewest arguments.
        scenario, _ = min(groups, key=lambda group: len(group[0].arguments))
        properties = [prop for other, some in groups if other == scenario for prop in some]
        return Subject(scenario, properties_over(scenario, properties))
    if callable(named) and not isinstance(named, type):
        try:
            scenario = scenario_of(named)
            scenario.check_arguments()
        except HappysimError as error:
            raise UsageError(f"{target}: {error}") from None
        return Subject(scenario)
    raise UsageError(f"{target}: the file has no such property or scenario; it has {known}")


def _scenarios_in(module: ModuleType, stated: list[Property]) -> list[Callable[..., Any]]:
    """Return the scenarios of `stated`, or else the functions that use `World`."""
    if stated:
        return list(dict.fromkeys(prop.scenario.function for prop in stated))
    return [
        value
        for value in vars(module).values()
        if isinstance(value, FunctionType)
        and value.__module__ == module.__name__
        and "World" in value.__code__.co_names
    ]
