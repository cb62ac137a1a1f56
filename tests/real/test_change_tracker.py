"""The edits of a step turn the stored fields into the node's, and are as small as the change."""

from __future__ import annotations

import heapq
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, NamedTuple

import pytest

from happysim import FreezeError, GCounter, Put, adopt
from happysim.content.freeze import freeze, thaw
from happysim.content.prng import Random
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.real import change_tracker, memory_addresses
from happysim.real.change_tracker import ChangeTracker, Edit
from properties.support.sizes import sized
from tests.support.tables import slow_case


@dataclass
class Box:
    value: Any = None
    more: list[Any] = field(default_factory=list)


class Pair(NamedTuple):
    left: Any
    right: Any


def applied(value: Any, path: Any, edit: Edit) -> Any:
    if path:
        return *value[: path[0]], applied(value[path[0]], path[1:], edit), *value[path[0] + 1 :]
    if edit.start is None:
        return edit.parts[0]
    return *value[: edit.start], *edit.parts, *value[edit.stop :]


class Followed:
    """A tracked durable field, and a copy that is rebuilt from its edits."""

    def __init__(self, value: Any) -> None:
        self.values = {"field": value}
        self.changes = ChangeTracker(self.values, ["field"])
        self.stored = self.changes.whole()["field"]

    def step(self) -> list[Edit]:
        self.changes.end_step("handler")
        edits, self.changes.edits = self.changes.edits, []
        for edit in edits:
            self.stored = applied(self.stored, edit.path[1:], edit)
        assert self.stored == self.changes.whole()["field"]
        assert freeze(thaw(self.stored)) == freeze(self.values["field"])
        return edits


def drawn(random: Random, depth: int = 2) -> Any:
    if not depth or random.below(3) == 0:
        return random.choice([None, 0, 1, True, 1.0, -0.0, "a", b"", Decimal(1), frozenset({1})])
    size = random.choice([0, 2, 3, 3, 90 if depth == 2 else 1])
    items = [drawn(random, depth - 1) for _ in range(size)]
    keys = [*map(random.choice([str, int]), range(size))]
    pairs = dict(zip(keys, items, strict=True))
    makers = [
        *(lambda: items, lambda: tuple(items), lambda: pairs, lambda: pairs, lambda: set(keys)),
        *(lambda: deque(items), lambda: defaultdict(list, pairs), lambda: OrderedDict(pairs)),
        *(lambda: Box(1, items), lambda: Put("k", items), lambda: Pair(0, tuple(items))),
        *(lambda: Counter(keys), lambda: GCounter("a"), lambda: bytearray(size)),
    ]
    return random.choice(makers)()


def change_dict(value: Any, random: Random) -> None:
    key, how = random.choice([*value, random.below(999), str(random.below(999))]), random.below(5)
    if how == 0 and value:
        value.popitem()
    elif how < 3:
        value.pop(key, None)
    if how > 1:
        value[key] = drawn(random, 1)


def change(value: Any, random: Random) -> None:
    """Change `value` or something inside it, in place."""
    inside = [*value.values()] if isinstance(value, dict) else value
    inside = [*vars(value).values()] if isinstance(value, Box | Put) else inside
    if isinstance(inside, list | tuple | deque) and inside and random.below(3) == 0:
        change(random.choice([*inside]), random)
    elif isinstance(value, dict):
        change_dict(value, random)
    elif isinstance(value, list):
        at = random.below(len(value) + 1)
        value[at : at + random.below(3)] = [drawn(random, 1) for _ in range(random.below(3))]
        if random.below(20) == 0:
            value.reverse()
    elif isinstance(value, set):
        value ^= {random.below(9)}
    elif isinstance(value, deque | bytearray):
        value.insert(0, 1)
    elif isinstance(value, Box):
        value.value = drawn(random, 1)
    elif isinstance(value, GCounter):
        value.increment()


@pytest.mark.parametrize("reads_addresses", [True, slow_case(False)])
def test_random_changes_are_all_found(reads_addresses: bool, monkeypatch: Any) -> None:
    monkeypatch.setattr(
        memory_addresses, "IS_AVAILABLE", memory_addresses.IS_AVAILABLE and reads_addresses
    )
    for seed in range(sized(10, 120)):
        random = Random(seed, "changes")
        large = [drawn(random, seed % 2) for _ in range(130)]
        firsts = [large, dict(enumerate(large)), {str(n): v for n, v in enumerate(large)}]
        followed = Followed(random.choice([*firsts, drawn(random)]))
        for _ in range(12):
            for _ in range(random.below(6)):
                change(followed.values["field"], random)
            if random.below(15) == 0:
                followed.values["field"] = drawn(random)
            followed.step()
        assert followed.step() == []


def test_equal_values_of_another_type_and_changes_made_in_c_are_found() -> None:
    items, table = list(range(200)), dict.fromkeys(range(200), 1)
    followed = Followed([items, table, adopt([])])
    items[1], table[7] = True, 1.0
    assert len(followed.step()) == 2
    heapq.heapreplace(items, 500)
    followed.values["field"][2].append(1)
    assert followed.step()


def weight(edits: list[Edit]) -> int:
    return len(repr(edits))


@pytest.mark.parametrize("make_key", [str, int])
def test_edits_of_a_large_dict_are_proportional_to_the_change(
    make_key: Any, monkeypatch: Any
) -> None:
    table = {make_key(number): number for number in range(3_000)}
    followed = Followed(table)
    followed.step()
    if memory_addresses.IS_AVAILABLE:
        monkeypatch.setattr("happysim.real.identity_diff.flattened", None)
    for number in (5, 2_000, 17):
        del table[make_key(number)]
        table[make_key(number + 1)] = table[make_key(-number)] = "new"
        assert weight(followed.step()) < 300


def test_edits_of_a_log_and_a_snapshot_are_proportional_to_the_change(monkeypatch: Any) -> None:
    state = tuple((number, "value") for number in range(3_000))
    box = Box(Put("snapshot", state), [Put("entry", number) for number in range(3_000)])
    followed, looked_at = Followed(box), []
    shape_of = change_tracker._shape_of
    monkeypatch.setattr(
        change_tracker, "_shape_of", lambda kind: looked_at.append(0) or shape_of(kind)
    )
    box.value = Put("snapshot", (*state[:9], (9, "new"), *state[10:900], (0, ""), *state[900:]))
    del box.more[:1_000]
    box.more.append(Put("entry", "last"))
    assert weight(followed.step()) < 600
    assert len(looked_at) < 20


def test_new_sets_iterate_as_in_a_search_in_any_field() -> None:
    values: dict[str, Any] = {"kept": {}, "lost": ()}
    followed = ChangeTracker(values, ["kept"], ["kept", "lost"])
    values["kept"]["key"], values["lost"] = {"b", "a"}, (Box(frozenset("ab")),)
    followed.end_step("handler")
    assert (type(values["kept"]["key"]), type(values["lost"][0].value)) == (
        StableSet,
        StableFrozenSet,
    )
    assert {edit.path[0] for edit in followed.edits} == {"kept"}


def test_a_value_that_cannot_be_stored_is_named_and_loses_nothing() -> None:
    items = [1, Box()]
    followed = Followed(items)
    items.insert(0, "new")
    items.append(print)
    with pytest.raises(FreezeError, match=r"handler: field\[3\] holds"):
        followed.changes.sync("handler")
    items.pop()
    followed.step()
