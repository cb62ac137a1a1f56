"""Does the default budget take its nominal time?

    python -m benchmarks.speed.default_budget [NAME]...

Each model of benchmarks/models/correct gets one budget, in a process of its own with one worker.
The ratio is its CPU time to `--budget`. The exit code is 1 unless nine of ten ratios lie between
0.5 and 2. A model that is proved before its budget ends has no ratio.

With `--held-out`, the models are 15 that no price is fitted to. The exit code is 1 if the highest
ratio is more than twice their median, which does not depend on the speed of the machine.

With `--equal`, each model is searched with one worker, with two, and on the reference kernel. The
exit code is 1 if the work, states, steps or runs differ. That kernel is up to twenty times slower,
so the cap on CPU time is lifted; give it a smaller `--budget`.
"""

from __future__ import annotations

import argparse
import json
import math
import os
import statistics
import subprocess
import sys
import time

from benchmarks.harness.arguments import parse
from benchmarks.models.correct import HELD_OUT, STYLES
from happysim import Property, explore, portfolio
from happysim.spec import budget as budgets

MODELS = {f"{style}/{name}": prop for style, some in STYLES.items() for name, prop in some.items()}
UNFITTED = {f"{style}/{name}": some[name] for style, some in HELD_OUT.items() for name in some}
RATIO_MIN, RATIO_MAX, SHARE_MIN = 0.5, 2.0, 0.9


def measure(model: Property | list[Property], seconds: float, workers: int) -> dict:
    """Search `model` for one budget of `seconds`, and return its time and counts."""
    properties = model if isinstance(model, list) else [model]
    prop = properties[0]
    budgets.CAP_FACTOR = math.inf
    budget = budgets.Budget(seconds, must_yield=True)  # So that it never goes on.
    began = time.process_time()
    report = explore(prop.scenario, *properties, by=portfolio(workers=workers), budget=budget)
    if report.stopped != "budget" and not report[prop].holds:
        raise SystemExit(f"{prop.name} has not used its budget: {report[prop]}")
    return {
        "seconds": time.process_time() - began,
        "is_proved": report[prop].holds,
        "nominal": budget.limit / budgets.SECOND,
        "counts": [budget.work, report.worlds, report.steps, report.runs],
    }


def in_process(name: str, seconds: float, workers: int = 1, kernel: str = "native") -> dict:
    """Return `measure` for the model `name`, from a new interpreter."""
    command = [sys.executable, "-m", __spec__.name, name, f"--budget={seconds}", f"--one={workers}"]
    environment = {**os.environ, "HAPPYSIM_KERNEL": kernel}
    return json.loads(subprocess.check_output(command, env=environment))


def times(names: list[str], seconds: float) -> list[float]:
    """Print the time of each model, and return the ratios to their nominal time."""
    ratios = []
    for name in names:
        found = in_process(name, seconds)
        if found["is_proved"]:
            print(f"{name:34}{found['seconds']:6.1f} CPU s, proved within its budget", flush=True)
            continue
        ratio = found["seconds"] / found["nominal"]
        ratios.append(ratio)
        print(f"{name:34}{found['seconds']:6.1f} CPU s, {ratio:.2f} of nominal", flush=True)
    return ratios


def are_near_nominal(ratios: list[float]) -> bool:
    """Print how many `ratios` are near 1, and return whether that is enough."""
    near = sum(RATIO_MIN <= ratio <= RATIO_MAX for ratio in ratios)
    print(f"{near} of {len(ratios)} took between half and twice their nominal time")
    return near >= SHARE_MIN * len(ratios)


def are_alike(ratios: list[float]) -> bool:
    """Print how far the highest of `ratios` is above their median. Return whether it is near."""
    if not ratios:
        return True
    median = statistics.median(ratios)
    factor = max(ratios) / median
    print(f"the slowest of {len(ratios)} took {factor:.2f} times the median, {median:.2f}")
    return factor <= RATIO_MAX


def equal_counts(names: list[str], seconds: float) -> bool:
    """Print whether each model has the same counts in all three ways. Return whether all do."""
    equal = 0
    for name in names:
        ways = (1, "native"), (2, "native"), (1, "reference")
        first, *others = (in_process(name, seconds, *way)["counts"] for way in ways)
        is_equal = all(each == first for each in others)
        equal += is_equal
        print(f"{name:34}{first} {'equal' if is_equal else f'differs from {others}'}", flush=True)
    print(f"{equal} of {len(names)} have equal counts")
    return equal == len(names)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="parts of the names of the models to measure")
    parser.add_argument("--budget", type=float, default=budgets.SECONDS)
    parser.add_argument("--equal", action="store_true", help="compare the counts, not the time")
    parser.add_argument("--held-out", action="store_true", help="use models that were not fitted")
    parser.add_argument("--one", type=int, help=argparse.SUPPRESS)
    options = parse(parser, small="nodes/heartbeats --equal --budget 0.1")
    if options.one:
        model = (MODELS | UNFITTED)[options.names[0]]
        print(json.dumps(measure(model, options.budget, options.one)))
        return 0
    models = UNFITTED if options.held_out else MODELS
    names = [name for name in models if any(part in name for part in options.names or [""])]
    if not names:
        parser.error(f"no such model; choose from {', '.join(models)}")
    if options.equal:
        return int(not equal_counts(names, options.budget))
    is_good = are_alike if options.held_out else are_near_nominal
    return int(not is_good(times(names, options.budget)))


if __name__ == "__main__":
    sys.exit(main())
