"""The native codec gives the same results as Python, or falls back to it."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from functools import cached_property
from itertools import product
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from happysim import FreezeError, Name
from happysim.content import describe as texts
from happysim.content import freeze as module
from happysim.content.freeze import (
    can_freeze,
    freeze,
    freeze_attributes,
    thaw,
    thaw_attributes,
    thaw_shared,
)
from happysim.content.stable_set import StableFrozenSet, StableSet, elements_in_order
from tests.support.shapes import Box, Colour, Hooked, Label, Pair, Slotted
from tests.support.texts import CHARACTERS

pytestmark = pytest.mark.skipif(module._CODEC is None, reason="there is no native library")

atoms = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(),
    st.floats(allow_nan=False),
    st.text(CHARACTERS, max_size=3),
    st.binary(max_size=2),
    st.sampled_from("abc").map(Name),
)
hashables = st.recursive(
    atoms | st.just(Colour.RED) | st.just(StableFrozenSet({"a", 'b"'})),
    lambda inner: st.one_of(
        st.tuples(inner, inner),
        st.frozensets(inner, max_size=3),
        st.builds(Label, inner),
        st.builds(Pair, inner, inner),
    ),
    max_leaves=6,
)
values = st.recursive(
    hashables,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.dictionaries(hashables, inner, max_size=3),
        st.sets(hashables, max_size=3),
        st.builds(StableSet, st.sets(hashables, max_size=3)),
        st.builds(Box, inner),
        st.builds(Slotted, inner),
        st.builds(Pair, inner, inner),
        st.lists(inner, max_size=2).map(deque),
        st.lists(inner, max_size=2).map(lambda items: deque(items, maxlen=2)),
        st.builds(Hooked, st.lists(atoms, max_size=2)),
        st.floats(allow_nan=False),
    ),
    max_leaves=8,
)


def in_python(function: Any, *arguments: Any) -> Any:
    codec, module._CODEC = module._CODEC, None
    try:
        return function(*arguments)
    finally:
        module._CODEC = codec


@given(values)
def test_both_freeze_and_thaw_alike(value: Any) -> None:
    frozen = freeze(value)

    assert frozen == in_python(freeze, value)
    assert repr(frozen) == repr(in_python(freeze, value))
    thawed, other = thaw(frozen), in_python(thaw, frozen)
    assert thawed == other
    assert freeze(thawed) == in_python(freeze, other) == frozen


@given(values | st.text(CHARACTERS))
def test_both_describe_values_alike(value: Any) -> None:
    frozen = freeze(value)

    assert texts.describe(frozen) == texts.in_python(frozen)


@pytest.mark.parametrize("text", ["it's", "\\", "\n", "\x7f", "\ud800", '"', "\u00e9", ""])
def test_strings_are_described_like_ascii(text: str) -> None:
    assert texts.describe((list, text, 2**70)) == ascii([text, 2**70])


@given(st.tuples(values, values))
def test_both_freeze_and_thaw_the_fields_of_a_node_alike(pair: tuple[Any, Any]) -> None:
    fields = {"left": pair[0], "right": pair[1]}
    names = ("right", "left")
    frozen = freeze_attributes(fields, names)

    assert frozen == in_python(freeze_attributes, fields, names)
    known = module._CODEC.freeze_fields(fields, names, ()) is not NotImplemented
    assert module._CODEC.can_freeze_fields(fields, names) == known
    assert can_freeze(fields, names) == (frozen is not None)
    if frozen is not None:
        made: dict[str, Any] = {}
        thaw_attributes(made, names, frozen)
        assert made == fields


@dataclass(frozen=True, eq=False)
class Token:
    number: int


def test_a_field_s_previous_value_does_not_affect_its_frozen_form() -> None:
    alike = [0, 1, False, True, 0.0, -0.0, 1.0, "a", Name("a"), None, (), (1,), (1, 1), Label(1)]
    every = [*alike, [], {}, StableSet(), {1: 1, 2: 2}, {2: 2, 1: 1}, StableSet(range(17))]
    every += [StableSet({Token(1), Token(number)}) for number in (1, 2)]
    for each in alike:
        every += [(each,), [each], [1, each], {each: 1}, {1: each}, StableSet({each, 1})]
        every += [Box(each), Slotted(each), Pair(1, each), StableFrozenSet({each, 1})]

    for before, after in product(map(freeze, every), repeat=2):
        assert freeze_attributes({"a": thaw(after)}, ("a",), (before,)) == (after,)


def test_an_unchanged_field_reuses_its_frozen_form() -> None:
    before = freeze([Box({"k": {(1, True), (2, None)}}), Pair(0.5, "text")])

    assert freeze_attributes({"a": thaw(before)}, ("a",), (before,))[0] is before


@pytest.mark.parametrize("value", [[1], {1: 2}, {1}, set(), Box(1), ([],)])
def test_equal_fields_that_have_become_one_object_are_rejected(value) -> None:
    before = freeze(value)

    assert freeze_attributes(dict.fromkeys("ab", thaw(before)), ("a", "b"), (before,) * 2) is None


def test_names_are_put_in_order_whatever_order_they_had() -> None:
    before = (dict, (Name, "b"), 1, (Name, "a"), 2)

    assert freeze_attributes({"a": thaw(before)}, ("a",), (before,)) == (freeze(thaw(before)),)


def thawed_field(frozen: Any) -> Any:
    fields: dict[str, Any] = {}
    thaw_attributes(fields, ("a",), (frozen,))
    return fields["a"]


def empty_all(value: Any) -> None:
    """Change every mutable part of `value`."""
    if isinstance(value, Box | Slotted):
        empty_all(value.content)
        value.content = "changed"
    elif isinstance(value, Hooked):
        value.items.clear()
    elif isinstance(value, list | deque | tuple | dict):
        for each in value.values() if isinstance(value, dict) else value:
            empty_all(each)
    if isinstance(value, list | deque | dict | set):
        value.clear()


@pytest.mark.parametrize("read", [thaw_shared, thawed_field])
@given(value=values)
def test_a_change_to_one_thawed_value_does_not_reach_the_next(read: Any, value: Any) -> None:
    frozen = freeze(value)

    for _ in range(3):
        made = read(frozen)
        assert freeze_attributes({"a": made}, ("a",), (frozen,)) == (frozen,)
        assert in_python(freeze, made) == frozen
        empty_all(made)


@dataclass(frozen=True)
class Lazy:
    number: int

    @cached_property
    def twice(self) -> int:
        return 2 * self.number


@pytest.mark.parametrize(
    ("value", "is_shared"),
    [
        (Label((1, 0.5)), True),
        (Pair(1, 2), True),
        (Token(1), False),
        (Lazy(1), False),
        ((float("nan"),), False),
    ],
)
def test_readers_share_only_values_whose_identity_does_not_show(
    value: Any, is_shared: bool
) -> None:
    frozen = freeze([value])

    assert (thaw_shared(frozen)[0] is thaw_shared(frozen)[0]) == is_shared


@pytest.mark.parametrize("value", [(Label(1),), frozenset({Label(1)})])
def test_a_handler_that_forces_a_change_on_a_frozen_dataclass_has_its_own(value: Any) -> None:
    before = freeze(value)
    made = thawed_field(before)
    (label,) = made
    object.__setattr__(label, "text", 2)

    assert freeze_attributes({"a": made}, ("a",), (before,)) == (freeze(type(value)([Label(2)])),)
    assert thawed_field(before) == value


def test_fields_that_change_to_equal_values_share_their_frozen_form() -> None:
    one, other = (freeze_attributes({"a": [1, [2]]}, ("a",), (None,)) for _ in range(2))

    assert one[0] is other[0]


@given(st.frozensets(hashables, min_size=2, max_size=5))
def test_a_set_of_mixed_values_is_in_the_order_of_their_texts(elements: frozenset[Any]) -> None:
    mixed = [(), *elements]

    expected = sorted(mixed, key=lambda each: texts.in_python(in_python(freeze, each)))
    assert elements_in_order(mixed) == expected


def deep(levels: int) -> Any:
    value: Any = []
    for _ in range(levels):
        value = [value]
    return value


def test_values_too_deep_for_it_are_left_to_python() -> None:
    frozen = freeze(deep(150))

    assert freeze(thaw(frozen)) == frozen
    assert texts.describe(frozen) == texts.in_python(frozen)


def test_values_that_python_rejects_are_left_to_python() -> None:
    shared: list[int] = []
    extra = Box()
    extra.more = 1  # type: ignore[attr-defined]
    deleted = Box()
    del deleted.content
    for value in ([shared, shared], [lambda: None], [extra], [deleted], Box([shared, shared])):
        assert module._CODEC.freeze(value) is NotImplemented
        assert not module._CODEC.can_freeze_fields({"a": value}, ("a",))
        with pytest.raises(FreezeError):
            freeze(value)
    assert freeze_attributes({"a": shared, "b": shared}, ("a", "b")) is None
    assert not can_freeze({"a": shared, "b": shared}, ("a", "b"))


def test_common_types_need_no_fallback() -> None:
    for value in (
        [1],
        {"a": {1}},
        (True, b"", -0.0, float("inf")),
        Box(1),
        Label(1),
        Slotted([1]),
        Pair(1, 2),
        0.5,
        {Name("b"): 1, (Name("a"),): 2, "b ": 3, Name("a"): 4},
        deque([1]),
        Hooked([1]),
    ):
        assert module._CODEC.freeze(value) == in_python(freeze, value)
        assert module._CODEC.thaw(freeze(value)) == value


@pytest.mark.parametrize(
    "use",
    [
        freeze,
        lambda value: thaw((type(value), None)),
        lambda value: freeze_attributes({"a": value}, ("a",)),
        lambda value: can_freeze({"a": value}, ("a",)),
        lambda value: thaw_attributes({}, ("a",), ((type(value), None),)),
    ],
)
def test_an_interrupt_in_a_hook_is_not_lost(use) -> None:
    interrupts = [KeyboardInterrupt()]

    class Slow:
        def __freeze__(self, *_):
            if interrupts:
                raise interrupts.pop()

        __thaw__ = classmethod(__freeze__)

    with pytest.raises(KeyboardInterrupt):
        use(Slow())
