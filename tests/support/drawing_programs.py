"""Programs whose random draws are visible in their results."""

import asyncio
import random
import uuid

from happysim import World, always, program


async def rolls():
    found = []
    for _ in range(3):
        await asyncio.sleep(random.random())
        found.append((random.randrange(1000), uuid.uuid4().hex[:4], random.Random().randrange(9)))
    return found


def rolling():
    return World.of(program("p", rolls))


@always(rolling)
def never_done(world):
    return not world["p"].is_done or f"it rolled {world['p'].result}"
