"""Addresses differ between equal runs, and decide neither a fingerprint nor an order."""

from __future__ import annotations

import asyncio
import builtins
import pyexpat
import random
import sys
import types
from functools import partial
from unittest import mock

import pytest

from happysim import DeterminismError, program
from happysim.programs.heap import fingerprint
from happysim.programs.heap.fingerprint import digest
from properties.support.sizes import sized
from tests.support.programs import assert_holds, outcomes_of, verdict_on


class Client:
    def send(self):
        pass


async def race():
    await asyncio.gather(*(asyncio.sleep(1) for _ in range(2)))


def assert_one_outcome(main, *arguments) -> None:
    verdict = verdict_on(program("main", main, *arguments))
    assert_holds(verdict)
    assert not [each for each in verdict.notes if "history" in each], verdict.notes
    assert len(outcomes_of(main, *arguments) | outcomes_of(main, *arguments)) == 1


@pytest.mark.parametrize("form", [builtins.id, object.__repr__, lambda each: f"key {id(each)}"])
def test_the_address_of_an_object_is_hashed_as_a_reference(form) -> None:
    one, other = Client(), Client()
    assert digest(one, form(one))[0] == digest(other, form(other))[0]
    assert digest(one, other, form(one))[0] != digest(one, other, form(other))[0]


@pytest.mark.slow
def test_as_completed_starts_coroutines_in_one_order() -> None:
    async def main():
        started = []

        async def fetch(number):
            started.append(number)
            await asyncio.sleep(number)
            return number

        calls = [fetch(number) for number in (3, 1, 5, 2, 4)]
        assert [await each for each in asyncio.as_completed(calls)] == [1, 2, 3, 4, 5]
        return tuple(started)

    assert_one_outcome(main)


def local_client():
    class Local:
        pass

    return Local


KINDS = {
    "library": lambda: asyncio.Queue,
    "local": local_client,
    "closure": lambda: lambda: lambda: None,
    "method": lambda: lambda: Client().send,
    "mock": lambda: mock.MagicMock,
}


@pytest.mark.parametrize("name", sized(["library"], KINDS))
def test_a_set_of_objects_has_one_order(name) -> None:
    kind = KINDS[name]

    async def main():
        make = kind()
        made = [make() for _ in range(9)]
        held = set(made)
        await race()
        return table[old], *map(made.index, held)

    old = kind()()
    table = {old: "found"}
    assert_one_outcome(main)
    assert table[old] == "found"


def test_a_set_has_one_order_beside_an_object_that_cannot_be_hashed() -> None:
    kind = library_class("Member")

    async def main():
        parser = pyexpat.ParserCreate()
        made = [kind() for _ in range(9)]
        held = set(made)
        await race()
        return parser.buffer_text, *map(made.index, held)

    assert len(outcomes_of(main) | outcomes_of(main)) == 1
    assert hash_is_replaced(kind)


def library_class(name):
    """Return a new class that is not the user's, because those get stable hashes in advance."""
    return type(name, (), {"__module__": "json"})


def hash_is_replaced(kind) -> bool:
    return kind.__hash__ is not object.__hash__


def test_a_set_that_only_a_listening_socket_holds_has_one_order() -> None:
    kind = library_class("Guest")

    async def main():
        parser = pyexpat.ParserCreate()
        await asyncio.get_running_loop().create_server(partial(print, {kind(), kind()}), port=80)
        await race()
        return parser.buffer_text

    assert verdict_on(program("main", main)).holds
    assert hash_is_replaced(kind)


def test_the_error_names_a_class_whose_sets_cannot_be_given_one_order() -> None:
    class Slotted:
        __slots__ = ()

    async def main():
        parser = pyexpat.ParserCreate()
        made = [Slotted() for _ in range(1000)]
        held = set(made)
        await race()
        await asyncio.sleep(1 + hash(tuple(map(made.index, held))) % 10_000)
        await race()
        return parser.buffer_text

    with pytest.raises(DeterminismError, match="the order of a set of Slotted"):
        verdict_on(program("main", main))


@pytest.mark.slow
def test_a_set_that_lasts_less_than_a_step_has_one_order_and_old_keys_stay() -> None:
    old = Client()
    table = {old: "found"}

    async def main():
        await race()
        made = [Client() for _ in range(9)]
        return table[old], *map(made.index, set(made))

    assert_one_outcome(main)
    assert table[old] == "found"


@pytest.mark.slow
def test_a_generator_that_a_framework_shares_is_restored(monkeypatch) -> None:
    masks = types.ModuleType("websockets.test_masks")
    masks.source = random.Random()
    exec("def mask():\n    return source.getrandbits(32)", vars(masks))
    monkeypatch.setitem(sys.modules, masks.__name__, masks)

    async def main(mask):
        await race()
        return mask()

    assert_one_outcome(main, masks.mask)


def test_nested_task_groups_are_hashed_in_polynomial_time(monkeypatch) -> None:
    async def level(depth):
        if not depth:
            return await asyncio.sleep(1)
        async with asyncio.TaskGroup() as group:
            watchdog = group.create_task(asyncio.Event().wait())
            await group.create_task(level(depth - 1))
            return watchdog.cancel()

    sorted_sets = []
    real = fingerprint.HeapEncoder._sort_keys
    monkeypatch.setattr(
        fingerprint.HeapEncoder, "_sort_keys", lambda *args: sorted_sets.append(0) or real(*args)
    )
    assert_holds(verdict_on(program("main", level, 12)))
    assert 0 < len(sorted_sets) < 2**12
