"""A long TCP segment is split at a few positions, which include the middle of a character."""

import asyncio
from contextlib import closing

import pytest

from happysim import World, check, no_deadlock, program

pytestmark = pytest.mark.usefixtures("finer_steps")

LONG = "Dear Zoë, your order has been shipped today.\n"
SHORT = "Dear Zoë\n"


async def serves(text):
    async def greet(reader, writer):
        with closing(writer):
            writer.write(text.encode())

    server = await asyncio.start_server(greet, port=80)
    await server.serve_forever()


async def reads(text, decodes_each_read):
    reader, writer = await asyncio.open_connection("shop", 80)
    with closing(writer):
        chunks = []
        while chunk := await reader.read(4096):
            chunks.append(chunk)
    if decodes_each_read:
        assert "".join(chunk.decode() for chunk in chunks) == text
    else:
        assert b"".join(chunks).decode() == text


def verdict_on(text, decodes_each_read, **options):
    def scenario():
        client = program("client", reads, text, decodes_each_read, **options)
        return World.of(program("shop", serves, text), client)

    return check(no_deadlock(scenario))


@pytest.mark.parametrize("text", [LONG, SHORT])
def test_a_partial_read_splits_a_character(text):
    verdict = verdict_on(text, decodes_each_read=True)
    assert verdict.broken
    assert "UnicodeDecodeError" in verdict.reason


@pytest.mark.parametrize("options", [{}, {"cuts": 1}])
def test_correct_code_passes_as_a_sample_if_only_some_positions_were_tried(options):
    verdict = verdict_on(LONG, decodes_each_read=False, **options)
    assert verdict.unknown
    assert verdict.is_sampled
    assert not verdict.doubts
    assert "split at only a few positions" in " ".join([verdict.reason, *verdict.notes])


def test_it_is_proved_if_all_positions_or_none_are_tried():
    assert verdict_on(SHORT, decodes_each_read=False).holds
    assert verdict_on(LONG, decodes_each_read=False, cuts=0).holds
