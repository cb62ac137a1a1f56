"""A thread is preempted inside a line only where CPython can: at the start or end of a call."""

import enum
import threading
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction

import pytest

from happysim import World, bfs, check, no_deadlock, program

pytestmark = pytest.mark.usefixtures("finer_steps")


class Kind(enum.Enum):
    READ = 1


class Level(enum.IntEnum):
    LOW = 1


@dataclass(frozen=True)
class Key:
    name: str


class Token:
    pass


KEY = Key("k")
TOKEN = Token()
ONE = Fraction(1)


class Counter:
    def __init__(self):
        self.hits = {"k": 0}
        self.by_key = dict.fromkeys([Kind.READ, (0, Kind.READ), KEY, Level.LOW, TOKEN], 0)
        self.lock = threading.Lock()
        self.is_plain = True

    def by_call(self):
        return self.hits.get("k")

    def by_item(self):
        return self.hits["k"]

    def by_method(self):
        return self.by_item()

    @property
    def count(self):
        return self.hits.get("k")

    async def read(self):
        return self.hits.get("k")

    async def read_item(self):
        return self.hits["k"]

    def each(self):
        yield 1


class Reading:
    def __init__(self, counter):
        self.k = counter.hits["k"]


def get_and_store(counter):
    counter.hits["k"] = counter.hits.get("k", 0) + 1


def add_result(counter):
    counter.hits["k"] += abs(-1)


def stale_operand(counter):
    counter.hits["k"] = counter.hits["k"] + abs(-1)


def call_in_getter(counter):
    counter.hits["k"] = counter.by_call() + 1


def after_init(counter):
    counter.hits["k"] = Reading(counter).k + 1


def in_property(counter):
    counter.hits["k"] = counter.count + 1


def in_awaited_call(counter):
    async def add():
        counter.hits["k"] = await counter.read() + 1

    finish(add())


def in_comprehension(counter):
    [counter.hits.update(k=counter.hits.get(key) + 1) for key in "k"]


def after_generator(counter):
    counter.hits["k"] = next(counter.hits[key] + 1 for key in "k")


def in_argument(counter):
    counter.hits.update(k=counter.hits.get("k") + 1)


def in_lambda(counter):
    counter.hits["k"] = (lambda: counter.hits.get("k"))() + 1  # noqa: PLC3002


def in_one_line(counter):
    if (seen := counter.hits.get("k")) >= 0: counter.hits["k"] = seen + 1  # fmt: skip  # noqa: E701


def by_enum(counter):
    counter.by_key[Kind.READ] += 1


def by_tuple_with_enum(counter):
    counter.by_key[0, Kind.READ] = counter.by_key[0, Kind.READ] + 1


def by_dataclass(counter):
    counter.by_key[KEY] += 1


def add_fraction(counter):
    counter.hits["k"] += ONE


def add_value_of_enum(counter):
    counter.hits["k"] += Kind.READ.value


def by_int_enum(counter):
    counter.by_key[Level.LOW] += 1


def by_identity(counter):
    counter.by_key[TOKEN] += len({TOKEN}) if not counter.is_plain else 1


def by_enum_under_lock(counter):
    with counter.lock:
        counter.by_key[Kind.READ] += 1


def enum_before_read(counter):
    counter.hits["k"] = Kind.READ.value + counter.hits["k"]


def add_member(counter):
    counter.hits["k"] += Level.LOW


def finish(coroutine):
    with suppress(StopIteration):
        coroutine.send(None)


def plain_awaited_call(counter):
    async def add():
        counter.hits["k"] = await counter.read_item() + 1

    finish(add())


def new_generator(counter):
    counter.hits["k"] += 1 if counter.each() else 0


def plain_argument(counter):
    counter.hits.update(k=counter.hits["k"] + 1)


def plain_comprehension(counter):
    counter.hits["k"] = [counter.hits["k"] + 1 for _ in ()] or counter.hits["k"] + 1


def under_lock(counter):
    with counter.lock:
        counter.hits["k"] = counter.hits.get("k", 0) + 1


def without_call(counter):
    counter.hits["k"] += 1


def call_before_read(counter):
    counter.hits["k"] = abs(-1) + counter.hits["k"]


def call_not_made(counter):
    counter.hits["k"] += 1 if counter.is_plain else abs(-1)


def plain_getter(counter):
    counter.hits["k"] = counter.by_method() + 1


def twice(add):
    counter = Counter()
    thread = threading.Thread(target=add, args=(counter,))
    thread.start()
    add(counter)
    thread.join()
    assert counter.hits["k"] + sum(counter.by_key.values()) == 2


def verdict_of(add, **options):
    return check(no_deadlock(lambda: World.of(program("main", twice, add, **options))), by=bfs())


RACY = [get_and_store, add_result, stale_operand, call_in_getter, after_init, in_property]
RACY += [in_awaited_call, in_comprehension, after_generator, in_argument, in_lambda, in_one_line]
RACY += [by_enum, by_tuple_with_enum, by_dataclass, add_fraction, add_value_of_enum]
ATOMIC = [under_lock, without_call, call_before_read, call_not_made, plain_getter]
ATOMIC += [plain_awaited_call, new_generator, plain_argument, plain_comprehension]
ATOMIC += [by_int_enum, by_identity, by_enum_under_lock, enum_before_read, add_member]


@pytest.mark.parametrize("add", RACY)
def test_an_update_is_lost_after_a_call(add):
    assert verdict_of(add).broken


@pytest.mark.parametrize("add", ATOMIC)
def test_an_update_that_cpython_cannot_lose_is_proved(add):
    assert verdict_of(add).holds


def test_a_written_preemption_proves_no_more_than_the_default():
    assert verdict_of(get_and_store, preemptions=1).broken
    assert verdict_of(by_enum, preemptions=1).broken
    assert verdict_of(under_lock, preemptions=1).holds
    assert verdict_of(get_and_store, preemptions=0).holds


def test_a_tuple_that_only_the_first_run_hashes_changes_no_schedule():
    key = (0, Kind.READ)

    def add(counter):
        with counter.lock:
            counter.by_key[key] += 1

    assert verdict_of(add, preemptions=2).holds
