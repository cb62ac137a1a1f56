"""What a check gains from all cores, and from more time. Run it on an idle machine with Linux.

    python -m benchmarks.speed.cores jobs [--for 45s] [KIND...]   steps a second under --for
    python -m benchmarks.speed.cores suites [NAME...]             wall-clock time of ordinary checks
    python -m benchmarks.speed.cores night [--for 15m] [KIND]     memory and speed over time

The first two compare the default with `--workers 1`. The checks are in `models/sampled.py`.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.models import sampled
from happysim.runner.long_check import LongCheck, seconds_of
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.series import Series
from happysim.runner.worker_searches import Search
from happysim.search.check import group_by_scenario
from happysim.suites import Suite

KINDS = "nodes", "connected_suite", "timed", "stuck", "program_suite"
SUITES = "raft", "election"


def series_of(kind):
    found = getattr(sampled, kind)
    groups = group_by_scenario([*found] if isinstance(found, Suite) else [found])
    searches = [Search(scenario, group, None, {}) for scenario, group in groups]
    return [Series(search, QueuedSearch(search).so_far()) for search in searches]


def run_jobs(check, every, tick=lambda: None):
    for ended in filter(None, check.run(every, check.pool(every), tick)):
        assert not ended.is_news, "a correct model was accused"


def steps_per_second(kind, seconds, workers):
    """Return the steps a second, and the cores that were busy, which vary less between runs."""
    used = sum(os.times()[:4])
    check = LongCheck((began := time.perf_counter()) + seconds, 1, workers)
    every = series_of(kind)
    run_jobs(check, every)
    lasted, used = time.perf_counter() - began, sum(os.times()[:4]) - used
    return sum(each.totals.steps for each in every) / lasted, used / lasted


def jobs(kinds, seconds):
    for kind in kinds or KINDS:
        (one, _), (every, cores) = (steps_per_second(kind, seconds, n) for n in (1, None))
        gain = f"{every / one:.2f} times, on {cores:.2f} cores"
        print(f"{kind:16} {one:9,.0f} {every:9,.0f} steps/s  {gain}", flush=True)


def command(name, *options):
    with tempfile.TemporaryDirectory() as folder:
        target = f"benchmarks/models/sampled.py::{name}"
        words = [sys.executable, "-m", "happysim", "check", target, "--json", "--save", folder]
        began = time.perf_counter()
        done = subprocess.run([*words, *options], cwd=ROOT, capture_output=True, check=False)
    results = json.loads(done.stdout)["results"]
    return time.perf_counter() - began, [(e["name"], e["verdict"], e["run"]) for e in results]


def suites(names):
    for name in names or SUITES:
        (one, alone), (every, shared) = command(name, "--workers", "1"), command(name)
        same = "equal" if alone == shared else "DIFFERENT"
        print(f"{name:16} {one:6.1f} {every:6.1f} s  {every / one:.2f} times, {same} verdicts")


def memory_mib():
    """Return the proportional set size of this process and its descendants."""
    total, pids = 0, [str(os.getpid())]
    for pid in pids:
        with suppress(OSError):
            total += int(Path(f"/proc/{pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0])
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                pids += children.read_text().split()
    return total / 1024, len(pids)


def night(kind, seconds):
    """Print the peak memory and the speed in each fifth of the time, and the processes left."""
    check, samples = LongCheck((began := time.perf_counter()) + seconds, 1), []
    every = series_of(kind)

    def tick():
        if not samples or time.perf_counter() - began > samples[-1][0] + 1:
            steps = sum(each.totals.steps for each in every)
            samples.append((time.perf_counter() - began, memory_mib()[0], steps))

    run_jobs(check, every, tick)
    samples.append((seconds, 0, sum(each.totals.steps for each in every)))
    for end in (seconds * part / 5 for part in range(1, 6)):
        lasted, _, steps = (known := [each for each in samples if each[0] <= end])[-1]
        peak = max(mib for at, mib, _ in known if at > end - seconds / 5)
        print(f"{end:6.0f} s  {peak:6.0f} MiB  {steps / lasted:9,.0f} steps/s since the start")
    print(f"{memory_mib()[1] - 1} processes and {threading.active_count() - 1} threads are left")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["jobs", "suites", "night"], nargs="?", default="jobs")
    parser.add_argument("names", nargs="*")
    parser.add_argument("--for", dest="seconds", type=seconds_of)
    options = parse(parser, small="jobs nodes --for 2s")
    if options.what == "jobs":
        jobs(options.names, options.seconds or 45)
    elif options.what == "suites":
        suites(options.names)
    else:
        night([*options.names, "connected_suite"][0], options.seconds or 900)


if __name__ == "__main__":
    main()
