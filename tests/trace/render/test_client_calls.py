"""A row names the calls that its step adds to the history, as a checker's message names them."""

import asyncio
from contextlib import suppress

from happysim import Faults, Node, World, action, program, recorded, show
from happysim.objects import Read, Write
from happysim.search.schedule import follow


class Client(Node):
    @action
    def begin(self, host):
        host.invoke(Read())

    @action
    def end(self, host):
        host.complete(7)

    @action
    def both(self, host):
        host.invoke(Write(1))
        host.complete()


def test_the_calls_of_a_node_are_shown_in_their_rows():
    steps = ["act c begin", "act c end", "act c both", "act c begin", "crash c"]
    run = follow(World.of(Client("c"), faults=Faults(crashes=1)), steps)
    rows = show(run, width=200).splitlines()[2:7]
    assert [row.rpartition("  ")[2] for row in rows] == [
        "invokes c[0] Read()",
        "completes c[0] Read() -> 7",
        "invokes and completes c[1] Write(value=1) -> None",
        "invokes c[2] Read()",
        "gives up c[2] Read() (now c~1[0])",
    ]


async def fail():
    await asyncio.sleep(1)
    raise OSError


async def retry():
    with suppress(OSError):
        await recorded(Write(1), fail())
    await recorded(Write(2), asyncio.sleep(1))


def test_a_program_may_give_up_one_call_and_invoke_another_in_one_step():
    world = World.of(program("p", retry))
    text = show(follow(world, ["fire p next"] * 3), width=200)
    assert "gives up p[0] Write(value=1) (now p~1[0]), invokes p[0] Write(value=2)" in text
    assert "completes p[0] Write(value=2) -> None" in text
