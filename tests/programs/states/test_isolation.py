"""A program's changes to existing objects leak into no other run or program."""

from __future__ import annotations

import asyncio
import collections
import dataclasses
import functools
import itertools
import operator
import random
import sqlite3
import types

import pytest

from happysim import World, check, program, quiescent
from happysim.programs.errors import ProgramError
from happysim.programs.states import isolation
from properties.support.sizes import sized
from tests.support.programs import assert_holds, outcomes_of, verdict_on


@dataclasses.dataclass(slots=True)
class Slotted:
    count: int = 0


class Counted:
    count = 0


COUNT, NESTED, SLOTTED = 0, {"in": ([],)}, Slotted()
NUMBERS, CHANCE, LOCK = itertools.count(1), random.Random(1), asyncio.Lock()
TALLY, QUEUE = collections.Counter(), collections.deque()
DATABASE = sqlite3.connect(":memory:")
DATABASE.execute("create table t (n)")


def in_a_global():
    global COUNT  # noqa: PLW0603
    COUNT += 1
    return COUNT


def in_an_attribute(owner):
    owner.count += 1
    return owner.count


def longer(items=[]):  # noqa: B006
    items.append(0)
    return len(items)


def in_a_closure():
    count = 0

    def counting():
        nonlocal count
        count += 1
        return count

    return counting


@functools.lru_cache
def singleton():
    return []


def by_chance():
    same = random.Random(1)
    return [same.random() for _ in range(3)].index(CHANCE.random()) + 1


COUNTERS = {
    "global": in_a_global,
    "class": lambda: in_an_attribute(Counted),
    "slots": lambda: in_an_attribute(SLOTTED),
    "object": functools.partial(in_an_attribute, Counted()),
    "default": longer,
    "nested": lambda: longer(NESTED["in"][0]),
    "closure": in_a_closure(),
    "cache": lambda: longer(singleton()),
    "count": lambda: next(NUMBERS),
    "generator": functools.partial(lambda held: next(held[0]), held=((n for n in range(1, 9)),)),
    "bound": functools.partial(lambda take: take(), take=itertools.count(1).__next__),
    "tally": lambda: TALLY.update("a") or TALLY["a"],
    "random": by_chance,
    "sqlite": lambda: DATABASE.execute("insert into t values (0)").lastrowid,
}


async def counts(counter, most):
    async def count():
        async with LOCK:
            await asyncio.sleep(1)

    # After the sleep, nothing but the counter says which way it went.
    if random.randrange(2):
        assert counter() == 1
    await asyncio.gather(count(), count())
    assert counter() <= most, "too many"


@pytest.mark.slow
@pytest.mark.parametrize(
    "counter", [*COUNTERS.values()][:: sized(7, 1)], ids=[*COUNTERS][:: sized(7, 1)]
)
def test_each_run_counts_for_itself_and_the_count_is_part_of_its_state(counter) -> None:
    assert_holds(verdict_on(*(program(name, counts, counter, 2) for name in "ab")))
    assert "too many" in str(verdict_on(program("a", counts, counter, 1)))


async def fills(count):
    QUEUE.extend(range(count))
    for _ in QUEUE:
        await asyncio.sleep(1)
        SLOTTED.count += 1


def test_only_a_property_sees_the_globals_of_each_program() -> None:
    @quiescent(lambda: World.of(program("a", fills, 2), program("b", fills, 3)))
    def own(world):
        a, b = world["a"].globals, world["b"].globals
        assert Slotted(2) == a.SLOTTED != b.SLOTTED
        return (list(a.QUEUE), world["b"].read(lambda: len(QUEUE))) == ([0, 1], 3)

    assert_holds(check(own))
    assert not QUEUE


def test_state_that_cannot_be_restored_is_rejected_by_name() -> None:
    tickets = (number for number in range(9))
    next(tickets)

    async def draws():
        next(tickets)

    with pytest.raises(
        ProgramError, match=r"cannot be isolated: it changes `tickets`, a generator.*line"
    ):
        verdict_on(program("main", draws))


async def imports_late():
    import imported_late  # noqa: PLC0415

    await counts(lambda: longer(imported_late.items), 2)


def test_a_module_that_a_function_imports_is_isolated_too(tmp_path, monkeypatch) -> None:
    (tmp_path / "imported_late.py").write_text("items = []")
    monkeypatch.syspath_prepend(tmp_path)
    assert_holds(verdict_on(program("main", imports_late)))


def test_a_paused_generator_may_hold_what_the_program_changes() -> None:
    def holding(items):
        yield items

    keeper = holding([])

    async def main(held):
        await counts(lambda: longer(held[1]), 2)

    assert_holds(verdict_on(program("main", main, (keeper, next(keeper)))))


async def reads(connection):
    await counts(lambda: connection.execute("insert into t values (0)").lastrowid, 2)


def test_an_argument_is_copied_as_a_global_is() -> None:
    assert_holds(verdict_on(program("main", reads, DATABASE)))


class Computed(property):
    def __init__(self, function) -> None:
        super().__init__(function)
        self.label = "computed"


@pytest.mark.slow
@pytest.mark.parametrize(
    "wrap",
    [property, Computed, classmethod, staticmethod, "method", "partial", "default", "dunder"],
)
def test_a_cache_under_a_descriptor_is_isolated(wrap) -> None:
    calls = []
    cached = functools.cache(lambda *given: calls.append(1))
    held = {
        "method": types.MethodType(cached, 1),
        "partial": staticmethod(functools.partial(cached, 1)),
        "default": lambda self, compute=cached: compute(),
        "dunder": cached,
    }
    name = "__call__" if wrap == "dunder" else "weight"
    kind = type("Parcel", (), {name: held.get(wrap) or wrap(cached), "__module__": __name__})

    async def main(parcel):
        for _ in range(2):
            if callable(found := getattr(parcel, name)):
                found()
            await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))
        return len(calls)

    assert outcomes_of(main, kind()) == {1}
    assert cached.cache_info().currsize == 0


def test_a_cache_under_a_property_is_part_of_the_state() -> None:
    class Parcel:
        notes = property(functools.cache(lambda self: []))

    async def main(parcel):
        async def note(text):
            await asyncio.sleep(1)
            parcel.notes.append(text)

        await asyncio.gather(note("a"), note("b"))
        await asyncio.sleep(1)
        return "".join(parcel.notes)

    assert outcomes_of(main, Parcel()) == {"ab", "ba"}


def test_immutable_objects_in_c_are_not_hashed_after_each_step(monkeypatch) -> None:
    pair = collections.namedtuple("pair", "left right")
    getters, hashed = (operator.attrgetter("left"), operator.itemgetter(0)), []
    monkeypatch.setattr(isolation, "_mark", lambda value, names: hashed.append(value))

    def main():
        return tuple(get(pair(1, 2)) for get in getters)

    assert outcomes_of(main) == {(1, 1)}
    assert hashed == []
