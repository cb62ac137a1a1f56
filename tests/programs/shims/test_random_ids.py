"""A program that draws an id has no proof, because it can look inside that id in any way."""

import asyncio
import os
import secrets
import tempfile
import uuid

import pytest

from happysim import World, always, bfs, check, program

DRAWS = {
    "key": lambda: uuid.uuid4().hex[:2] == uuid.uuid4().hex[:2],
    "number": lambda: uuid.uuid4().int % 1000 == 0,
    "token": lambda: secrets.token_hex(8) < "000",
    "bytes": lambda: os.urandom(2) == b"00",
}


async def draws(name):
    await asyncio.sleep(1)
    assert not DRAWS[name]()


def anything_of(*given, allows=()):
    return always(lambda: World.of(program("main", *given), allows=allows))(lambda world: True)


@pytest.mark.parametrize("name", DRAWS)
def test_a_draw_makes_a_sample_that_says_where(name):
    prop = anything_of(draws, name)
    verdict = check(prop, by=bfs())
    assert verdict.is_sampled
    assert "test_random_ids.py, line" in verdict.reason
    assert 'allows=["chance"]' in verdict.reason


def test_a_program_that_allows_randomness_keeps_its_proof():
    assert check(anything_of(draws, "key", allows=["chance"]), by=bfs()).exhaustive


async def draws_two():
    assert uuid.uuid4() != uuid.uuid4()


def test_two_uuids_differ():
    assert check(anything_of(draws_two, allows=["chance"]), by=bfs()).exhaustive


async def makes_a_file():
    await asyncio.sleep(1)
    with tempfile.NamedTemporaryFile():
        pass


def test_the_name_of_a_temporary_file_leaves_the_proof():
    assert check(anything_of(makes_a_file), by=bfs()).exhaustive


async def makes_a_form(choose_boundary):
    await asyncio.sleep(1)
    assert choose_boundary() != choose_boundary()


def test_the_ids_of_a_library_are_unique_and_leave_the_proof():
    choose_boundary = pytest.importorskip("urllib3.filepost").choose_boundary
    assert check(anything_of(makes_a_form, choose_boundary), by=bfs()).exhaustive
