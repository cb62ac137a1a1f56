"""A property gets the same answers from a program's objects as the program would."""

import asyncio
import copy
import dataclasses
from collections import UserDict, UserList
from collections.abc import Callable, Hashable, Iterable, Sized

import pytest

from happysim import World, always, check, program, simulate
from properties.support.sizes import sized


@dataclasses.dataclass
class Account:
    balance: int = 3
    _value: int = 4

    def __gt__(self, other):
        return self.balance > other

    def __int__(self):
        return self.balance


class Bank:
    def __init__(self):
        self.account = self.same = Account()
        self.queue, self.table = UserList([1, 2]), UserDict(a=1)

    async def run(self):
        await asyncio.sleep(1)


def bank():
    return World.of(program("p", Bank()))


def matched(value):
    match value:
        case Account(balance):
            return balance
        case [first, *_]:
            return first
        case {"a": found}:
            return found


EXPRESSIONS = {
    "type": lambda b: type(b.account) is Account,
    "abc": lambda b: [isinstance(b.account, k) for k in (Sized, Iterable, Callable, Hashable)],
    "callable": lambda b: (callable(b.account), callable(b.run)),
    "match": lambda b: [matched(b.account), matched(b.queue), matched(b.table)],
    "dataclasses": lambda b: (dataclasses.is_dataclass(b.account), dataclasses.asdict(b.account)),
    "is": lambda b: b.account is b.same,
    "private name": lambda b: b.account._value == 4,
    "operators": lambda b: (b.account > 2, int(b.account), list(reversed(b.queue))),
    "hasattr": lambda b: hasattr(b.account, "__len__"),
    "copy": lambda b: (copy.copy(b.account).balance, copy.deepcopy(b.account).balance),
}


@pytest.mark.parametrize("name", sized(["type", "dataclasses"], EXPRESSIONS))
def test_an_expression_gives_the_same_on_a_proxy_as_on_the_object(name):
    expression = EXPRESSIONS[name]
    wanted = expression(Bank())

    @always(bank)
    def same(world):
        got = expression(world["p"].app)
        return got == wanted or f"{got} != {wanted}"

    verdict = check(same)
    assert verdict.holds, verdict.reason


class Unbound:
    """Like `flask.request` outside a request."""

    __slots__ = ()

    def __hash__(self):
        raise RuntimeError("outside of a request")

    def __getattr__(self, name):
        raise RuntimeError("outside of a request")


class Sealed(dict):
    def __setitem__(self, key, value):
        raise TypeError("immutable")


def failing():
    yield 1 / 0


class Script:
    async def run(self, make):
        self.table = {"neighbour": make(), "term": 1}


@pytest.mark.parametrize("make", [Unbound, lambda: Sealed(a=1), failing])
def test_a_key_is_read_although_its_neighbour_cannot_be_copied(make):
    run = simulate(World.of(program("p", Script(), make)))
    assert run.world["p"].app.table["term"] == 1


def test_the_use_of_such_a_neighbour_raises_its_own_error():
    table = simulate(World.of(program("p", Script(), Unbound))).world["p"].app.table
    with pytest.raises(RuntimeError, match="outside of a request"):
        table["neighbour"].get_json()
