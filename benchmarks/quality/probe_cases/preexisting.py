"""Programs that use threads, pools, files and databases from before the check."""

# ruff: noqa: PLW0603, SIM115
import asyncio
import logging
import queue
import shelve
import sqlite3
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmarks.quality.probe_cases.kit import BUG, OK, script

db = journal = pool = shelf = spool = rows = None
started = time.monotonic()
mails, sent = queue.Queue(), []


def open_database():
    """Open the application's connection."""
    global db
    db = sqlite3.connect("shop.db", check_same_thread=False)
    db.executescript("create table stock (n); insert into stock values (1)")


def open_seeded_database():
    """Open it, and leave a second row uncommitted."""
    open_database()
    db.execute("insert into stock values (2)")


def open_journal():
    """Open a journal, whose header is still buffered."""
    global journal
    journal = Path("journal.txt").open("a")
    journal.write("header\n")


def open_rows():
    """Open an input file, and skip its header."""
    global rows
    Path("rows.csv").write_text("name\nann\nbob\n")
    rows = Path("rows.csv").open()
    next(rows)


def open_shelf():
    """Open a shelf of visits."""
    global shelf
    shelf = shelve.open("visits")
    shelf["home"] = 0
    shelf.sync()


def open_spool():
    """Open an anonymous temporary file."""
    global spool
    spool = tempfile.TemporaryFile()


def warm_pool():
    """Make a pool whose only worker already runs."""
    global pool
    pool = ThreadPoolExecutor(1)
    pool.submit(int).result()


def start_mailer():
    """Start a background sender."""

    def run():
        while True:
            sent.append(mails.get())
            mails.task_done()

    threading.Thread(target=run, daemon=True).start()


@script(BUG, before=open_database)
async def global_connection_oversells():
    """Both buyers read the stock before either pays."""

    async def buy():
        if db.execute("select n from stock").fetchone()[0]:
            await asyncio.sleep(0.01)
            with db:
                db.execute("update stock set n = n - 1")

    await asyncio.gather(buy(), buy())
    assert db.execute("select n from stock").fetchone() == (0,)


@script(OK, before=open_seeded_database)
async def global_connection_uncommitted():
    """A connection sees its own uncommitted row, and commits it."""
    await asyncio.gather(asyncio.sleep(0.01), asyncio.sleep(0.01))
    db.commit()
    assert db.execute("select sum(n) from stock").fetchone() == (3,)


@script(OK, before=open_journal)
async def global_journal_appends():
    """The header comes once, followed by both entries."""

    async def note(text):
        await asyncio.sleep(0.01)
        print(text, file=journal, flush=True)

    await asyncio.gather(note("x"), note("y"))
    assert sorted(Path("journal.txt").read_text().split()) == ["header", "x", "y"]


@script(OK, before=open_rows)
async def global_input_is_consumed():
    """Two tasks take the two rows after the header."""

    async def take():
        await asyncio.sleep(0.01)
        return next(rows).strip()

    assert sorted(await asyncio.gather(take(), take())) == ["ann", "bob"]


@script(OK, before=open_shelf)
async def global_shelf_counts():
    """No await splits the increment."""

    async def visit(page):
        await asyncio.sleep(0.01)
        shelf["home"] += 1
        shelf[page] = True

    await asyncio.gather(visit("x"), visit("y"))
    shelf.sync()
    assert dict(shelf) == {"home": 2, "x": True, "y": True}


@script(BUG, before=open_spool)
def global_spool_not_rewound():
    """The read starts at the end of the file."""
    spool.write(b"upload")
    assert spool.read() == b"upload"


@script(BUG, before=warm_pool)
def warm_pool_waits_for_itself():
    """The only worker waits for a job that is queued behind it."""
    pool.submit(lambda: pool.submit(int).result(timeout=1)).result()


@script(OK, before=start_mailer)
def mailer_from_import():
    """join returns once the mail is sent."""
    mails.put("hello")
    mails.join()
    assert sent == ["hello"]


@script(OK)
def uptime_since_import():
    """The uptime counts from the import, and includes the sleep."""
    time.sleep(0.2)
    assert 0.19 < time.monotonic() - started < 3600


@script(BUG, before=lambda: logging.basicConfig(level=logging.ERROR))
def audit_below_level():
    """The import set the level to ERROR, so the audit record is dropped."""
    records = []
    handler = logging.Handler()
    handler.emit = records.append
    logging.getLogger("shop").addHandler(handler)
    logging.getLogger("shop").warning("refund")
    assert records
