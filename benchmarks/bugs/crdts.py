"""How fast and how sharp are the CRDT suites?

    python -m benchmarks.bugs.crdts WHAT [NAME]...

WHAT is one of:

- `speed`: the updates a second of the sample, against a plain loop on the same class. The loop
  makes as many updates and merges in a run, on plain objects and without copies. It compares the
  replicas once, at the end.
- `times`: the CPU seconds of each correct suite. The exit code is 1 unless all hold.
- `bugs`: for each bug and seed, the runs and the CPU seconds until it is found, and its steps. The
  exit code is 1 if one is missed.

A NAME is one of benchmarks/bugs/crdt_models, or FILE::VARIABLE for another suite.
"""

from __future__ import annotations

import argparse
import random  # noqa: TID251 - the plain loop
import runpy
import sys
import time
from dataclasses import replace

from benchmarks.bugs.crdt_models import BUGGY, CORRECT
from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from happysim import explore
from happysim.suites.crdts.laws import Law
from happysim.suites.crdts.replicas import data_type_of
from happysim.suites.crdts.sample import Sample
from happysim.suites.crdts.shrinking import replicas_in, updates_in


def search(suite, **changes):
    """Return the report on `suite` with these `changes` to its strategy, and the CPU seconds."""
    members = list(suite)
    scenario, began = members[0].scenario, time.process_time()
    report = explore(scenario, *members, by=replace(scenario.bounds.by, workers=1, **changes))
    return report, time.process_time() - began


def plain_loop(definition, sizes):
    """Make a run for each of `sizes`: its replicas, its updates, and its merges before the end."""
    draw = random.Random(1)

    def choose(options):
        return draw.choice(list(options))

    for count, updates, merges in sizes:
        replicas = [definition.kind(name) for name in "abcde"[:count]]
        is_update = [True] * updates + [False] * merges
        draw.shuffle(is_update)
        for step in is_update:
            if step:
                function, _, takes_choose = draw.choice(definition.updates)
                function(draw.choice(replicas), *[choose][:takes_choose])
            else:
                definition.receive(*draw.sample(replicas, 2))
        first, *others = replicas
        for other in others:
            definition.receive(first, other)
        for other in others:
            definition.receive(other, first)
            assert definition.value(other) == definition.value(first)


def speed(suites, runs):
    """Print the speed of the sample of each state-based suite."""
    rows = [("", "plain loop, updates/s", "sample, updates/s", "ratio")]
    for name, suite in suites.items():
        data_type = data_type_of(next(iter(suite)).scenario.worlds[""])
        if not data_type.definition.is_state_based:
            continue
        _, seconds = search(suite, only_samples=True, runs=runs)
        sizes = []
        for steps in map(Sample(data_type, [*Law], 1).sampler.execution, range(runs)):
            count, updates = max(2, len(replicas_in(steps))), updates_in(steps)
            sizes.append((count, updates, max(0, len(steps) - updates - 2 * (count - 1))))
        began = time.process_time()
        plain_loop(data_type.definition, sizes)
        plain = time.process_time() - began
        total = sum(updates for _, updates, _ in sizes)
        ratio = plain / seconds
        rows.append((name, f"{total / plain:,.0f}", f"{total / seconds:,.0f}", f"{ratio:.2f}"))
    print(table(rows))


def times(suites):
    """Print the time of each suite, and return whether all hold."""
    rows, all_hold = [("", "verdict", "runs", "CPU seconds")], True
    for name, suite in suites.items():
        report, seconds = search(suite)
        weakest = min(report.verdicts.values(), key=lambda each: (not each.broken, each.holds))
        all_hold &= weakest.holds
        rows.append((name, str(weakest), f"{report.runs:,}", f"{seconds:.1f}"))
    print(table(rows))
    return all_hold


def bugs(suites, seeds):
    """Print how each bug is found with each of so many `seeds`, and return whether all are."""
    rows, all_found = [("", "runs", "CPU seconds", "steps")], True
    for name, suite in suites.items():
        trials = []
        for seed in range(1, seeds + 1):
            report, seconds = search(suite, seed=seed)
            lengths = [len(each.schedule) for each in report.verdicts.values() if each.broken]
            all_found &= bool(lengths)
            steps = f"{min(lengths)}-{max(lengths)}" if lengths else "missed"
            trials.append((str(report.runs), f"{seconds:.1f}", steps))
        rows.append((name, *map(" ".join, zip(*trials, strict=True))))
    print(table(rows))
    return all_found


def suite_named(name):
    path, _, variable = name.partition("::")
    return runpy.run_path(path)[variable] if variable else (CORRECT | BUGGY)[name]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", nargs="?", default="bugs", choices=["speed", "times", "bugs"])
    parser.add_argument("names", nargs="*")
    parser.add_argument("--runs", type=int, default=4000, help="for speed")
    parser.add_argument("--seeds", type=int, default=3, help="for bugs")
    options = parse(parser, small="bugs stops_at_tombstone --seeds 1")
    suites = {name: suite_named(name) for name in options.names}
    if options.what == "speed":
        speed(suites or CORRECT, options.runs)
        return True
    if options.what == "times":
        return times(suites or CORRECT)
    return bugs(suites or BUGGY, options.seeds)


if __name__ == "__main__":
    sys.exit(not main())
