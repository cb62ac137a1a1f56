"""Rejects a violation that is caused by state leaking from one run of a program into the next.

happysim resets a program's globals between runs, but not those of the standard library, of
frameworks or of code in C. If a property reads such state, it sees the sum of all runs so far. That
shows in two ways: a replay on a new instance changes what the property reads of an old one, or the
initial state violates an invariant that it satisfied when the search began.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from happysim.errors import NotReproduced
from happysim.model.choice import Choice
from happysim.spec.property import Property, PropertyError, Sort
from happysim.worlds.confirmation import confirm
from happysim.worlds.world import World

_READERS = (Sort.ALWAYS, Sort.STEP_ALWAYS, Sort.QUIESCENT, Sort.EVENTUALLY)


class LeakCheck:
    """Detects leaked state: compares the values that `prop` reads before and after a replay."""

    def __init__(self, prop: Property, start: World) -> None:
        self._prop, self._start = prop, start
        self._step: tuple[World, ...] = start, start
        self._first: dict[tuple[str, ...], str] = {}

    def before_replay(self, *step: World) -> None:
        """Record the values that the property reads, to compare them after a replay.

        `step` holds the worlds before and after the last step. The default is the initial one.
        """
        self._step = step or self._step
        self._first = self._read()

    def after_replay(self, has_steps: bool) -> None:
        """Raise `NotReproduced` if the replay changed what the property reads in earlier states.

        That shows that state leaks between runs. `has_steps` is true if the counterexample has
        steps, so that the initial state satisfied the property at first.
        """
        if not self._first:  # It reads nothing that a run could change.
            return
        now = self._read()
        changed = [key for key, text in now.items() if self._first.get(key, text) != text]
        # A property that takes from a queue changes what it reads by itself.
        if changed and self._read() == now:
            name, _, source = key = changed[0]
            how = f"another run changed {source} of program {name} from {self._first[key]:.60} to"
            raise self.error(f"{how} {now[key]:.60}")
        if self._prop.sort is Sort.ALWAYS and self._initial_state_has_turned(has_steps):
            raise self.error("the initial state satisfied it at first, and does not any more")

    def _initial_state_has_turned(self, has_steps: bool) -> bool:
        programs = self._start.tables.programs
        assert programs is not None
        # Reads come from a cache, except while they are logged.
        was_satisfied = has_steps or self._check(self._start) is None
        with programs.reading():
            return was_satisfied and self._check(self._start) is not None

    def _read(self) -> dict[tuple[str, ...], str]:
        programs, sort = self._start.tables.programs, self._prop.sort
        if programs is None or sort not in _READERS:
            return {}
        with programs.reading() as read:
            self._check(*self._step[sort is not Sort.STEP_ALWAYS :])
        return {(*at, key): text for at, values in read.items() for key, text in values.items()}

    def _check(self, *worlds: World) -> str | None:
        with suppress(PropertyError):  # It may raise in a state for which it was not written.
            return self._prop.judge(*worlds)
        return None

    def error(self, how: str) -> NotReproduced:
        """Return the error for leaked state. `how` describes the symptom."""
        return NotReproduced(
            f"the violation of {self._prop.name} may not repeat from a fresh start: {how}. This is "
            "a limit of happysim, which cannot reset state in the standard library, in a framework "
            "or in C. Keep that state in a global that the program's own code uses"
        )


def confirm_violation(prop: Property, start: World, schedule: Sequence[Choice]) -> None:
    """Replay `schedule` from `start`, and raise `NotReproduced` if `prop` reads leaked state."""
    check = LeakCheck(prop, start)
    confirm(start, schedule, check.before_replay)
    check.after_replay(has_steps=bool(schedule))
