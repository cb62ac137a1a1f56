"""The error for a guard that raises. The counterexample ends with an attempt at its action."""

from __future__ import annotations

from happysim.errors import ProtocolError
from happysim.model.actions import Action
from happysim.model.node import Node
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.step.usage.exceptions import missing_on_node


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
        if problem := _missing_name(error):
            made = cls(f"{where}: in its guard, {problem}")
        elif declared.over is None:
            made = cls(f"{where}: its guard raised {said}; a guard should only read fields")
        else:
            made = cls(f"{where}: its over= or its guard raised {said}")
        made.action = declared.name
        return made


def _missing_name(error: BaseException) -> str:
    if isinstance(error, AttributeError) and isinstance(error.obj, Node):
        return missing_on_node(error.obj.__class__, error.name or "", has_host=False)
    if isinstance(error, NameError) and error.name in ("host", "world"):
        return f"there is no `{error.name}`; a guard gets only its node, and reads its fields"
    return ""
