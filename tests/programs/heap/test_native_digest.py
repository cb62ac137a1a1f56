"""The native heap encoder produces the same bytes as the Python one."""

import asyncio
import csv
import hashlib

import pytest

from happysim import World, program
from happysim.programs.heap import fingerprint as content
from happysim.sandbox.determinism import run_shifted
from tests.content.test_snapshots import MAKERS, Box, Slotted

needs_native = pytest.mark.skipif(content._NativeWalk is None, reason="no native library in use")
REMEDY = "a rule of programs/heap/fingerprint.py has changed: change content_walk.rs, too"


def said(walk, parts):
    try:
        walk.all(parts)
    except content.Opaque as error:
        return str(error)
    return walk.out, walk.orders, [type(each) for each in walk.kept]


def compare(*parts, known=None):
    known = known or {}
    native = content._NativeWalk(known, id(known), content._PLANS)
    assert said(native, parts) == said(content.Walk(known), parts), REMEDY


@needs_native
@pytest.mark.parametrize("name", sorted(MAKERS.keys() - {"count"}))
def test_both_agree_on_all_kinds_of_values(name):
    compare(Box(z=MAKERS[name](1), a=MAKERS[name](2), _source_traceback=1))


@needs_native
def test_both_agree_on_sets_cycles_functions_and_known_objects():
    shared, named = [2**70, -1, "\udc80", 1j, ...], Box()
    box = Box(peers={Box(n=n, held=shared, more={(n,), (9,)}) for n in range(4)}, named=named)
    box.ways = [box.itself, lambda a=shared, *, b=2: (box, later)]
    run_shifted(lambda: compare(box, shared, known={id(named): "a name"}))
    later = None


@needs_native
def test_both_agree_on_futures_and_frames_in_every_state():
    async def main():
        futures = [asyncio.Future() for _ in range(4)]
        tasks = [asyncio.create_task(asyncio.wait_for(each, None)) for each in futures]
        futures[0].set_result([1])
        futures[1].set_exception(KeyError("k"))
        futures[2].note = (each for each in (1, 2))
        for turn in range(3):
            tasks[3 - turn].cancel()
            compare(tasks, futures)
            next(futures[2].note, None)
            await asyncio.sleep(0)
        await asyncio.gather(*tasks, return_exceptions=True)
        compare(tasks, futures)

    asyncio.run(main())


async def echoes():
    async def serve(reader, writer):
        writer.write(await reader.readline())
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 7000), asyncio.timeout(5):
        reader, writer = await asyncio.open_connection("127.0.0.1", 7000)
        writer.write(b"hello\n")
        await asyncio.gather(reader.readline(), asyncio.sleep(0.05))
        writer.close()


@needs_native
def test_a_program_has_the_same_states_with_either_walk(monkeypatch):
    def states():
        world, found = World.of(program("p", echoes)), []
        while world.choices():
            world = world.step(world.choices()[-1])
            found.append(world.digest())
        return found

    native = states()
    monkeypatch.setattr(content, "_NativeWalk", None)
    assert len(native) > 2
    assert states() == native, REMEDY


def test_deep_values_are_hashed_and_too_deep_ones_raise():
    def nested(depth, value):
        for _ in range(depth):
            value = [value]
        return content.digest(value)[0]

    assert nested(300, 1) != nested(300, 2)
    with pytest.raises(RecursionError):
        nested(100_000, 1)


def test_no_state_is_overlooked_in_private_slots_or_in_c():
    assert content.digest(Slotted(1))[0] != content.digest(Slotted(2))[0]
    assert content.digest(hashlib.sha256(b"a"))[0] != content.digest(hashlib.sha256(b"b"))[0]
    with pytest.raises(content.Opaque):
        content.digest(csv.reader([]))


class Twin:
    pass


def test_equal_objects_in_a_set_are_distinguished_by_their_holders() -> None:
    one, other, third = Twin(), Twin(), Twin()

    def told(*parts):
        return content.digest({one, other}, *parts)[0]

    assert told(one, other) == told(other, one)
    assert told({one, third}, one) == told({other, third}, other) != told({one, third}, other)
    assert len({told(one), told(third), told({one, other}), told({one, third})}) == 4
