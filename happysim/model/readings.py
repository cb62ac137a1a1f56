"""Readings: the clock values and full disks that a handler met in a run that is now replayed.

A search has no clock of its own. A step that reads one brings the values along, in the order in
which its handler asked for them. Each is one of:

    1500000        the node's clock showed so many nanoseconds
    "impl 1500"    a connected object's clock did, in a world without a timing
    "full"         a sync found the disk full
    "copied"       a simulation duplicated a message of the call that this step ends
"""

from __future__ import annotations

from happysim.errors import NoClock

FULL = "full"
# The call's number is then never used again. A scenario that declares duplicates needs no such
# reading, because it uses no number twice.
COPIED = "copied"
# A step without such a reading, as in a search, leaves the object its own clock.
OF_OBJECT = "impl "


class Readings:
    """The readings that one run of a handler has not used yet. Only the first can be taken."""

    __slots__ = ("_left",)

    def __init__(self, recorded: tuple[int | str, ...]) -> None:
        self._left = recorded

    def take_time(self, has_timing: bool) -> int | None:
        """Use up the next reading and return it, if it is of the node's clock. Else return None.

        If the world `has_timing`, the last reading is kept, and also answers all later reads.
        """
        reading = self._left[0] if self._left else None
        if not isinstance(reading, int):
            return None
        if len(self._left) > 1 or not has_timing:
            self._left = self._left[1:]
        return reading

    def take(self, word: str) -> bool:
        """Return whether the next reading is `word`, such as `FULL`, and if so use it up."""
        if not self._left or self._left[0] != word:
            return False
        self._left = self._left[1:]
        return True

    def has_object_time(self) -> bool:
        """Return whether the next reading is of a connected object's clock."""
        return bool(self._left) and str(self._left[0]).startswith(OF_OBJECT)

    def take_object_time(self) -> int | None:
        """Like `take_time`, for a connected object's clock."""
        if not self._left or not self.has_object_time():
            return None
        reading = str(self._left[0])
        self._left = self._left[1:]
        return int(reading.removeprefix(OF_OBJECT))


# It never changes, so all hosts without readings share it.
NO_READINGS = Readings(())


def no_clock(where: str, has_timing: bool) -> NoClock:
    """Return the error for the handler `where`, which reads a clock but has no reading."""
    if has_timing:
        return NoClock(
            f"{where}: these steps are untimed, although the world has a timing; `check` and "
            "simulations give them times. By hand, end a step with `reading NANOSECONDS`"
        )
    return NoClock(
        f"{where}: a search has no clock; use host.set_timer(name, seconds=...), or add "
        "timing=Timing() to World.of(...) or the suite, which lets `check` give it one"
    )
