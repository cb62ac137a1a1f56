"""A set in a field combines with any operand as the built-in set does."""

from __future__ import annotations

import operator
from collections import OrderedDict, UserDict
from collections.abc import Callable
from itertools import product
from typing import Any

import pytest

from happysim import Node, World, action, always, check
from happysim.content.stable_set import StableFrozenSet, StableSet

OPERATORS = [
    getattr(operator, f"__{name}__")
    for name in ("or", "and", "sub", "xor", "ior", "iand", "isub", "ixor", "eq", "ne", "le", "gt")
]
PLAIN = {StableSet: set, StableFrozenSet: frozenset}


class Reflecting:
    def __ror__(self, other: object) -> Any:
        return "reflected"

    __rand__ = __rsub__ = __rxor__ = __ror__


class ReflectingSet(Reflecting, set[Any]): ...


class ReflectingFrozenSet(Reflecting, frozenset[Any]): ...


class Declining(set[Any]):
    def __ror__(self, other: object) -> Any:
        return NotImplemented


ITEMS = {1: 0, "c": 0}
OPERANDS: dict[str, Callable[[], Any]] = {
    "keys": ITEMS.keys,
    "items": ITEMS.items,
    "values": ITEMS.values,
    "ordered keys": OrderedDict(ITEMS).keys,
    "abstract keys": UserDict(ITEMS).keys,
    # True equals the 1 in the field, so a result shows which operand it took the element from.
    "set": lambda: {True, "c"},
    "frozenset": lambda: frozenset({True, "c"}),
    "reflecting": Reflecting,
    "reflecting set": lambda: ReflectingSet(ITEMS),
    "reflecting frozenset": lambda: ReflectingFrozenSet(ITEMS),
    "declining set": lambda: Declining(ITEMS),
    "list": lambda: list(ITEMS),
    "None": lambda: None,
}


def described(value: Any) -> Any:
    if isinstance(value, set | frozenset):
        return PLAIN.get(type(value), type(value)), sorted(map(repr, value))
    return value


def outcome(apply: Callable[[Any, Any], Any], left: Any, right: Any) -> Any:
    try:
        result = apply(left, right)
    except TypeError as error:
        return str(error).split()[0]
    return described(result), result is left


@pytest.mark.parametrize("kind", PLAIN)
@pytest.mark.parametrize("operand", OPERANDS)
def test_each_operator_gives_what_it_gives_for_a_plain_set(kind: type, operand: str) -> None:
    other, elements = OPERANDS[operand], [1, "b", ("c", 0)]
    for apply in OPERATORS:
        expected = outcome(apply, PLAIN[kind](elements), other())
        assert outcome(apply, kind(elements), other()) == expected, apply
        expected = outcome(apply, other(), PLAIN[kind](elements))
        assert outcome(apply, other(), kind(elements)) == expected, apply


@pytest.mark.parametrize("kind", PLAIN)
def test_the_result_with_a_dict_view_iterates_in_order(kind: type) -> None:
    words = [f"word{number:02}" for number in range(40)]
    for apply in OPERATORS[:8]:
        result = list(apply(kind(words[:30]), dict.fromkeys(words[15:]).keys()))
        assert result == sorted(result), apply


@pytest.mark.parametrize(("kind", "others"), [*product([set, frozenset], ["", "b"])])
def test_handlers_and_properties_combine_fields_with_dict_views(kind: type, others: str) -> None:
    class Collector(Node):
        waiting: Any = kind("abc")
        heard: Any = kind()
        replies: dict[str, int] = {}

        @action(over=("a", "b", "c"))
        def hear(self, host, peer):
            self.replies[peer] = 1
            self.waiting -= self.replies.keys()
            self.heard = self.heard | self.replies.keys()

    @always(lambda: World.of(*map(Collector, f"a{others}")))
    def each_is_waiting_or_heard(world):
        node = world["a"]
        assert not node.waiting & node.replies.keys()
        assert node.waiting ^ node.replies.keys() == node.heard | node.waiting == set("abc")

    assert check(each_is_waiting_or_heard).holds
