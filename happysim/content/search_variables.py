"""Context variables that hold the state of a search, which is no part of a program's state.

Each task and callback of a program has a copy of the context in which the search has called it.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Any

# Fingerprints leave these out. Otherwise a state's name, and so the meaning of a step's text, would
# differ between a search and a replay.
SEARCH_VARIABLES: set[ContextVar[Any]] = set()


def search_variable(name: str) -> ContextVar[Any]:
    """Return a new context variable called `name` whose default is None, for a search's state."""
    variable: ContextVar[Any] = ContextVar(name, default=None)
    SEARCH_VARIABLES.add(variable)
    return variable
