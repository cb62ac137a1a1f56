"""A program may read the exception of a task some time after that has failed."""

from __future__ import annotations

import asyncio

from happysim import World, check, no_deadlock, program


async def fetch():
    raise ValueError("down")


async def collect_later():
    task = asyncio.create_task(fetch())
    await asyncio.sleep(1)
    await asyncio.gather(task, return_exceptions=True)


def system():
    return World.of(program("app", collect_later))


def test_a_failed_task_that_every_run_awaits_gets_no_note():
    verdict = check(no_deadlock(system))
    assert verdict.holds
    assert not [note for note in verdict.notes if "ValueError" in note]


async def connect():
    raise ConnectionRefusedError


async def never_collect():
    task = asyncio.create_task(connect())
    while task:
        await asyncio.sleep(1)


def with_daemon():
    return World.of(program("app", collect_later), program("peer", never_collect, daemon=True))


def test_a_connection_error_that_a_daemon_never_reads_is_a_doubt():
    (doubt,) = check(no_deadlock(with_daemon)).doubts
    assert doubt.waiver == "raises:ConnectionRefusedError"
