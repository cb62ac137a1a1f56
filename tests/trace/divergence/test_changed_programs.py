"""Traces of asyncio programs go on to show a mistake when the program does other things, too."""

from __future__ import annotations

import asyncio

from happysim import World, always, check, program
from happysim.search.schedule import follow
from happysim.trace.divergence.changed_programs import as_wished, programs_of
from happysim.trace.file.record import trace_of


async def counts(has_other_task, with_lock):
    total, lock = 0, asyncio.Lock()

    async def beat():
        for _ in range(20):
            await asyncio.sleep(0.003)

    async def add():
        nonlocal total
        seen = total
        await asyncio.sleep(0.01)
        total = seen + 1

    async def add_locked():
        async with lock:
            await add()

    if has_other_task:
        other = asyncio.create_task(beat())
    await asyncio.gather(*(add_locked() if with_lock else add() for _ in range(3)))
    if has_other_task:
        other.cancel()
    assert total == 3


def counting(has_other_task=False, with_lock=False) -> World:
    return World.of(program("main", counts, has_other_task, with_lock))


@always(counting)
def ends_well(world):
    return True


def test_what_was_chosen_is_chosen_again_among_other_things() -> None:
    broken = check(ends_well)

    def breaks(**arguments):
        world = counting(**arguments)
        runs = [follow(world, each, broken.of) for each in as_wished(world, trace_of(broken))]
        return any(run.wrong is not None for run in runs)

    assert programs_of(counting()) == {"main": "next"}
    assert breaks()
    assert breaks(has_other_task=True)
    assert not breaks(has_other_task=True, with_lock=True)
