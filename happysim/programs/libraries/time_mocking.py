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


DECLARED = [
    Library(
        "freezegun",
        shims={
            f"freezegun.api:{each}": _reject
            for each in (
                "_freeze_time.start",
                "FrozenDateTimeFactory.tick",
                "FrozenDateTimeFactory.move_to",
            )
        },
    ),
    Library("time_machine", shims={"time_machine:travel.start": _reject}),
]
