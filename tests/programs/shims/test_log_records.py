"""A log call runs its filters and formats its message, although a search discards the line."""

import asyncio
import csv
import logging
import os
import random
import sys
import threading
import time
from logging.handlers import BufferingHandler

import pytest

from happysim import program
from tests.support.programs import arrival, assert_holds, outcomes_of, verdict_on

log = logging.getLogger("records")


class Account:
    def __init__(self, lock):
        self.lock = lock
        self.balance = 0

    def __repr__(self):
        with self.lock:
            return f"Account({self.balance})"

    def deposit(self):
        with self.lock:
            self.balance += 1
            log.warning("%r has changed", self)


def deposits(lock_class):
    Account(lock_class()).deposit()


def test_a_repr_that_needs_the_callers_lock_is_a_deadlock():
    assert not verdict_on(program("main", deposits, threading.Lock)).holds
    assert_holds(verdict_on(program("main", deposits, threading.RLock)))


def logs_beside_a_holder():
    account = Account(threading.Lock())

    def hold():
        with account.lock:
            account.balance += 1

    thread = threading.Thread(target=hold)
    thread.start()
    log.warning("%r", account)
    thread.join()
    return account.balance


def test_a_repr_waits_for_the_lock_of_another_thread():
    assert_holds(verdict_on(program("main", logs_beside_a_holder, preemptions=0)))


class Bucket:
    """Its text refills it, by the clock and by a draw."""

    def __init__(self):
        self.began = time.monotonic()
        self.tokens = 0

    def __str__(self):
        self.tokens = round(time.monotonic() - self.began) + random.choice([0, 10])
        return str(self.tokens)


async def logs_a_bucket():
    bucket = Bucket()
    await asyncio.sleep(2)
    log.warning("%s tokens", bucket)
    await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))
    return bucket.tokens


def test_the_text_of_an_argument_gets_the_programs_clock_and_draws():
    assert outcomes_of(logs_a_bucket) == {2, 12}


def logs_badly():
    log.warning("%d items", "three")
    return "goes on"


def test_a_bad_message_does_not_stop_a_program_that_is_no_test():
    assert outcomes_of(logs_badly) == {"goes on"}


async def counts_lines():
    lines = []
    log.addFilter(lambda record: lines.append(record.msg) is None)
    for text in "ab":
        log.warning(text)
        await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    return "".join(lines)


def test_a_filter_also_runs_in_the_replay_of_earlier_steps():
    assert outcomes_of(counts_lines, preemptions=0) == {"ab"}


def logs_in_both_orders_of_the_locks():
    account = Account(threading.RLock())
    thread = threading.Thread(target=account.deposit)
    thread.start()
    log.warning("%r", account)
    thread.join()


def test_a_repr_can_deadlock_with_the_lock_of_a_handler():
    verdict = verdict_on(program("main", logs_in_both_orders_of_the_locks, preemptions=0))
    assert verdict.broken
    assert "deadlock" in verdict.reason


def logs_an_extra_field():
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(logging.Formatter("%(account)r"))
    log.addHandler(handler)
    account = Account(threading.Lock())
    with account.lock:
        log.warning("changed", extra={"account": account})


def test_the_formatter_of_a_discarded_line_runs():
    assert verdict_on(program("main", logs_an_extra_field)).broken


class RateLimit(logging.Filter):
    last = None

    def __init__(self, time_of):
        super().__init__()
        self.time_of = time_of

    def filter(self, record):
        if self.last is not None and self.time_of(record) < self.last + 4.5:
            return False
        self.last = self.time_of(record)
        return True


@pytest.fixture(params=[lambda record: time.monotonic(), lambda record: record.created])
def limited(request):
    limit = RateLimit(request.param)
    log.addFilter(limit)
    yield
    log.removeFilter(limit)


async def logs_for_seven_seconds():
    buffer = BufferingHandler(100)
    log.addHandler(buffer)
    for second in range(7):
        log.warning(second)
        await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))
    return tuple(record.msg for record in buffer.buffer)


@pytest.mark.usefixtures("limited")
def test_each_run_has_its_own_state_of_an_older_filter_and_gives_it_the_virtual_time():
    assert outcomes_of(logs_for_seven_seconds) == {(0, 5)}


OLDER_BUFFER = BufferingHandler(100)


async def logs_two_jobs():
    async def job(name):
        await arrival()
        log.warning(name)

    await asyncio.gather(job("a"), job("b"))
    return "".join(record.msg for record in OLDER_BUFFER.buffer)


def test_each_run_has_its_own_records_in_an_older_buffer(request):
    log.addHandler(OLDER_BUFFER)
    request.addfinalizer(lambda: log.removeHandler(OLDER_BUFFER))
    assert outcomes_of(logs_two_jobs) == {"ab", "ba"}
    assert not OLDER_BUFFER.buffer


class Connection:
    def __repr__(self):
        return f"<Connection {id(self):#x}>"


def adds_the_load(record):
    record.load = os.times()
    return True


async def reconnects():
    log.addFilter(adds_the_load)
    while True:
        log.warning("%r is lost", Connection())
        await asyncio.sleep(1)


def test_an_id_or_a_real_value_in_a_discarded_line_keeps_the_proof():
    assert_holds(verdict_on(program("main", reconnects, daemon=True)))


class Locked(logging.Formatter):
    def __init__(self, lock):
        super().__init__()
        self.lock = lock

    def format(self, record):
        with self.lock:
            return super().format(record)


def formats_under_a_lock(is_held):
    lock = threading.Lock()
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(Locked(lock))
    log.addHandler(handler)
    thread = threading.Thread(target=log.warning, args=["waits"])
    with lock:
        thread.start()
        if is_held:
            thread.join()
    thread.join()


@pytest.mark.parametrize("is_held", [False, True])
def test_a_formatter_may_wait_for_a_lock(is_held):
    verdict = verdict_on(program("main", formats_under_a_lock, is_held, preemptions=0))
    assert verdict.broken if is_held else verdict.holds


class GivesUp(logging.Handler):
    def __init__(self, limit):
        super().__init__()
        self.limit = limit
        self.count = 0

    def emit(self, record):
        self.count += 1
        if self.count > self.limit:
            raise RuntimeError("too many errors")


async def logs_two_errors():
    async def job():
        await arrival()
        log.error("failed")

    await asyncio.gather(job(), job())
    await asyncio.sleep(1)


@pytest.mark.parametrize("limit", [1, 2])
def test_each_run_has_its_own_counter_in_an_older_handler(limit, request):
    handler = GivesUp(limit)
    log.addHandler(handler)
    request.addfinalizer(lambda: log.removeHandler(handler))
    verdict = verdict_on(program("main", logs_two_errors))
    assert verdict.holds if limit == 2 else verdict.broken
    assert handler.count == 0


class GivesUpWriting(logging.FileHandler):
    count = 0

    def emit(self, record):
        super().emit(record)
        self.count += 1
        if self.count > self.limit:
            raise RuntimeError("too many errors")


@pytest.mark.parametrize("limit", [1, 2])
def test_the_users_emit_of_a_file_handler_runs_with_its_own_counter(limit, request, tmp_path):
    handler = GivesUpWriting(tmp_path / "errors.log")
    handler.limit = limit
    log.addHandler(handler)
    request.addfinalizer(handler.close)
    request.addfinalizer(lambda: log.removeHandler(handler))
    verdict = verdict_on(program("main", logs_two_errors))
    assert verdict.holds if limit == 2 else verdict.broken
    assert handler.count == 0
    assert (tmp_path / "errors.log").read_text() == ""


class WritesRows(logging.FileHandler):
    def __init__(self, path):
        super().__init__(path)
        self.writer = csv.writer(self.stream)

    def emit(self, record):
        self.writer.writerow([record.msg])
        self.flush()


def test_an_emit_that_may_write_past_its_stream_is_skipped_in_a_sample(request, tmp_path):
    handler = WritesRows(tmp_path / "errors.csv")
    log.addHandler(handler)
    request.addfinalizer(handler.close)
    request.addfinalizer(lambda: log.removeHandler(handler))
    assert "WritesRows.emit() was not called" in verdict_on(program("main", logs_two_errors)).reason
    assert (tmp_path / "errors.csv").read_text() == ""


class Tally:
    count = 0


class CountsInHelper(logging.StreamHandler):
    total = 0

    def __init__(self):
        super().__init__()
        self.tally = Tally()

    def emit(self, record):
        self.tally.count += 1
        CountsInHelper.total += 1
        SENT.append((self.tally.count, self.total))


async def logs_and_returns_sent():
    await logs_two_errors()
    return tuple(SENT)


def test_each_run_has_its_own_class_and_objects_of_an_older_handler(request):
    handler = CountsInHelper()
    log.addHandler(handler)
    request.addfinalizer(lambda: log.removeHandler(handler))
    assert outcomes_of(logs_and_returns_sent) == {((1, 1), (2, 2))}


class Ships(logging.Handler):
    def __init__(self):
        super().__init__()
        self.batch = []
        self.is_closed = threading.Event()
        self.thread = threading.Thread(target=self.ship)
        self.thread.start()

    def ship(self):
        while not self.is_closed.wait(0.05):
            self.batch.clear()

    def emit(self, record):
        self.batch.append(record.msg)


def test_a_handler_with_a_thread_of_its_own_is_no_part_of_a_run(request):
    handler = Ships()
    log.addHandler(handler)
    request.addfinalizer(handler.thread.join)
    request.addfinalizer(handler.is_closed.set)
    request.addfinalizer(lambda: log.removeHandler(handler))
    assert verdict_on(program("main", logs_two_errors)).holds


SENT = []


class Throttle(logging.Handler):
    last = 0.0

    def emit(self, record):
        if record.created > self.last + 60:
            self.last = record.created
            SENT.append(record.msg)


def time_of(record):
    return record.created


class ThrottleWithHelper(logging.Handler):
    last = 0.0

    def emit(self, record):
        if time_of(record) > self.last + 60:
            self.last = time_of(record)
            SENT.append(record.msg)


class SkipsRepeats(logging.Handler):
    def __init__(self):
        super().__init__()
        self.last = None

    def emit(self, record):
        if record.msg != self.last:
            self.last = record.msg
            SENT.append(record.msg)


async def logs_one_text_twice():
    await logs_two_errors()
    return len(SENT)


def test_each_run_has_its_own_attribute_that_begins_as_none(request):
    handler = SkipsRepeats()
    log.addHandler(handler)
    request.addfinalizer(lambda: log.removeHandler(handler))
    assert outcomes_of(logs_one_text_twice) == {1}
    assert handler.last is None


async def alerts_for_two_minutes():
    for text in "abc":
        log.error(text)
        await asyncio.sleep(50)
    return "".join(SENT)


@pytest.mark.parametrize("kind", [Throttle, ThrottleWithHelper])
def test_an_older_handler_that_reads_the_time_of_a_record_gets_the_virtual_time(kind, request):
    handler = kind()
    log.addHandler(handler)
    request.addfinalizer(lambda: log.removeHandler(handler))
    assert outcomes_of(alerts_for_two_minutes) == {"ac"}
