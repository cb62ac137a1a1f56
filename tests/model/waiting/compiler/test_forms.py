"""Each form of statement and expression does with an await inside it what Python does.

A method runs once as a real coroutine and once compiled. Both must give the same result, and log
the same operands in the same order. Each pause adds 1 to `number`, so a late read shows too.
"""

import contextlib
import functools
import itertools
from collections import deque
from dataclasses import dataclass
from types import SimpleNamespace, coroutine

import pytest

from happysim import Node, ProtocolError, World, action
from happysim.model.waiting.compiler.routines import compile_routine
from tests.support.compiled_handlers import final

FORMS = []


def form(method):
    FORMS.append(method)
    return method


@dataclass
class Scope:
    log: list
    name: str
    swallows: bool = False

    def __enter__(self):
        self.log.append(f"enter {self.name}")
        return self.name

    def __exit__(self, kind, error, traceback):
        self.log.append(f"exit {self.name} {kind} {error!r} {traceback is None}")
        return self.swallows


def arguments(*values, **keywords):
    return values, keywords


class Steps:
    """The methods that the forms call."""

    def note(self, value):
        self.log.append(repr(value))
        return value

    async def late(self, host, value):
        """Return `value` after a pause."""
        self.log.append(f"wait {value!r}")
        await host.sleep(1)
        self.number += 1
        self.table["n"] = self.number
        return value

    async def on_start(self, host):
        try:
            self.log.append(f"return {await self.run(host)!r}")
        except Exception as error:
            self.log.append(f"raise {error!r} from {error.__cause__!r}")


def log_in_python(method):
    @coroutine
    def sleep(seconds):
        yield

    class Real(Steps):
        run = method

    real = Real()
    vars(real).update(log=[], number=0, table={})
    for _ in real.on_start(SimpleNamespace(sleep=sleep)).__await__():
        pass
    return real.log


def log_when_compiled(method):
    class Compiled(Steps, Node):
        log: list
        number: int
        table: dict
        run = method

    return final(Compiled("n", [], 0, {}))["n"].log


# -- assignments ---------------------------------------------------------------------------------


@form
async def targets_that_wait(self, host):
    items = {}
    items[await self.late(host, 1)] = last = items[await self.late(host, 2)] = self.number
    return items, last


@form
async def unpacking_into_targets_that_wait(self, host):
    items = {}
    first, items[await self.late(host, 1)], *items[await self.late(host, 2)] = self.note("abcd")
    [(second, items[await self.late(host, 3)]), third] = self.note(("ef", "g"))
    return first, second, third, items


@form
async def too_few_values_for_a_target_that_waits(self, host):
    items = {}
    items[await self.late(host, 1)], items[2] = self.note("a")


@form
async def annotated_targets(self, host):
    items = {}
    value: int = await self.late(host, 1)
    items[await self.late(host, 2)]: int = self.number
    return value, items


@form
async def augmented_targets(self, host):
    self.number += await self.late(host, 10)
    items = {1: [1], 2: 5}
    alias = items[1]
    items[await self.late(host, 1)] += await self.late(host, [2])
    key = 2
    items[key] -= await self.late(host, key := 1)
    return self.number, items, alias


@form
async def deleted_targets(self, host):
    items = dict.fromkeys(range(6))
    del items[self.note(0)], items[await self.late(host, 1)]
    del (items[await self.late(host, 2)], [items[self.note(3)], items[await self.late(host, 4)]])
    return items


# -- expressions ---------------------------------------------------------------------------------


@form
async def chains_of_comparisons(self, host):
    return [
        self.note(low) < self.note(2) <= await self.late(host, high) != self.note(4)
        for low, high in ((1, 2), (2, 3), (1, 1), (1, 4))
    ]


@form
async def the_middle_of_a_chain_is_read_once(self, host):
    is_between = -1 < self.number < await self.late(host, 1)
    return is_between, 0 < await self.late(host, 3) > await self.late(host, 2)


@form
async def an_await_inside_an_await(self, host):
    return await self.late(host, self.number + await self.late(host, 10))


@form
async def conditional_expressions(self, host):
    return [
        await self.late(host, "yes") if self.note(flag) else await self.late(host, "no")
        for flag in (True, False)
    ]


@form
async def short_circuits(self, host):
    results = []
    for first, second in itertools.product((0, 1), ("", "b")):
        results.append(self.note(first) and await self.late(host, second) and self.note("c"))
        results.append(self.note(first) or await self.late(host, second) or self.note("c"))
    return results


@form
async def assignment_expressions(self, host):
    value = 1
    total = value + (value := await self.late(host, 10)) + value
    return total, value


@form
async def unpacked_arguments_are_read_before_a_later_await(self, host):
    called = arguments(0, *self.table, **self.table, last=await self.late(host, 1))
    merged = {**self.table, "last": await self.late(host, 2)}
    again = arguments(**self.table, last=await self.late(host, 3))
    return called, merged, again, [*self.log, await self.late(host, 4)]


@form
async def formatted_values_are_made_before_a_later_await(self, host):
    return f"{self.table!r:>6} {self.note('a')!r} {await self.late(host, 1):03} {self.table}"


@form
async def a_lambda_before_an_await(self, host):
    return (lambda value: value + self.number)(await self.late(host, 10))  # noqa: PLC3002


@form
async def attributes_of_globals_and_of_locals(self, host):
    owner = Scope([], "old")
    name = owner.name.upper() + await self.late(host, "x")
    return arguments(name, self.number.real, Scope.__name__.__class__, await self.late(host, 1))


@form
async def comprehensions(self, host):
    item = "outer"
    listed = [item for item in await self.late(host, (1, 2))]  # noqa: C416
    members = {await self.late(host, item) for item in (1, 2, 3) if item > 1 if self.note(item) < 3}
    entries = {self.note(item): await self.late(host, -item) for item in (1, 2)}
    shadowed = [(lambda item: -item)(item + await self.late(host, 1)) for item in (5,)]  # noqa: PLC3002
    return item, listed, members, entries, shadowed


# -- branches and loops --------------------------------------------------------------------------


@form
async def assertions(self, host):
    assert await self.late(host, 1), self.note("unused")
    assert self.note(2), await self.late(host, "unused")
    try:
        assert self.note(0), await self.late(host, "used")
    except AssertionError as error:
        return str(error).splitlines()[0]


@form
async def while_with_else(self, host):
    for limit in 2, 9:
        while await self.late(host, self.number < limit):
            if self.number > 4:
                break
        else:
            await self.late(host, f"no break below {limit}")


@form
async def only_the_head_waits(self, host):
    for item in await self.late(host, (1, 2)):
        self.note(item)
    match await self.late(host, 2):
        case 1:
            self.note("one")
        case 2:
            self.note("two")
    with Scope(self.log, await self.late(host, "a")) as name:
        self.note(name)


@form
async def cases_that_wait(self, host):
    for subject in 1, (2, 3), "other":
        match subject:
            case 1:
                await self.late(host, "one")
            case (first, second):
                await self.late(host, first + second)


@form
async def guards_that_wait(self, host):
    for subject in 1, 2, 3:
        match self.note(subject):
            case 1 | 2 if await self.late(host, subject == 1):
                self.note("guarded")
            case 2:
                await self.late(host, "plain")


@form
async def heads_of_loops(self, host):
    items = [1, 2]
    for item in reversed(range(1, 6, 2)):
        await self.late(host, item)
    for item in iter(items):
        if await self.late(host, item) == 1:
            items.append(3)
    for pair in enumerate(map(str, (1, 2)), 5):
        await self.late(host, pair)
    for pair in zip(itertools.count(0.1, 0.2), deque("abcd")):
        await self.late(host, pair)
    for item in reversed("ab"):
        await self.late(host, item)


@form
async def strict_zips(self, host):
    for lengths in (1, 1, 1), (2, 1, 2), (2, 2, 1), (1, 2, 1), (1, 1, 2):
        first, second, third = map(range, lengths)
        try:
            for row in zip(first, second, third, strict=True):
                await self.late(host, row)
        except ValueError as error:
            self.note(str(error))


# -- context managers and exceptions -------------------------------------------------------------


@form
async def managers_around_an_await(self, host):
    with Scope(self.log, "a") as first, Scope(self.log, await self.late(host, "b")) as second:
        await self.late(host, first + second)
    with Scope(self.log, "swallows", swallows=True), Scope(self.log, "passes"):
        raise KeyError(await self.late(host, 1))
    with contextlib.suppress(KeyError) as nothing:
        raise KeyError(await self.late(host, nothing))
    with Scope(self.log, "returns"):
        return await self.late(host, 2)


@form
async def jumps_through_a_finally_that_waits(self, host):
    for item in range(5):
        try:
            if item == 1:
                continue
            if item == 3:
                break
        finally:
            await self.late(host, item)
        self.note("after")
    try:
        return self.number
    finally:
        await self.late(host, "last")


@form
async def an_exception_through_a_finally_that_waits(self, host):
    try:
        raise KeyError(1) from ValueError(2)
    finally:
        await self.late(host, "last")


@form
async def handlers_that_wait(self, host):
    for number in range(3):
        try:
            if await self.late(host, number):
                raise KeyError(1) if number == 1 else ValueError(2)
        except KeyError as error:
            await self.late(host, error.args)
        except ValueError:
            await self.late(host, "again")
            raise
        else:
            await self.late(host, "else")


# -- locals that are not plain data --------------------------------------------------------------


@form
async def functions_keep_their_defaults(self, host):
    plain = lambda first=self.number, second=7: (first, second, self.number)  # noqa: E731
    await self.late(host, 1)
    annotated: object = lambda first=self.number: (first, self.number)  # noqa: E731
    await self.late(host, 2)
    return plain(), annotated()


@form
async def a_range_outlives_an_await(self, host):
    numbers = range(2, 11, 3)
    await self.late(host, 1)
    return numbers


@pytest.mark.parametrize("method", FORMS)
def test_a_compiled_method_does_what_its_coroutine_does(method):
    expected = log_in_python(method)
    assert log_when_compiled(method) == expected


def test_known_limit_a_lone_starred_argument_is_unpacked_before_a_keyword_waits():
    """CPython unpacks it after the keywords. A search notices that on real coroutines."""

    async def method(self, host):
        return arguments(*self.table, last=await self.late(host, 1))[0]

    assert log_in_python(method)[-1] == "return ('n',)"
    assert log_when_compiled(method)[-1] == "return ()"


# -- conditions ----------------------------------------------------------------------------------


@dataclass
class Level:
    height: int = 0

    def is_above(self, low=0, *, margin=0):
        return self.height > low + margin


def is_above(level, low):
    return level.height > low


class Gauge(Node):
    form: str
    level: Level
    has_woken: bool = False

    @action
    def rise(self, host):
        self.level.height += 1

    async def on_start(self, host):
        level = self.level
        match self.form:
            case "method of a field":
                await host.until(functools.partial(self.level.is_above, 1))
            case "method of a local":
                await host.until(functools.partial(level.is_above, margin=level.height + 1))
            case "method of a class":
                await host.until(functools.partial(Level.is_above, level, level.height + 1))
            case "method of an item":
                await host.until(functools.partial([level][level.height].is_above, 1))
            case "starred":
                await host.until(functools.partial(is_above, *(level, level.height + 1)))
            case "keyword":
                await host.until(condition=lambda low=level.height + 1: level.height > low)
        self.has_woken = True


@pytest.mark.parametrize(
    "form",
    [
        *(f"method of {owner}" for owner in ("a field", "a local", "a class", "an item")),
        "starred",
        "keyword",
    ],
)
def test_a_condition_sees_its_object_change_but_keeps_its_arguments(form):
    world = World.of(Gauge("n", form, Level())).step("act n rise")
    assert [str(choice) for choice in world.choices()] == ["act n rise"]
    assert world.follow("act n rise", "fire n wake-in")["n"].has_woken


# -- forms that are rejected ---------------------------------------------------------------------


async def waits_for_the_class(self, host):
    try:
        pass
    except await self.late(host, KeyError):  # noqa: B030
        pass


async def raises_in_a_finally_that_waits(self, host):
    try:
        await host.sleep(1)
    finally:
        await host.sleep(1)
        raise  # noqa: PLE0704


@pytest.mark.parametrize(
    ("method", "line", "advice"),
    [
        (waits_for_the_class, 3, "await it before the `try`"),
        (raises_in_a_finally_that_waits, 5, "write `except ... as error`"),
    ],
)
def test_a_form_that_cannot_be_compiled_is_rejected_at_its_line(method, line, advice):
    with pytest.raises(
        ProtocolError, match=f"line {method.__code__.co_firstlineno + line},"
    ) as bad:
        compile_routine(method)
    assert advice in str(bad.value)
