"""Programs with files, databases, sockets, logging and calls to the operating system."""

# ruff: noqa: PTH103, PTH109, PTH110, PTH123, TID251
import csv
import dbm
import gzip
import json
import logging.handlers
import multiprocessing.pool
import os
import selectors
import shelve
import shutil
import socket
import sqlite3
import struct
import subprocess
import sys
import tempfile
import threading
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

from benchmarks.quality.probe_cases.kit import BUG, OK, script


def twice(job):
    """Run a job on two threads."""
    with ThreadPoolExecutor(2) as pool:
        return [future.result() for future in [pool.submit(job), pool.submit(job)]]


@script(OK)
def exclusive_pid_file():
    """O_EXCL lets exactly one thread create the file."""

    def claim():
        try:
            descriptor = os.open("app.pid", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
        except FileExistsError:
            return False
        with os.fdopen(descriptor, "w") as file:
            file.write(str(os.getpid()))
        return True

    assert sum(twice(claim)) == 1
    assert int(Path("app.pid").read_text()) == os.getpid()


@script(BUG)
def exists_then_makedirs():
    """Both threads can find the folder missing, and the second raises."""
    twice(lambda: os.path.exists("cache") or os.makedirs("cache"))


@script(OK)
def reload_by_mtime():
    """A write a second later has a later mtime, which is close to the wall clock."""
    path = Path("config.json")
    path.write_text("1")
    seen = path.stat().st_mtime
    time.sleep(1.1)
    path.write_text("2")
    assert path.stat().st_mtime > seen
    assert abs(time.time() - path.stat().st_mtime) < 60


@script(BUG, folder="state", faults={"crashes": 1}, plain=False)
def state_rewritten_in_place():
    """A crash after the truncation leaves an empty file, which the restart cannot parse."""
    os.makedirs("state", exist_ok=True)
    path = Path("state/runs.json")
    runs = json.loads(path.read_text()) if path.exists() else 0
    with path.open("w") as file:
        time.sleep(0.01)
        json.dump(runs + 1, file)


@script(OK)
def archive_round_trip():
    """What is exported, compressed and archived can be read back."""
    with tempfile.TemporaryDirectory() as folder:
        with gzip.open(f"{folder}/rows.csv.gz", "wt", newline="") as file:
            csv.writer(file).writerow(["ann", 3])
        archive = shutil.make_archive("backup", "zip", folder)
    with zipfile.ZipFile(archive) as backup:
        assert gzip.decompress(backup.read("rows.csv.gz")) == b"ann,3\r\n"
    assert shutil.disk_usage(".").total > 0


@script(BUG)
def copy_before_flush():
    """The copy is made while the report is still in the buffer."""
    with open("report.txt", "w") as report:
        report.write("total: 3\n")
        shutil.copy2("report.txt", "sent.txt")
    assert Path("sent.txt").read_text()


@script(OK)
def sqlite_expiry_uses_now():
    """SQLite's clock agrees with Python's, so the session expires after the sleep."""
    with closing(sqlite3.connect("sessions.db")) as db:
        db.execute("create table sessions (expires real)")
        db.execute("insert into sessions values (?)", [time.time() + 1])
        live = "select count(*) from sessions where expires > cast(strftime('%s', 'now') as real)"
        assert db.execute(live).fetchone() == (1,)
        time.sleep(2.1)
        assert db.execute(live).fetchone() == (0,)


@script(BUG)
def sqlite_claims_job_twice():
    """The select is outside the transaction, so both workers can claim the job."""
    with closing(sqlite3.connect("jobs.db")) as db:
        db.executescript("create table jobs (taken); insert into jobs values (0)")

    def claim():
        with closing(sqlite3.connect("jobs.db")) as db, db:
            free = db.execute("select rowid from jobs where not taken").fetchall()
            db.executemany("update jobs set taken = 1 where rowid = ?", free)
            return len(free)

    assert sum(twice(claim)) == 1


@script(OK)
def sqlite_wal_backup():
    """A backup of a database in WAL mode has its committed row."""
    with closing(sqlite3.connect("live.db")) as db, closing(sqlite3.connect("copy.db")) as copy:
        db.executescript("pragma journal_mode=wal; create table t (x); insert into t values (1)")
        db.backup(copy)
    with closing(sqlite3.connect("file:copy.db?mode=ro", uri=True)) as db:
        assert db.execute("select x from t").fetchall() == [(1,)]


@script(BUG)
def shelf_without_writeback():
    """A change to a stored list is lost without writeback."""
    with shelve.open("carts") as carts:
        carts["ann"] = []
        carts["ann"].append("pear")
        assert carts["ann"] == ["pear"]


@script(OK)
def dbm_counter_under_lock():
    """The lock covers opening, counting and closing."""
    lock = threading.Lock()

    def hit():
        with lock, dbm.open("hits", "c") as db:
            db["n"] = str(int(db.get("n", b"0")) + 1)

    twice(hit)
    with dbm.open("hits") as db:
        assert db["n"] == b"2"


@script(OK)
def rotating_log_keeps_lines():
    """Three lines that rotate over three files are all there."""
    log = logging.getLogger("audit")
    handler = logging.handlers.RotatingFileHandler("audit.log", maxBytes=12, backupCount=3)
    log.addHandler(handler)
    for number in range(3):
        log.warning("payment %d", number)
    log.removeHandler(handler)
    handler.close()
    assert sum(path.read_text().count("payment") for path in Path().glob("audit.log*")) == 3


@script(BUG)
def recv_assumes_one_message():
    """Two sends can arrive in one recv."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        sender = socket.create_connection(server.getsockname())
        receiver, _ = server.accept()
        with sender, receiver:
            sender.sendall(b'{"n": 1}')
            sender.sendall(b'{"n": 2}')
            json.loads(receiver.recv(1024))


@script(OK, cuts=1)
def length_prefix_with_selector():
    """A buffered reader puts a frame together, however it is cut."""
    with socket.create_server(("127.0.0.1", 0)) as server, selectors.DefaultSelector() as ready:
        sender = socket.create_connection(server.getsockname())
        sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sender.sendall(struct.pack("!H", 5) + b"hello")
        sender.shutdown(socket.SHUT_WR)
        ready.register(server, selectors.EVENT_READ)
        assert ready.select(5)
        with sender, server.accept()[0] as receiver, receiver.makefile("rb") as stream:
            assert stream.read(*struct.unpack("!H", stream.read(2))) == b"hello"
            assert not stream.read()


@script(OK)
def process_facts():
    """What a start-up banner reads about the process is consistent."""
    assert socket.gethostname()
    assert os.getppid() != os.getpid()
    assert multiprocessing.current_process().name == "MainProcess"
    assert threading.current_thread() is threading.main_thread()
    assert os.getloadavg()[0] >= 0
    assert time.process_time() >= 0
    assert time.gmtime().tm_year == datetime.fromtimestamp(time.time(), UTC).year


@script(BUG)
def chdir_in_threads():
    """The working folder belongs to the process, so one job can write into the other's."""
    root = os.getcwd()

    def build(name):
        os.makedirs(f"{root}/{name}")
        os.chdir(f"{root}/{name}")
        time.sleep(0.05)
        Path("out").write_text(name)
        os.chdir(root)

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(build, "xy"))
    assert all(Path(root, name, "out").exists() for name in "xy")


@script(OK)
def multiprocessing_thread_pool():
    """ThreadPool.map keeps the order of its input."""
    with multiprocessing.pool.ThreadPool(2) as pool:
        assert pool.map(abs, [-1, -2]) == [1, 2]


@script(OK)
def version_with_fallback():
    """The child prints a version, and the fallback would give one too."""
    try:
        version = subprocess.check_output([sys.executable, "-V"], text=True)
    except Exception:
        version = "Python unknown"
    assert version.startswith("Python")


@script(BUG)
def backups_named_by_second():
    """Two backups in one second get one name."""
    for text in "xy":
        Path(time.strftime("backup-%H%M%S.txt")).write_text(text)
        time.sleep(0.01)
    assert len(list(Path().glob("backup-*"))) == 2
