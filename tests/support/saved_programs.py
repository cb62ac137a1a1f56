"""Programs of which traces are saved in `tests/trace/saved_programs`: their lines must stay."""

import asyncio

from happysim import Node, World, always, program


async def serves():
    await (await asyncio.start_server(lambda _, writer: writer.close(), port=1)).serve_forever()


async def asks():
    _, writer = await asyncio.open_connection("server", 1)
    writer.close()


class Idle(Node):
    pass


def asking(nodes=0) -> World:
    return World.of(*[Idle("idle")] * nodes, program("server", serves), program("ann", asks))


@always(asking)
def never_done(world):
    return not world["ann"].is_done


beside_a_node = never_done.over(asking, nodes=1)
