"""Servers that still work after their last answer. A client sends each "a" and "b"."""

# ruff: noqa: TID251
import asyncio
import queue
import random
import socket
import threading
import time
from pathlib import Path

from benchmarks.quality.probe_cases.kit import ADDRESS, BUG, OK, daemon, listen

pending, stored = [], []


def all_stored():
    """Each item is stored once."""
    return sorted(stored) == ["a", "b"]


def none_twice():
    """No item is stored twice."""
    return len(stored) == len(set(stored))


def flush():
    """Store what is pending."""
    stored.extend(pending)
    pending.clear()


def serve_blocking(on_line):
    """Serve one connection after the other."""
    with socket.create_server(tuple(ADDRESS)) as server:
        while True:
            with server.accept()[0] as peer, peer.makefile() as lines:
                for line in lines:
                    on_line(line.strip())
                    peer.sendall(b"ok\n")


@daemon(OK, final=all_stored)
async def periodic_flusher():
    """The next flush stores everything."""
    async with await listen(pending.append):
        while True:
            await asyncio.sleep(5)
            flush()


@daemon(BUG, final=all_stored)
async def flusher_waits_for_full_batch():
    """Two items never fill a batch of three."""
    async with await listen(pending.append):
        while True:
            await asyncio.sleep(1)
            if len(pending) >= 3:
                flush()


@daemon(OK, final=all_stored)
async def flusher_by_age():
    """A poll every 0.1 s flushes after 10 s."""
    async with await listen(pending.append):
        last = time.monotonic()
        while True:
            await asyncio.sleep(0.1)
            if time.monotonic() - last > 10:
                flush()
                last = time.monotonic()


@daemon(BUG, invariant=none_twice)
async def redelivery_after_visibility_timeout():
    """Items are never deleted, so the poll delivers them again after 30 s."""
    visible = {}
    async with await listen(lambda item: visible.update({item: 0})):
        while True:
            await asyncio.sleep(0.5)
            for item, when in visible.items():
                if when <= time.time():
                    stored.append(item)
                    visible[item] = time.time() + 30


@daemon(OK, final=all_stored)
async def debounced_save():
    """The last timer stores both items."""
    timers = []

    def changed(item):
        pending.append(item)
        if timers:
            timers.pop().cancel()
        timers.append(asyncio.get_running_loop().call_later(2, flush))

    await (await listen(changed)).serve_forever()


@daemon(BUG, invariant=none_twice, seconds=600)
async def webhook_retry_lacks_break():
    """The fourth attempt succeeds, and so does the fifth."""
    tasks = set()

    async def deliver(item):
        for attempt in range(5):
            await asyncio.sleep(3**attempt)
            if attempt >= 3:
                stored.append(item)

    server = await listen(lambda item: tasks.add(asyncio.create_task(deliver(item))))
    await server.serve_forever()


@daemon(OK, final=all_stored)
async def jittered_outbox():
    """Whatever the jitter, each poll stores one item."""
    async with await listen(pending.append):
        while True:
            await asyncio.sleep(1 + random.random())
            if pending:
                stored.append(pending.pop(0))


@daemon(BUG, invariant=none_twice, seconds=9000)
async def hourly_job_beside_heartbeat():
    """The hourly job does not clear its batch, while a stateless heartbeat runs each minute."""

    async def heartbeat():
        while True:
            await asyncio.sleep(60)

    async with await listen(pending.append), asyncio.TaskGroup() as group:
        group.create_task(heartbeat())
        while True:
            await asyncio.sleep(3600)
            stored.extend(pending)


@daemon(OK, final=all_stored, seconds=400)
async def delayed_job_beside_poll():
    """A job that is due in 5 minutes runs, although an idle poll fires 300 times before it."""
    loop, due = asyncio.get_running_loop(), []
    async with await listen(lambda item: loop.call_later(300, due.append, item)):
        while True:
            await asyncio.sleep(1)
            while due:
                stored.append(due.pop())


@daemon(BUG, final=all_stored)
async def wakeup_cleared_too_late():
    """The second item can arrive during the first write, and its wake-up is then cleared."""
    wake = asyncio.Event()
    async with await listen(lambda item: (pending.append(item), wake.set())):
        while True:
            await wake.wait()
            batch, pending[:] = pending[:], []
            await asyncio.sleep(0.05)
            stored.extend(batch)
            wake.clear()


@daemon(OK, final=all_stored, seconds=2)
def thread_flushes_when_idle():
    """The worker flushes after its queue has been empty for 0.5 s."""
    inbox = queue.Queue()

    def work():
        while True:
            try:
                pending.append(inbox.get(timeout=0.5))
            except queue.Empty:
                flush()

    threading.Thread(target=work, daemon=True).start()
    serve_blocking(inbox.put)


@daemon(BUG, final=all_stored, seconds=2)
def timer_chain_stops_when_empty():
    """The timer is armed again only if more is pending, and "b" may not have arrived by then."""

    def tick():
        flush()
        if pending:
            threading.Timer(0.05, tick).start()

    threading.Timer(0.05, tick).start()
    serve_blocking(pending.append)


@daemon(OK, final=all_stored)
async def spool_folder_with_grace():
    """A file is picked up once its mtime is 5 s old."""
    Path("spool").mkdir()
    async with await listen(lambda item: Path("spool", item).write_text(item)):
        while True:
            await asyncio.sleep(1)
            for path in sorted(Path("spool").iterdir()):
                if time.time() - path.stat().st_mtime > 5:
                    stored.append(path.read_text())
                    path.unlink()


@daemon(BUG, invariant=none_twice, seconds=200)
async def compaction_every_hundred_polls():
    """The hundredth poll replays the log into the store again."""
    async with await listen(lambda item: (pending.append(item), stored.append(item))):
        while True:
            for _ in range(100):
                await asyncio.sleep(1)
            stored.extend(pending)


@daemon(BUG, invariant=none_twice)
async def reconciler_samples_rarely():
    """One poll in ten reconciles, which stores the items again."""
    async with await listen(lambda item: (pending.append(item), stored.append(item))):
        while True:
            await asyncio.sleep(1)
            if random.random() < 0.1:
                flush()


@daemon(OK, final=lambda: stored == ["a", "b"] and not pending)
async def idle_sessions_are_reaped():
    """asyncio.timeout ends the idle wait, and then the sessions are dropped."""
    inbox = asyncio.Queue()
    async with await listen(inbox.put_nowait):
        while True:
            try:
                async with asyncio.timeout(20):
                    pending.append(await inbox.get())
            except TimeoutError:
                flush()


@daemon(BUG, final=all_stored)
async def worker_dies_silently():
    """The worker raises on "b", and nobody awaits it."""
    inbox = asyncio.Queue()

    async def work():
        while True:
            stored.append({"a": "a"}[await inbox.get()])

    async with await listen(inbox.put_nowait):
        worker = asyncio.create_task(work())
        while worker:
            await asyncio.sleep(10)
