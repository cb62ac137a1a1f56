"""What happens between two steps of a program: garbage collections, and calls by a test."""

from __future__ import annotations

import asyncio
import gc
import time
import weakref

import pytest

from happysim import Simulation, World, always, bfs, check, program


class Entry:
    pass


async def drops_an_entry():
    entry = Entry()
    weak = weakref.ref(entry)
    cycle = [entry]
    cycle.append(cycle)
    del cycle
    await asyncio.sleep(1)
    del entry
    assert weak() is not None


def test_a_collection_between_steps_frees_nothing_of_a_program():
    @always(lambda: World.of(program("p", drops_an_entry)))
    def collects(world):
        gc.collect(0)
        return world["p"].tasks is not None

    assert check(collects, by=bfs()).holds


class Holder:
    until = 0.0

    def holds(self):
        return time.monotonic() < self.until

    async def run(self):
        self.until = time.monotonic() + 5
        await asyncio.sleep(100)


def test_a_test_that_calls_a_program_gets_the_current_time():
    run = Simulation(World.of(program("a", Holder())))
    app = run.run(4).world["a"].app
    assert app.holds()
    assert run.world["a"].read(time.monotonic) == pytest.approx(4)
    run.run(2)
    assert not app.holds()
    assert run.world["a"].read(time.monotonic) == pytest.approx(6)
