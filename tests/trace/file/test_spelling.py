"""A misspelled choice is distinguished from one that is no longer enabled."""

from __future__ import annotations

import enum
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass
from typing import Any, NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.trace.file.canonical_values import as_described, message_as_described
from happysim.trace.file.spelling import is_choice, odd_character, suggested_spelling
from properties.support.sizes import sized
from tests.support.texts import CHARACTERS


class Role(enum.Enum):
    LEADER = 1


class Rights(enum.Flag):
    READ = 1
    WRITE = 2


class Pair(NamedTuple):
    left: Any
    right: Any


@dataclass(frozen=True)
class Held:
    item: Any


atoms = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats()
    | st.text(CHARACTERS)
    | st.binary(max_size=3)
)
hashable = st.recursive(
    atoms | st.sampled_from([Role.LEADER, Rights.READ | Rights.WRITE, frozenset(), ()]),
    lambda inner: (
        st.lists(inner, max_size=3).map(tuple)
        | st.frozensets(inner, max_size=3)
        | st.builds(Pair, inner, inner)
        | st.builds(Held, inner)
    ),
    max_leaves=5,
)
values = hashable | st.lists(hashable, max_size=3).flatmap(
    lambda items: st.sampled_from(
        [
            list(items),
            set(items),
            deque(items, maxlen=5),
            dict.fromkeys(items, 1),
            Counter(items),
            OrderedDict.fromkeys(items),
            defaultdict(int, dict.fromkeys(items, 2)),
        ]
    )
)


@given(values)
@settings(max_examples=sized(40, 300))
def test_the_text_of_any_value_is_recognized(value: Any) -> None:
    text = describe(freeze(value))
    assert as_described(text) == text
    assert message_as_described(f"Say(text={text}) as call 3") == f"Say(text={text}) as call 3"
    assert message_as_described(f"answer {text} to call 3") == f"answer {text} to call 3"


# As it was saved, and as it was sent.
SAVED = {
    "deliver a \u2192 b Get()": "deliver a -> b Get()",
    "deliver a -&gt; b Get()": "deliver a -> b Get()",
    "drop a \u2013> b Get()": "drop a -> b Get()",
    "deliver a->b Get()": "deliver a -> b Get()",
    "deliver a ->  b Get()": "deliver a -> b Get()",
    "deliver a -> b  Get()": "deliver a -> b Get()",
    "deliver  a -> b Get()": "deliver a -> b Get()",
    "deliver a -> b\u00a0Get()": "deliver a -> b Get()",
    "deliver a\u200b -> b Get()": "deliver a -> b Get()",
    "invoke a \u2192 b Get() as call 1": "invoke a -> b Get() as call 1",
    "start  a": "start a",
}


@pytest.mark.parametrize(("saved", "sent"), SAVED.items())
def test_a_choice_that_an_editor_has_changed_gets_a_suggestion(saved: str, sent: str) -> None:
    assert not is_choice(saved)
    assert suggested_spelling(saved) == sent


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("Get( )", "Get()"),
        ("Put(a=1,b=2)", "Put(a=1, b=2)"),
        ("Put(a=007)", ""),
        ("Put(a=+7)", ""),
        ("Put(a=0x10)", "Put(a=16)"),
        ('Put(a="x")', "Put(a='x')"),
        ("Put(a='\u00e9')", "Put(a='\\xe9')"),
        ("Put(a={'y', 'x'})", "Put(a={'x', 'y'})"),
        ("Put(a=\u2018x\u2019)", ""),
        ("Put(a=1", ""),
        ("Put(a=)", ""),
        ("Put(a=1 if b else 2)", ""),
        ("answer  1 to call 2", "answer 1 to call 2"),
    ],
)
def test_a_non_canonical_message_is_detected(text: str, meant: str) -> None:
    assert message_as_described(text) == meant != text


@pytest.mark.parametrize(
    "text",
    ["launch a", "heal now", "partition a|b", "partition a", "crash a loosing 1", "crash",
     "restart a wipped", "start a b", "fill a b", "fire a", "deliver a -> b", "deliver b Get()"],
)  # fmt: skip
def test_invalid_syntax_is_not_a_choice(text: str) -> None:
    assert not is_choice(text)


def test_a_character_that_looks_like_another_is_named() -> None:
    assert odd_character("a\u00a0b") == "no-break space"
    assert odd_character("a\x1bb") == "control character 27"
    assert odd_character("caf\u00e9 \u2192 \U0001f600") == ""
