"""What a program is made of, and what it knows of the world that it runs in."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from happysim.model.choice import Faults

# Times are whole microseconds: sums of seconds differ in their last digits, and mean the same.
US_PER_S = 1_000_000
# In `Start.slow`: the sleeps of all functions.
EVERYWHERE = "*"


@dataclass
class Remarks:
    """What a verdict has to say: what was held `fixed`, and which `gaps` forbid it to hold."""

    fixed: set[str] = field(default_factory=set)
    gaps: set[str] = field(default_factory=set)


@dataclass(frozen=True)
class Start:
    """`main(*arguments)` is the program, `target` what its author gave; see `program`."""

    name: str
    target: Any
    main: Callable[..., Any]
    arguments: tuple[Any, ...]
    is_app: bool
    latency: tuple[int, int]
    slow: Mapping[str, int]
    cancels: int
    cuts: int
    overlaps: float
    window: int
    folder: str
    daemon: bool
    # Of the world: all its programs, its faults, and which calls to the outside it allows.
    names: tuple[str, ...] = ()
    faults: Faults = field(default_factory=Faults)
    allows: frozenset[str] = frozenset()
    remarks: Remarks = field(default_factory=Remarks)
    # Its nodes and scripts, and its scripts alone.
    others: tuple[str, ...] = ()
    scripts: tuple[str, ...] = ()


def seconds(time_us: float) -> str:
    """A time as a reader sees it."""
    return f"{time_us / US_PER_S:g} s"
