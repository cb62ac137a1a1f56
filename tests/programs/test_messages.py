"""Verdicts about programs use the usual terms, and point at the user's code."""

from __future__ import annotations

import asyncio
import threading
from pathlib import Path

import pytest

from happysim import Stuck, World, check, explore, no_deadlock, program, run_programs


async def waits_forever() -> None:
    await asyncio.Event().wait()


def test_a_deadlock_is_called_a_deadlock() -> None:
    verdict = check(no_deadlock(lambda: World.of(program("main", waits_forever))))
    assert verdict.reason.startswith("deadlock: program main is blocked: waits_forever awaits")
    with pytest.raises(Stuck, match=r"^deadlock: waits_forever awaits Event\.wait"):
        run_programs(program("main", waits_forever))


def writes_on_two_threads(folder: str) -> None:
    def write() -> None:
        with open(f"{folder}/log", "w") as file:  # noqa: PTH123 - the builtin is under test
            file.write("x")

    thread = threading.Thread(target=write)
    thread.start()
    write()
    thread.join()


@pytest.mark.slow
def test_a_note_on_a_paused_thread_names_no_file_of_happysim(tmp_path: Path) -> None:
    notes = explore(World.of(program("main", writes_on_two_threads, str(tmp_path)))).notes
    places = [each for each in notes if "inside a builtin" in each]
    assert places
    assert all("(test_messages.py, line " in each for each in places), places
