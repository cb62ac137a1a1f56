"""Threads run one at a time under the scheduler: their races and deadlocks are found."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import logging.handlers
import queue
import sqlite3
import sys
import threading
import time
import traceback
import weakref
from concurrent import futures
from contextlib import closing, suppress

import pytest

from happysim import World, always, check, program, run_programs, show, unlimited
from happysim.errors import ProtocolError
from happysim.programs.errors import ProgramError
from happysim.programs.threads import strand, switching
from properties.support.sizes import sized
from tests.support.programs import assert_holds, outcomes_of, verdict_on
from tests.support.tables import slow_case


def together(*functions):
    threads = [threading.Thread(target=each) for each in functions]
    for each in threads:
        each.start()
    for each in threads:
        each.join()


# -- races ---------------------------------------------------------------------------------------


def count(is_atomic):
    lock, box = threading.Lock(), [0]

    def add():
        with lock:
            seen = box[0]
            if is_atomic:
                box[0] = seen + 1
                return
        with lock:
            box[0] = seen + 1

    together(add, add)
    return box[0]


@pytest.mark.slow
def test_a_lost_update_between_two_critical_sections_is_found() -> None:
    assert outcomes_of(count, False) == {1, 2}
    assert outcomes_of(count, True) == {2}


@pytest.mark.slow
def test_the_verdict_names_the_switch_points() -> None:
    verdict = verdict_on(program("main", count, True))
    assert_holds(verdict)
    assert any("switched at locks, queues" in each for each in verdict.notes)


def sum_of_two_reads():
    lock, box, found = threading.Lock(), [0], []

    def get():
        with lock:
            return box[0]

    def put():
        with lock:
            box[0] = 1

    together(lambda: found.append(get() + get()), put)
    return found[0]


@pytest.mark.slow
def test_values_on_the_evaluation_stack_are_part_of_the_state() -> None:
    assert outcomes_of(sum_of_two_reads) == {0, 1, 2}
    assert_holds(verdict_on(program("main", sum_of_two_reads)))


def sum_in_a_builtin():
    lock, box = threading.Lock(), [0]

    def get(_):
        with lock:
            return box[0]

    def put():
        with lock:
            box[0] = 1

    threading.Thread(target=put).start()
    return sum(map(get, "ab"))


@pytest.mark.slow
def test_a_thread_paused_inside_a_builtin_is_compared_by_its_history() -> None:
    assert outcomes_of(sum_in_a_builtin) == {0, 1, 2}
    notes = verdict_on(program("main", sum_in_a_builtin)).notes
    assert any("inside a builtin" in each for each in notes)


def collect_from_a_pool():
    box = [0]
    with futures.ThreadPoolExecutor(1) as pool:
        results = pool.map(lambda _: box[0], "ab")
        box[0] = 1
        return tuple(results)


@pytest.mark.slow
def test_the_results_of_a_pool_are_compared_by_value_while_a_builtin_collects_them() -> None:
    assert outcomes_of(collect_from_a_pool) == {(0, 0), (0, 1), (1, 1)}
    notes = verdict_on(program("main", collect_from_a_pool)).notes
    assert not any("inside a builtin" in each for each in notes)


def publish_too_early():
    ready, box, found = threading.Event(), [], []

    def read():
        ready.wait()
        found.append(len(box))

    together(read, lambda: (ready.set(), box.append(1)))
    return found[0]


@pytest.mark.slow
def test_a_thread_may_be_preempted_after_it_has_signalled() -> None:
    assert outcomes_of(publish_too_early) == {0, 1}


def count_without_lock():
    box = [0]

    def add():
        seen = box[0]
        box[0] = seen + 1

    together(add, add)
    return box[0]


@pytest.mark.slow
def test_preemptions_find_a_race_between_lines() -> None:
    assert outcomes_of(count_without_lock) == {2}
    assert outcomes_of(count_without_lock, preemptions=1) == {1, 2}


class Entry:
    pass


def intern_twice():
    entries, found = weakref.WeakValueDictionary(), []

    def intern():
        found.append(entries.setdefault("key", Entry()))

    threading.Thread(target=intern).start()
    intern()
    time.sleep(1)
    return found[0] is found[1]


@pytest.mark.slow
def test_preemptions_also_strike_inside_the_containers_of_the_standard_library() -> None:
    assert outcomes_of(intern_twice, preemptions=1) == {True, False}


@pytest.mark.slow
def test_random_runs_overlap_threads() -> None:
    counting = program("main", count, False)
    assert {run_programs(counting, seed=seed)["main"] for seed in range(30)} == {1, 2}


def poll(has_event):
    event, flags = threading.Event(), []

    def finish():
        time.sleep(0.01)
        event.set()
        flags.append(1)

    threading.Thread(target=finish).start()
    while not (event.is_set() if has_event else flags):
        pass


@pytest.mark.slow
def test_time_passes_while_a_thread_polls() -> None:
    assert_holds(verdict_on(program("main", poll, True)))
    assert_holds(verdict_on(program("main", poll, False, preemptions=1)))


@pytest.mark.slow
def test_a_thread_that_never_reaches_a_switch_point_is_reported(monkeypatch) -> None:
    monkeypatch.setattr(strand, "HANG_SECONDS", 1)
    monkeypatch.setattr(switching, "HANG_SECONDS", 1)
    with pytest.raises(ProgramError, match=r"main thread has not reached .* in poll.*preemptions"):
        verdict_on(program("main", poll, False))


class Session(threading.local):
    def __init__(self):
        self.value = None


SESSION, SHARED = Session(), [0]
IMPORT_TIME_LOCK = threading.RLock()
IMPORT_TIME_QUEUE = queue.Queue()


def remember_in_a_local():
    found = []

    def copy():
        with IMPORT_TIME_LOCK:
            SESSION.value = SHARED[0]
        found.append((IMPORT_TIME_QUEUE.get(), SESSION.value))

    def change():
        with IMPORT_TIME_LOCK:
            SHARED[0] = 1
        time.sleep(1)
        IMPORT_TIME_QUEUE.put("go")

    together(copy, change)
    assert SESSION.value is None
    return found[0]


@pytest.mark.slow
def test_locks_queues_and_locals_from_import_time_are_private_to_each_run() -> None:
    assert outcomes_of(remember_in_a_local) == {("go", 0), ("go", 1)}
    assert_holds(verdict_on(program("main", remember_in_a_local)))
    assert IMPORT_TIME_QUEUE.empty()
    assert type(threading.Lock().acquire).__name__ == "builtin_function_or_method"


@pytest.mark.slow
def test_the_threads_of_earlier_searches_do_not_pile_up() -> None:
    verdicts = [verdict_on(program("main", count, True)) for _ in range(2)]
    assert verdict_on(program("main", asyncio.sleep, 1)).holds
    assert all(each.holds for each in verdicts)
    stacks = (traceback.walk_stack(top) for top in sys._current_frames().values())
    assert not [each for stack in stacks for each, _ in stack if each.f_code is count.__code__]


# -- deadlocks -----------------------------------------------------------------------------------


def transfer(source, target):
    with source:  # noqa: SIM117
        with target:
            pass


def cross(is_ordered):
    one, other = threading.Lock(), threading.Lock()
    second = (one, other) if is_ordered else (other, one)
    together(lambda: transfer(one, other), lambda: transfer(*second))


@pytest.mark.slow
def test_a_deadlock_names_each_thread_and_its_line() -> None:
    verdict = verdict_on(program("main", cross, False))
    assert verdict.broken
    for number in (1, 2):
        assert f"thread {number} waits in Lock.acquire() (transfer, line" in str(verdict)
    assert_holds(verdict_on(program("main", cross, True)))


def leave_a_thread(is_daemon):
    threading.Thread(target=lambda: queue.SimpleQueue().get(), daemon=is_daemon).start()


@pytest.mark.slow
def test_a_plain_function_waits_for_its_threads_unless_they_are_daemons() -> None:
    assert verdict_on(program("main", leave_a_thread, False)).broken
    assert_holds(verdict_on(program("main", leave_a_thread, True)))


async def wait_for_the_loop_on_the_loop():
    loop = asyncio.get_running_loop()
    asyncio.run_coroutine_threadsafe(asyncio.sleep(0), loop).result()


def test_a_loop_that_blocks_on_itself_is_a_deadlock() -> None:
    verdict = verdict_on(program("main", wait_for_the_loop_on_the_loop))
    assert "the main thread waits in Future.result()" in str(verdict)


async def signal_from_a_thread(is_safe):
    loop, event = asyncio.get_running_loop(), asyncio.Event()
    signal = (lambda: loop.call_soon_threadsafe(event.set)) if is_safe else event.set
    threading.Timer(0.01, signal).start()
    await event.wait()


@pytest.mark.slow
def test_a_thread_wakes_the_loop_only_by_call_soon_threadsafe() -> None:
    assert_holds(verdict_on(program("main", signal_from_a_thread, True)))
    text = " ".join(show(verdict_on(program("main", signal_from_a_thread, False))).split())
    assert "awaits Event.wait()" in text
    assert "use loop.call_soon_threadsafe()" in text


# -- as on stock Python --------------------------------------------------------------------------

COLOUR = contextvars.ContextVar("colour", default="none")
IMPORT_TIME_POOL = futures.ThreadPoolExecutor(1)


@pytest.fixture(scope="module", autouse=True)
def _pool_is_shut_down():
    """End the pool's thread, because a process with another thread does not fork its workers."""
    yield
    IMPORT_TIME_POOL.shutdown()
    # A pytest-xdist worker may come back to this module.
    globals()["IMPORT_TIME_POOL"] = futures.ThreadPoolExecutor(1)


def raised(function, *arguments, **named):
    try:
        return function(*arguments, **named)
    except Exception as error:
        return type(error).__name__


def timeouts():
    lock, began = threading.Lock(), time.monotonic()
    lock.acquire()
    return (
        lock.acquire(timeout=0.01),
        lock.acquire(blocking=False),
        threading.Event().wait(0.01),
        threading.Semaphore(0).acquire(timeout=0.01),
        raised(queue.Queue().get, timeout=0.01),
        raised(queue.SimpleQueue().get, timeout=0.01),
        raised(futures.Future().result, 0.01),
        time.monotonic() - began >= 0.06,
    )


def misuse():
    thread = threading.Thread()
    return (
        raised(threading.Lock().release),
        raised(threading.RLock().release),
        raised(threading.Condition().notify),
        raised(threading.Lock().acquire, False, 1),
        raised(time.sleep, -1),
        raised(thread.join),
        thread.start(),
        raised(thread.start),
        raised(threading.current_thread().join),
    )


def barrier_and_condition():
    barrier, condition, box = threading.Barrier(2), threading.Condition(), []

    def give():
        barrier.wait()
        with condition, condition:
            box.append(threading.current_thread() is threading.main_thread())
            condition.notify()

    thread = threading.Thread(target=give)
    thread.start()
    with condition:
        barrier.wait()
        condition.wait_for(lambda: box)
    thread.join()
    return box[0], thread.is_alive()


def pool_options():
    seen, gate = [], threading.Event()
    with futures.ThreadPoolExecutor(1, "io", seen.append, ["ready"]) as pool:
        first = pool.submit(lambda: gate.wait() and threading.current_thread().name)
        queued = pool.submit(seen.append, "never")
        was_cancelled = queued.cancel()
        gate.set()
    return first.result(), was_cancelled, tuple(seen), raised(pool.submit, int)


def pool_from_import_time():
    return tuple(IMPORT_TIME_POOL.map(abs, [-1, -2]))


def as_completed():
    with futures.ThreadPoolExecutor(1) as pool:
        jobs = [pool.submit(abs, -1), futures.Future()]
        jobs[1].set_result(2)
        return sum([each.result() for each in futures.as_completed(jobs)])


def queue_listener():
    kept = logging.handlers.BufferingHandler(9)
    listener = logging.handlers.QueueListener(queue.SimpleQueue(), kept)
    listener.prepare = lambda text: logging.makeLogRecord({"msg": text})
    listener.start()
    listener.queue.put("hello")
    listener.stop()
    return len(kept.buffer)


def timer():
    box = queue.SimpleQueue()
    late, early = threading.Timer(60, box.put, ["late"]), threading.Timer(0.01, box.put, ["early"])
    late.start()
    early.start()
    found = box.get()
    late.cancel()
    return found


def loops_one_after_another():
    async def double(number):
        await asyncio.sleep(0.01)
        return await asyncio.to_thread(lambda: 2 * number)

    loop = asyncio.new_event_loop()
    first = loop.run_until_complete(double(1))
    loop.close()
    return first, asyncio.run(double(2)), raised(asyncio.get_running_loop)


def loop_in_a_thread():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    found = asyncio.run_coroutine_threadsafe(asyncio.sleep(0.01, "done"), loop).result()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()
    return found


async def what_a_job_sees():
    loop = asyncio.get_running_loop()
    COLOUR.set("red")
    with closing(sqlite3.connect(":memory:")) as database:
        return (
            await asyncio.to_thread(raised, asyncio.get_running_loop),
            await asyncio.to_thread(COLOUR.get),
            await loop.run_in_executor(None, COLOUR.get),
            await asyncio.to_thread(threading.get_ident) == threading.get_ident(),
            await asyncio.to_thread(raised, database.execute, "select 1"),
        )


async def job_calls_back():
    loop, box = asyncio.get_running_loop(), asyncio.Queue()

    def report():
        for number in range(2):
            loop.call_soon_threadsafe(box.put_nowait, number)
        asyncio.run_coroutine_threadsafe(box.put(2), loop).result()

    await asyncio.to_thread(report)
    return tuple(box.get_nowait() for _ in range(3))


async def loop_in_a_job():
    outer = asyncio.get_running_loop()

    async def inner():
        order = await asyncio.gather(asyncio.sleep(0.02, "a"), asyncio.sleep(0.01, "b"))
        asked = asyncio.run_coroutine_threadsafe(asyncio.sleep(0, "c"), outer)
        return *order, await asyncio.wrap_future(asked), asyncio.get_running_loop() is outer

    return await asyncio.to_thread(lambda: asyncio.run(inner()))


async def loop_blocks():
    other = asyncio.create_task(asyncio.sleep(0.001))
    await asyncio.sleep(0)
    time.sleep(0.005)
    was_done = other.done()
    await asyncio.sleep(0)
    await other
    return was_done


def on_stock(function):
    return asyncio.run(function()) if inspect.iscoroutinefunction(function) else function()


@pytest.mark.parametrize(
    "function",
    [
        *(timeouts, misuse, barrier_and_condition, pool_options, pool_from_import_time, timer),
        *(loops_one_after_another, loop_in_a_thread, what_a_job_sees, job_calls_back, loop_blocks),
        *(loop_in_a_job, as_completed, queue_listener),
    ],
)
@pytest.mark.slow
def test_a_program_without_a_race_has_the_outcome_of_stock_python(function) -> None:
    expected = on_stock(function)
    assert outcomes_of(function) == {expected}
    assert run_programs(program("main", function)) == {"main": expected}
    assert_holds(verdict_on(program("main", function)))


def test_the_verdict_names_a_sleep_that_blocks_the_loop() -> None:
    notes = verdict_on(program("main", loop_blocks)).notes
    assert any("time.sleep() blocked" in each and "in loop_blocks" in each for each in notes)


# -- jobs and the loop ---------------------------------------------------------------------------


async def job_beside_a_task():
    order = []

    async def note():
        order.append("task")

    await asyncio.gather(asyncio.to_thread(order.append, "job"), note())
    return tuple(order)


async def job_beside_its_caller():
    order = []
    job = asyncio.get_running_loop().run_in_executor(None, order.append, "job")
    order.append("task")
    await job
    return tuple(order)


@pytest.mark.parametrize("function", [job_beside_a_task, job_beside_its_caller])
def test_a_job_may_run_before_the_turn_that_submitted_it_ends(function) -> None:
    assert outcomes_of(function) == {("job", "task"), ("task", "job")}


async def job_of_a_cancelled_task():
    loop, order = asyncio.get_running_loop(), []
    asyncio.current_task().cancel()
    with suppress(asyncio.CancelledError):
        await asyncio.to_thread(loop.call_soon_threadsafe, order.append, "job")
        await asyncio.sleep(0)  # On Python 3.14, awaiting a job that has ended does not suspend.
    return tuple(order)


@pytest.mark.slow
def test_a_job_may_run_before_a_pending_cancellation_reaches_its_await() -> None:
    assert outcomes_of(job_of_a_cancelled_task, overlaps=unlimited) == {(), ("job",)}


class PromptPool(futures.ThreadPoolExecutor):
    """Its jobs end before `submit` returns, as a short one may in any pool."""

    def submit(self, *arguments):
        job = super().submit(*arguments)
        job.result()
        return job


async def suspends_for_a_job(pool=None):
    loop, turns = asyncio.get_running_loop(), []
    loop.call_soon(turns.append, 1)
    await loop.run_in_executor(pool, str)
    return bool(turns)


@pytest.mark.slow
def test_the_await_of_a_job_may_go_straight_on_only_if_it_does_on_this_python() -> None:
    with PromptPool() as pool:
        after_prompt_job = asyncio.run(suspends_for_a_job(pool))
    assert outcomes_of(suspends_for_a_job) == {True, after_prompt_job}


async def two_jobs(has_pool):
    order, pool = [], futures.ThreadPoolExecutor(2) if has_pool else None
    for _ in range(sized(1, 2)):  # The second time, the pool's workers are idle.
        order.clear()
        jobs = [asyncio.get_running_loop().run_in_executor(pool, order.append, n) for n in "ab"]
        await asyncio.gather(*jobs)
    return "".join(order)


@pytest.mark.slow
@pytest.mark.parametrize("has_pool", sized([False], [False, True]))
def test_a_job_may_overtake_an_earlier_one(has_pool) -> None:
    assert outcomes_of(two_jobs, has_pool, overlaps=0) == {"ab", "ba"}


async def job_with_a_timeout(seconds):
    done = []
    try:
        await asyncio.wait_for(asyncio.to_thread(done.append, 1), seconds)
    except TimeoutError:
        await asyncio.sleep(1)
        return "timeout", len(done)
    return "result", len(done)


@pytest.mark.slow
def test_a_job_takes_up_to_the_latency_and_may_be_cancelled_before_it_starts() -> None:
    assert outcomes_of(job_with_a_timeout, 0.11) == {("result", 1)}
    assert outcomes_of(job_with_a_timeout, 0.01) == {("result", 1), ("timeout", 0), ("timeout", 1)}


def fail():
    raise AssertionError("in a thread")


async def forget_a_job():
    asyncio.get_running_loop().run_in_executor(None, fail)


async def forget_a_thread():
    threading.Thread(target=fail).start()


def forget_a_future():
    futures.ThreadPoolExecutor().submit(fail)


@pytest.mark.parametrize(
    "function",
    [slow_case(forget_a_job), forget_a_thread, forget_a_future, slow_case(lambda: together(fail))],
)
def test_an_unretrieved_assertion_fails_the_program(function) -> None:
    assert "AssertionError: in a thread" in str(verdict_on(program("main", function)))


def like(path, begin):
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.execute(begin)
        [(likes,)] = database.execute("select likes from post")
        database.execute("update post set likes = ?", [likes + 1])
        database.commit()
    return likes + 1


async def like_twice(path, begin):
    with closing(sqlite3.connect(path)) as database:
        database.execute("create table post as select 0 as likes")
    jobs = [asyncio.to_thread(raised, like, path, begin) for _ in range(2)]
    return frozenset(await asyncio.gather(*jobs))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("begin", "expected"),
    [
        ("select 1", [{1, 2}, {1}]),
        ("begin", [{1, 2}, {1, "OperationalError"}]),
        ("begin immediate", [{1, 2}]),
    ],
)
def test_threads_switch_at_sql_statements(tmp_path, begin, expected) -> None:
    found = outcomes_of(like_twice, str(tmp_path / "db"), begin, folder=tmp_path, overlaps=0)
    assert found == set(map(frozenset, expected))


@pytest.mark.slow
def test_a_counterexample_shows_each_thread_with_its_variables() -> None:
    def scenario():
        return World.of(program("main", count, False))

    text = show(check(always(scenario)(lambda world: world["main"].result != 1)))
    assert "thread 2 " in text
    assert "seen = 0" in text


# -- what cannot be checked ----------------------------------------------------------------------


def test_a_thread_that_was_started_before_the_program_is_rejected() -> None:
    jobs = queue.Queue()
    worker = threading.Thread(target=jobs.get, name="outsider")
    worker.start()
    try:
        with pytest.raises(ProgramError, match="'outsider', which was started before"):
            verdict_on(program("main", lambda: (jobs.put(1), worker.join())))
    finally:
        jobs.put(None)
        worker.join()


def test_a_rejection_is_reported_even_if_the_program_catches_it_and_then_blocks() -> None:
    def main():
        with suppress(Exception):
            asyncio.run(asyncio.create_subprocess_exec("true"))
        time.sleep(1)

    with pytest.raises(ProgramError, match="starts a subprocess"):
        verdict_on(program("main", main))


def test_a_function_that_returns_a_coroutine_is_run_to_its_end() -> None:
    assert verdict_on(program("main", lambda: forget_a_job())).broken  # noqa: PLW0108


def test_an_app_factory_and_a_generator_are_rejected() -> None:
    class App:
        async def __call__(self, scope, receive, send):
            pass

    with pytest.raises(ProgramError, match="only returns an app"):
        verdict_on(program("main", lambda: App()))  # noqa: PLW0108
    with pytest.raises(ProtocolError, match="is not a function"):
        program("main", lambda: (yield))
