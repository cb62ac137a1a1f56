"""Measures the work that an input takes with a part of a search, and without it."""

from __future__ import annotations

import math
import multiprocessing
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from unittest.mock import patch

from happysim import Property, explore, portfolio
from happysim.spec.budget import SECOND, Budget, Decision, Outlook

LOST = math.inf

# Given a seed and a limit, returns the work that an input takes, or `LOST`. It may give up once it
# has passed the limit. If that is infinite, it ends where the product's default would.
Measure = Callable[[int, float], float]
# Returns a context in which a part is switched off.
Switch = Callable[[], AbstractContextManager[object]]


@dataclass(frozen=True)
class Row:
    """A `part` of a search, and an `input` that needs it.

    Attributes:
        unit: That of the results of `measure`.
        is_small: Whether the row is cheap enough for `make bench`.
    """

    part: str
    input: str
    measure: Measure
    switch_off: Switch
    unit: str = "s of work"
    is_small: bool = False


def returning(function: str, result: object) -> Switch:
    """Return a switch under which the `function` with this dotted name only returns `result`."""
    return partial(patch, function, lambda *arguments: result)


def default_on(module: str, name: str) -> Measure:
    """Return the `work_to_decide` of the property `name` of `module`, or of its `BUGS`."""

    def measure(seed: int, limit: float) -> float:
        model = import_module(module)
        prop = getattr(model, name, None) or model.BUGS[name]
        return work_to_decide(prop, seed, limit)

    return measure


def attempt(
    measure: Measure, seed: int, limit: float = math.inf, switch_off: Switch = nullcontext
) -> float:
    """Call `measure` in a process of its own, so that it finds nothing cached."""

    def run() -> None:
        with switch_off():
            sender.send(measure(seed, limit))

    fork = multiprocessing.get_context("fork")
    receiver, sender = fork.Pipe(duplex=False)
    child = fork.Process(target=run)
    child.start()
    child.join()
    if child.exitcode:
        raise SystemExit(f"an attempt with seed {seed} has failed")
    work: float = receiver.recv()
    return work


@dataclass(eq=False)
class _WorkBudget(Budget):
    """The default budget without its cap on time. It also stops after `most_work`."""

    most_work: float = math.inf

    @property
    def used(self) -> float:
        return self.work / self.limit

    def is_out_of_time(self) -> bool:
        return False

    def _allow(self, caps: float) -> None:
        self.hard_cap.seconds = math.inf

    def decide(
        self, work: int, undecided: Callable[[], Iterable[Property]], outlook: Callable[[], Outlook]
    ) -> Decision:
        if work > self.most_work:
            return Decision.STOP
        return super().decide(work, undecided, outlook)


def work_to_decide(prop: Property, seed: int, limit: float, is_bug: bool = False) -> float:
    """Return the work, in nominal seconds, after which the default violates or proves `prop`.

    If it `is_bug`, a proof is an error.
    """
    works: list[int] = []
    budget = _WorkBudget(most_work=limit * SECOND)
    with patch("happysim.search.turn_loop.note_work", works.append):
        report = explore(
            prop.scenario,
            prop,
            by=portfolio(seed=seed, workers=1),
            budget=budget,
            beyond_bound=False,
            past_exceptions=False,
        )
    assert not (is_bug and report[prop].holds), f"{prop.name} has a bug, but was proved"
    # A handler that raises has a verdict of its own.
    is_violated = any(verdict.broken for verdict in report.verdicts.values())
    if report[prop].unknown and not is_violated:
        return LOST
    # Timed runs of programs, and samples of their draws, report only to the budget.
    return max([*works, budget.work]) / SECOND
