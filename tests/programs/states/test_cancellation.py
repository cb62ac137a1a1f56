"""The `cancels` fault strikes between any two turns, at the tasks that the user's code created."""

from __future__ import annotations

import asyncio

import pytest

from happysim import World, explore, no_deadlock, program
from happysim.errors import ProtocolError
from tests.support.programs import outcomes_of, verdict_on


async def hand_over():
    item, got = asyncio.get_running_loop().create_future(), []

    async def take():
        got.append(await item)

    task = asyncio.create_task(take())
    await asyncio.sleep(1)
    is_given = not item.done()
    if is_given:
        item.set_result("item")
    await asyncio.wait([task])
    return is_given, len(got)


def test_a_task_is_cancelled_between_its_wake_up_and_its_run() -> None:
    assert outcomes_of(hand_over) == {(True, 1)}
    assert outcomes_of(hand_over, cancels=1, overlaps=0) == {(True, 1), (False, 0), (True, 0)}


async def nap():
    await asyncio.sleep(1)


async def who_is_cancelled():
    async def protected():
        await nap()
        done.append("protected")

    done = []
    tasks = {
        "own": asyncio.create_task(nap(), name="reader"),
        "library call": asyncio.create_task(asyncio.sleep(2)),
        "shielded": asyncio.shield(protected()),
    }
    await asyncio.wait(tasks.values())
    return tuple(name for name, each in tasks.items() if each.cancelled())


@pytest.mark.slow
def test_the_targets_are_the_tasks_that_the_user_created_or_named() -> None:
    assert outcomes_of(who_is_cancelled, cancels=1) == {(), ("own",), ("library call",)}
    assert outcomes_of(who_is_cancelled, cancels=1, cancellable=["reader"]) == {(), ("own",)}
    assert outcomes_of(who_is_cancelled, cancels=1, cancellable=["protected"]) == {
        (),
        ("shielded",),
    }


def test_the_verdict_says_if_nothing_was_cancelled() -> None:
    verdict = verdict_on(program("main", who_is_cancelled, cancels=1, cancellable=["raeder"]))
    assert "program main has `cancels`, but no task was cancelled" in verdict.notes


def test_one_name_instead_of_a_list_is_rejected() -> None:
    with pytest.raises(ProtocolError, match="expected a list"):
        program("main", nap, cancellable="reader")


def test_a_cancellation_counts_as_an_injected_fault():
    async def main():
        await asyncio.gather(asyncio.sleep(1), return_exceptions=True)

    prop = no_deadlock(World.of(program("main", main, cancels=1)))
    assert explore(prop.scenario, prop).scenario.tables.programs.injected_faults == {"cancels"}
