"""`FailedCommands`: after one error of an external node, no search runs its command again."""

from __future__ import annotations

from contextlib import suppress

from happysim.errors import ExternalError
from happysim.model.external_control import children_stopped, one_scenario
from happysim.spec.scenario import Scenario


class FailedCommands:
    """The first error of each command of external nodes."""

    def __init__(self) -> None:
        self._errors: dict[tuple[str, ...], ExternalError] = {}

    def first_like(self, error: Exception) -> Exception:
        """Record `error`. Return it, or an earlier error of the same command."""
        if isinstance(error, ExternalError) and error.command:
            return self._errors.setdefault(error.command, error)
        return error

    def error_for(self, scenario: Scenario) -> ExternalError | None:
        """Return the error of a command that `scenario` would run, without running that."""
        found: list[ExternalError] = []

        def permit(command: tuple[str, ...]) -> None:
            if command in self._errors:
                found.append(self._errors[command])
                raise ExternalError("its command has failed")

        if self._errors:
            # The search builds the scenario again, and reports any other error.
            with children_stopped(), one_scenario(permit), suppress(Exception):
                _ = scenario.afresh().worlds
        return next(iter(found), None)
