"""The error for a guard that raises. The counterexample ends with an attempt at its action."""

from __future__ import annotations

from happysim.errors import ProtocolError
from happysim.model.actions import Action
from happysim.sandbox.internal_errors import raise_if_internal


class GuardError(ProtocolError):
    """The `when=` guard of the action named `action`, or its `over=` function, has raised."""

    action: str

    @classmethod
    def of(cls, where: str, declared: Action, error: BaseException) -> GuardError:
        """Return the error to report because the guard of the action `declared` raised `error`.

        `where` describes the action, and begins the message.
        """
        raise_if_internal(error)
        said = f"{type(error).__name__}: {error}"
        if declared.over is None:
            made = cls(f"{where}: its guard raised {said}; a guard should only read fields")
        else:
            made = cls(f"{where}: its over= or its guard raised {said}")
        made.action = declared.name
        return made
