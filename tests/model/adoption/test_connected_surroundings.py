"""What a connected object does beside its messages: it reads clocks, flushes, and waits."""

import functools
import operator
import queue
import threading
import time
from concurrent.futures import Future
from contextlib import suppress
from datetime import datetime

import pytest

from happysim import (
    Faults,
    Node,
    ProtocolError,
    World,
    action,
    adopt,
    always,
    check,
    explore,
    simulated,
    suites,
)
from happysim.front.reporting.results import with_approximations
from happysim.sans_io import PEERS, Timeout, connect
from happysim.search.schedule import follow
from tests.support.tables import combinations, slow_case

START = datetime(2024, 1, 1)


def _seconds():
    return (datetime.now() - START).total_seconds()


class Late:
    """Reads a clock only in `look`."""

    def __init__(self, name, clock=None):
        self.clock, self.ticks, self.seen = clock, 0, None

    def tick(self):
        self.ticks += 1

    def idle(self):
        pass

    def look(self):
        self.seen = time.time() % 100

    def look_at_date(self):
        self.seen = _seconds()

    def look_at_own(self):
        self.seen = self.clock() % 100

    def dispatch(self):
        getattr(self, "lo" + "ok"[: self.ticks + 2])()


def late(method, clock=None, tick="tick"):
    class Looking(connect(lambda name: Late(name, clock), tick=tick, seconds=2)):
        @action
        def look(self, host):
            self.call(method)

    return Looking


@pytest.mark.slow
@pytest.mark.parametrize("method", ["look", "look_at_date", "look_at_own", "dispatch"])
@pytest.mark.parametrize("crash", [(), ("crash a", "restart a")])
def test_ticks_before_the_first_reading_advance_the_clock(method, crash):
    kind = late(method, time.monotonic if method == "look_at_own" else None)
    world = World.of(kind("a"), faults=Faults(crashes=1, restarts=1))
    world = world.follow("fire a tick", "fire a tick", *crash, "fire a tick", "act a look")
    assert world["a"].impl.seen == pytest.approx(6, abs=1e-4)


@pytest.mark.parametrize("by", [None, simulated(runs=3, until=20)])
def test_a_search_and_a_simulation_find_a_late_first_reading(by):
    look = Timeout("look", when=lambda it: it.ticks > 1 and it.seen is None)
    kind = connect(Late, tick="tick", seconds=2, timeouts=look)
    early = always(World.of(kind("a")))(lambda world: (world["a"].impl.seen or 0) < 4)
    assert check(early, by=by, max_worlds=200).broken


def test_the_clock_runs_for_a_reading_in_the_submit_of_a_suite():
    log = suites.replicated_log(
        connect(Late, tick="tick", seconds=2),
        submit=lambda it, operation: it.look(),
        committed=lambda node: [],
        nodes=1,
    )
    (world,) = next(iter(log)).scenario.given_worlds.values()
    assert world.follow("fire n1 tick")["n1"]._clock_ns == 2 * 10**9


def test_a_reading_that_was_not_foreseen_is_a_gap_in_the_verdict():
    hidden = operator.methodcaller("look")
    look = Timeout(lambda it: hidden(it), when=lambda it: it.seen is None)  # noqa: PLW0108
    tick = Timeout("idle", when=lambda it: it.seen is None)
    verdict = check(always(World.of(connect(Late, timeouts=[look, tick])("a")))(lambda w: True))
    assert "before its first reading" in str(verdict)


@pytest.mark.parametrize("method", ["idle", lambda it: it.ticks and it.look()])
def test_a_clock_that_could_be_read_but_is_not_adds_no_states(method):
    world = World.of(connect(Late, tick=method)("a"))
    report = explore(world, max_worlds=50)
    assert (report.worlds, report.complete) == (1, True)


def test_a_bug_beside_an_unread_clock_has_a_trace():
    kind = connect(Late, tick=lambda it: it.look() if it.ticks > 9 else it.tick())
    verdict = check(always(World.of(kind("a")))(lambda world: world["a"].impl.ticks < 2))
    last = follow(*verdict.of.scenario.worlds.values(), verdict.schedule).worlds[-1]
    assert last["a"]._clock_ns == 2 * 10**8


def _decorated(method):
    def wrapper(*arguments):
        return method(*arguments)

    return wrapper


class Store:
    count = 0

    def flush(self, fails=False):
        if fails:
            raise OSError

    commit = flush

    def close(self):
        pass


class Decorated(Store):
    flush, close = _decorated(Store.flush), _decorated(Store.close)


class Writer:
    def __init__(self, store, send):
        self.store, self.other, self.send, self.heard = store, type(store)(), send, 0
        self.kept = store.flush

    def write(self, flush):
        self.store.count = 1
        flush(self)
        self.send(PEERS, 1)

    def hear(self, count):
        self.heard = count

    def replace(self, is_flushed_first=False):
        new = type(self.store)()
        new.count = self.store.count
        if is_flushed_first:
            new.flush()
        self.store = new
        return new

    def fail(self):
        with suppress(OSError):
            self.kept(True)


def is_durable(flush, store=Store):
    write = Timeout(lambda it: it.write(flush), when=lambda it: not it.store.count)
    kind = connect(
        lambda name, saved, send: Writer(saved or store(), send),
        receive="hear",
        timeouts=write,
        durable="store",
        sync="store.flush",
    )
    faults = Faults(crashes=1, restarts=1, unsynced_loss=True, crashable=["a"])
    stated = always(World.of(kind("a"), kind("b"), faults=faults))
    return check(stated(lambda w: not w["a"].is_up or w["b"].impl.heard <= w["a"].impl.store.count))


@pytest.mark.parametrize("store", [Store, slow_case(Decorated)])
@pytest.mark.parametrize(
    ("flush", "is_safe"),
    [
        (lambda it: it.kept(), True),
        slow_case(lambda it: type(it.store).flush(it.store), True),
        slow_case(lambda it: it.replace().flush(), True),
        (lambda it: it.other.flush(), False),
        slow_case(lambda it: it.store.close(), False),
        slow_case(lambda it: it.fail(), False),
    ],
)
def test_sync_sees_exactly_the_flushes_of_the_storage(flush, is_safe, store):
    assert is_durable(flush, store).broken != is_safe


def test_sync_sees_a_flush_by_another_name():
    assert is_durable(lambda it: it.store.commit()).holds


@pytest.mark.parametrize(
    "flush",
    [lambda it: it.replace(is_flushed_first=True), lambda it: setattr(it.store, "flush", print)],
)
def test_a_flush_that_cannot_be_seen_is_rejected(flush):
    with pytest.raises(ProtocolError, match=r"would miss a flush.*parameter `sync`"):
        is_durable(flush)


def _condition(timeout):
    with (made := threading.Condition()):
        made.wait_for(lambda: False, timeout)


def _overfilled(timeout):
    pending = queue.Queue(1)
    pending.put(0)
    pending.put(0, timeout=timeout)


WAITS = {
    "Event.wait": lambda timeout: threading.Event().wait(timeout),
    "Condition.wait_for": _condition,
    "Queue.get": lambda timeout: queue.Queue().get(timeout=timeout),
    "Queue.put": _overfilled,
    "SimpleQueue.get": lambda timeout: queue.SimpleQueue().get(timeout=timeout),
    "Future.result": lambda timeout: Future().result(timeout),
    "Semaphore.acquire": lambda timeout: threading.Semaphore(0).acquire(timeout=timeout),
}


class Waiter:
    is_granted, polls = False, 0


def run_in(style, wait):
    """Take one step that calls `wait` with a `Waiter`, and swallows its exceptions."""

    def quietly(it):
        with suppress(Exception):
            wait(it)

    class Plain(Node):
        held: object = None
        is_done: bool = False

        @action
        def go(self, host):
            if style == "adopted":
                adopt.call(self.held, quietly)
            else:
                quietly(None)
            self.is_done = True

    if style == "connected":
        return World.of(connect(lambda name: Waiter(), timeouts=quietly)("a")).follow("fire a")
    return World.of(Plain("a", held=adopt(Waiter))).follow("act a")


@pytest.mark.slow
@pytest.mark.parametrize(("style", "name"), combinations(["connected", "adopted", "plain"], WAITS))
def test_a_wait_that_blocks_is_an_error_that_names_it(name, style):
    with pytest.raises(ProtocolError, match=rf"waits in {name}\(\) \(test_.*program\(\.\.\.\)"):
        run_in(style, lambda it: WAITS[name](0.01))
    run_in(style, lambda it: WAITS[name](0))


def test_a_wait_for_a_running_thread_is_an_error():
    stop = threading.Event()
    thread = threading.Thread(target=stop.wait)
    thread.start()
    try:
        with pytest.raises(ProtocolError, match=r"waits in Thread\.join"):
            run_in("plain", lambda it: thread.join(0.01))
    finally:
        stop.set()
        thread.join()
    run_in("plain", lambda it: thread.join())


def test_a_wait_that_is_satisfied_goes_on():
    def satisfied(it):
        event, box, future = threading.Event(), queue.SimpleQueue(), Future()
        event.set(), box.put(1), future.set_result(1)
        it.polls = event.wait() + box.get() + future.result() + threading.Semaphore().acquire()

    assert run_in("connected", satisfied)["a"].impl.polls == 4


def _until_deadline(it):
    deadline = time.monotonic() + 1
    while not it.is_granted and time.monotonic() < deadline:
        time.sleep(0.1)


def _some_times(it):
    for _ in range(5):
        if it.is_granted:
            return
        _nap()


def _nap():
    time.sleep(0.1)


def _counting(it):
    while not it.is_granted:
        it.polls += 1
        time.sleep(0.1)


def _spinning(it):
    while time.monotonic():
        pass


@pytest.mark.parametrize("poll", [_until_deadline, _some_times, _counting, slow_case(_spinning)])
def test_a_loop_that_polls_is_an_error(poll):
    with pytest.raises(ProtocolError, match=r"waits in a loop around time\.(sleep|monotonic)"):
        run_in("connected", poll)


def _throttled(it):
    deadline = time.monotonic() + 1
    while time.monotonic() < deadline:
        time.sleep(0.125)
    it.polls = 5


def _paced(it):
    for number in range(6):
        if number:
            it.polls += 1
        time.sleep(0.1)


@pytest.mark.parametrize("work", [_throttled, _paced])
def test_a_loop_that_only_takes_its_time_goes_on(work):
    assert run_in("connected", work)["a"].impl.polls == 5


def test_a_violation_after_a_sleep_names_it():
    kind = connect(lambda name: Waiter(), timeouts=functools.partial(_paced))
    goal = always(World.of(kind("a")))(lambda world: not world["a"].impl.polls)
    report = explore(goal.scenario, goal)
    assert any("time.sleep()" in each for each in with_approximations(report[goal], report).notes)
