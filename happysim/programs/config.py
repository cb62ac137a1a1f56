"""The configuration of a program: its target and options, and facts about its world."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from operator import or_
from typing import Any, NamedTuple

from happysim.model.faults import Faults
from happysim.model.program_form import (
    BETWEEN_CALLBACKS,
    CUTS,
    FINER_STEPS,
    PREEMPTIONS,
    SEVERAL_PREEMPTIONS,
)
from happysim.model.raised import Tolerated
from happysim.model.site import OLD_NAMES, OLD_PACE, RAISES_IF_ENDLESS, TOLERATED
from happysim.model.submission import Submission
from happysim.programs.horizon import Horizon
from happysim.sandbox.ownership import Ownership

# Times are whole microseconds, because equal sums of floats can differ in their last digits.
US_PER_S = 1_000_000
# The key in `ProgramConfig.slow` that stands for all functions.
EVERYWHERE = "*"
# The default of `ProgramConfig.window`, in bytes.
WINDOW = 256 * 1024


@dataclass
class VerdictNotes:
    """The notes that a search collects for its verdict.

    `assumptions` say what was held fixed. `gaps` say what was not explored, and prevent the verdict
    `Holds`.
    """

    assumptions: set[str] = field(default_factory=set)
    gaps: set[str] = field(default_factory=set)
    # Pairs of a program and a fact about it. Some facts are a gap only in combination.
    facts: set[tuple[str, str]] = field(default_factory=set)
    # The paths of the globals, and of their parts, that some run has changed.
    changed: set[str] = field(default_factory=set)
    # The real paths of the log files for which some run's records were discarded.
    log_files: set[str] = field(default_factory=set)
    # Those of them that were not created for that reason, because of `delay=True`.
    unopened_log_files: set[str] = field(default_factory=set)


@dataclass
class DrawRule:
    """Whether the programs of a world draw `by_site`, as in a simulation; see `model/draws.py`."""

    by_site: bool = False


class RealClocks(NamedTuple):
    """The readings of the real clocks at which the virtual ones start."""

    wall_ns: int
    monotonic_ns: int


@dataclass(frozen=True)
class ProgramConfig:
    """The options of one program, and facts about its world.

    The program runs `main(*arguments)`. `target` is the object that was passed to `program`.
    """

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
    ownership: Ownership
    # Whether `main` is a plain function, which runs on a thread of its own.
    is_plain: bool = False
    preemptions: int = 0
    between_callbacks: bool = False
    # Those of `FINER_OPTIONS` that the user has left out, and those that its world then sets to 1.
    left_out: frozenset[str] = frozenset()
    finer_options: tuple[str, ...] = ()
    cancellable: tuple[str, ...] = ()
    droppable: tuple[str, ...] = ()
    reorders_timers: bool = True
    real_clocks: RealClocks | None = None
    # In a world, each program has the furthest horizon of its daemons.
    horizon: Horizon = field(default_factory=Horizon)
    # The `Machine` of a real server. `main` then runs a function against one of its states.
    server: Any = None
    # For the server of a suite: how it answers a `Submit`.
    submission: Submission | None = None
    # Whether it is part of a suite, whose programs stand for different machines.
    has_own_machine: bool = False
    # For such a server: whether a thread goes on at a lock if nothing else can run at that instant,
    # and the time up to which the polls of an idle server grow.
    skips_switches: bool = False
    poll_us: int = 0
    # For the worker of a suite: whether it may exit with any status, because of a fault.
    may_exit: bool = False
    # Whether it is a test of pytest: any exit fails it, and an unclosed file or socket warns.
    is_test: bool = False
    # It is called with each `Instance` that has just ended or failed, while that is swapped in.
    on_end: Callable[[Any], None] | None = field(default=None, compare=False)
    # For a suite: the seconds up to which a deadline of TCP is recorded; see `tcp_deadlines.py`.
    tcp_deadline_max: float = 0
    # Whether a simulation lets a spinning thread wait until something else runs.
    parks_spinners: bool = field(default_factory=lambda: not OLD_PACE.get())
    # See `Scenario.has_old_names`.
    has_old_names: bool = field(default_factory=OLD_NAMES.get)
    # See `Scenario.tolerated`.
    tolerated: Tolerated = field(default_factory=TOLERATED.get)
    # See `Scenario.raises_if_endless`.
    raises_if_endless: bool = field(default_factory=RAISES_IF_ENDLESS.get)
    # Where the user writes a word of `allows`, for which `{}` stands.
    allows_line: str = 'pass allows=["{}"] to program'
    # The branches that the random draws of one step may make in a search. Further ones are sampled.
    branches_max: int = 1024
    # Of the world: all its programs, its faults, and which calls to the outside it allows.
    names: tuple[str, ...] = ()
    # The target and the arguments of each program, by its name.
    targets: tuple[tuple[str, Any], ...] = field(default=(), repr=False, compare=False)
    faults: Faults = field(default_factory=Faults)
    # Whether daemons go on after the other programs have ended: the form `ENDLESS`.
    is_endless: bool = False
    # The programs that a run waits for, and the daemons other than servers, which then go on up to
    # the horizon. Both are empty if a run goes on for as long as any program does.
    awaited: tuple[str, ...] = ()
    daemons: tuple[str, ...] = ()
    # Also true if the program crashes as a node, which `faults` does not show.
    may_crash: bool = False
    # Its own words, and those of its world.
    allows: frozenset[str] = frozenset()
    # Whether it is simulated over links that have the whole latency, and lose only datagrams.
    is_on_links: bool = False
    # True for the form `BY_HASH`, in which a simulation fingerprints its states.
    orders_by_hash: bool = False
    notes: VerdictNotes = field(default_factory=VerdictNotes)
    draws: DrawRule = field(default_factory=DrawRule)
    # The cache of `shims/files/installed_files.py`.
    installed_files: dict[Any, Any] = field(default_factory=dict, compare=False, repr=False)
    # The names of the world's nodes and scripts, and of its scripts alone.
    others: tuple[str, ...] = ()
    scripts: tuple[str, ...] = ()
    # The `Machine` of each real server of the world. They are also among `names`.
    servers: Mapping[str, Any] = field(default_factory=dict)


def in_one_world(configs: Sequence[ProgramConfig], **world: Any) -> list[ProgramConfig]:
    """Return copies of `configs` that know each other's names and servers, and share notes.

    The keyword arguments `world` set further fields of each copy.
    """
    names = tuple(each.name for each in configs)
    ownership = reduce(or_, (each.ownership for each in configs))
    shared: dict[str, Any] = {"names": names, "ownership": ownership, "notes": VerdictNotes()}
    shared["draws"] = DrawRule()
    shared["installed_files"] = {}
    shared["targets"] = tuple(
        (each.name, (each.target, each.arguments)) for each in configs if each.server is None
    )
    shared["servers"] = {each.name: each.server for each in configs if each.server is not None}
    awaited = tuple(each.name for each in configs if not each.daemon)
    if awaited and not world.get("is_endless"):
        daemons = tuple(each.name for each in configs if each.daemon and each.server is None)
        horizons = [each.horizon for each in configs if each.name in daemons]
        shared |= {"awaited": awaited, "daemons": daemons}
        shared["horizon"] = max(horizons, default=Horizon())
    # A program may have been made before its scenario, and its world may change its form later.
    shared["tolerated"] = configs[0].tolerated | TOLERATED.get()
    shared["raises_if_endless"] = configs[0].raises_if_endless or RAISES_IF_ENDLESS.get()
    allows = world.pop("allows", frozenset())
    made = [replace(each, **shared, **world, allows=each.allows | allows) for each in configs]
    return [_with_finer_steps(config) for config in made]


def _with_finer_steps(config: ProgramConfig) -> ProgramConfig:
    options = FINER_STEPS.get()
    ones: dict[str, Any] = dict.fromkeys(
        config.left_out.intersection(options, (CUTS, PREEMPTIONS)), 1
    )
    if PREEMPTIONS in ones and SEVERAL_PREEMPTIONS in options:
        ones[PREEMPTIONS] = 3  # The last one only stops a thread for the invariants.
    if BETWEEN_CALLBACKS in config.left_out.intersection(options):
        ones["between_callbacks"] = True
    return replace(config, finer_options=options, **ones) if options else config


def seconds(time_us: float) -> str:
    """Format `time_us` in seconds."""
    return f"{time_us / US_PER_S:g} s"


def microseconds(delay: float) -> int:
    """Convert a positive `delay` in seconds to microseconds, rounding up beyond float error."""
    return max(1, math.ceil(delay * US_PER_S - 0.01))


def whole_milliseconds(delay_us: int) -> int:
    """Round `delay_us` up to whole milliseconds.

    Each clock reading takes a microsecond, and two delays that were computed from successive
    readings should stay equal.
    """
    return delay_us + -delay_us % 1000


def without_ticks(time_us: int) -> int:
    """Round `time_us` down to whole milliseconds, for an approximate clock reading.

    Each exact reading advances the clock by a microsecond, and states should not differ only by the
    number of such readings.
    """
    return time_us - time_us % 1000
