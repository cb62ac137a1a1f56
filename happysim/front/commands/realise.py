"""`happysim realise`: finds times for an untimed trace within bounds, and saves a timed trace.

The result is replayed in virtual time, and is accepted only if it violates the same property.
"""

from __future__ import annotations

import argparse
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from rich.console import Console

from happysim.front.commands.hosted_traces import add_host_options, in_host
from happysim.front.options import (
    add_timers,
    check_timers,
    exact_seconds,
    positive,
    range_text,
    seconds_range,
    trace_folder,
)
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.trace_commands import Origin, saved_trace
from happysim.model.timing import Timing
from happysim.sim.scripted import replay_in_time
from happysim.sim.simulation import Simulation
from happysim.smt.realise import Realisation, Realised, Undecided, Unrealisable, realise_run
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.run_rules import rules_of_scenario, timed_kind
from happysim.spec.verdict import Broken, Holds, goal_reached
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.resolve import resolve, start_of
from happysim.trace.file.storage import read
from happysim.trace.replay import replay
from happysim.worlds.world import World


@dataclass(frozen=True)
class RealisedTrace:
    """The outcome of looking for times at which the untimed `trace` can happen.

    `found` is the SMT solver's result. If it has found times, `run` is the run at those times.
    """

    trace: Trace
    prop: Property
    found: Realisation
    run: Simulation | None = None
    reordered: bool = False

    @property
    def verdict(self) -> Broken | Holds | None:
        """The timed counterexample or witness, or None if no times were found."""
        if not isinstance(self.found, Realised):
            return None
        schedule, start = self.found.schedule, self.trace.start
        kind = timed_kind(start_of(self.trace, self.prop), self.trace.loose)
        rules = rules_of_scenario(self.prop.scenario, kind)
        if self.prop.sort is Sort.REACHABLE:
            return goal_reached(self.prop, schedule, start, kind)
        return Broken(
            self.prop,
            reason=self.trace.reason,
            schedule=schedule,
            start=start,
            within=rules.assumption,
            run_kind=kind,
        )


def realise_trace(
    trace: Trace, root: Path, timing: Timing, *, seconds: float = 60.0, reorder: bool = False
) -> RealisedTrace:
    """Find times for the steps of `trace` within the bounds `timing`, or why there are none.

    `root` is the project's folder, and `seconds` limits the solver. With `reorder`, independent
    steps may change places. Times already in the trace are ignored. Raises `TraceError` if the
    trace no longer violates or reaches its property, and any error of
    `happysim.trace.replay.replay`.
    """
    replayed = replay(trace, root)
    if not replayed.broken:
        raise TraceError(
            f"{trace.source}: {replayed.prop.name} is no longer violated: "
            f"{replayed.drift or 'this schedule does not violate it'}"
        )
    trace = replace(trace, start=replayed.start)
    world = start_of(trace, replayed.prop)
    schedule = replayed.run.schedule
    found = realise_run(replayed.prop, world, schedule, timing, seconds=seconds, reorder=reorder)
    if not isinstance(found, Realised):
        return RealisedTrace(trace, replayed.prop, found, reordered=reorder)
    prop, timers = replayed.prop, {name: timing.timer(name, (0, 0)) for name in timing.timers}
    try:
        run = replay_in_time(world, found.schedule, prop, timers=timers)
    except PropertyError as error:
        said = f"it can happen, but cannot be checked in virtual time: {error}"
        return RealisedTrace(trace, prop, Undecided(said))
    if run.broken is None and prop not in run.reached:
        said = f"it can happen, but the timed run does not violate {prop.name}"
        return RealisedTrace(trace, prop, Undecided(said))
    return RealisedTrace(trace, prop, found, run)


# -- the command line ----------------------------------------------------------------------------


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `realise`."""
    command.description = (
        "Use an SMT solver to find a time for each step of a trace, within bounds on "
        "latency, clocks and timers, or to show that there are none. The world's Timing, if it has "
        "one, gives the defaults."
    )
    command.epilog = (
        "Exit codes: 0 the violation is impossible within the bounds, or the witness is "
        "possible; 1 the violation is possible; 2 bad usage or input; 3 inconclusive."
    )
    add = command.add_argument
    add("traces", nargs=1, type=Path, metavar="TRACE", help="a saved trace; its times are ignored")
    add(
        "--latency",
        type=seconds_range,
        metavar="MIN:MAX",
        help="range of message latency, in seconds; MIN: has no upper bound (default: 0:)",
    )
    add("--network", action="store_true", help="take the latencies from the scenario's links")
    add(
        "--drift",
        type=exact_seconds,
        metavar="RATE",
        help="largest clock drift, in seconds per second (default: 0)",
    )
    add(
        "--offset",
        type=seconds_range,
        metavar="MIN:MAX",
        help="range of the initial clock skew, in seconds (default: 0)",
    )
    add("--reorder", action="store_true", help="allow independent steps to change their order")
    add_timers(command)
    add(
        "--seconds",
        type=positive,
        default=60.0,
        metavar="S",
        help="time limit for the solver (default: 60)",
    )
    add("--save", type=trace_folder, metavar="FOLDER", help="save the timed trace in FOLDER")
    add_host_options(command)
    command.set_defaults(run=_realise)


def _realise(options: argparse.Namespace, console: Console) -> int:
    trace, use = read(*options.traces), partial(_realise_trace, options, console)
    return in_host(trace, options, use) if trace.test else use(trace)


def _realise_trace(options: argparse.Namespace, console: Console, trace: Trace) -> int:
    path = trace.source
    timing = _timing(options, start_of(trace, resolve(trace, Path.cwd())))
    limits = {"seconds": options.seconds, "reorder": options.reorder}
    made = realise_trace(trace, Path.cwd(), timing, **limits)
    console.out(f"{path}: {_summary_of(made)}", highlight=False)
    is_witness = made.prop.sort is Sort.REACHABLE
    console.out(str(made.found), highlight=False)
    if made.verdict is None:
        ruled_out = isinstance(made.found, Unrealisable) and not is_witness
        return ResultStatus.PASSED.value if ruled_out else ResultStatus.UNDECIDED.value
    if options.save is not None:
        words = ["--in-time", f"--pytest={options.pytest}"] if options.pytest else ["--in-time"]
        for name, each in options.timer:
            words += ["--timer", f"{name}={range_text(each)}"]
        origin = Origin(words=words, test=trace.test, options=trace.options)
        console.out(saved_trace(made.verdict, options.save, origin).text, highlight=False)
    return int(not is_witness)


def _timing(options: argparse.Namespace, world: World) -> Timing:
    check_timers(dict(options.timer), world)
    declared = world.tables.declared.timing or Timing()
    bounds = vars(declared) | {"timers": {**declared.timers, **dict(options.timer)}}
    for name in ("latency", "offset", "drift"):
        if getattr(options, name) is not None:
            bounds[name] = getattr(options, name)
    if not options.network:
        return Timing(**bounds)
    return Timing.of(world, **bounds)


def _summary_of(made: RealisedTrace) -> str:
    name = made.prop.name
    if made.run is None:
        orders = "in any order of independent steps" if made.reordered else "on this schedule"
        return f"{name}, {orders} and within these bounds:"
    did = "reached" if made.prop.sort is Sort.REACHABLE else "violated"
    return f"{name} is {did} in virtual time, at {made.run.seconds} s:"
