"""Reports, verdicts and jobs that are written by hand, so that no search has to run."""

from __future__ import annotations

from typing import Any

from happysim import Broken, Choice, Kind, Node, Property, Report, Verdict, World, action, always
from happysim.runner.seeded_jobs import JobResult, Part, failures_in
from happysim.runner.worker_searches import Search
from happysim.spec.bounded import bounded

UP = Choice(Kind.ACT, "a", what="up")


class Dial(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1


def invariant(name: str = "safe", **bounds: Any) -> Property:
    """Return an invariant that holds, over a new scenario of a `Dial` with these `bounds`."""

    @bounded(**bounds)
    def dial() -> World:
        return World.of(Dial("a"))

    return always(dial)(lambda world: True).over(dial, name)


def violation(prop: Property, reason: str = "it overflows", steps: int = 3) -> Broken:
    return Broken(prop, reason, (UP,) * steps)


def report_of(*verdicts: Verdict, **fields: Any) -> Report:
    by_property = {verdict.of: verdict for verdict in verdicts}
    counts = {"worlds": 0, "steps": 0, "depth": 0, "seconds": 0.0, "complete": False}
    return Report(verdicts[0].of.scenario, by_property, **{**counts, **fields})


def result_of(*verdicts: Verdict, states: tuple[int, ...] = (), **fields: Any) -> JobResult:
    """Return the result of a job, by default of one that has made its 10 runs of 50 steps."""
    report = report_of(*verdicts, **{"runs": 10, "steps": 50, "stopped": "runs", **fields})
    return JobResult(report, [*states], tuple(failures_in(report)), Part(1, 1))


def search_of(*properties: Property, policy: Any = None, **options: Any) -> Search:
    return Search(properties[0].scenario, [*properties], policy, options)
