"""A deadline that rounds to the present still lets time pass, as on a real clock."""

import asyncio

from happysim import World, check, no_deadlock, program


async def leak(level, rate):
    loop = asyncio.get_running_loop()
    empty, last = loop.create_future(), loop.time()

    def wake():
        nonlocal level, last
        now = loop.time()
        level, last = level - (now - last) * rate, now
        if level > 0:
            loop.call_at(now + level / rate, wake)
        else:
            empty.set_result(None)

    wake()
    await empty


async def empties_buckets():
    loop = asyncio.get_running_loop()
    began = loop.time()
    for level in (0.2, 0.6, 0.7, 0.9):
        await leak(level, 2.0)
    assert 1.2 <= loop.time() - began < 1.201


def test_a_wait_for_a_rounding_error_ends():
    assert check(no_deadlock(lambda: World.of(program("p", empties_buckets)))).holds
