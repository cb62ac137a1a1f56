"""Do the properties notice a change of the protocols?

    python -m benchmarks.quality.mutation [FILE]...

Changes one operator, constant or statement of a protocol's source at a time, and runs scenarios and
tests until one fails. A mutant that none of them catches has survived: either the change makes no
difference, or a property is missing. `--sample` and `--seed` draw a sample from each file. The bugs
listed in mutants/listed_bugs.toml are always included.

Each finished trial is saved in `--state`, and the next run resumes from there. A caught mutant is
not retried until its source changes, and a survivor not until a check changes. Exits with 1 if a
survivor has no reason in mutants/survivors.toml. docs/verification.md has the results, and
mutants/mutant_runner.py describes a trial.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from benchmarks.harness import ROOT
from benchmarks.harness.table import table
from benchmarks.quality.mutants.listed_bugs import listed_bugs
from benchmarks.quality.mutants.mutant_runner import Candidate, MutantRunner
from benchmarks.quality.mutants.state import State, Trial, digest
from happysim.front.commands.mutate.mutants import mutants, sample
from properties.support.files import correct_files

PROTOCOLS = ROOT / "happysim" / "protocols"
REASONS = ROOT / "benchmarks/quality/mutants/survivors.toml"
LISTED_BUGS = ROOT / "benchmarks/quality/mutants/listed_bugs.toml"
TESTS = ("tests/protocols/**/test_*.py", "tests/sim/test_timeout_check.py")
# The time limit for a mutant that has a listed reason to survive.
EXPLAINED_SECONDS = 0.25


def files(*patterns: str) -> list[str]:
    """Return the paths that match `patterns`, relative to the root."""
    found = (path for pattern in patterns for path in ROOT.glob(pattern))
    return sorted(path.relative_to(ROOT).as_posix() for path in found)


def reasons() -> dict[str, dict[str, str]]:
    """Return the reasons why mutants survive, by file and name."""
    return tomllib.loads(REASONS.read_text())


def lines_of(commit: str) -> set[str]:
    """Return all protocol lines in `commit`, so that a moved line does not count as new."""
    command = ["git", "grep", "-h", "-e", "", f"{commit}^{{tree}}", "--", str(PROTOCOLS)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        raise argparse.ArgumentTypeError(f"git finds no protocols in {commit!r}; name a commit")
    return {line.strip() for line in done.stdout.splitlines()}


def chosen(options: argparse.Namespace) -> list[Candidate]:
    """Return the mutants that `options` select."""
    found, explained, listed = [], reasons(), listed_bugs(LISTED_BUGS, ROOT)
    for file in options.files:
        source = (ROOT / file).read_text()
        every, lines = mutants(source, options.assignments), source.splitlines()
        drawn = set(sample(every, options.sample, options.seed))
        if options.since:
            drawn |= {each for each in every if lines[each.line - 1].strip() not in options.since}
        for mutant in (*(each for each in every if each in drawn), *listed.get(file, ())):
            is_explained = mutant.name in explained.get(file, {})
            seconds = EXPLAINED_SECONDS if is_explained else options.seconds
            found.append(Candidate(file, mutant, seconds, is_explained))
    return found


def is_known(candidate: Candidate, last: Trial | None, checks: str, survivors: bool) -> bool:
    """Return whether the `last` trial of `candidate` is still valid."""
    if last is None or last.source != digest(ROOT / candidate.file):
        return False
    return bool(last.by) or candidate.is_explained or (last.checks == checks and not survivors)


def report(candidates: Sequence[Candidate], state: State) -> tuple[str, list[str]]:
    """Return a table of results by file, and the unexplained survivors with their lines."""
    counts: dict[str, Counter[str]] = {}
    wanting = []
    for each in candidates:
        trial = state.trials[each.file][each.mutant.name]
        fate = "caught" if trial.by else "explained" if each.is_explained else "unexplained"
        short = each.file.removeprefix("happysim/protocols/")
        counts.setdefault(short, Counter()).update(["tried", fate])
        if fate == "unexplained":
            line = (ROOT / each.file).read_text().splitlines()[trial.line - 1].strip()
            wanting.append(f"{each.file}:{trial.line}: {line}\n  {trial.mutant}")
    counts["together"] = sum(counts.values(), Counter())
    columns = ("tried", "caught", "explained", "unexplained")
    rows = [(name, *(str(row[each]) for each in columns)) for name, row in counts.items()]
    return table([("file", *columns), *rows]), wanting


def parser() -> argparse.ArgumentParser:
    """Return the parser of the command line."""
    made = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    add = made.add_argument
    add("files", nargs="*", help="default: all of happysim/protocols/")
    add("--sample", type=int, default=40, help="mutants of a file (default 40; 0: listed bugs)")
    add("--seed", type=int, default=1, help="of the sample (default 1)")
    add("--since", type=lines_of, metavar="COMMIT", help="and all mutants of lines written since")
    add("--assignments", action="store_true", help="leave out assignments to fields, too")
    add("--properties", action="store_true", help="try by properties/ alone, without tests")
    add("--seconds", type=float, default=60.0, help="of a trial, at most (default 60)")
    add("--processes", type=int, default=2)
    add("--state", type=Path, default=ROOT / "build" / "mutation")
    add("--survivors", action="store_true", help="try again what has survived without a reason")
    add("--again", action="store_true", help="try every mutant again")
    return made


def main() -> int:
    options, sources = parser().parse_args(), files("happysim/protocols/**/*.py")
    options.files = options.files or sources
    if unknown := set(options.files) - set(sources):
        parser().error(f"no files of happysim/protocols/: {', '.join(sorted(unknown))}")
    if options.sample < 0 or options.seconds <= 0 or options.processes < 1:
        parser().error("--seconds and --processes are above 0, and --sample is not below")
    state = State(options.state, "properties" if options.properties else "all")
    paths = [path.as_posix() for path in correct_files()]
    paths += [] if options.properties else files(*TESTS)
    runner, candidates = (
        MutantRunner(ROOT, PROTOCOLS, paths, state, options.processes),
        chosen(options),
    )
    left = []
    for each in candidates:
        last = None if options.again else state.trial(each.file, each.mutant.name)
        if not is_known(each, last, runner.digest, options.survivors):
            left.append(each)
    if left:
        runner.run(left)
    counted, wanting = report(candidates, state)
    print(counted, f"{len(left):,} of them were tried in this run.", *wanting, sep="\n\n")
    if wanting:
        print(f"\nWrite a property or a test for each, or a reason in {REASONS.relative_to(ROOT)}.")
    return int(bool(wanting))


if __name__ == "__main__":
    sys.exit(main())
