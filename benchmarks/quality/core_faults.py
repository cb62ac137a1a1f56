"""Which faults in the core does `make test` catch?

    python -m benchmarks.quality.core_faults COMMAND

The core is `model`, `step`, `worlds`, `spec`, `search`, `trace` and `runner`. All work is done in
a copy of the checkout, and its results are kept in `build/core_faults`.

reach     Runs `make test` with probes, and records which test reaches which block of the core.
          Repeat it after a change to the core. Further arguments go to pytest: give the paths of
          new tests to add them, or `-m slow` for `gaps`.
sample    Draws faults at random, and runs on each the likeliest tests that reach it, for at most
          `--seconds`. It lists the survivors. A second call with the same seed tries only those.
          `--within model/waiting` draws only from that folder or file of the package.
together  Plants all survivors of a sample at once, and runs every test that reaches one of them.
          Each test that fails is then tried on each survivor alone.
gaps      Lists the slow tests that reach the most new blocks for their cost, the costly tests that
          reach no block of their own, and the files with the most blocks that no test reaches.

A test catches a fault if it fails or hangs with it, and passes without it. A fault that
`faulty_core/equivalent.toml` lists changes no behavior, so a sample skips it. Write tests for the
survivors of one seed, and measure with another.

To compare two versions, measure each with its own `--checkout` and `--folder`, and name the other
in `--shared-with`. Both then get the same faults, from the functions that have the same file, name
and source in both.
"""

from __future__ import annotations

import argparse
import json
import sys
import tomllib
from pathlib import Path

from benchmarks.harness import ROOT
from benchmarks.quality.faulty_core import gaps
from benchmarks.quality.faulty_core.copies import Copy
from benchmarks.quality.faulty_core.faults import (
    Fault,
    batches,
    faults_within,
    first_catch,
    planted,
    shared_faults,
    shuffled_faults,
)
from benchmarks.quality.faulty_core.probes import core_files
from benchmarks.quality.faulty_core.reach import Reach, Test, record

EQUIVALENT = ROOT / "benchmarks/quality/faulty_core/equivalent.toml"


class Sample:
    """The faults of one seed, and for each that is caught the test that has caught it."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.copy = Copy.of(options.checkout, options.folder / f"seed_{options.seed}")
        self.reach = Reach(options.folder / "reach")
        equivalent = tomllib.loads(EQUIVALENT.read_text())
        faults = shuffled_faults(self.copy.root, options.seed)
        if options.within:
            faults = faults_within(faults, options.within)
        if options.shared_with:
            faults = shared_faults(faults, self.copy.root, options.shared_with)
        self.faults = [fault for fault in faults if fault.name not in equivalent][: options.count]
        self.path = options.folder / f"seed_{options.seed}.json"
        saved = json.loads(self.path.read_text()) if self.path.exists() else {}
        self.caught: dict[str, str] = saved.get("caught", {})
        self.passed: dict[str, list[str]] = saved.get("passed", {})

    def save(self) -> None:
        self.path.write_text(json.dumps({"caught": self.caught, "passed": self.passed}))

    def survivors(self) -> list[Fault]:
        return [fault for fault in self.faults if fault.name not in self.caught]

    def reaching(self, fault: Fault) -> list[Test]:
        return self.reach.likeliest(fault.file, fault.mutant.line)

    def run(self, fault: Fault, tests: list[str], cost: float) -> None:
        """Run on `fault` those of `tests` that it has not passed yet, unless it is caught."""
        passed = self.passed.setdefault(fault.name, [])
        untried = [test for test in tests if test not in passed]
        if not untried or fault.name in self.caught:
            return
        if test := first_catch(self.copy, fault, untried, cost):
            self.caught[fault.name] = test
            print(f"caught   {fault.name}\n      by {test}", flush=True)
        else:
            passed += untried
        self.save()

    def run_likeliest(self, seconds: float) -> None:
        for fault in self.survivors():
            for tests, cost in batches(self.reaching(fault), seconds):
                self.run(fault, tests, cost)
            if fault.name not in self.caught:
                print(f"survives {fault.name}", flush=True)

    def run_together(self) -> None:
        survivors = self.survivors()
        tests = {test.id: test for fault in survivors for test in self.reaching(fault)}
        if not tests:
            return
        with planted(self.copy, survivors):
            failed = self.copy.failures(sorted(tests), "--numprocesses=auto", cpu_limit=None)
        for fault in survivors:
            suspects = [test for test in self.reaching(fault) if test.id in failed]
            self.run(fault, [test.id for test in suspects], sum(test.seconds for test in suspects))

    def confirm(self) -> None:
        """Withdraw each catch by a test that fails without a fault, too."""
        tests = sorted(set(self.caught.values()))
        if not tests:
            return
        broken = self.copy.failures(tests, cpu_limit=None)
        for test in broken:
            print(f"fails without a fault: {test}")
        self.caught = {name: test for name, test in self.caught.items() if test not in broken}
        self.save()

    def report(self) -> None:
        survivors = self.survivors()
        print(f"\n{len(self.faults) - len(survivors)} of {len(self.faults)} faults are caught")
        for fault in survivors:
            reaching = {test.id for test in self.reaching(fault)}
            tried = reaching.intersection(self.passed.get(fault.name, ()))
            where = f"line {fault.mutant.line}, {len(tried)} of {len(reaching)} tests tried alone"
            print(f"{fault.name}\n    {where}")


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("command", choices=["reach", "sample", "together", "gaps"])
    parser.add_argument("--checkout", type=Path, default=ROOT, help="another version to measure")
    parser.add_argument(
        "--shared-with", type=Path, metavar="CHECKOUT", help="draw only faults that it has too"
    )
    parser.add_argument("--within", metavar="PATH", help="draw only from this part of the core")
    parser.add_argument("--folder", type=Path, default=ROOT / "build" / "core_faults")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=60, help="the faults in a sample")
    parser.add_argument("--seconds", type=float, default=20, help="CPU time of a fault's tests")
    options, pytest_arguments = parser.parse_known_args()
    if options.shared_with and not core_files(options.shared_with):
        parser.error(f"--shared-with {options.shared_with} is not a checkout of happysim")
    options.checkout = options.checkout.resolve()
    options.folder = options.folder.resolve()
    records = options.folder / "reach"

    if options.command == "reach":
        copy = Copy.of(options.checkout, options.folder / "probed")
        exit_code = record(copy, records, pytest_arguments)
        print(f"pytest's output is in {copy.root.with_suffix('.log')}")
        return exit_code
    if pytest_arguments:
        parser.error(f"only `reach` takes arguments for pytest: {' '.join(pytest_arguments)}")
    if not records.exists():
        parser.error(f"{records} is missing; run the command `reach` first")
    if options.command == "gaps":
        gaps.report(Reach(records))
        return 0

    sample = Sample(options)
    if options.command == "sample":
        sample.run_likeliest(options.seconds)
    else:
        sample.run_together()
    sample.confirm()
    sample.report()
    return 0


if __name__ == "__main__":
    sys.exit(main())
