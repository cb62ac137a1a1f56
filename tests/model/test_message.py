"""A message is a frozen dataclass, compared by class and by value."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from enum import Enum
from typing import Any, NamedTuple

import pytest

from happysim import ProtocolError, message
from happysim.model.message import freeze_message


@message
class One:
    value: Any = 0


@message
class Other:
    value: Any = 0


@dataclass(frozen=True)
class Plain:
    value: Any = 0


@dataclass
class Loose:
    value: int = 0


class Pair(NamedTuple):
    one: int
    other: int

    __hash__ = None  # type: ignore[assignment]


@dataclass(frozen=True)
class Unhashed:
    value: int = 0

    __hash__ = None  # type: ignore[assignment]


def test_a_message_is_frozen_hashable_and_made_by_position() -> None:
    sent = One(3)

    assert (sent.value, sent, hash(sent)) == (3, One(3), hash(One(3)))
    with pytest.raises(dataclasses.FrozenInstanceError):
        sent.value = 4


def test_a_message_with_a_mutable_default_is_rejected_with_advice() -> None:
    with pytest.raises(ProtocolError, match=r"message Bag: .* a tuple for a list"):
        message(type("Bag", (), {"__annotations__": {"items": list}, "items": []}))


def test_the_members_of_an_enum_that_is_a_message_stay_distinct() -> None:
    @message
    class Answer(Enum):
        GRANT = 1
        DENY = 2

    assert Answer.GRANT != Answer.DENY
    assert "DENY" in repr(Answer.DENY)


def test_messages_of_two_classes_with_equal_fields_differ() -> None:
    assert freeze_message(One(1), "x") != freeze_message(Other(1), "x")
    assert freeze_message(One(1), "x") != freeze_message(One(True), "x")
    assert freeze_message(One(1), "x") == freeze_message(One(1), "y")


def test_any_frozen_dataclass_will_do() -> None:
    assert freeze_message(Plain((1, frozenset({2}))), "x") == (
        Plain,
        (tuple, 1, (frozenset, 2)),
    )


@pytest.mark.parametrize(
    ("sent", "parts"),
    [
        (One, ["One class", "instance", "@message"]),
        (3, ["int object", "@message"]),
        (None, ["None is not a message", "@message"]),
        (Loose(), ["Loose object", "@message"]),
        (One([]), ["One", "mutable", "tuple for a list"]),
        (One({}), ["One", "mutable", "tuple of pairs for a dict"]),
        (One((1, {2})), ["One", "mutable", "frozenset for a set"]),
        (One(Loose()), ["One", "mutable", "Loose", "frozen=True"]),
        (One(Pair(1, 2)), ["One", "mutable", "Pair"]),
        (One((1, Unhashed())), ["One", "mutable", "Unhashed"]),
        (One((1, print)), ["One.value[1]", "builtin_function", "plain data"]),
    ],
    ids=str,
)
def test_a_non_message_is_rejected_with_advice(sent: Any, parts: list[str]) -> None:
    with pytest.raises(ProtocolError) as refused:
        freeze_message(sent, "here")
    assert [part for part in ["here", *parts] if part not in str(refused.value)] == []
