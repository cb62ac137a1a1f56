"""`happysim list`: lists properties by scenario, or known bugs with their traces."""

from __future__ import annotations

import argparse
from pathlib import Path

from rich.console import Console

from happysim.front.commands.hazards import hazards_in, show_hazards
from happysim.front.discovery.property_files import collect_properties, import_file, parse_target
from happysim.front.discovery.source_files import FOLDER, files_of
from happysim.front.options import UsageError
from happysim.front.reporting.results import ResultStatus
from happysim.search.check import group_by_scenario
from happysim.spec.property import Property


def add_arguments(listing: argparse.ArgumentParser) -> None:
    """Define the command `list`."""
    listing.description = "List properties by scenario, with the first line of each docstring."
    listing.add_argument(
        "targets",
        nargs="*",
        default=[FOLDER],
        metavar="FILE",
        help=f"files or folders with properties (default: the folder {FOLDER})",
    )
    listing.add_argument(
        "--hazards",
        action="store_true",
        help="instead, list the known bugs (Hazard values) with the property that catches each, "
        "and replay their traces; exit code 1 if a trace is missing or has diverged",
    )
    listing.set_defaults(run=_list)


def _list(options: argparse.Namespace, console: Console) -> int:
    if options.hazards:
        return _list_hazards(options, console)
    found = collect_properties([parse_target(text) for text in options.targets], Path.cwd())
    homes: dict[int, Path] = {id(prop): path for path, prop in found}
    for scenario, properties in group_by_scenario([prop for _, prop in found]):
        console.out(f"{homes[id(properties[0])]}  {scenario}", highlight=False)
        for prop in properties:
            console.out(f"    {_property_line(prop)}", highlight=False)
    return 0


def _list_hazards(options: argparse.Namespace, console: Console) -> int:
    targets, root = [parse_target(text) for text in options.targets], Path.cwd()
    properties = [prop for _, prop in collect_properties(targets, root)]
    modules = [import_file(path, root) for each in targets for path in files_of(each.path)]
    hazards = hazards_in(modules)
    if not hazards:
        raise UsageError("these files define no hazards; define each as a happysim.Hazard")
    complete = show_hazards(console, hazards, properties, root)
    return 0 if complete else ResultStatus.FAILED.value


def _property_line(prop: Property) -> str:
    kind = f"must break: {prop.sort.value}" if prop.must_break else prop.sort.value
    description = (prop.__doc__ or "").strip().partition("\n")[0]
    return f"{prop.name} ({kind})" + (f": {description}" if description else "")
