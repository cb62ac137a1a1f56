"""`DrawnFindings`: lets a long check draw each finding once, whichever search or job finds it."""

from __future__ import annotations

from happysim.spec.failure_kinds import kind_of_verdict
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken


class DrawnFindings:
    """The `diagrams` of one suite or scenario, by the name of their property and their kind."""

    def __init__(self) -> None:
        self.diagrams: dict[tuple[str, str], str] = {}

    def __contains__(self, verdict: Broken) -> bool:
        return _key_of(verdict) in self.diagrams

    def add(self, verdict: Broken, diagram: str) -> None:
        """Record that `diagram` shows the failure of `verdict`."""
        self.diagrams.setdefault(_key_of(verdict), diagram)


def _key_of(verdict: Broken) -> tuple[str, str]:
    return invariant_of(verdict.of.name), kind_of_verdict(verdict)
