"""Small concurrent programs as data: Hypothesis strategies for them, and their interpreter.

A program is a tuple of actors, and an actor a tuple of operations. Its outcome is what each
operation returned or raised, and the order in which the tasks got there.
"""

from __future__ import annotations

import asyncio
import contextlib
import queue
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path

from hypothesis import strategies as st

# Delays are multiples of this many seconds, so that no real delay can reorder two deadlines.
UNIT = 1000
GIVE_UP = UNIT * (2**20 + 0.5)

# -- strategies ----------------------------------------------------------------------------------


def _named(*names):
    return st.sampled_from([(name,) for name in names])


_DELAYS = st.integers(0, 2)
_SYNCHRONIZED = _named(
    *("pause", "set", "wait", "put", "get", "acquire", "release", "notify", "notified", "fail")
)
_OF_TASKS = st.one_of(
    _SYNCHRONIZED,
    st.tuples(st.sampled_from(["sleep", "later"]), _DELAYS),
    st.tuples(st.sampled_from(["cancel", "join"]), st.integers(0, 2)),
)
_OF_JOBS = _named("add", "read", "offer", "poll", "signal", "check", "call_back", "ask_loop")
_NEAR_JOBS = st.sampled_from([("read",), ("pause",), ("sleep", 1), ("cancel", 0), ("cancel", 1)])
_OF_STORES = _named("append", "load", "insert", "select")
_OF_SOCKETS = _named("send", "receive", "reply", "hear", "shut", "post", "fetch")
_OF_THREADS = _named("add", "read", "offer", "poll", "signal", "check", "take", "give", "expect")


def _nested(inner):
    return st.one_of(
        inner,
        inner,
        st.tuples(st.sampled_from(["timeout", "wait_for"]), _DELAYS, inner),
        st.tuples(st.sampled_from(["locked", "shield"]), inner),
        st.tuples(st.sampled_from(["gather", "group", "first"]), inner, inner),
    )


def _in_a_job(inner):
    return st.tuples(st.just("job"), inner)


def _actors(operations, least, most, length):
    actor = st.lists(operations, min_size=1, max_size=length).map(tuple)
    return st.lists(actor, min_size=least, max_size=most).map(tuple)


def _beside(first, others):
    """Return programs of two actors, of which one does just the operation `first`."""
    pair = st.tuples(st.tuples(first), st.lists(others, min_size=1, max_size=2).map(tuple))
    return pair.flatmap(lambda actors: st.permutations(actors).map(tuple))


def _with_distinct_delays(program):
    """Give each delay its own power of two, so that no two deadlines are equal."""
    powers = (2**each for each in count())

    def changed(each):
        if type(each) is int:
            return each
        if type(each) is str or not each:
            return each
        if each[0] in ("sleep", "later", "timeout", "wait_for"):
            return (each[0], each[1] and next(powers), *map(changed, each[2:]))
        return tuple(map(changed, each))

    return changed(program)


_ALONE = st.one_of(_in_a_job(_OF_JOBS | _OF_STORES), _named("send", "receive", "post", "fetch"))
# By name: a strategy, and whether its programs are free of races.
FAMILIES = {
    "tasks": (_actors(_nested(_OF_TASKS), 2, 3, 2), False),
    "tasks without ties": (_actors(_nested(_OF_TASKS), 2, 3, 3).map(_with_distinct_delays), True),
    "one task": (_actors(_ALONE, 1, 1, 4), True),
    "jobs": (_beside(_in_a_job(_OF_JOBS), _in_a_job(_OF_JOBS) | _NEAR_JOBS), False),
    "stores": (_beside(_in_a_job(_OF_STORES), _in_a_job(_OF_STORES) | _named("load")), False),
    "sockets": (_beside(_OF_SOCKETS, _OF_SOCKETS | _NEAR_JOBS), False),
    "threads": (_actors(_OF_THREADS, 2, 2, 2), False),
}

# -- what threads share --------------------------------------------------------------------------


class Shared:
    """`jitter` is called between the steps of a thread, to vary a real run."""

    def __init__(self, folder, jitter):
        self.folder, self.jitter = folder, jitter
        self.mutex, self.flag, self.items = threading.Lock(), threading.Event(), queue.Queue()
        self.permits, self.number, self.tasks = threading.Semaphore(1), 0, None

    def do(self, name):
        self.jitter()
        return getattr(self, name)()

    def read(self):
        with self.mutex:
            return self.number

    def add(self):
        seen = self.read()
        self.jitter()
        with self.mutex:
            self.number = seen + 1
        return seen

    def offer(self):
        self.items.put("item")

    def poll(self):
        with contextlib.suppress(queue.Empty):
            return self.items.get_nowait()

    def signal(self):
        self.flag.set()

    def check(self):
        return self.flag.is_set()

    def take(self):
        return self.permits.acquire(blocking=False)

    def give(self):
        self.permits.release()

    def expect(self):
        """The main thread sets the flag, so this ends."""
        return self.flag.wait()

    def call_back(self):
        self.tasks.loop.call_soon_threadsafe(self.tasks.log.append, "call back")

    def ask_loop(self):
        async def size():
            return len(self.tasks.log)

        return asyncio.run_coroutine_threadsafe(size(), self.tasks.loop).result()

    def append(self):
        with self.mutex, Path(self.folder, "file").open("a") as file:
            file.write("x")

    def load(self):
        with self.mutex, contextlib.suppress(FileNotFoundError):
            return Path(self.folder, "file").read_text()

    def _database(self):
        made = sqlite3.connect(Path(self.folder, "db"), timeout=GIVE_UP / UNIT)
        return contextlib.closing(made)

    def select(self):
        with self._database() as database:
            return database.execute("pragma user_version").fetchall()[0][0]

    def insert(self):
        seen = self.select()
        self.jitter()
        with self._database() as database:
            database.execute(f"pragma user_version = {seen + 1}")
        return seen


def run_threads(program, folder, jitter=int):
    """Run each actor in a thread: the first in a plain one, and the others in a pool."""
    shared, first = Shared(folder, jitter), []

    def act(actor):
        return tuple([shared.do(name) for (name,) in actor])

    thread = threading.Thread(target=lambda: first.append(act(program[0])))
    thread.start()
    with ThreadPoolExecutor(2) as pool:
        others = [pool.submit(act, actor) for actor in program[1:]]
        if any(("expect",) in actor for actor in program):
            shared.do("signal")
    thread.join()
    return (*first, *[each.result() for each in others], shared.number)


# -- what tasks share ----------------------------------------------------------------------------


class _Datagrams(asyncio.DatagramProtocol):
    def __init__(self):
        self.inbox = asyncio.Queue()

    def datagram_received(self, data, address):
        self.inbox.put_nowait(data)


class Tasks:
    def __init__(self, shared):
        self.shared, self.loop, self.log, self.actors = shared, asyncio.get_running_loop(), [], []
        self.event, self.queue, self.lock = asyncio.Event(), asyncio.Queue(1), asyncio.Lock()
        self.semaphore, self.condition = asyncio.Semaphore(1), asyncio.Condition()
        shared.tasks = self

    async def connect(self, ends):
        accepted = self.loop.create_future()
        server = await asyncio.start_server(lambda *far: accepted.set_result(far), "127.0.0.1", 0)
        ends.callback(server.close)
        self.near = await asyncio.open_connection(*server.sockets[0].getsockname())
        self.far = await accepted
        for _, writer in self.near, self.far:
            ends.callback(writer.close)
        self.socket, self.datagrams = await self.loop.create_datagram_endpoint(
            _Datagrams, ("127.0.0.1", 0)
        )
        ends.callback(self.socket.close)
        await asyncio.sleep(UNIT)

    async def act(self, number, actor):
        for operation in actor:
            try:
                result = await self.do(operation)
            except (Exception, asyncio.CancelledError) as error:
                result = type(error).__name__
            self.log.append((number, result))

    def do(self, operation):
        self.shared.jitter()
        return getattr(self, operation[0])(*operation[1:])

    async def pause(self):
        await asyncio.sleep(0)

    async def sleep(self, delay):
        await asyncio.sleep(delay * UNIT)

    async def later(self, delay):
        self.loop.call_later(delay * UNIT, self.log.append, "later")

    async def fail(self):
        raise KeyError

    async def set(self):
        self.event.set()

    async def wait(self):
        return await self.event.wait()

    async def put(self):
        await self.queue.put(len(self.log))

    async def get(self):
        return await self.queue.get()

    async def acquire(self):
        return await self.semaphore.acquire()

    async def release(self):
        self.semaphore.release()

    async def notify(self):
        async with self.condition:
            self.condition.notify()

    async def notified(self):
        async with self.condition:
            return await self.condition.wait()

    async def cancel(self, number):
        return self.actors[number % len(self.actors)].cancel()

    async def join(self, number):
        await asyncio.wait([self.actors[number % len(self.actors)]])

    async def timeout(self, delay, inner):
        async with asyncio.timeout(delay * UNIT):
            return await self.do(inner)

    async def wait_for(self, delay, inner):
        return await asyncio.wait_for(self._task(inner), delay * UNIT)

    async def locked(self, inner):
        async with self.lock:
            return await self.do(inner)

    async def shield(self, inner):
        return await asyncio.shield(self._task(inner))

    async def gather(self, *inner):
        return tuple(await asyncio.gather(*map(self._task, inner)))

    async def group(self, *inner):
        async with asyncio.TaskGroup() as group:
            for each in inner:
                group.create_task(self.do(each))

    async def first(self, *inner):
        tasks = [*map(self._task, inner)]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return tuple(each.done() for each in tasks)

    def _task(self, inner):
        task = asyncio.create_task(self.do(inner))
        task.add_done_callback(lambda _: task.cancelled() or task.exception())
        return task

    async def job(self, inner):
        return await asyncio.to_thread(self.shared.do, *inner)

    async def read(self):
        return self.shared.read()

    async def load(self):
        return self.shared.load()

    async def send(self):
        self.near[1].write(b"ab")

    async def receive(self):
        return await self.far[0].readexactly(2)

    async def reply(self):
        self.far[1].write(b"c")
        await self.far[1].drain()

    async def hear(self):
        return await self.near[0].read(9)

    async def shut(self):
        self.far[1].write_eof()

    async def post(self):
        self.socket.sendto(b"d", self.socket.get_extra_info("sockname"))

    async def fetch(self):
        return await self.datagrams.inbox.get()


def uses_sockets(program) -> bool:
    names = ("send", "receive", "reply", "hear", "shut", "post", "fetch")
    return any(operation[0] in names for actor in program for operation in actor)


async def run_tasks(program, folder, jitter=int):
    """Run each actor as a task, and take the outcome once everything is quiescent."""
    tasks = Tasks(Shared(folder, jitter))
    with contextlib.ExitStack() as ends:
        if uses_sockets(program):
            await tasks.connect(ends)
        tasks.actors += [asyncio.create_task(tasks.act(*each)) for each in enumerate(program)]
        await asyncio.sleep(GIVE_UP)
        return tuple(tasks.log), tasks.shared.number
