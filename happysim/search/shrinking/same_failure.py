"""Keeps a shrinker on the failure that it was given, and collects the others that turn up."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from happysim.model.raised import raised_in
from happysim.spec.failure_kinds import kind_of_failure
from happysim.spec.identity.failed_check import check_in
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken


class SameFailure:
    """Decides whether a candidate fails as `broken` does; see `failure_kinds.py`."""

    def __init__(self, broken: Broken) -> None:
        self._prop = broken.of
        self._names = broken.of.scenario.tables.names
        self._kinds: dict[str, str] = {}
        # By kind: the length of the shortest such run, and the function that makes its verdict.
        self._others: dict[str, tuple[int, Callable[[], Broken]]] = {}
        # If the reason is missing or is only the text of an exception, the first run supplies it.
        self._kind: str | None = None
        self._is_observed = False
        has_text = broken.reason and broken.of.sort is not Sort.NO_RAISE
        if has_text or raised_in(broken.reason) or check_in(broken.reason):
            self.expect(broken.reason)

    def expect(self, reason: str) -> None:
        """Take `reason`, from a replay of the original run, for the failure to keep."""
        self._kind = self._kind_of(reason)
        self._is_observed = check_in(reason) is not None

    def matches(self, reason: str) -> bool:
        """Return whether `reason` describes the failure to keep."""
        if self._kind is None:
            self.expect(reason)
        # A reason from a file is only text, so the first run with its wording supplies the check.
        if not self._is_observed and check_in(reason) and self._kind_of(str(reason)) == self._kind:
            self.expect(reason)
        return self._kind_of(reason) == self._kind

    def accepts(self, reason: str, steps: int, verdict: Callable[[], Broken]) -> bool:
        """Like `matches`, but record another failure, with its `steps` and its `verdict`."""
        if self.matches(reason):
            return True
        kind = self._kind_of(reason)
        if kind not in self._others or steps < self._others[kind][0]:
            self._others[kind] = steps, verdict
        return False

    def accepts_verdict(self, found: Broken) -> bool:
        """Like `accepts`, for a candidate that is a verdict already."""
        return self.accepts(found.reason, len(found.schedule), lambda: found)

    def others(self) -> Iterator[Broken]:
        """Yield the shortest candidate of each other kind. These have not been validated."""
        for _, verdict in self._others.values():
            yield verdict()

    def _kind_of(self, reason: str) -> str:
        if raised_in(reason) or check_in(reason):  # The same text may have different causes.
            return kind_of_failure(self._prop, reason, self._names)
        if reason not in self._kinds:
            self._kinds[reason] = kind_of_failure(self._prop, reason, self._names)
        return self._kinds[reason]
