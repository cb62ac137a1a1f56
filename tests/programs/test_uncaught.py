"""An exception that ends a task, a thread or a job is a violation, unless that is expected."""

import asyncio
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace

import pytest

from happysim import (
    World,
    always,
    bfs,
    check,
    no_deadlock,
    program,
    run_programs,
    simulated,
    uniform,
)
from happysim.errors import ProtocolError
from happysim.model.raised import Tolerated
from happysim.notes import NoteKind
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.support.tables import slow_case

STRATEGIES = [bfs(), slow_case(None), slow_case(uniform(runs=2)), simulated(runs=2, workers=1)]


def throw(error):
    raise error


async def fail(error):
    throw(error)


async def in_task(error):
    asyncio.create_task(fail(error))  # noqa: RUF006
    await asyncio.sleep(1)


async def in_held_task(error):
    task = asyncio.create_task(fail(error))
    await asyncio.sleep(1)
    return task.done()


async def in_callback(error):
    asyncio.get_running_loop().call_soon(throw, error)
    await asyncio.sleep(1)


def in_thread(error):
    thread = threading.Thread(target=throw, args=[error])
    thread.start()
    thread.join()


def in_job(error):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(throw, error)


async def in_idle_daemon(error):
    task = asyncio.create_task(fail(error))
    await asyncio.Event().wait()
    await task


async def in_library(error):
    asyncio.get_running_loop().call_soon(json.loads, "{")
    await asyncio.sleep(1)


def world(main, error=ValueError, allows=()):
    return World.of(program("p", main, error, daemon=main is in_idle_daemon, allows=allows))


def verdict_on(main, error=ValueError, allows=(), by=None):
    return check(no_deadlock(lambda: world(main, error, allows)), by=by or bfs())


def waiver_in(text):
    return re.findall(r'pass allows=\["(.*?)"\] to program', text)


@pytest.mark.parametrize(
    "main", [in_task, in_held_task, in_callback, in_thread, in_job, in_idle_daemon]
)
def test_it_is_a_violation_until_the_program_has_the_printed_word(main):
    verdict = verdict_on(main)
    assert verdict.broken
    assert "in throw" in verdict.reason
    assert verdict_on(main, allows=waiver_in(verdict.reason)).holds


@pytest.mark.parametrize("by", STRATEGIES)
def test_each_strategy_finds_it(by):
    assert check(no_deadlock(lambda: world(in_task)), by=by).broken


def test_a_single_run_raises_it():
    with pytest.raises(ValueError, match=r"after .* of run_programs"):
        run_programs(program("p", in_task, ValueError))


@pytest.mark.parametrize(
    ("word", "holds"),
    [("raises:OSError", True), ("raises:ValueError", False), ("raises:Exception", False)],
)
def test_a_word_accepts_a_class_and_its_subclasses_but_not_everything(word, holds):
    assert verdict_on(in_task, ConnectionResetError, [word]).holds == holds


def test_a_program_takes_only_the_words_of_doubts():
    with pytest.raises(ProtocolError, match="allows='files' accepts no doubt"):
        program("p", in_task, ValueError, allows=["files"])


@pytest.mark.parametrize("by", STRATEGIES)
def test_one_that_stays_inside_a_library_is_a_doubt(by):
    def doubts(allows):
        verdict = check(no_deadlock(lambda: world(in_library, allows=allows)), by=by)
        assert not verdict.broken
        return getattr(verdict, "doubts", ())

    (doubt,) = doubts(())
    assert waiver_in(doubt.answer) == ["raises:JSONDecodeError"]
    assert not doubts(waiver_in(doubt.answer))


async def with_handler(error):
    asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
    asyncio.create_task(fail(error) if error else look_up())  # noqa: RUF006
    await asyncio.sleep(1)


async def look_up():
    return {}["missing"]


def test_the_programs_own_handler_takes_all_but_accidents():
    assert verdict_on(with_handler, KeyError).holds
    assert verdict_on(with_handler, None).broken


async def supervises(error):
    (raised,) = await asyncio.gather(fail(error), return_exceptions=True)
    asyncio.get_running_loop().call_exception_handler({"message": "failed", "exception": raised})


def test_a_supervisor_may_report_what_it_has_retrieved():
    assert verdict_on(supervises).holds


async def serves_a_client_that_hangs_up(error):
    async def serve(reader, writer):
        await reader.readexactly(1)

    async with await asyncio.start_server(serve, "127.0.0.1", 80):
        _, writer = await asyncio.open_connection("127.0.0.1", 80)
        writer.close()
        await asyncio.sleep(1)


@pytest.mark.parametrize("main", [serves_a_client_that_hangs_up, in_job])
def test_a_lost_connection_may_end_its_handler_or_an_unread_job(main):
    verdict = verdict_on(main, ConnectionRefusedError)
    assert verdict.holds
    assert any(re.match("IncompleteRead|ConnectionRefused", note) for note in verdict.notes)


async def beside_a_heartbeat(error):
    task = asyncio.create_task(fail(error))
    while task:
        await asyncio.sleep(1)


@pytest.mark.parametrize("error", [KeyError, TimeoutError])
def test_a_task_that_a_simulated_daemon_still_holds_is_a_doubt(error):
    prop = always(lambda: World.of(program("p", beside_a_heartbeat, error, daemon=True)))(
        lambda world: True
    )
    verdict = check(prop, by=simulated(runs=1, until=5, workers=1))
    assert [doubt.waiver for doubt in verdict.doubts] == [f"raises:{error.__name__}"]


def test_an_accepted_exception_is_only_recorded():
    verdict = verdict_on(in_task, allows=["raises:ValueError"])
    assert [note.kind for note in verdict.notes if "ValueError" in note] == [NoteKind.ACCEPTED]


async def goes_past_both():
    await in_task(ValueError)
    with suppress(Exception):
        assert not goes_past_both
    await asyncio.sleep(1)
    raise OverflowError


def past_both():
    return World.of(program("p", goes_past_both))


ends = no_deadlock(past_both, name="ends")


def test_a_trace_of_an_earlier_release_leads_past_them_to_its_own_failure(pytestconfig):
    older = replace(ends.scenario, tolerated=~Tolerated.NOTHING)
    verdict = check(replace(ends, scenario=older, case_of=ends), by=bfs())
    replayed = replay(trace_of(verdict), pytestconfig.rootpath)
    assert replayed.as_recorded
    assert "OverflowError" in replayed.run.wrong
