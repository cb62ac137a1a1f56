"""A program's `id` is the same in every run, so no object takes over that of a freed one."""

import pytest

from happysim import program
from tests.support.programs import arrival, verdict_on


class Request:
    pass


async def answers_each_once(make, is_kept):
    answered = set()
    kept = []
    for _ in range(2):
        request = make()
        assert id(request) not in answered
        answered.add(id(request))
        await arrival()
        if is_kept:
            kept.append(request)
        del request


@pytest.mark.parametrize("make", [Request, list])
def test_an_id_after_a_freed_object_makes_a_sample(make):
    verdict = verdict_on(program("main", answers_each_once, make, False))
    assert verdict.is_sampled
    assert "`id` of a freed one" in verdict.reason


@pytest.mark.parametrize("make", [Request, list])
def test_the_ids_of_living_objects_keep_the_proof(make):
    assert verdict_on(program("main", answers_each_once, make, True)).holds
