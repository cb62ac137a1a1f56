"""Coroutine functions as tests, judged over every order of what may happen."""

from __future__ import annotations

pytest_plugins = ["pytester"]

TESTS = """
import asyncio
import pytest

pytestmark = pytest.mark.every_order


async def append(to, name, seconds):
    await asyncio.sleep(seconds)
    to.append(name)


@pytest.mark.parametrize("later", [1, 2])
async def test_in_order(later):
    said = []
    await asyncio.gather(append(said, "a", 1), append(said, "b", later))
    assert said == ["a", "b"], said


async def test_draws(tmp_path):
    (tmp_path / "made").touch()


def test_no_program():
    pass


@pytest.mark.every_order(max_worlds=2)
async def test_is_long():
    for _ in range(9):
        await asyncio.sleep(1)
"""


def test_a_test_fails_with_the_run_that_breaks_it(pytester) -> None:
    pytester.makepyfile(TESTS)
    result = pytester.runpytest("-p", "no:cacheprovider", "-k", "in_order")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(
        [
            "*__ test_in_order?1? __*",
            "*1 s are over, in append (2)*",
            "*broken: program test_in_order raised AssertionError: ?'b', 'a'?*",
        ]
    )


def test_what_cannot_be_judged_fails_and_says_why(pytester) -> None:
    pytester.makepyfile(TESTS)
    result = pytester.runpytest("-p", "no:cacheprovider", "-k", "not in_order")
    result.assert_outcomes(failed=3)
    result.stdout.fnmatch_lines(
        [
            "*which is refused: files below*",
            "test_no_program: only an `async def` test runs in every_order",
            "test_is_long: Unknown (the budget of worlds ran out*",
        ]
    )


HANGS = """
import asyncio, random
import pytest

async def beat():
    while True:
        await asyncio.sleep(1)

@pytest.mark.every_order
@pytest.mark.parametrize("outcomes", [1, 2])
async def test_beside_a_heartbeat(outcomes):
    beating = asyncio.create_task(beat())
    await (asyncio.Event().wait() if random.randrange(outcomes) else asyncio.sleep(2))
"""


def test_a_test_that_may_hang_beside_a_heartbeat_fails(pytester) -> None:
    pytester.makepyfile(HANGS)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*can never end from here on: *heartbeat, line 12*"])
