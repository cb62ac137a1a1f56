"""Tests each mutant in a forked process, starting with the checks most likely to catch it.

The results of earlier runs only decide the order of the checks. A mutant counts as caught if, in
this run, a check fails with it and passes without it.
"""

from __future__ import annotations

import gc
import importlib
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from benchmarks.quality.mutants.checks import Checks, Outcome, path_of, with_checks
from benchmarks.quality.mutants.state import Measure, State, Trial, digest, marks_of
from benchmarks.quality.mutants.trial import codes_of, functions_of, load, swap
from happysim.front.commands.mutate.forking import TIME_RAN_OUT, Job, run_forked
from happysim.front.commands.mutate.mutants import Mutant
from happysim.spec.coverage.branches import tracing

# All times are CPU seconds. A check is traced for at most `_TRACED_SECONDS`. If it has not finished
# by then, it is assumed to take `_LONG_SECONDS`.
_TRACED_SECONDS, _LONG_SECONDS = 0.4, 2.0
_CHECK_SECONDS_MAX = 120.0
_RUN_SECONDS_MAX = 86_400.0
# A check also catches a mutant if it takes this many times as long, plus one second.
_SLOWDOWN_MAX = 5
_IMPORT = "the import"


@dataclass(frozen=True)
class Candidate:
    """A mutant of a file and its time limit. `is_explained` if it is expected to survive."""

    file: str
    mutant: Mutant
    seconds: float
    is_explained: bool = False


class MutantRunner:
    """Runs the checks in `paths` on mutants of the files `below`, and records them in `state`."""

    checks: Checks

    def __init__(
        self, root: Path, below: Path, paths: Sequence[str], state: State, processes: int
    ) -> None:
        self.root, self.below, self.paths = root, below, paths
        self.state, self.processes = state, processes
        self.digest = digest(*(root / path for path in paths))
        self.names: list[str] = []
        self.passed: dict[str, float] = {}

    def run(self, candidates: Sequence[Candidate]) -> None:
        """Test `candidates`. Raises `RuntimeError` if a check fails without any mutant."""
        alone(with_checks, self.root, partial(self._run, candidates))
        self.state.read()

    def _run(self, candidates: Sequence[Candidate], checks: Checks) -> None:
        self.checks = checks
        _import_engine()
        self.names, left = alone(self._in_place, candidates)
        self.state.read()
        self._try(left, self._load)

    def _in_place(self, candidates: Sequence[Candidate]) -> tuple[list[str], list[Candidate]]:
        """Test the mutants inside functions. Return all checks' names, and the other mutants."""
        self.names = [name for path in self.paths for name in self.checks.of(path)]
        self._measure([name for name in self.names if name not in self.state.measures])
        functions = functions_of({str(self.root / each.file) for each in candidates})
        for file in functions:
            codes_of(Path(file).read_text(), file)  # once, for all children

        def change(file: Path, changed: str) -> bool:
            return swap(functions[str(file)], file.read_text(), changed, str(file))

        inside = [each for each in candidates if not each.mutant.on_import]
        left = self._try(inside, change)
        return self.names, [*left, *(each for each in candidates if each.mutant.on_import)]

    def _load(self, file: Path, changed: str) -> bool:
        load(".".join(file.relative_to(self.root).with_suffix("").parts), changed, str(file))
        return True

    # -- the cost of checks ------------------------------------------------------------------------

    def _measure(self, names: Sequence[str]) -> None:
        if names:
            print(f"measuring {len(names):,} checks", flush=True)
        for file in self.below.rglob("*.py"):
            marks_of(file)  # once, for all children
        gc.freeze()  # a garbage collection in a child would copy every page
        jobs = (Job(name, self._measured, (name,), _CHECK_SECONDS_MAX) for name in names)
        for ended in run_forked(jobs, self.processes):
            if ended.fault is not None:
                raise RuntimeError(f"{ended.job.key} cannot be measured: {ended.fault}")
            self.state.add_measure(ended.result)

    def _measured(self, check: str) -> Measure:
        with tracing(lambda file: file.startswith(str(self.below))) as lines:
            outcome = self.checks.run(check, _TRACED_SECONDS)
        marks = {
            Path(file).relative_to(self.root).as_posix(): [marks_of(Path(file))[n] for n in at]
            for file, at in lines.items()
        }
        seconds = _LONG_SECONDS if outcome.is_cut else outcome.seconds
        return Measure(check, seconds, outcome.is_cut, marks)

    def _control(self, check: str) -> float:
        """Return the CPU seconds of `check` without a mutant. Raise if it fails even then."""
        if check not in self.passed:
            job = Job(check, self.checks.run, (check, _CHECK_SECONDS_MAX), 2 * _CHECK_SECONDS_MAX)
            (ended,) = run_forked(iter([job]), 1)
            outcome: Outcome = ended.result
            if why := ended.fault or outcome.wrong or (TIME_RAN_OUT if outcome.is_cut else ""):
                raise RuntimeError(f"with nothing changed, {check}: {why}")
            self.passed[check] = outcome.seconds
            self.state.add_measure(replace(self.state.measures[check], seconds=outcome.seconds))
        return self.passed[check]

    # -- trials ------------------------------------------------------------------------------------

    def _ranked(self, candidate: Candidate) -> list[Measure]:
        """Rank the checks: the last to catch it, then cheap, similarly named or nearby ones."""
        file, mutant = candidate.file, candidate.mutant
        last = self.state.trial(file, mutant.name)
        marks = {marks_of(self.root / file)[line] for line in mutant.lines}
        folder, stem = file.rpartition("/")[0], Path(file).stem
        merit: Counter[str] = Counter()
        for other, trials in self.state.trials.items():
            for trial in trials.values() if other.rpartition("/")[0] == folder else ():
                merit[trial.by] += 0.1 + (
                    20 / (1 + abs(trial.line - mutant.line)) if other == file else 0
                )
        measures = [self.state.measures[name] for name in self.names]
        running = {
            each.check for each in measures if not marks.isdisjoint(each.marks.get(file, ()))
        }
        costs: dict[str, float] = {}
        for name, measure in zip(self.names, measures, strict=True):
            cost = measure.seconds / (1 + merit[name]) / (10 if stem in path_of(name) else 1)
            if last is not None and last.by == name:
                costs[name] = 0
            elif name in running:
                costs[name] = cost
            elif file in measure.marks:
                # It may still reach the mutant, after its cut-off or because code has changed.
                costs[name] = cost * (1 if not running else 3 if measure.is_cut else 1000)
            elif mutant.on_import and any(each.startswith(folder) for each in measure.marks):
                costs[name] = 3 * cost
        # Checks in one file tend to miss the same mutants, so each further one ranks lower.
        seen: Counter[str] = Counter()
        for name in sorted(costs, key=costs.__getitem__):
            seen[path_of(name)] += 1
            costs[name] *= seen[path_of(name)]
        return [self.state.measures[name] for name in sorted(costs, key=costs.__getitem__)]

    def _attempt(
        self, candidate: Candidate, change: Callable[[Path, str], bool]
    ) -> tuple[str, Outcome] | None:
        """Return the catching check (or "") and its outcome; None if `change` cannot apply."""
        file, left = self.root / candidate.file, candidate.seconds
        changed = candidate.mutant.source(file.read_text())
        try:
            if not change(file, changed):
                return None
        except ImportError as error:
            return _IMPORT, Outcome(0, str(error))
        last = self.state.trial(candidate.file, candidate.mutant.name)
        for measure in self._ranked(candidate):
            is_last = last is not None and last.by == measure.check
            if left <= 0:
                break
            is_limited = measure.is_cut and not is_last
            limit = left if is_limited else 1 + 2 * _SLOWDOWN_MAX * measure.seconds
            outcome = self.checks.run(measure.check, limit)
            if outcome.is_cut and is_limited:
                break
            if outcome.wrong or outcome.is_cut:
                return measure.check, outcome
            left -= outcome.seconds
        return "", Outcome(0)

    def _try(
        self, candidates: Sequence[Candidate], change: Callable[[Path, str], bool]
    ) -> list[Candidate]:
        """Test `candidates`, and return those that `change` cannot apply."""
        left, again = [], []
        gc.freeze()
        jobs: Iterator[Job] = (
            Job(each, self._attempt, (each, change), each.seconds + _CHECK_SECONDS_MAX)
            for each in candidates
        )
        for ended in run_forked(jobs, self.processes):
            candidate = ended.job.key
            if ended.fault is not None:
                self._tell(candidate, "", f"the trial has no result: {ended.fault}")
            elif ended.result is None:
                left.append(candidate)
            else:
                check, outcome = ended.result
                usual = self._control(check) if check in self.state.measures else 0.0
                if outcome.is_cut and outcome.seconds < _SLOWDOWN_MAX * usual:
                    again.append(candidate)  # The check is slower than estimated.
                else:
                    self._tell(candidate, check, TIME_RAN_OUT if outcome.is_cut else outcome.wrong)
        return left + (self._try(again, change) if again else [])

    def _tell(self, candidate: Candidate, by: str, how: str) -> None:
        file, mutant = candidate.file, candidate.mutant
        source = digest(self.root / file)
        self.state.add_trial(Trial(file, mutant.name, mutant.line, by, how, source, self.digest))
        text = by or ("survived, as it may" if candidate.is_explained else "SURVIVED")
        print(f"{file}:{mutant.line}: {mutant.name}: {text}{how and ': '}{how}", flush=True)


def _import_engine() -> None:
    """Import the engine's lazily loaded modules once, instead of in every trial."""
    package = Path(sys.modules["happysim"].__path__[0])
    for layer in ("content", "model", "step", "worlds", "spec", "search", "sim", "kernel", "trace"):
        for file in sorted((package / layer).glob("[a-z]*.py")):
            importlib.import_module(f"happysim.{layer}.{file.stem}")


def alone(work: Callable[..., Any], *arguments: Any) -> Any:
    """Return `work(*arguments)` from a child process, so that this one imports nothing for it."""
    (ended,) = run_forked(iter([Job(None, work, arguments, _RUN_SECONDS_MAX, quiet=False)]), 1)
    if ended.fault is not None:
        raise RuntimeError(ended.fault)
    return ended.result
