"""A log call runs its filters and formats its message, although a search discards the line."""

import asyncio
import logging
import random
import sys
import threading
import time
from logging.handlers import BufferingHandler

import pytest

from happysim import program
from tests.support.programs import assert_holds, outcomes_of, verdict_on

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

    def filter(self, record):
        if self.last is not None and time.monotonic() < self.last + 5:
            return False
        self.last = time.monotonic()
        return True


@pytest.fixture
def limited():
    limit = RateLimit()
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
