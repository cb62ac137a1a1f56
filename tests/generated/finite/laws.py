"""Checks the properties of a design through the public API, under these laws.

proofs-are-right       Nothing holds that the oracle refutes.
failures-are-right     Nothing is broken that the oracle confirms. A counterexample obeys the
                       assumption, and that of `converges` or `recovers` ends in a dead state.
unnamed-writes         Leaving out `updates=`, or a part of it, never turns `Broken` into `Holds`.
advice-is-accepted     The `updates=` that a warning shows is accepted, and proves nothing false.
excluded-states        A pass under `assuming=` stands if the excluded step is removed instead.
harmless-clock         A property's read of the clock hides no violation, and a handler's proves
                       nothing false.

It runs as a command in the folder of a `design.json`, and prints JSON.
"""

from __future__ import annotations

import ast
import contextlib
import json
import re
import runpy
import sys
from collections.abc import Callable
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from happysim import Broken, ScenarioError, Verdict, World, check
from happysim.invariants import converges
from tests.generated.finite.design import Design
from tests.generated.finite.oracle import Graph, TooLarge
from tests.generated.finite.write import IN_FLIGHT_MAX, source
from tests.generated.trial import Breach

_STATES_MAX = 20_000
# The budget of a timed check without a read of the clock. A timed proof would take seconds.
_TIMED_STATES_MAX = 400
# A sample may miss a deeper violation, which breaks no law.
_TIMED_STEPS_MAX = 5
_TIMED_TARGETS = 2
# The manual allows such a failure although a late message could still bring an agreement.
_ONLY_IF_PROMPT = "as long as messages arrive promptly"
_ADVICE = re.compile(r'as in updates=("[^"]*"|\[[^]]*\])')


class File:
    """The model file of `design`, which is written to `path` and run."""

    def __init__(self, design: Design, path: Path) -> None:
        path.write_text(source(design), encoding="utf-8")
        self.design = design
        self.names = runpy.run_path(str(path))
        self.is_possible = self.names.get("is_possible", lambda world: True)

    def check(self, name: str, states_max: int = _STATES_MAX) -> Verdict:
        prop = self.names[f"my_{name}"]
        return check(prop, workers=1, max_worlds=states_max, beyond_bound=False)

    def graph(self, first: World | None = None) -> Graph:
        return Graph(self.design, first or self.names["cluster"](), self.is_possible)

    def refuting(self, name: str, graph: Graph) -> set[int]:
        """Return the states of `graph` that refute the property `name`."""
        if name == "recovers":
            return graph.unrecoverable(self.names["goal_of_recovers"])
        if name == "eventually":
            return graph.starving(self.names["goal_of_eventually"])
        return graph.diverging()


class Checks:
    """The checks of `design`, with its files in `folder`.

    Attributes:
        verdicts: Those of the design itself, by the name of the property.
        graph: The oracle's states, or None if there are too many.
    """

    def __init__(self, design: Design, folder: Path) -> None:
        self.design = design
        self.folder = folder
        self.file = File(design, folder / "model.py")
        self.stage = "check"
        self.verdicts: dict[str, Verdict] = {}
        self.breaches: list[Breach] = []
        self.graph: Graph | None = None
        with contextlib.suppress(TooLarge):
            self.graph = self.file.graph()

    def run(self) -> None:
        for name in self.design.claims:
            self.check(name)
        for stage, arguments in self.design.stages.items():
            self.stage = stage
            STAGES[stage](self, *arguments)

    def breach(self, law: str, detail: str) -> None:
        self.breaches.append(Breach(law, self.stage, detail))

    def variant(self, name: str, **changes: Any) -> File:
        return File(replace(self.design, **changes), self.folder / f"{name}.py")

    def check(self, name: str) -> Verdict:
        """Check the property `name`, and compare its verdict with the oracle's."""
        verdict = self.verdicts[name] = self.file.check(name)
        if self.graph is None:
            return verdict
        if verdict.holds:
            self._check_proof(name, self.graph)
        elif isinstance(verdict, Broken):
            self._check_failure(name, verdict, self.graph)
        return verdict

    def _check_proof(self, name: str, graph: Graph) -> None:
        refuting = self.file.refuting(name, graph)
        if self.design.gossips_freely and not self.design.strategy:
            refuting &= graph.inside(lambda world: len(world.in_flight) <= IN_FLIGHT_MAX)
        if refuting:
            steps = graph.path_to(min(refuting))
            self.breach(
                "proofs-are-right", f"{name} holds, but the oracle refutes it after {steps}"
            )

    def _check_failure(self, name: str, verdict: Broken, graph: Graph) -> None:
        world = self.file.names["cluster"]()
        for choice in verdict.schedule:
            world = world.step(choice)
            if not self.file.is_possible(world):
                self.breach("failures-are-right", f"{name} takes the excluded step {choice}")
                return
        if name == "eventually":
            is_right = bool(self.file.refuting(name, graph))
        else:
            is_right = 0 in self.file.refuting(name, self.file.graph(world))
        if not is_right and _ONLY_IF_PROMPT not in verdict.reason:
            self.breach("failures-are-right", f"{name} is broken, unlike for the oracle: {verdict}")


def _unnamed(checks: Checks) -> None:
    if "converges" not in checks.verdicts or not checks.design.updates:
        return
    names = ["unnamed", "partly_named"] if len(checks.design.updates) > 1 else ["unnamed"]
    for name in names:
        if checks.check(name).holds and checks.verdicts["converges"].broken:
            checks.breach("unnamed-writes", f"converges is broken, but {name} holds")
    notes = " ".join(note for name in names for note in checks.verdicts[name].notes)
    for argument in sorted(set(_ADVICE.findall(notes))):
        _paste(checks, argument)


def _paste(checks: Checks, argument: str) -> None:
    names = checks.file.names
    updates = ast.literal_eval(argument)
    names["my_advised"] = converges(names["cluster"], value="value", updates=updates)
    try:
        verdict = checks.file.check("advised")
    except ScenarioError as error:
        checks.breach("advice-is-accepted", f"updates={argument} is rejected: {error}")
        return
    if verdict.holds and checks.verdicts["converges"].broken:
        checks.breach("advice-is-accepted", f"converges is broken, but updates={argument} holds")


def _excluded(checks: Checks) -> None:
    design = checks.design
    if design.assumption != "never":
        return
    file = checks.variant("removed", assumption="", removed_step=design.assumed_step)
    for name, verdict in checks.verdicts.items():
        if verdict.holds and file.check(name).broken:
            detail = f"{name} holds if {design.assumed_step} is ruled out, but not if it is removed"
            checks.breach("excluded-states", detail)


def _clock(checks: Checks, latency: str) -> None:
    """Aim timed invariants at the values that the replicas reach last within a few steps."""
    graph = checks.graph
    if graph is None:
        return
    targets = {}
    for world, depth in zip(graph.worlds, graph.depths, strict=True):
        if 0 < depth <= _TIMED_STEPS_MAX:
            targets[str([world[name].value for name in checks.design.replicas])] = True
    for target in list(targets)[-_TIMED_TARGETS:]:
        timed = {"timing": {"latency": latency}, "claims": {"always": target}, "strategy": ""}
        verdict = checks.variant("timed", **timed).check("always", _TIMED_STATES_MAX)
        if not isinstance(verdict, Broken) or len(verdict.schedule) > _TIMED_STEPS_MAX:
            continue
        if not checks.variant("property", clock_reader="property", **timed).check("always").broken:
            checks.breach("harmless-clock", f"a read by a property hides the values {target}")
            return
        # If a handler reads the clock, runs are only sampled, and may miss a rare order.
        if checks.variant("handler", clock_reader="handler", **timed).check("always").holds:
            checks.breach("harmless-clock", f"a read by a handler proves that {target} never occur")
            return


STAGES: dict[str, Callable[..., None]] = {
    "unnamed": _unnamed,
    "excluded": _excluded,
    "clock": _clock,
}


def finding(verdict: Verdict) -> str:
    """Return "proved", "found" or "open", like `trial.finding`. A warning makes a pass open."""
    if verdict.broken:
        return "found"
    has_warning = any(note.is_caveat for note in verdict.notes)
    return "proved" if verdict.holds and not has_warning else "open"


def main(words: list[str]) -> int:
    """Print the findings and the breaches of the design in the JSON file that `words` name."""
    [path] = map(Path, words)
    with contextlib.redirect_stdout(sys.stderr):
        checks = Checks(Design.from_json(path.read_text(encoding="utf-8")), Path.cwd())
        checks.run()
    for name, verdict in checks.verdicts.items():
        sys.stderr.write("\n  ".join([f"{name}: {verdict}", *verdict.notes]) + "\n")
    outcome = {
        "findings": {name: finding(verdict) for name, verdict in checks.verdicts.items()},
        "breaches": [asdict(breach) for breach in checks.breaches],
        "is_too_large": checks.graph is None,
    }
    json.dump(outcome, sys.stdout)
    return 0
