"""Stable hashes replace only the hash by address: each program here passes on stock Python."""

from __future__ import annotations

import asyncio
import dataclasses
import enum
import threading
from collections.abc import Hashable
from concurrent.futures import Future
from typing import Protocol, runtime_checkable

import pytest

from happysim import program, run_programs


class Mixin:
    pass


class Keyed:
    def __eq__(self, other):
        return isinstance(other, Keyed)

    def __hash__(self):
        return 7


class EqualOnly:  # noqa: PLW1641
    def __eq__(self, other):
        return True


@dataclasses.dataclass(frozen=True)
class Point:
    x: int


class Colour(Mixin, enum.StrEnum):
    RED = "red"


@runtime_checkable
class Sized(Protocol):
    def __len__(self): ...


def mixed(base, first=Mixin):
    return type("Mixed", (first, base), {})


@pytest.mark.parametrize(
    ("base", "arguments"),
    [(str, ["red"]), (int, [3]), (tuple, [(1, 2)]), (frozenset, ["ab"]), (Point, [1]), (Keyed, [])],
)
def test_a_mixin_leaves_the_hash_of_a_later_base(base, arguments) -> None:
    async def main(early):
        assert isinstance(Colour.RED, Mixin)
        assert Colour.RED in {"red", "blue"}
        hashes = {hash(each(*arguments)) for each in (early, mixed(base), base)}
        return len(hashes)

    assert run_programs(program("main", main, mixed(base))) == {"main": 1}


@pytest.mark.parametrize("base", [EqualOnly, list])
def test_a_mixin_makes_nothing_hashable(base) -> None:
    class Local:
        pass

    async def main(early):
        assert not isinstance(early(), Hashable)
        for kind in early, mixed(base, Local):
            with pytest.raises(TypeError, match="unhashable"):
                {kind(), Local()}

    run_programs(program("main", main, mixed(base, Local)))


@pytest.mark.parametrize("first", [threading.Thread, Future, asyncio.StreamWriter])
def test_a_class_with_a_shim_leaves_the_hash_of_a_later_base(first) -> None:
    kind = type("Mixed", (first, Keyed), {"__init__": Keyed.__init__, "__del__": lambda self: None})
    assert run_programs(program("main", lambda: hash(kind()))) == {"main": 7}


def test_a_protocol_does_not_come_to_require_a_hash() -> None:
    async def main():
        return {isinstance([], Sized)}

    assert run_programs(program("main", main)) == {"main": {True}}


def test_an_id_that_was_stored_before_the_program_still_matches() -> None:
    known = Mixin()
    names = {id(known): "known"}
    assert run_programs(program("main", lambda: names[id(known)])) == {"main": "known"}
