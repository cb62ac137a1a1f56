"""How often `runs()` finds a bug with Hypothesis's default settings, and how far it shrinks.

    python -m benchmarks.bugs.hypothesis_runs [--seeds 10] [--shrink] [MODEL ...]

For each model it prints the number of seeds with which the test fails. With `--shrink`, it also
prints the lengths of the reported runs, and how many of those have a step that can be removed.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable
from contextlib import suppress

import hypothesis
from hypothesis import HealthCheck, Phase, given, seed, settings

from benchmarks.harness.arguments import parse
from benchmarks.models.votes import has_two_leaders, voters
from happysim import DrawnRun, Property, ScheduleError, World, runs
from properties.raft.bugs.safety import same_term_double_vote, vote_lost_in_a_crash

# The health check measures wall-clock time, and the machine may be busy.
DEFAULTS = settings(database=None, max_examples=100, suppress_health_check=[HealthCheck.too_slow])
Check = Callable[[World], bool]


def model_of(prop: Property) -> tuple[Callable[[], World], Check]:
    """Return the scenario of the invariant `prop`, and a check for its violation."""
    return lambda: prop.scenario.afresh().worlds[""], lambda world: prop.judge(world) is not None


MODELS: dict[str, tuple[Callable[[], World], Check]] = {
    "double_vote": (voters, has_two_leaders),
    "correct_vote": (lambda: voters(forgets=False), has_two_leaders),
    "raft_votes_twice": model_of(same_term_double_vote),
    "raft_loses_vote": model_of(vote_lost_in_a_crash),
}


def failing_run(world: World, is_wrong: Check, number: int, shrinks: bool) -> DrawnRun | None:
    """Return the run that Hypothesis reports with the seed `number`, if any."""
    failed = []

    @seed(number)
    @settings(DEFAULTS, phases=[Phase.generate, *[Phase.shrink] * shrinks])
    @given(runs(world))
    def test(run: DrawnRun) -> None:
        if any(map(is_wrong, run.worlds)):
            failed.append(run)
            raise AssertionError

    with suppress(AssertionError):
        test()
    return failed[-1] if failed else None


def has_idle_step(run: DrawnRun, is_wrong: Check) -> bool:
    """Return whether `run` still ends in a wrong state without one of its steps."""
    for at in range(len(run.schedule)):
        with suppress(ScheduleError):
            if is_wrong(run.worlds[0].after(*run.schedule[:at], *run.schedule[at + 1 :])):
                return True
    return False


def main() -> None:
    """Print a line for each model."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("models", nargs="*", metavar="MODEL", default=[*MODELS])
    parser.add_argument("--seeds", type=int, default=10)
    parser.add_argument("--shrink", action="store_true")
    options = parse(parser, small="double_vote --seeds 1")
    print(f"Hypothesis {hypothesis.__version__}")
    for name in options.models:
        (scenario, is_wrong), began = MODELS[name], time.process_time()
        tried = (failing_run(scenario(), is_wrong, n, options.shrink) for n in range(options.seeds))
        found = [each for each in tried if each is not None]
        line = f"{name}: fails with {len(found)} of {options.seeds} seeds"
        if options.shrink:
            padded = sum(has_idle_step(each, is_wrong) for each in found)
            line += f", steps {sorted(len(each.schedule) for each in found)}, {padded} not minimal"
        print(f"{line}, {time.process_time() - began:.1f} s")


if __name__ == "__main__":
    main()
