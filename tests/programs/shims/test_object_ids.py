"""A program's ids count up, although Python's have any order, and are used again."""

import asyncio

import pytest

from happysim import program
from tests.support.programs import verdict_on


class Request:
    pass


def answers_each_once(make):
    answered = set()
    for _ in range(2):
        key = id(make())
        assert key not in answered
        answered.add(key)


async def runs_each_task_once():
    async def own_id():
        return id(asyncio.current_task())

    assert await asyncio.create_task(own_id()) != await asyncio.create_task(own_id())


def relies_on_their_order():
    first = Request()
    second = Request()
    assert id(first) < id(second)


@pytest.mark.parametrize(
    "main",
    [
        (answers_each_once, Request),
        (answers_each_once, list),
        (runs_each_task_once,),
        (relies_on_their_order,),
    ],
)
def test_the_ids_of_two_objects_make_a_sample(main):
    verdict = verdict_on(program("main", *main))
    assert verdict.is_sampled
    assert "ids only counted up" in verdict.reason


def test_the_id_of_one_object_keeps_the_proof():
    def main():
        request = Request()
        assert len({id(request) for _ in range(2)}) == 1

    assert verdict_on(program("main", main)).holds


def test_allowing_chance_keeps_the_proof():
    assert verdict_on(program("main", relies_on_their_order), allows=["chance"]).holds
