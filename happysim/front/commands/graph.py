"""`happysim graph`: writes the state graph of a small scenario as DOT."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from rich.console import Console

from happysim.content.plain_text import plain
from happysim.front.discovery.property_files import (
    collect_properties,
    import_file,
    parse_target,
)
from happysim.front.options import UsageError, count
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario, scenario_of
from happysim.trace.export.dot import description, dot
from happysim.trace.export.state_graph import state_graph


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `graph`."""
    command.description = (
        "Write the state graph of a small scenario to stdout in Graphviz's DOT "
        "language. Initial states have a double border, violations are red, and the goal states of "
        "a reachable property are green. This is not a check: a violation does not change the exit "
        "code."
    )
    command.add_argument(
        "target",
        metavar="FILE::NAME",
        help="a property, or a scenario function that needs no arguments",
    )
    command.add_argument(
        "--max-states",
        type=count,
        default=100,
        metavar="N",
        help="draw only the N states nearest to the initial ones; the graph says if it is "
        "truncated (default: %(default)s)",
    )
    command.set_defaults(run=_graph, exports=True)


def _graph(options: argparse.Namespace, console: Console) -> int:
    graph = state_graph(*_subject(options.target), options.max_states)
    print(dot(graph), file=options.stdout)
    for line in description(graph):
        print(plain(line), file=sys.stderr)
    return 0


def _subject(text: str) -> tuple[Scenario, Property | None]:
    """Return the scenario that `text` names, and the property if it names one."""
    target = parse_target(text)
    if target.name is not None:
        module = import_file(target.path, Path.cwd())
        named = vars(module).get(target.name)
        if callable(named) and not isinstance(named, Property):
            return scenario_of(named), None
    found = [prop for _, prop in collect_properties([target], Path.cwd())]
    if len(found) > 1:
        names = ", ".join(each.name for each in found)
        raise UsageError(
            f"{text}: a graph shows one property; write FILE::NAME with one of {names}"
        )
    return found[0].scenario, found[0]
