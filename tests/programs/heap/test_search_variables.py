"""A program's states do not depend on what the search around it keeps in context variables."""

import asyncio

import pytest

from happysim import World, program
from happysim.spec.exception_rule import ExceptionRule
from happysim.spec.judging.skipped_failures import skipping
from happysim.spec.seen_states import HASHES
from tests.support.tables import slow_case


async def sleeps_twice():
    async def sleeper(name):
        await asyncio.sleep(1)

    await asyncio.gather(sleeper("b"), sleeper("a"))


async def serves():
    """Its handler gets a context from the loop, and not from `main`."""

    async def handle(reader, writer):
        await asyncio.sleep(1)
        writer.close()

    async with await asyncio.start_server(handle, "127.0.0.1", 8000):
        reader, writer = await asyncio.open_connection("127.0.0.1", 8000)
        await reader.read()
        writer.close()


def states_of(main):
    """Return the fingerprints of the states along one run of `main`."""
    world = World.of(program("app", main))
    while choices := world.choices():
        world = world.step(choices[0])
    return [*world.tables.programs.known]


@pytest.mark.parametrize("main", [sleeps_twice, slow_case(serves)])
def test_a_job_names_states_as_a_replay_does(main):
    states_of_replay = states_of(main)
    token = HASHES.set({1})
    try:
        with ExceptionRule().in_force(), skipping(lambda prop, reason: False):
            states_of_job = states_of(main)
    finally:
        HASHES.reset(token)
    assert len(states_of_replay) > 2
    assert states_of_job == states_of_replay
