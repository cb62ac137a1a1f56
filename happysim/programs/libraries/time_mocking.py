"""freezegun and time-machine, which are rejected because a program has a virtual clock."""

from __future__ import annotations

from typing import Any

from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _reject(sandbox: ProgramSandbox, *args: Any, **kwargs: Any) -> None:
    sandbox.loop.reject(
        "replaces the clocks of the whole process, as freezegun does",
        "its time is already virtual; sleep to advance it, or patch the function that it calls",
    )


# Which of these exist depends on the version. `Coordinates` is the former name of `Traveller`.
_FACTORIES = ("FrozenDateTimeFactory", "TickingDateTimeFactory", "StepTickTimeFactory")
_OF_FREEZEGUN = [f"{kind}.{move}" for kind in _FACTORIES for move in ("tick", "move_to")]
_OF_TIME_MACHINE = [
    f"{kind}.{move}" for kind in ("Traveller", "Coordinates") for move in ("shift", "move_to")
]

DECLARED = [
    Library(
        "freezegun",
        shims={f"freezegun.api:{each}": _reject for each in ("_freeze_time.start", *_OF_FREEZEGUN)},
    ),
    Library(
        "time_machine",
        shims={f"time_machine:{each}": _reject for each in ("travel.start", *_OF_TIME_MACHINE)},
    ),
]
