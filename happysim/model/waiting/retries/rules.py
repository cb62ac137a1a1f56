"""`RetryRules`: the options and the numberings that all nodes share in one search for a proof."""

from __future__ import annotations

import enum
from collections.abc import Collection, Hashable, Iterable, Mapping
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.model.waiting.calls import CallNumbers
from happysim.model.waiting.retries.runs import Place, Run
from happysim.model.waiting.tasks import Locking, Ready

# Restarts are counted up to this many. Later ones end no crowd, which only adds runs.
_RESTARTS_MAX = 3

# `Ghost.loaded` during a step, and so after a crash within one. Such a crash is a step of its own
# only if it leaves another state than a crash after the step, as real numbers of calls often do.
IN_STEP = -1


class Naming(enum.Enum):
    """What names a call, beside its caller, its callees and its requests.

    `REQUEST` adds nothing and has the fewest states, but a second read accepts the answer to the
    first. `STATE` adds the task, and the node's fields and restarts.
    """

    REQUEST = enum.auto()
    STATE = enum.auto()


def name_of_call(caller: str, requests: Iterable[tuple[str, Frozen]]) -> Hashable:
    """Return the name under `Naming.REQUEST` of a call of `requests`, each with its callee."""
    return caller, frozenset(requests)


class Ghost(NamedTuple):
    """What this lowering keeps in the field `call_numbers`, which it does not need otherwise.

    `loaded` is the number of the run that has been taken from a crowd for one answer, or 0,
    or `IN_STEP`.
    """

    restarts: int = 0
    loaded: int = 0

    @classmethod
    def of(cls, numbers: CallNumbers) -> Ghost:
        """Return the ghost in `numbers`. An initial state has real numbers there."""
        highest, free = numbers
        return cls(*free) if highest < 0 else cls()

    @property
    def numbers(self) -> CallNumbers:
        """The value for the field."""
        return CallNumbers(-1, tuple(self)) if any(self) else CallNumbers()


class Crowds(NamedTuple):
    """The `places` of the crowds of one class, and the `routines` that wait there."""

    places: frozenset[Place]
    routines: frozenset[int]
    has_ready: bool
    has_queued: bool

    @classmethod
    def at(cls, places: Collection[Place]) -> Crowds:
        """Return the crowds at `places`."""
        return cls(
            places=frozenset(places),
            routines=frozenset(each.routine for place in places for each in place.awaits),
            has_ready=any(Ready in place.waits for place in places),
            has_queued=any(Locking in place.waits for place in places),
        )


class RetryRules:
    """Names calls by `naming`, and has a crowd at each of `places`.

    The initial states have real calls. `first_calls` has the number of each, by its `name_of_call`.
    Its retries get that number too, because another one would only add states.

    Attributes:
        crowds: Those of each class that has any.
        obstacle: Why it may lack a real run, once a handler has shown that.
    """

    def __init__(
        self, naming: Naming, places: Collection[Place], first_calls: Mapping[Hashable, int]
    ) -> None:
        self.naming = naming
        self.crowds = {
            kind: Crowds.at([place for place in places if place.kind is kind])
            for kind in {place.kind for place in places}
        }
        self.obstacle = ""
        self._highest_call = max(first_calls.values(), default=0)
        self._names = dict(first_calls)
        self._run_numbers: dict[tuple[type, Frozen], int] = {}
        self._runs: list[tuple[type, Frozen]] = []

    def number_of_call(self, name: Hashable) -> int:
        """Return the number of the calls that have this `name`."""
        return self._names.setdefault(name, self._highest_call + len(self._names) + 1)

    def number_of(self, run: Run, kind: type) -> int:
        """Return the number of `run` in a node of the class `kind`. It is above 0."""
        key = kind, freeze(run)
        if key not in self._run_numbers:
            self._runs.append(key)
            self._run_numbers[key] = len(self._runs)
        return self._run_numbers[key]

    def is_alive(self, member: tuple[int, int], kind: type, ghost: Ghost) -> bool:
        """Return whether the `member` of a crowd may still wait in a node of the class `kind`."""
        number, restarts = member
        # The count of restarts has a limit, so it may not show an upgrade.
        return restarts == ghost.restarts and self._runs[number - 1][0] is kind

    def run(self, number: int) -> Run:
        """Return a new copy of the run with this `number`."""
        run: Run = thaw(self._runs[number - 1][1])
        return run

    def restarted(self, kind: Any, fields: tuple[Frozen, ...]) -> tuple[Frozen, ...]:
        """Return the `fields` of a node of the class `kind` with one more restart."""
        if kind.happysim_routines is None:
            return fields
        index = kind.happysim_fields.index("call_numbers")
        restarts = 0
        if self.naming is Naming.STATE or kind in self.crowds:
            restarts = min(Ghost.of(thaw(fields[index])).restarts + 1, _RESTARTS_MAX)
        return (*fields[:index], freeze(Ghost(restarts).numbers), *fields[index + 1 :])
