"""`happysim list --hazards`: each protocol's known bugs, and the property that catches each."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import takewhile
from pathlib import Path
from types import ModuleType

from rich.console import Console
from rich.table import Table

from happysim.errors import HappysimError
from happysim.front.reporting.plain_console import cell
from happysim.spec.hazard import Hazard
from happysim.spec.property import Property
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.record import home_of
from happysim.trace.file.storage import read, saved
from happysim.trace.replay import replay

TRACES = "traces"


def hazards_in(modules: Iterable[ModuleType]) -> list[Hazard]:
    """Return the known bugs (`Hazard`) in the globals of `modules`, sorted by catalogue number.

    Those in a global list or tuple are included.
    """
    found: dict[int, Hazard] = {}
    for module in modules:
        for value in vars(module).values():
            for each in value if isinstance(value, list | tuple) else [value]:
                if isinstance(each, Hazard):
                    found[each.number] = each
    return [found[number] for number in sorted(found)]


def show_hazards(
    console: Console, hazards: Sequence[Hazard], properties: Sequence[Property], root: Path
) -> bool:
    """Print a table of the known bugs `hazards`, and of the properties that catch them.

    Returns True if each such property has a saved trace below `root` that replays as recorded.
    `properties` are searched for their counterparts on the correct code.
    """
    headings = "", "protocol", "bug", "property", "caught by", "trace"
    table = Table(*headings, box=None, pad_edge=False, header_style="bold")
    complete = True
    for hazard in hazards:
        for at, prop in enumerate(hazard.caught_by):
            state = _replayed(prop, root)
            complete = complete and state == "replayed"
            bug = ("", "", "") if at else (hazard.number, hazard.protocol, hazard.mistake)
            row = *bug, _correct_variant_of(prop, properties), name_of(prop), state
            table.add_row(*map(cell, row))
    console.print(table)
    return complete


def name_of(prop: Property) -> str:
    """Return the name of `prop` in its module."""
    return home_of(prop).partition(":")[2]


def _correct_variant_of(prop: Property, properties: Sequence[Property]) -> str:
    """Return the name of the one of `properties` that checks `prop` on the correct code."""
    correct = [other for other in properties if not other.must_break]
    for other in correct:
        if other.function is prop.function:
            return name_of(other)

    # Each call of a factory such as `converges` makes a new function, with the same code.
    code = getattr(prop.function, "__code__", None)
    alike = [other for other in correct if getattr(other.function, "__code__", 0) is code]
    if not alike:
        return "-"
    return name_of(max(alike, key=lambda other: _shared_packages(prop, other)))


def _shared_packages(one: Property, other: Property) -> int:
    """Return the number of packages that hold the modules of both properties."""
    pairs = zip(home_of(one).split("."), home_of(other).split("."), strict=False)
    return len([*takewhile(lambda pair: pair[0] == pair[1], pairs)])


def _replayed(prop: Property, root: Path) -> str:
    """Replay the saved trace of `prop`, and return the outcome as a word for the table.

    The trace is looked for in a folder `traces`, in `root` and in each package above its module.
    """
    home = home_of(prop)
    packages = home.partition(":")[0].split(".")[:-1]
    folders = [root.joinpath(*packages[:depth], TRACES) for depth in range(len(packages) + 1)]
    for path in (path for folder in folders for path in saved(home, folder)):
        try:
            trace = read(path)
            if renamed(trace, root).prop != home:
                continue
            replayed = replay(trace, root)
        except HappysimError as error:
            return f"fails: {error}"
        return "replayed" if replayed.broken and replayed.exact else "diverged"
    return "missing"
