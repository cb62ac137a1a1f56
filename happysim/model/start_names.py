"""The names of the initial states in which nodes have crashed inside their first `on_start`.

Traces hold such a name, as in `empty; start store crashing at sync 1`, so it is a file format.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.model.choice import Choice, Kind

_BETWEEN = "; "


def start_name(given: str, steps: Sequence[Choice]) -> str:
    """Return the name of the initial state that is like the `given` one, but for `steps`."""
    return _BETWEEN.join(filter(None, [given, *map(str, steps)]))


def crashes_of_start(name: str) -> tuple[Choice, ...]:
    """Return the crashes in the `name` of an initial state. One that the user gave has none."""
    steps = filter(None, map(Choice.parse, name.split(_BETWEEN)))
    return tuple(step for step in steps if step.kind is Kind.START and step.crashing)
