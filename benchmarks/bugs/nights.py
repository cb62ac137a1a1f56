"""How well does `--for` use its time, and how many findings does one bug give?

    python -m benchmarks.bugs.nights time [--for 2m] [MODEL...]    first job, and the work repeated
    python -m benchmarks.bugs.nights findings [--for 30s] [NAME...]   findings for each property

`time` checks models of benchmarks/models/correct together in strict mode, so that their searches go
on. Repeated work is the time of the turns after which a search has started over, as a part of the
CPU time of the check. `findings` checks each suite of night_variants.py.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing

from benchmarks.harness import ROOT
from benchmarks.models.correct import STYLES
from benchmarks.planted import night_variants
from happysim.runner.long_check import LongCheck, seconds_of
from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.runner import Runner, Stage
from happysim.runner.worker_searches import Search
from happysim.spec.budget import SECONDS
from happysim.suites import Suite

MODELS = {f"{style}/{name}": prop for style, some in STYLES.items() for name, prop in some.items()}
USUAL_MODELS = "nodes/raft", "liveness/leases", "cluster/election"


class TimedCheck(LongCheck):
    """A long check that records when it has handed out its `first_job`."""

    first_job = None

    def _job(self, *arguments):
        self.first_job = self.first_job or time.perf_counter()
        return super()._job(*arguments)


class Turns(Observer):
    """Records the seconds of the turns of each search."""

    def __init__(self):
        self.seconds = {}

    def on_turn(self, queued, report, scenario):
        self.seconds.setdefault(queued, []).append(report.seconds)


def use_of_time(names, seconds):
    properties = [MODELS[name] for name in names or USUAL_MODELS]
    queue = [
        QueuedSearch(Search(prop.scenario, [prop], None, {}, budget=SECONDS, is_strict=True))
        for prop in properties
    ]
    turns, began, used = Turns(), time.perf_counter(), sum(os.times()[:4])
    runner = Runner(turns, first=Stage.FIRST_LOOK)
    runner.long = TimedCheck(began + seconds, seed=1, goes_on=True)
    with closing(runner):
        runner.run(queue)
        runner.run_jobs(queue)
    lasted, used = time.perf_counter() - began, sum(os.times()[:4]) - used
    repeated = sum(sum(lengths[:-1]) for lengths in turns.seconds.values())
    jobs = sum(series.totals.jobs for series in runner.series)
    print(f"{lasted:.0f} s, {used:.0f} CPU seconds, {jobs} jobs")
    if runner.long.first_job is not None:
        print(f"the first job began after {runner.long.first_job - began:.1f} s")
    print(f"{repeated:.1f} s were repeated, {repeated / used:.1%} of the CPU time")


def findings(names, seconds):
    suites = [name for name, each in vars(night_variants).items() if isinstance(each, Suite)]
    for name in names or suites:
        with tempfile.TemporaryDirectory() as folder:
            words = [
                "-m",
                "happysim",
                "check",
                f"benchmarks/planted/night_variants.py::{name}",
                "--json",
            ]
            words += ["--for", f"{seconds}s", "--seed", "1", "--save", folder]
            done = subprocess.run(
                [sys.executable, *words], cwd=ROOT, capture_output=True, check=False
            )
        counts = Counter(each["name"] for each in json.loads(done.stdout)["findings"])
        listed = ", ".join(f"{prop} {count}" for prop, count in counts.items())
        print(f"{name:28} at most {max(counts.values(), default=0)}: {listed}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["time", "findings"], nargs="?", default="time")
    parser.add_argument("names", nargs="*")
    parser.add_argument("--for", dest="seconds", type=seconds_of)
    options = parser.parse_intermixed_args()
    if options.what == "time":
        use_of_time(options.names, options.seconds or 120)
    else:
        findings(options.names, options.seconds or 30)


if __name__ == "__main__":
    main()
