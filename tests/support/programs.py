"""Verdicts on programs."""

from __future__ import annotations

import asyncio
from functools import partial

from happysim import World, always, bfs, check, program
from happysim.programs.loop import settle
from happysim.search.programs.until_raised import until_raised
from tests.support.approximations import as_emulated, is_complete


def verdict_on(*programs, **world):
    """Check that `programs` neither raise nor block forever. The verdict has the search's notes."""
    verdict, _ = until_raised(lambda: World.of(*programs, **world), max_worlds=20_000, samples=2)
    return as_emulated(verdict)


def assert_holds(verdict) -> None:
    """Assert a pass in which all states were identified by value."""
    assert verdict.holds, verdict
    assert not [note for note in verdict.notes if "input history" in note], verdict.notes


def outcomes_of(function, *arguments, **options) -> set:
    """Return every result that an exhaustive search finds for a program."""
    found = set()

    def scenario():
        return World.of(program("main", function, *arguments, **options))

    @always(scenario)
    def collect(world):
        if world["main"].is_done:
            found.add(world["main"].result)
        return True

    verdict = check(collect, by=bfs(), max_worlds=20_000)
    assert is_complete(verdict), verdict
    return found


async def arrival() -> None:
    """Wait for one event that takes the program's latency, as a packet does, at less cost."""
    loop = asyncio.get_running_loop()
    future = loop.create_future()
    loop.arrive("something arrives", partial(settle, future))
    await future
