"""The kinds of properties."""

from __future__ import annotations

import enum


class Sort(enum.Enum):
    """The kind of a property, which determines when it is checked."""

    ALWAYS = "always"
    STEP_ALWAYS = "step_always"
    REACHABLE = "reachable"
    QUIESCENT = "quiescent"
    LINEARIZABLE = "linearizable"
    CONSISTENT = "consistent"
    ISOLATED = "isolated"
    NO_RAISE = "no_raise"
    MONITOR = "monitor"
    EVENTUALLY = "eventually"

    @property
    def is_of_runs(self) -> bool:
        """True if the property is about whole runs, not single states or steps."""
        return self in (Sort.MONITOR, Sort.EVENTUALLY)

    @property
    def is_of_goal(self) -> bool:
        """True if the property's function may be false in a state without a violation."""
        return self in (Sort.REACHABLE, Sort.EVENTUALLY)

    @property
    def is_of_clients(self) -> bool:
        """True if the property is only about the clients' history."""
        return self in (Sort.LINEARIZABLE, Sort.CONSISTENT, Sort.ISOLATED)
