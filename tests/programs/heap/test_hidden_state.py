"""State that is reached in an unusual way is restored for each run, and separates states."""

from __future__ import annotations

import ast
import asyncio
import contextvars
import functools
import hashlib
import json
import random
import sys
import weakref
from unittest import mock

import anyio.lowlevel
import pytest

from happysim import program
from happysim.programs.heap.changes import Scanner
from happysim.programs.heap.copies import CACHED, COPIES
from happysim.programs.heap.difference import first_difference
from happysim.programs.heap.fingerprint import digest, with_walk
from happysim.programs.heap.places import Attributes, Entries, Items
from properties.support.sizes import sized
from tests.support.programs import assert_holds, outcomes_of, verdict_on


class Box:
    value = 0


class Plugin:
    pass


class Found(Plugin):
    value = 0


class Switch(Plugin):
    pass


KEPT = Box()
PROXY = weakref.proxy(KEPT)
WEAK = weakref.WeakSet([KEPT])
DEFAULT = contextvars.ContextVar("default", default=Box())  # noqa: B039
BY_LOOP = anyio.lowlevel.RunVar("box")


def of_this_loop():
    if BY_LOOP.get(None) is None:
        BY_LOOP.set(Box())
    return BY_LOOP.get()


BOXES = {
    "weak set": lambda: next(iter(WEAK)),
    "default of a variable": lambda: DEFAULT.get(),  # noqa: PLW0108
    "proxy": lambda: PROXY,
    "subclass": lambda: Plugin.__subclasses__()[0],
    "variable of a loop": of_this_loop,
}


async def last_write(write, read):
    async def writer(number):
        await asyncio.sleep(1)
        write(number)

    before = read()
    await asyncio.gather(writer(1), writer(2))
    await asyncio.sleep(1)
    await asyncio.sleep(1)
    return before, read()


@pytest.mark.parametrize("name", sized(["weak set", "subclass"], BOXES))
def test_both_orders_of_two_writes_are_found(name) -> None:
    box = BOXES[name]

    def write(number):
        box().value = number

    assert outcomes_of(last_write, write, lambda: box().value) == {(0, 1), (0, 2)}


def test_a_module_that_is_found_by_its_name_is_isolated(monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, "by_its_name", module := type(sys)("by_its_name"))
    module.value = 0
    del module

    def write(number):
        sys.modules["by_its_name"].value = number

    found = outcomes_of(last_write, write, lambda: sys.modules["by_its_name"].value)
    assert found == {(0, 1), (0, 2)}


def test_the_bases_of_a_class_are_restored() -> None:
    def write(number):
        Switch.__bases__ = (Found, Plugin) if number == 1 else (Found,)

    assert outcomes_of(last_write, write, lambda: len(Switch.__bases__)) == {(1, 2), (1, 1)}
    assert Switch.__bases__ == (Plugin,)


@pytest.mark.slow
@pytest.mark.parametrize("make", [mock.MagicMock, mock.AsyncMock])
def test_magic_methods_of_a_mock_are_isolated(make) -> None:
    async def main(client):
        def write(number):
            client.__len__.return_value = number

        assert client
        async with client:
            found = await last_write(write, lambda: len(client))
        client.__aenter__.assert_awaited_once()
        return found

    assert outcomes_of(main, make()) == {(0, 1), (0, 2)}


def test_a_patch_that_the_program_does_not_name_is_isolated(monkeypatch) -> None:
    answers = iter(range(9))
    monkeypatch.setattr("json.decoder.JSONDecoder.decode", lambda self, text: next(answers))
    assert outcomes_of(last_write, str, lambda: json.loads("5")) == {(0, 1)}


@pytest.mark.slow
def test_each_run_reads_a_mocked_file_from_its_start() -> None:
    opener = mock.mock_open(read_data="a\nb")
    assert outcomes_of(last_write, str, lambda: opener().readline()) == {("a\n", "a\n")}


def test_a_property_of_a_new_mock_is_part_of_the_state() -> None:
    one, other = mock.Mock(), mock.Mock()
    type(other).size = 3
    program("main", last_write, None, None)
    assert digest(one)[0] == digest(mock.Mock())[0] != digest(other)[0]


@pytest.mark.parametrize("is_typed", [False, True])
@pytest.mark.parametrize("size", [None, 4])
def test_a_copied_cache_has_the_entries_of_the_original(size, is_typed) -> None:
    cached = functools.lru_cache(size, is_typed)(lambda *args, **how: [args, how])
    calls = [((), {}), ((1,), {}), (((1, 2), "b"), {}), ((1,), {"b": 2, "c": 3})]
    results = [cached(*args, **how) for args, how in calls]
    cached()
    made = COPIES[CACHED](cached)
    assert made.cache_info() == cached.cache_info()
    assert [id(made(*args, **how)) for args, how in calls] == list(map(id, results))
    assert made(9) == [(9,), {}]


def test_an_entry_of_a_cache_is_isolated() -> None:
    box = functools.cache(lambda: Box())  # noqa: PLW0108
    box().value = 5

    def write(number):
        box().value = number

    assert outcomes_of(last_write, write, lambda: box().value) == {(5, 1), (5, 2)}


def test_a_global_source_of_entropy_is_a_choice() -> None:
    source = random.SystemRandom()

    async def main():
        return source.choice("ab")

    assert outcomes_of(main) == {"a", "b"}


def test_the_scanner_sees_renamed_keys_moved_items_and_replaced_namespaces() -> None:
    table, first, second, box = {"a": 1}, [1, 2], [3], Box()
    places = [Entries("t", table), Items("f", first), Items("s", second), Attributes("b", box)]
    scanner = Scanner(places)
    assert not scanner.changed()
    for change, expected in (
        (lambda: table.update(b=table.pop("a")), places[:1]),
        (lambda: second.insert(0, first.pop()), places[1:3]),
        (lambda: setattr(box, "__dict__", {"value": 1}), places[3:]),
    ):
        change()
        assert list(scanner.changed()) == expected
        for each in expected:
            each.write(each.first)


@pytest.mark.slow
def test_the_context_of_an_exception_and_a_running_hash_are_part_of_the_state() -> None:
    one, other = ValueError(), ValueError()
    other.__context__ = KeyError()
    assert digest(one)[0] != digest(other)[0]

    async def main():
        made = hashlib.md5()
        _, last = await last_write(lambda number: made.update(bytes([number])), made.digest)
        return last

    assert len(outcomes_of(main)) == 2
    assert_holds(verdict_on(program("main", main)))


@pytest.mark.parametrize("base", [object, list, tuple, dict, set, int, str, ValueError])
def test_hashing_runs_no_code_of_the_object(base) -> None:
    calls = []

    def spy(self, *args):
        calls.append(args)
        raise AttributeError

    hooks = ("__getattr__", "__getattribute__", "__reduce__", "__reduce_ex__", "__getstate__")
    kind = type("Spy", (base,), dict.fromkeys((*hooks, "__iter__", "items", "__repr__"), spy))
    one, other = kind(), kind()
    object.__getattribute__(other, "__dict__")["more"] = 1
    assert digest(one)[0] != digest(other)[0]
    assert not calls


def test_the_first_difference_is_named_by_its_path() -> None:
    def encoding(count):
        box = Box()
        box.name, box.inner = "same", Plugin()
        box.inner.counts = [0, count]
        return with_walk(lambda walk: walk.add(box) or walk.encoding(), {})

    assert not first_difference(encoding(1), encoding(1))
    found = first_difference(encoding(1), encoding(2))
    assert found == "Box.inner > Plugin.counts > list: 1 in one run, 2 in the other"


TREE = ast.parse("x")


async def edits_a_syntax_tree():
    TREE.body[0].lineno += 1
    await asyncio.sleep(1)
    return TREE.body[0].lineno


def test_a_global_syntax_tree_is_restored() -> None:
    assert outcomes_of(edits_a_syntax_tree) == {2}
    assert TREE.body[0].lineno == 1
