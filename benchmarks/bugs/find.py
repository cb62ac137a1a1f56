"""Which strategy finds deep bugs from the initial state?

    python -m benchmarks.bugs.find [NAME]...

There are five sets of bugs:

- `prefixed`: the broken variants of the repository whose scenarios begin after a scripted
  prefix. Here they begin in the initial state, with the same nodes, clients and faults, and without
  `within`, `max_depth` or a strategy of their own.
- `other`: the protocols of planted/deep_bugs, which happysim does not ship.
- `stuck`: the public availability bugs of planted/stuck_bugs, which violate liveness properties.
- `public`: the public safety bugs of planted/public_bugs, in three styles of model.
- `timed`: the public bugs of planted/timed_bugs, whose fixes are safe only under their `Timing`.

About a third of each set, chosen by a hash of the name, is never used for tuning, and is reported
apart. held_out.txt lists those of all sets but `other`, so that a rename or a new bug does not
change them. Each attempt runs in a process of its own, and ends after `--seconds` of CPU time. A
counterexample counts only if it replays. For each seed, the output has the CPU seconds to the bug
and the steps that the search took (`Report.steps`), or `-` for a miss.

Each attempt has a control: the same scenario, property, strategy and seed with the correct class.
It replays the counterexample, and then searches for as long as the attempt took to find it, but for
at least 2 CPU seconds. If any control of a bug is violated, that bug is not counted.
`--correct` searches only the correct classes, each for the whole `--seconds`.

Under a `Timing`, a counterexample counts only if its times obey the rules and its last step
violates the property. The control is the search alone, because a fix may change when steps happen.
"""

from __future__ import annotations

import argparse
import math
import multiprocessing
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from multiprocessing.connection import wait
from pathlib import Path
from statistics import median

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from benchmarks.planted import deep_bugs, public_bugs, stuck_bugs, timed_bugs
from benchmarks.planted.prefixed_bugs import control, digest, from_the_start, prefixed
from happysim import (
    Broken,
    Policy,
    Property,
    ScheduleError,
    bfs,
    check,
    delays,
    explore,
    guided,
    pct,
    portfolio,
    replay,
    uniform,
)
from happysim.search.timing.validation import CheckedRun
from happysim.search.validation import forbidden_step
from happysim.spec.property import Sort
from happysim.spec.run_rules import RunKind

with suppress(ModuleNotFoundError):  # Windows has none, and its tests import this module.
    import resource

CONTROL_SECONDS_MIN = 2
ENDLESS = 10**9
MODELS = {"other": deep_bugs, "stuck": stuck_bugs, "public": public_bugs, "timed": timed_bugs}
SETS = ["prefixed", *MODELS]
POLICIES: dict[str, Callable[[int], Policy]] = {
    "portfolio": lambda seed: portfolio(seed=seed),
    "guided": partial(guided, runs=ENDLESS),
    "bfs": lambda seed: bfs(),
    "uniform": partial(uniform, runs=ENDLESS),
    "pct": partial(pct, runs=ENDLESS, depth=5),
    "delays": partial(delays, runs=ENDLESS),
}


def is_held_out(group: str, name: str) -> bool:
    if group == "other":
        return digest(f"held out {name}")[0] % 3 == 0
    return name in Path(__file__).with_name("held_out.txt").read_text().split()


@dataclass(frozen=True)
class Found:
    """A violation, and the CPU seconds and steps that it took to find."""

    seconds: float
    steps: int
    schedule: tuple[str, ...]
    reason: str
    is_valid: bool = True


def has_timing(prop: Property) -> bool:
    return prop.scenario.tables.declared.timing is not None


def is_timed_counterexample(verdict: Broken) -> bool:
    """Return whether `verdict` has a run that its `Timing` allows, and that ends in a violation."""
    if verdict.rules.kind is not RunKind.TIMED or forbidden_step(verdict):
        return False
    prop = verdict.of
    run = CheckedRun(prop.scenario.worlds[verdict.start], verdict.schedule, is_of_liveness=False)
    for choice in verdict.schedule:
        before = run.world
        run.take(choice)
    result = prop(before, run.world) if prop.sort is Sort.STEP_ALWAYS else prop(run.world)
    return result is not True


def search(prop: Property, policy: Policy, suspect: tuple[str, ...] = ()) -> Found | None:
    """Look for a violation of `prop` along the schedule `suspect`, and then with `policy`."""
    verdict, steps = None, len(suspect)
    if suspect:
        with suppress(ScheduleError):  # The correct class need not send the same messages.
            verdict = check(prop, by=replay(suspect))
    if verdict is None or not verdict.broken:
        report = explore(prop.scenario, prop, by=policy)
        # A handler that raises has a verdict of its own.
        verdict = max(report[prop], *report.verdicts.values(), key=lambda each: each.broken)
        steps = report.steps
    took = time.process_time()
    if not verdict.broken:
        return None
    assert has_timing(prop) or check(prop, by=replay(verdict.schedule)).broken
    is_valid = not has_timing(prop) or is_timed_counterexample(verdict)
    return Found(took, steps, tuple(map(str, verdict.schedule)), verdict.reason, is_valid)


def attempt(
    prop: Property, policy: Policy, seconds: int, suspect: tuple[str, ...] = ()
) -> Found | None:
    """Run `search` in a process of its own, which is killed a CPU second after `seconds`."""

    def run() -> None:
        resource.setrlimit(resource.RLIMIT_CPU, (seconds + 1, seconds + 1))
        there.send(search(prop, policy, suspect))

    fork = multiprocessing.get_context("fork")
    here, there = fork.Pipe(duplex=False)
    # A daemonic process forks no workers, so its own CPU time is all that the search takes.
    child = fork.Process(target=run, daemon=True)
    child.start()
    wait([here, child.sentinel])
    found: Found | None = here.recv() if here.poll() else None
    child.join()
    if (child.exitcode or 0) > 0:
        sys.exit(f"the attempt on {prop.name} failed")
    return found


def measure(
    bug: Property, correct: Property, policy: Policy, seconds: int
) -> tuple[Found | None, Found | None]:
    """Return any violation of `bug` that is found within `seconds`, and any of its control."""
    found = attempt(bug, policy, seconds)
    if found is None or found.seconds > seconds or not found.is_valid:
        return None, attempt(correct, policy, CONTROL_SECONDS_MIN)
    effort = max(CONTROL_SECONDS_MIN, math.ceil(found.seconds))
    return found, attempt(correct, policy, effort, () if has_timing(bug) else found.schedule)


def seconds_of(attempts: list[Found | None]) -> list[float]:
    return [each.seconds if each else math.inf for each in attempts]


def steps_of(attempts: list[Found | None]) -> list[float]:
    return [each.steps if each else math.inf for each in attempts]


def shown(values: list[float], decimals: int) -> str:
    return " ".join("-" if each == math.inf else f"{each:,.{decimals}f}" for each in values)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", help="parts of the names of bugs (default: all)")
    add("--sets", nargs="+", choices=SETS, default=SETS)
    add("--first", type=int, default=40, help="bugs to take of each set (default 40)")
    add("--by", nargs="+", choices=POLICIES, default=["portfolio"])
    add("--seeds", type=int, default=1, help="default 1")
    add("--seconds", type=int, default=60, help="CPU seconds of one attempt (default 60)")
    add("--held-out", action="store_true", help="only the bugs that are never used for tuning")
    add("--correct", action="store_true", help="search the correct classes instead of the bugs")
    options = parse(parser, small="fences_only_writes --sets other --seconds 3")
    attempts: dict[tuple[str, str, str], list[Found | None]] = {}
    excluded: list[str] = []
    for group in options.sets:
        bugs = prefixed() if group == "prefixed" else MODELS[group].BUGS
        names = [n for n in bugs if not options.names or any(part in n for part in options.names)]
        if options.held_out:
            names = [name for name in names if is_held_out(group, name)]
        for name in names[: options.first]:
            part = "held out" if is_held_out(group, name) else "tuning"
            if group == "prefixed":
                bug, correct = from_the_start(bugs[name]), control(bugs[name])
            else:
                bug, correct = bugs[name], MODELS[group].CORRECT[name]
            taken: dict[str, list[Found | None]] = {}
            wrong: list[Found] = []
            for by in options.by:
                policies = map(POLICIES[by], range(1, options.seeds + 1))
                results = [
                    (attempt(correct, each, options.seconds), None)
                    if options.correct
                    else measure(bug, correct, each, options.seconds)
                    for each in policies
                ]
                taken[by] = [found for found, _ in results]
                wrong += [found for _, found in results if found]
                costs = f"{shown(seconds_of(taken[by]), 1)} s, {shown(steps_of(taken[by]), 0)}"
                print(f"{name:72} {part:9} {by:10} {costs} steps", flush=True)
            if wrong:
                steps, reason = len(wrong[0].schedule), wrong[0].reason or "violated"
                excluded.append(f"  {name}, in {steps} steps: {reason}")
            else:
                for by, made in taken.items():
                    attempts.setdefault((group, part, by), []).extend(made)
    if not attempts and not excluded:
        parser.error("no bug has such a name")
    if excluded:
        print("\nNot counted, because the correct class fails too:", *excluded, sep="\n")
    outcome = "accused" if options.correct else "found"
    rows = [("set", "part", "strategy", outcome, "median CPU seconds", "median steps")]
    for key, made in sorted(attempts.items()):
        found = sum(each is not None for each in made)
        medians = shown([median(seconds_of(made))], 1), shown([median(steps_of(made))], 0)
        rows.append((*key, f"{found} of {len(made)}", *medians))
    print(f"\n{table(rows)}")


if __name__ == "__main__":
    main()
