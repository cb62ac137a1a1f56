"""States that differ only in an obscure place are not merged, and no failed assertion is lost."""

from __future__ import annotations

import asyncio
import collections
import contextvars
import enum
import functools
import random
import secrets
import types
import weakref

import pytest

from happysim import program
from properties.support.sizes import sized
from tests.support.programs import verdict_on
from tests.support.tables import slow_case


class Listed(list):
    pass


class Thing:
    pass


class Mode(enum.Enum):
    ONLY = 1


THINGS = Thing(), Thing()
VARIABLES = contextvars.ContextVar("0"), contextvars.ContextVar("1")


def with_attribute(held, value, name="bit"):
    setattr(held, name, value)
    return held


def of_one_name(bit):
    def get():
        return 0

    if bit:

        def get():
            return 1

    return get


def viewed(bit):
    both = {}, {}
    return both[1], both[bit].keys()


def cancelled(bit):
    future = asyncio.get_running_loop().create_future()
    future.cancel(str(bit))
    return future


def message_of(future):
    try:
        future.result()
    except asyncio.CancelledError as error:
        return int(error.args[0])


def attribute_of(make):
    return lambda bit: with_attribute(make(), bit), lambda held: held.bit


# Objects that hold a bit, and the functions that read it.
CORNERS = {
    "list": attribute_of(Listed),
    "ordered dict": attribute_of(collections.OrderedDict),
    "function": attribute_of(lambda: lambda: None),
    "partial": attribute_of(lambda: functools.partial(int)),
    "class": attribute_of(lambda: type("Made", (), {})),
    "loop": attribute_of(asyncio.get_running_loop),
    "module": attribute_of(lambda: types.ModuleType("made")),
    "member": attribute_of(lambda: Mode.ONLY),
    "cancellation": (cancelled, message_of),
    "handler of errors": (
        lambda bit: asyncio.get_running_loop().set_exception_handler(lambda *_: bit),
        lambda _: asyncio.get_running_loop().get_exception_handler()(),
    ),
    "weak reference": (lambda bit: weakref.ref(THINGS[bit]), lambda held: held() is THINGS[1]),
    "weak set": (lambda bit: weakref.WeakSet([THINGS[bit]]), lambda held: THINGS[1] in held),
    "maxlen": (lambda bit: collections.deque(maxlen=bit), lambda held: held.maxlen),
    "factory": (lambda bit: collections.defaultdict(lambda: bit), lambda held: held[0]),
    "lambdas": (lambda bit: (lambda: 0, lambda: 1)[bit], lambda held: held()),
    "functions": (of_one_name, lambda held: held()),
    "cause": (
        lambda bit: with_attribute(KeyError(), KeyError(bit), "__cause__"),
        lambda held: held.__cause__.args[0],
    ),
    "file name": (lambda bit: OSError(1, "", bit), lambda held: held.filename),
    "view": (viewed, lambda held: held[0].update(a=1) or len(held[1])),
    "variable": (lambda bit: VARIABLES[bit], lambda held: int(held.name)),
    "secrets": (lambda bit: None, lambda held: secrets.randbelow(2)),
}


async def hides(make, read, wrong):
    held = make(random.randrange(2))
    await asyncio.sleep(1)
    assert read(held) != wrong


@pytest.mark.parametrize("corner", sized(["list", "module", "maxlen"], CORNERS))
def test_a_bit_is_found_wherever_it_is_stored(corner) -> None:
    for wrong in 0, 1:
        assert "AssertionError" in str(verdict_on(program("main", hides, *CORNERS[corner], wrong)))


async def in_a_callback(wrong):
    future, seen = asyncio.Future(), []
    VARIABLES[0].set(random.randrange(2))
    future.add_done_callback(lambda _: seen.append(VARIABLES[0].get()))
    VARIABLES[0].set(None)
    future.set_result(await asyncio.sleep(1))
    await asyncio.sleep(1)
    assert seen != [wrong]


async def on_the_stack(wrong):
    one, other = [0], [1]
    found = (one if random.randrange(2) else other) + await asyncio.sleep(1, [])
    assert found != [wrong]


async def in_the_order_of_a_set(wrong):
    first = random.randrange(2)
    tasks = {asyncio.create_task(asyncio.sleep(0, each)) for each in (first, 1 - first)}
    del first
    await asyncio.sleep(1)
    assert tasks.pop().result() != wrong


@pytest.mark.parametrize(
    "main", [in_a_callback, slow_case(on_the_stack), slow_case(in_the_order_of_a_set)]
)
def test_a_bit_is_found_that_no_name_leads_to(main) -> None:
    assert all(verdict_on(program("main", main, wrong)).broken for wrong in (0, 1))


def fail():
    raise AssertionError("unheard")


async def later(function, *arguments):
    await asyncio.sleep(0.1)
    function(*arguments)


async def in_a_group():
    async with asyncio.TaskGroup() as group:
        group.create_task(later(fail))


def eagerly():
    asyncio.get_running_loop().set_task_factory(getattr(asyncio, "eager_task_factory", None))
    return asyncio.create_task(later(fail))


UNAWAITED = {
    "Task": lambda: asyncio.Task(later(fail)),
    "gather": lambda: asyncio.gather(later(fail)),
    "group": lambda: asyncio.create_task(in_a_group()),
    "job": lambda: asyncio.get_running_loop().run_in_executor(None, fail),
    "pytest": lambda: asyncio.create_task(later(pytest.fail, "unheard")),
    "eager": eagerly,
}


@pytest.mark.parametrize("way", [*UNAWAITED][:: sized(3, 1)])
def test_an_assertion_in_a_task_that_is_never_awaited_counts(way) -> None:
    async def main():
        UNAWAITED[way]()
        await asyncio.sleep(1)

    assert "unheard" in str(verdict_on(program("main", main)))


def test_the_exception_handler_of_a_loop_is_called() -> None:
    async def main():
        loop, heard = asyncio.get_running_loop(), []
        loop.set_exception_handler(lambda _, context: heard.append(context["exception"]))
        loop.call_soon(int, "x")
        await asyncio.sleep(1)
        assert not heard

    assert verdict_on(program("main", main)).broken
