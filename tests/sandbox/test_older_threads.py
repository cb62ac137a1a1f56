"""A thread from before a check is an error if it shares data with it, and harmless otherwise."""

from __future__ import annotations

import asyncio
import gc
import importlib
import logging
import logging.handlers
import queue
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from types import ModuleType

import pytest

from happysim import (
    HappysimError,
    Node,
    Timing,
    World,
    action,
    adopt,
    always,
    check,
    program,
    simulated,
)
from happysim.programs.heap.reachable import Reachable
from happysim.programs.states.isolation import Isolation
from tests.support.programs import assert_holds, outcomes_of, verdict_on

NAMED = "the thread 'older', which was started before"
# The thread of `running` calls `work` every millisecond, and the checked code is `use`.
HEAD = """
import collections, logging, queue, threading, time, types

class Service:
    limit = 3
    def __init__(self):
        self.beats, self.requests, self.rows, self.name = 0, 0, [], "service"
    def beat(self):
        self.beats += 1
        self.rows.append(self.name)
    def serve(self):
        self.requests += 1
        return self.requests, self.name

class Slotted:
    __slots__ = "beats", "requests"

def append_to(items):
    items.append("run")

def counter():
    count = 0
    def add():
        nonlocal count
        count += 1
    return add, lambda: count

mode, ticks, LIMIT, SETTINGS = "real", 0, 3, {"delay": 1}
items, seen, jobs, ready = [], [], queue.Queue(), threading.Event()
service, slotted, (add, count) = Service(), Slotted(), counter()
slotted.beats = slotted.requests = 0
log = logging.getLogger("app")

def loop(stop):
    while not stop.wait(0.001):
        work()
"""
SHARING = {
    "global": ("seen.append(mode)", "global mode; mode = 'run'"),
    "global_of_thread": ("global ticks; ticks += 1", "return ticks"),
    "list": ("seen.extend(items)", "append_to(items)"),
    "list_of_thread": ("append_to(items)", "return len(items)"),
    "settings": ("seen.append(SETTINGS['delay'])", "SETTINGS['delay'] = 'run'"),
    "attribute": ("seen.append(service.requests and 'run')", "service.serve()"),
    "class_attribute": ("seen.append(service.limit)", "Service.limit = 'run'"),
    "closure": ("seen.append(count() and 'run')", "add()"),
    "queue": ("jobs.empty() or seen.append(jobs.get())", "jobs.put('run'); jobs.join()"),
    "event": ("ready.set()", "return ready.is_set()"),
}


def module_with(work, use):
    module = ModuleType("app_with_a_thread")
    source = f"{HEAD}\ndef work():\n    {work}\ndef use():\n    {use}\n"
    exec(compile(source, __file__, "exec"), vars(module))
    return module


@contextmanager
def running(loop):
    stop = threading.Event()
    thread = threading.Thread(target=loop, args=[stop], name="older")
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def in_program(use, **options):
    return verdict_on(program("p", use), **options)


def in_simulation(use):
    prop = always(lambda: World.of(program("p", use), timing=Timing()))(lambda world: True)
    return check(prop, by=simulated(runs=2, until=5), workers=1)


def in_handler(use, **options):
    class Caller(Node):
        is_done: bool = False

        @action(when=lambda self: not self.is_done)
        def call(self, host):
            self.is_done = True
            use()

    return check(always(lambda: World.of(Caller("n"), **options))(lambda world: True), workers=1)


def in_adopted_object(use):
    class Store:
        is_done = False

        def call(self):
            self.is_done = True
            use()

    class Adopter(Node):
        store: Store

        @action(when=lambda self: not self.store.is_done)
        def call(self, host):
            self.store.call()

    return check(always(lambda: World.of(Adopter("n", adopt(Store()))))(lambda _: True), workers=1)


@pytest.mark.parametrize(
    ("run", "way"),
    [
        *((in_program, way) for way in SHARING),
        *((run, "queue") for run in (in_simulation, in_handler, in_adopted_object)),
    ],
)
def test_a_thread_that_shares_data_is_named_and_sees_no_run(run, way) -> None:
    app = module_with(*SHARING[way])
    with running(app.loop), pytest.raises(HappysimError, match=NAMED):
        run(app.use)
    assert "run" not in app.seen


@pytest.mark.slow
def test_so_is_a_thread_that_an_import_starts_during_a_run(tmp_path, monkeypatch) -> None:
    start = "stop = threading.Event()\nthreading.Thread(None, loop, 'older', [stop]).start()"
    (tmp_path / "late_app.py").write_text(f"{HEAD}\ndef work(): seen.extend(items)\n{start}")
    monkeypatch.syspath_prepend(tmp_path)

    def main():
        importlib.import_module("late_app").items.append("run")
        return sum(i for i in range(900_000))

    try:
        with pytest.raises(HappysimError, match=NAMED):
            in_program(main)
    finally:
        app = sys.modules.pop("late_app")
        app.stop.set()
    assert app.seen == app.items == []


def test_allowing_threads_allows_that() -> None:
    app = module_with("ready.set()", "return ready.is_set()")
    with running(app.loop):
        assert in_handler(app.use, allows=["threads"]).holds
        assert in_program(app.use, allows=["threads"]).holds


def test_a_timer_and_the_jobs_of_a_pool_count_before_they_begin() -> None:
    app = module_with("seen.extend(items)", "append_to(items)")
    for timer in threading.Timer(99, app.work), threading.Timer(99, app.items.clear):
        timer.name = "older"
        timer.start()
        try:
            with pytest.raises(HappysimError, match=f"`items` with {NAMED}"):
                in_program(app.use)
        finally:
            timer.cancel()
            timer.join()
    with ThreadPoolExecutor(1, "pool") as pool:
        has_begun, may_end = threading.Event(), threading.Event()
        pool.submit(lambda: (has_begun.set(), may_end.wait()))
        has_begun.wait()
        try:
            assert outcomes_of(lambda: pool.submit(app.use).result()) == {None}
            pool.submit(app.work)
            with pytest.raises(HappysimError, match="`items` with the thread 'pool_0'"):
                in_program(app.use)
        finally:
            may_end.set()


def test_an_event_loop_on_another_thread_is_shared_data() -> None:
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, name="older")
    thread.start()
    try:
        assert_holds(in_program(lambda: time.sleep(1)))
        with pytest.raises(HappysimError, match=NAMED):
            in_program(lambda: loop.call_soon_threadsafe(int))
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def test_a_thread_with_its_own_data_beside_the_programs_loses_no_update() -> None:
    app = module_with(
        "global ticks; ticks += 1; seen.append(SETTINGS['delay'] + LIMIT); service.beat(); "
        "slotted.beats += 1; log.debug('beat')",
        "global mode; mode = 'run'; slotted.requests += SETTINGS.get('delay'); log.debug('use'); "
        "time.sleep(1); sum(i for i in range(200_000)); return service.serve(), LIMIT, mode",
    )
    with running(app.loop):
        assert outcomes_of(app.use) == {((1, "service"), 3, "run")}
    counts = app.ticks, app.service.beats, app.slotted.beats, len(app.service.rows)
    assert counts == (len(app.seen),) * 4
    assert (app.mode, app.service.requests, app.slotted.requests) == ("real", 0, 0)


def test_the_runs_of_an_earlier_check_do_not_rewind_a_thread(monkeypatch) -> None:
    app = module_with("pass", "global mode; mode = 'run'; time.sleep(1); time.sleep(1)")
    assert check(
        always(lambda: World.of(program("p", app.use)))(lambda w: True), max_worlds=2
    ).unknown
    app.ticks = 1
    seen = []
    swap = Isolation.swap

    def watched_swap(self, wanted):
        before = swap(self, wanted)
        seen.append(app.ticks)
        return before

    monkeypatch.setattr(Isolation, "swap", watched_swap)
    gc.collect()
    assert in_program(lambda: None).holds
    assert set(seen) == {1}


@pytest.mark.slow
def test_an_import_does_not_rewind_a_thread_to_the_time_of_an_earlier_check(tmp_path, monkeypatch):
    (tmp_path / "late_helper.py").write_text("")
    monkeypatch.syspath_prepend(tmp_path)
    app = module_with("global ticks; ticks += 1; seen.append(ticks)", "return LIMIT")
    earlier, rewound, real = [], [], Reachable.extend
    with monkeypatch.context() as patch:
        patch.setattr(Isolation, "check_threads", lambda self: earlier.append(self) or None)
        assert in_program(app.use).holds

    def extend(self, roots):
        if self is earlier[0].reachable:
            rewound.append(app.ticks)
        real(self, roots)

    monkeypatch.setattr(Reachable, "extend", extend)
    app.work()
    with running(app.loop):
        assert in_program(lambda: importlib.import_module("late_helper") and None).holds
    del sys.modules["late_helper"]
    assert min(rewound) > 0
    assert app.ticks == len(app.seen)


def test_a_thread_does_not_disturb_a_handler_that_reads_the_same_constants() -> None:
    app = module_with(
        "global ticks; ticks += SETTINGS['delay']; service.beat()",
        "return len(SETTINGS), LIMIT, service.name",
    )
    with running(app.loop):
        assert in_handler(lambda: (app.use(), sum(i for i in range(200_000)))).holds


def test_the_thread_of_a_queue_listener_is_harmless_and_still_works() -> None:
    records, written = queue.Queue(), logging.handlers.BufferingHandler(99)
    listener = logging.handlers.QueueListener(records, written)
    log = logging.Logger("queued")
    log.addHandler(logging.handlers.QueueHandler(records))
    listener.start()
    try:
        assert_holds(in_program(lambda: (listener, log.warning("line"))))
        with pytest.raises(HappysimError, match="which was started before"):
            in_program(lambda: listener.stop())  # noqa: PLW0108
        log.warning("real")
        with records.all_tasks_done:
            records.all_tasks_done.wait_for(lambda: not records.unfinished_tasks, 10)
        assert [record.msg for record in written.buffer] == ["real"]
        assert in_handler(lambda: log.warning("line")).holds
        records.join()
    finally:
        if not records.unfinished_tasks:
            listener.stop()


LIBRARY = """
import collections, threading

class Exporter:
    def __init__(self):
        self.spans, self.lock = collections.deque(), threading.Lock()
    def loop(self, stop):
        stop.wait()
    def add(self):
        self.spans.append(1)
    def flush(self):
        with self.lock:
            pass
"""


@pytest.mark.parametrize("method", ["add", "flush"])
def test_the_thread_of_a_library_is_an_error_once_a_run_uses_its_data(monkeypatch, method) -> None:
    library = ModuleType("exporting")
    library.__file__ = "/site-packages/exporting.py"
    exec(compile(LIBRARY, library.__file__, "exec"), vars(library))
    monkeypatch.setitem(sys.modules, "exporting", library)
    exporter = library.Exporter()
    with running(exporter.loop):
        assert_holds(in_program(lambda: bool(exporter)))
        for run in in_program, in_simulation:
            with pytest.raises(HappysimError, match=NAMED):
                run(lambda: getattr(exporter, method)() or None)
    assert not exporter.spans


@pytest.mark.parametrize(
    ("work", "use", "is_proved"),
    [
        ("vars(service)['beats'] += 1", "return service.beats", False),
        ("service.beats += 1", "return getattr(service, 'BEATS'.lower())", False),
        ("service.beats += 1", "return service.serve()", True),
    ],
)
def test_a_computed_name_in_a_shared_object_leaves_no_proof(work, use, is_proved) -> None:
    app = module_with(work, use)
    with running(app.loop):
        verdict = in_program(app.use)
    assert verdict.holds if is_proved else verdict.unknown and verdict.is_sampled
