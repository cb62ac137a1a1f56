"""Programs with asyncio, threads, clocks and random draws."""

# ruff: noqa: TID251
import asyncio
import contextvars
import functools
import itertools
import queue
import random
import sched
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed

from benchmarks.quality.probe_cases.kit import BUG, OK, script

order_numbers = itertools.count(1)
request_id = contextvars.ContextVar("request_id")
loads = []


@functools.cache
def settings(name):
    """Load a setting, slowly."""
    loads.append(name)
    time.sleep(0.01)
    return {"name": name}


@script(OK)
async def single_flight():
    """The task is stored before any await, so the key is fetched once."""
    flights, fetched = {}, []

    async def get(key):
        if key not in flights:
            flights[key] = asyncio.create_task(asyncio.to_thread(fetched.append, key))
        await asyncio.shield(flights[key])

    await asyncio.gather(get("k"), get("k"), get("k"))
    assert fetched == ["k"]


@script(BUG)
async def timeout_leaks_semaphore():
    """The timeout cancels the query before the release."""
    slots = asyncio.Semaphore(1)

    async def query():
        await slots.acquire()
        await asyncio.sleep(1)
        slots.release()

    try:
        await asyncio.wait_for(query(), 0.2)
    except TimeoutError:
        assert not slots.locked()


@script(OK)
async def module_counter_and_context():
    """Numbers start at 1 in each process, and each task keeps its own context."""

    async def order():
        request_id.set(number := next(order_numbers))
        await asyncio.to_thread(time.sleep, 0.01)
        assert await asyncio.to_thread(request_id.get) == number
        return number

    assert await asyncio.gather(order(), order()) == [1, 2]


@script(BUG)
def cache_stampede():
    """functools.cache does not lock, so two threads both load."""
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(settings, ["db", "db"]))
    assert loads == ["db"]


@script(OK)
def cache_warmed_first():
    """The first call fills the cache, so there is exactly one load."""
    settings("db")
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(settings, ["db", "db"]))
    assert loads == ["db"]


@script(BUG)
async def jitter_exceeds_lease():
    """Three waits of up to 0.1, 0.2 and 0.4 s exceed the 0.5 s lease in about 1 run of 7."""
    start = time.monotonic()
    for attempt in range(3):
        await asyncio.sleep(random.uniform(0, 0.1 * 2**attempt))
    assert time.monotonic() - start < 0.5


@script(OK)
def capped_backoff():
    """The fourth attempt succeeds, after at least 0.07 s of waits."""
    start, attempts = time.perf_counter(), 0
    while (attempts := attempts + 1) < 4:
        time.sleep(min(0.04, 0.005 * 2**attempts) + random.choice([0, 0.01]))
    assert time.perf_counter() - start > 0.069


@script(BUG)
def seeded_workers_collide():
    """Each worker seeds its generator with the second, so their ids are equal."""

    def new_id(_):
        return random.Random(int(time.time())).getrandbits(32)

    with ThreadPoolExecutor(2) as pool:
        assert len(set(pool.map(new_id, range(2)))) == 2


@script(OK)
def seeded_split_repeats():
    """The same seed gives the same shuffle."""

    def split():
        random.seed(42)
        rows = list(range(4))
        random.shuffle(rows)
        return rows

    assert split() == split()


@script(BUG)
def weighted_choice_hits_drained():
    """The drained backend keeps weight 1, so 1 draw of 100 picks it."""
    assert random.choices(["blue", "green", "drained"], weights=[70, 29, 1]) != ["drained"]


@script(BUG)
def condition_without_loop():
    """notify_all wakes both consumers for one item, and the second pops an empty list."""
    ready, items = threading.Condition(), []

    def consume():
        with ready:
            if not items:
                ready.wait()
            return items.pop()

    with ThreadPoolExecutor(2) as pool:
        futures = [pool.submit(consume), pool.submit(consume)]
        for item in "xy":
            time.sleep(0.2)
            with ready:
                items.append(item)
                ready.notify_all()
        for future in as_completed(futures):
            future.result()


@script(OK)
def barrier_with_locals():
    """The barrier puts both writes before both reads, and the local is per thread."""
    barrier, local, parts = threading.Barrier(2), threading.local(), {}

    def work(number):
        local.number = parts[number] = number
        barrier.wait()
        return local.number + sum(parts.values())

    with ThreadPoolExecutor(2) as pool:
        assert list(pool.map(work, [1, 2])) == [4, 5]


@script(BUG)
def empty_then_get():
    """Both workers can see the last item, and then one raises Empty."""
    jobs = queue.Queue()
    jobs.put(1)

    def drain():
        while not jobs.empty():
            jobs.get_nowait()

    with ThreadPoolExecutor(2) as pool:
        for future in [pool.submit(drain), pool.submit(drain)]:
            future.result()


@script(OK)
def scheduler_keeps_order():
    """sched runs events by time, and not those that were cancelled."""
    plan, ran = sched.scheduler(), []
    plan.enter(0.6, 1, ran.append, ["late"])
    plan.enter(0.1, 1, ran.append, ["early"])
    plan.cancel(plan.enter(0.2, 1, ran.append, ["never"]))
    plan.run()
    assert ran == ["early", "late"]


@script(BUG)
def timer_outlives_session():
    """The autosave timer is not cancelled, and fires on the closed session."""
    session, saved = {"open": True}, []
    timer = threading.Timer(0.5, lambda: saved.append(session["open"]))
    timer.start()
    session["open"] = False
    timer.join()
    assert all(saved)


@script(OK)
async def task_group_cleans_up():
    """One failure cancels the sibling, whose async generator is closed."""
    closed = []

    async def pages():
        try:
            while True:
                yield await asyncio.sleep(0.1)
        finally:
            closed.append(True)

    async def crawl():
        async for _ in pages():
            pass

    async def fail():
        await asyncio.sleep(0.25)
        raise ValueError

    try:
        async with asyncio.TaskGroup() as group:
            group.create_task(crawl())
            group.create_task(fail())
    except* ValueError:
        pass
    assert closed == [True]


@script(OK)
def loop_in_background_thread():
    """A synchronous facade gets its result from a loop on another thread."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    assert asyncio.run_coroutine_threadsafe(asyncio.sleep(0.01, 7), loop).result() == 7
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@script(BUG)
def mixed_clocks():
    """The entry is stamped with the wall clock and aged with the monotonic one."""
    expires = time.time() + 0.1
    time.sleep(0.3)
    assert time.monotonic() > expires
