"""Checks published job queues with the manual's recipe "every job is done, also after a crash".

    python -m benchmarks.implementations.job_queues [NAME ...] [--runs 20] [--states N]

For each queue it prints the verdict of the default strategy, and then counts that strategy's random
runs until `--runs` are complete, and a tenth as many have crashed during a job. The CPU time covers
both, and includes the server's. The inputs are in `queues_on_redis`, whose `confirm.py` repeats a
violation with real processes. pip installs the queues into a temporary folder.
"""

import argparse
import importlib
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.harness.cpu import cpu_seconds
from happysim import always, check, portfolio, reachable
from happysim.programs.servers.machine import missing
from happysim.programs.servers.redis.engine import Redis
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.spec.scenario import Bounds

PINS = "huey==3.5.6", "rq==3.1.0", "dramatiq==2.2.1", "celery==5.7.0", "redis==8.2.1"
QUEUES = "huey", "rq", "dramatiq", "celery"
INPUTS = "benchmarks.implementations.queues_on_redis"
MANUAL = ROOT / "docs" / "servers.md"
RECIPE = re.compile(r"<!-- file: no_lost_job.py -->\n```python\n(.*?)```", re.DOTALL)
SECONDS_MAX, STATES = 120, 100


def installed() -> Path:
    """Return a folder that holds the pinned releases, and install them if it is missing."""
    home = Path(tempfile.gettempdir(), "happysim-queues", sys.implementation.cache_tag, *PINS)
    if not (home / "site-packages").exists():
        shutil.rmtree(home, ignore_errors=True)
        pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check", "install"]
        subprocess.run([*pip, "--target", home / "partial", *PINS], check=True)
        (home / "partial").rename(home / "site-packages")
    return home / "site-packages"


class CountedRuns(CompleteRuns):
    """Counts the runs that are complete, that reach the first property, and that raise.

    No finding ends them.
    """

    complete = reaching = raising = 0

    def has(self, runs: int) -> bool:
        """Return whether `runs` are complete, and a tenth of that number reach the property."""
        return self.complete >= runs and self.reaching >= runs // 10

    def _take(self, result):
        walked = result.walked
        self.complete += walked.has_ended
        self.reaching += bool(walked.has_ended and walked.suspect and 0 in walked.suspect.found)
        self.raising += bool(walked.suspect and walked.suspect.has_raised)
        super()._take(result._replace(walked=walked._replace(suspect=None)))


def goes_on(world):
    return True


def is_down_during_a_job(world):
    return not world["worker"].is_up and world["cache"].query("EXISTS", "running") == 1


def measure(name: str, runs: int, states: int) -> bool:
    """Print the figures of the queue `name`, and return whether they are within the limits."""
    queue = sys.modules["my_queue"] = importlib.import_module(f"{INPUTS}.with_{name}")
    states = states or getattr(queue, "STATES", STATES)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "no_lost_job.py").write_text(RECIPE.findall(MANUAL.read_text())[0])
        sys.path.insert(0, folder)
        recipe = importlib.import_module("no_lost_job")
        recipe.PATIENCE, began = queue.PATIENCE, cpu_seconds()
        verdict = check(recipe.every_job_is_done, by=portfolio(workers=1), max_worlds=states)
        checked = cpu_seconds() - began
        crash = reachable(recipe.every_job_is_done.scenario)(is_down_during_a_job)
        # With `crash` alone, a run would end as soon as it has reached that.
        search = CheckedSearch(crash.scenario, [crash, always(crash.scenario)(goes_on)], Bounds())
        counted = CountedRuns(search, seed=1, workers=1)
        while not counted.has(runs) and cpu_seconds() - began < SECONDS_MAX:
            list(counted.advance(counted.work + 1))
    spent = cpu_seconds() - began
    print(
        f"{name:9} {spent:5.1f} s, {checked:.1f} of them for the verdict; {counted.complete} of "
        f"{counted.runs} runs complete, {counted.reaching} with a crash during a job, "
        f"{counted.raising} with a lost job\n  {verdict}"
    )
    if verdict.broken or counted.raising:
        print(f"  PYTHONPATH={installed()} python -m {INPUTS}.confirm {name}")
    return counted.has(runs) and spent <= SECONDS_MAX


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=QUEUES)
    parser.add_argument("--runs", type=int, default=20)
    parser.add_argument("--states", type=int, default=0, help="by default, each queue's own")
    options = parse(parser, small="huey --runs 1 --states 5")
    if reason := missing(Redis):
        print(f"skipped: {reason}")
    elif len(options.names) == 1:
        sys.path.insert(0, str(installed()))
        sys.exit(not measure(options.names[0], options.runs, options.states))
    else:  # Each queue gets a process in which no other has been imported.
        limits = f"--runs={options.runs}", f"--states={options.states}"
        codes = [
            subprocess.call([sys.executable, "-m", __spec__.name, e, *limits])
            for e in options.names
        ]
        sys.exit(any(codes))


if __name__ == "__main__":
    main()
