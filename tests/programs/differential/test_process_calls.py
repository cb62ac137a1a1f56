"""Differential test: the emulated calls of `os`, `time`, `socket` and `multiprocessing`.

Each probe runs in a program and in plain Python, and must return the same.
"""

# ruff: noqa: PTH103, PTH116, PTH123 - the calls of `os` are tested

from __future__ import annotations

import datetime
import multiprocessing
import os
import queue
import socket
import sys
import threading
import time
from multiprocessing.pool import ThreadPool

import pytest

from happysim import program, run_programs
from happysim.programs.fidelity.behavior import Status
from happysim.programs.fidelity.calls import TABLES
from happysim.programs.fidelity.system import CALLS
from happysim.sandbox.cpython import names_in
from tests.support.approximations import searched

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the calls are those of Linux")
HERE = "127.0.0.1"


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except (OSError, ValueError, TypeError, RuntimeError, EOFError) as error:
        return type(error).__name__, getattr(error, "errno", None)
    except AssertionError as error:
        return str(error)
    except (queue.Empty, queue.Full) as error:
        return type(error).__name__


def beside(work):
    thread = threading.Thread(target=work)
    thread.start()
    return thread


# -- os ------------------------------------------------------------------------------------------


def trees():
    os.makedirs("a/b")
    with os.fdopen(os.open("a/b/file", os.O_WRONLY | os.O_CREAT), "w") as file:
        file.write("x")
    os.renames("a/b/file", "c/d/file")
    found = [[*os.walk(".")], [entry[:3] for entry in os.fwalk("c")], outcome(os.makedirs, "c/d")]
    os.makedirs("e/f")
    return found, os.removedirs("e/f"), os.listdir(".")  # noqa: PTH208


def environment():
    os.environ["PATH"] = "/one:/two"
    return os.getenv("PATH"), os.getenvb(b"PATH"), os.get_exec_path(), os.getenv("NOT_SET_")


def masks():
    first = os.umask(0o027)
    time.sleep(0.001)
    open("file", "w").close()
    os.makedirs("folder")
    return first, oct(os.stat("file").st_mode), oct(os.stat("folder").st_mode), os.umask(first)


def own_process():
    pid = os.getpid()
    queries = os.getpgid, os.getsid, os.sched_getaffinity, os.sched_getparam, os.sched_getscheduler
    return (
        [query(pid) == query(0) for query in queries],
        (os.getpriority(os.PRIO_PROCESS, pid), type(outcome(os.sched_rr_get_interval, pid))),
        (os.kill(pid, 0), os.sched_yield(), os.register_at_fork(before=int)),
        (len(os.getloadavg()), len(os.urandom(3)), len(os.getrandom(4)), outcome(os.urandom, -1)),
    )


# -- time ----------------------------------------------------------------------------------------


def clocks():
    in_seconds = time.time, time.monotonic, time.perf_counter, time.process_time, time.thread_time
    in_ns = time.time_ns, time.monotonic_ns, time.perf_counter_ns
    in_ns += time.process_time_ns, time.thread_time_ns
    before = time.monotonic()
    time.sleep(0.01)
    return (
        [type(read()) for read in (*in_seconds, *in_ns)],
        time.monotonic() - before > 0.009,
        abs(time.clock_gettime(time.CLOCK_REALTIME) - time.time()) < 60,
        abs(time.clock_gettime_ns(time.CLOCK_MONOTONIC) - time.monotonic_ns()) < 60e9,
        [outcome(time.sleep, seconds) for seconds in (-1, "1", None, float("nan"))],
    )


def is_consistent():
    readings = time.localtime(), time.strptime(time.ctime()), time.strptime(time.asctime())
    readings += (time.strptime(time.strftime("%c")),)
    seconds = [*map(time.mktime, readings), datetime.datetime.now().timestamp()]
    return [abs(reading - time.time()) < 60 for reading in seconds]


def zones():
    found = [is_consistent()]
    os.environ["TZ"] = "EST5"
    time.tzset()
    time.sleep(0.001)
    hours = time.localtime(0).tm_hour, time.gmtime(0).tm_hour
    found += hours, datetime.datetime.fromtimestamp(0), time.timezone, time.tzname[0]
    return found, is_consistent()


# -- socket --------------------------------------------------------------------------------------


def streams():
    with socket.socket() as listener, socket.socket() as client:
        listener.bind((HERE, 0))
        listener.listen()
        found = [client.connect_ex(listener.getsockname()), client.getpeername()[0]]
        with listener.accept()[0] as served, open("file", "w+b") as file:
            file.write(b"from a file\n")
            file.seek(0)
            found += client.send(b"ab"), client.sendall(b"cd"), client.sendfile(file)
            client.shutdown(socket.SHUT_WR)
            buffer = bytearray(1)
            found += served.recv(1), served.recv_into(buffer), buffer
            with served.makefile("rb") as reader:
                found.append(reader.read())
    with socket.create_server((HERE, 0)) as listener:
        socket.create_connection(listener.getsockname()).close()
    return found, outcome(client.connect, (HERE, 1))


def datagrams():
    one, other = socket.socketpair(type=socket.SOCK_DGRAM)
    with one, other:
        found = [one.sendmsg([b"a", b"bc"]) for _ in range(5)]
        head, tail = bytearray(1), bytearray(5)
        found += other.recvfrom(9)[0], other.recvmsg(9)[:3], socket.recv_fds(other, 9, 1)[:3]
        found += other.recvmsg_into([head, tail])[:3], bytes(head + tail)
        found.append(other.recvfrom_into(tail)[0])
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.bind((HERE, 0))
        return found, sock.sendto(b"x", sock.getsockname()), sock.recv(1)


def settings():
    socket.setdefaulttimeout(3)
    with socket.socket() as sock:
        found = [socket.getdefaulttimeout(), sock.gettimeout(), socket.setdefaulttimeout(None)]
        found += sock.setblocking(False), sock.getblocking(), outcome(sock.settimeout, -1)
        found += sock.get_inheritable(), sock.set_inheritable(True), sock.get_inheritable()
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return found, sock.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR)


def descriptors():
    one, other = socket.socketpair()
    copies = [one.dup(), socket.fromfd(one.fileno(), one.family, one.type)]
    number = socket.dup(one.fileno())
    socket.close(one.detach())
    other.setblocking(False)
    found = [(copy.send(b"x"), other.recv(1), copy.close()) for copy in copies]
    found += outcome(other.recv, 1), socket.close(number), other.recv(1), other.close()
    return found, outcome(socket.close, number)


def names():
    numeric = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV
    return (
        socket.getaddrinfo(HERE, 80, type=socket.SOCK_STREAM),
        (socket.getnameinfo((HERE, 80), numeric), socket.gethostbyname("localhost")),
        (socket.gethostbyname_ex(HERE)[2], socket.gethostbyaddr(HERE)[2]),
        [*map(type, (socket.gethostname(), socket.getfqdn(HERE), socket.has_dualstack_ipv6()))],
    )


# -- multiprocessing -----------------------------------------------------------------------------


def locks():
    lock, again = multiprocessing.Lock(), multiprocessing.RLock()
    found = [lock.acquire(), lock.acquire(block=False), lock.acquire(timeout=0.001), repr(lock)]
    found += lock.release(), outcome(lock.release), outcome(again.release)
    with again, again:
        beside(lambda: found.extend([again.acquire(False), outcome(again.release)])).join()
    free, bounded = multiprocessing.Semaphore(0), multiprocessing.BoundedSemaphore(2)
    found += free.acquire(False), free.release(), free.get_value(), outcome(bounded.release)
    return found, again.acquire(False), outcome(multiprocessing.Semaphore, -1)


def signals():
    event, condition, box = multiprocessing.Event(), multiprocessing.Condition(), []

    def notify():
        with condition:
            box.append(1)
            condition.notify()
        event.set()

    found = [event.is_set(), event.wait(0.001)]
    with condition:
        thread = beside(notify)
        found.append(condition.wait_for(box.copy))
    return found, event.wait(), thread.join(), event.clear(), event.is_set()


def pipes():
    found = []
    for is_duplex in (False, True):
        reader, writer = multiprocessing.Pipe(is_duplex)
        found += reader.poll(0.001), writer.send({"a": 1}), reader.poll(), reader.recv()
        found += writer.close(), outcome(reader.recv), reader.close()
    return found


def queues():
    simple, plain = multiprocessing.SimpleQueue(), multiprocessing.Queue(1)
    found = [simple.empty(), simple.put(1), simple.get(), outcome(plain.get, True, 0.001)]
    return found, plain.put(2), outcome(plain.put_nowait, 3), plain.get(), plain.qsize()


def joinable():
    jobs = multiprocessing.JoinableQueue()
    return jobs.put(1), jobs.get(), jobs.task_done(), jobs.join(), outcome(jobs.task_done)


def start_methods():
    found = [multiprocessing.set_start_method("spawn"), time.sleep(0.001)]
    found += multiprocessing.get_start_method(), type(multiprocessing.get_context()).__name__
    found.append(outcome(multiprocessing.set_start_method, "fork"))
    return found, multiprocessing.active_children(), multiprocessing.parent_process()


def thread_pool():
    with ThreadPool(1) as pool:
        return pool.map(abs, [-1, 2])


# These have too many schedules to try them all.
WITH_THREADS = signals, queues, joinable, thread_pool
PROBES = (
    *(trees, environment, masks, own_process, clocks, zones, streams, datagrams, settings),
    *(descriptors, names, locks, pipes, start_methods, *WITH_THREADS),
)


@pytest.fixture
def elsewhere(tmp_path, monkeypatch):
    """Work in an empty folder and east of Greenwich, and undo what a real probe changes."""
    monkeypatch.chdir(tmp_path)
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "XYZ-9")
        patch.setenv("PATH", os.environ["PATH"])
        patch.setattr(multiprocessing.context._default_context, "_actual_context", None)
        patch.setattr(multiprocessing.process, "_children", set())
        time.tzset()
        yield
    time.tzset()


def settings_of_process():
    mask = os.umask(0)
    os.umask(mask)
    return mask, time.localtime(0).tm_hour, time.tzname, multiprocessing.get_start_method(True)


@pytest.mark.parametrize("probe", PROBES)
def test_a_call_behaves_as_the_real_one(probe, elsewhere):
    before = settings_of_process()
    ann = program("ann", lambda: repr(probe()), latency=0)
    found = [run_programs(ann)["ann"]] if probe in WITH_THREADS else searched(ann)[0]
    assert settings_of_process() == before
    assert found == [repr(probe())]


def test_programs_have_their_own_zones_and_masks(elsewhere):
    def main(zone, mask):
        os.environ["TZ"] = zone
        time.tzset()
        os.umask(mask)
        time.sleep(1)
        return time.localtime(0).tm_hour, os.umask(0)

    programs = program("ann", main, "EST5", 0o077), program("bob", main, "CET-1", 0o002)
    found, _ = searched(*programs, read=lambda world: [world[n].result for n in ("ann", "bob")])
    assert found == [[(19, 0o077), (1, 0o002)]]


def test_each_exact_call_has_a_probe():
    words = {word for probe in (*PROBES, is_consistent) for word in names_in(probe.__code__)}
    exact = {name for table in TABLES.values() for name in table.by_name(Status.EXACT)}
    # A probe of `abort` would end pytest, so shims/test_exits.py compares it in a child process.
    assert exact - words - set(CALLS.names) == {"abort"}
