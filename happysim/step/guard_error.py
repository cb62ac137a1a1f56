"""A guard that raises. In a counterexample the last step is the attempt to take its action."""

from __future__ import annotations

from happysim.errors import ProtocolError


class GuardError(ProtocolError):
    """The guard of `action` has raised."""

    action: str

    @classmethod
    def of(cls, where: str, action: str, error: BaseException) -> GuardError:
        """The error for what the guard let out."""
        said = f"{type(error).__name__}: {error}"
        made = cls(f"{where}: its guard raised {said}; a guard should only read fields")
        made.action = action
        return made
