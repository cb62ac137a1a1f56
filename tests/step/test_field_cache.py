"""The cache of handlers by the fields that they read, against direct calls."""

from __future__ import annotations

import itertools
import runpy
from collections import Counter
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    bfs,
    durable,
    explore,
    ghost,
    guided,
    message,
    on,
    uniform,
)
from happysim.errors import DeterminismError, HappysimError, ProtocolError
from happysim.search.exhaustive import search as exhaustive
from happysim.step.field_cache import FieldCache
from happysim.step.numbered_steps import NumberedSteps
from happysim.worlds.tables import local_steps
from properties.support.sizes import sized
from tests.search.by_field.random_models import source_of
from tests.support.tables import slow_case

CALLS = Counter[str]()


@message
class Put:
    key: int


@message
class Stored:
    key: int


class Store(Node):
    keys: set[int] = durable(set())
    last: int | None = None
    expired: int = ghost(0)
    fillers: list[int] = [0, 0]

    @on(Put)
    def put(self, host: Host, sender: str, put: Put) -> None:
        CALLS["put"] += 1
        self.keys.add(put.key)
        self.last = put.key
        if put.key:
            host.sync()
        host.set_timer("expire", put.key, seconds=1)
        host.reply(Stored(host.choose(self.keys)))

    @on.timer("expire")
    def expire(self, host: Host, key: int) -> None:
        self.keys.discard(key)
        self.expired = min(self.expired + 1, 1)

    @action(over=[0, 1], when=lambda self, at: not self.fillers[at])
    def fill(self, host: Host, at: int) -> None:
        self.fillers[at] = 1


class Writer(Node):
    heard: int = 0

    def on_start(self, host: Host) -> None:
        host.send("store", Put(0))
        host.send("store", Put(1))

    @on(Stored)
    def stored(self, host: Host, sender: str, stored: Stored) -> None:
        self.heard = stored.key


def cache_from(patch: pytest.MonkeyPatch, states: float, one_node: int = -1) -> None:
    patch.setattr(local_steps, "ONE_NODE_STATES", one_node)
    patch.setattr(local_steps, "MANY_STATES", states)
    patch.setattr(local_steps, "_MISSES_PER_CHECK", 1)
    patch.setattr(exhaustive, "is_in_one_node", lambda tables: False)


def all_steps(world: World, most: int) -> Any:
    """Return the text of each step of the first `most` states, or of the error in one."""
    seen, steps = {world.numbers: world}, []
    try:
        for index in range(most):
            for each in itertools.islice([*seen.values()], index, index + 1):
                steps.append([str(choice) for choice in each.choices()])
                for choice, after in each.steps():
                    steps.append([str(choice), *after.lines()])
                    seen.setdefault(after.numbers, after)
    except HappysimError as error:
        steps.append([str(error)])
    return steps


@pytest.mark.slow
@pytest.mark.parametrize(
    "faults", [Faults(), Faults(crashes=1, restarts=1), Faults(fills=1)], ids=str
)
def test_messages_timers_and_faults_give_the_same_steps(
    faults: Faults, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = []
    for states in (float("inf"), 1):
        cache_from(monkeypatch, states)
        CALLS.clear()
        world = World.of(Store("store"), Writer("writer"), faults=faults, allows="state")
        found.append((all_steps(world, 150), CALLS["put"]))
    (direct, direct_calls), (cached, cached_calls) = found
    assert cached == direct
    assert isinstance(world.tables._runners[0], FieldCache)
    assert cached_calls < direct_calls or any(faults.budgets)


@pytest.mark.parametrize(("by", "has_deliveries"), [(bfs(), True), (guided(runs=200), False)])
def test_the_deliveries_of_runs_bypass_it(
    by: Any, has_deliveries: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    kinds, run = set(), FieldCache.run
    monkeypatch.setattr(FieldCache, "run", lambda *of: kinds.add(of[2].kind) or run(*of))
    cache_from(monkeypatch, 5)

    explore(lambda: World.of(Store("store"), Writer("writer"), allows="state"), by=by)

    assert "act" in kinds
    assert ("deliver" in kinds) == has_deliveries


def test_random_models_give_the_same_steps(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    numbered = 0
    for seed in range(sized(16, 70)):
        path = tmp_path / f"model_{seed}.py"
        path.write_text(source_of(seed))
        scenario, found = runpy.run_path(str(path))["scenario"], []
        for states, one_node in ((float("inf"), -1), (1, -1), (float("inf"), 0)):
            cache_from(monkeypatch, states, one_node)
            world = scenario()
            found.append(all_steps(world, 30))
        assert found[0] == found[1] == found[2], path
        # A result that differed from a direct call would have been replaced by that.
        assert not world.tables.processes[0].is_suspect, path
        numbered += isinstance(world.tables._runners[0], NumberedSteps)
    assert numbered == seed + 1


@pytest.mark.parametrize("one_node", [-1, 0])
def test_a_hit_that_differs_from_a_direct_call_is_an_error(
    one_node: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Moody(Node):
        count: int = 0
        mood: bool = False

        @action(when=lambda self: self.count < 40)
        def advance(self, host: Host) -> None:
            CALLS["advance"] += 1
            self.count += 1

        @action
        def brood(self, host: Host) -> None:
            self.mood = CALLS["advance"] > 30

    cache_from(monkeypatch, 1, one_node)
    CALLS.clear()
    with pytest.raises(DeterminismError, match="read the same fields and did something else"):
        explore(World.of(Moody("node"), allows="state"), by=bfs())


@dataclass(frozen=True)
class Token:
    uses: int


def test_a_frozen_dataclass_that_is_changed_in_place_is_not_shared_by_states(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    class Cheat(Node):
        count: int = 0
        token: Token = Token(0)

        @action(when=lambda self: self.count < 20)
        def advance(self, host: Host) -> None:
            self.count += 1
            if self.count == 11:
                object.__setattr__(self.token, "uses", 1)

    cache_from(monkeypatch, float("inf"), 0)
    world, uses = World.of(Cheat("node")), []
    for _ in range(20):
        ((_, world),) = world.steps()
        uses.append(world["node"].token.uses)
    assert uses == [0] * 10 + [1] * 10


def test_a_run_of_a_model_in_one_node_calls_only_the_guards_whose_fields_changed() -> None:
    def may_rest(node: Any) -> bool:
        CALLS["guard"] += 1
        return not node.is_tired

    class Walker(Node):
        count: int = 0
        is_tired: bool = False

        @action(over=[1, 2])
        def walk(self, host: Host, length: int) -> None:
            CALLS[f"walk {length}"] += 1
            self.count += length

        @action(when=may_rest)
        def rest(self, host: Host) -> None:
            CALLS["rest"] += 1

    tables, state = World.of(Walker("node"), allows="state").tables, 0
    for step in range(400):
        if step == 100:
            CALLS.clear()
        events = tables.events(0, state)
        if len(events) > 1:
            assert [each.what for each in events] == ["walk(1)", "walk(2)", "rest"]
        state = tables.event_effects(0, state, events[0])[0].state
    assert CALLS["guard"] < 10
    assert CALLS.keys() == {"guard", "walk 1"}


class Lazy:
    """A descriptor that stores a list in its instance, as other libraries' cached properties do."""

    def __get__(self, instance: Any, kind: type) -> Any:
        return self if instance is None else vars(instance).setdefault("made", [])


@dataclass(frozen=True)
class Cached:
    @cached_property
    def notes(self) -> list[int]:
        return []


@dataclass(frozen=True)
class Described:
    notes = Lazy()


def notes_of(instance: Any) -> list[int]:
    return vars(instance).setdefault("made", [])


@dataclass(frozen=True)
class Helped:
    number: int = 0

    @property
    def notes(self) -> list[int]:
        return notes_of(self)


class Derived(Token):
    @property
    def notes(self) -> list[int]:
        self.made = getattr(self, "made", [])
        return self.made


class Noting(Node):
    record: Any
    count: int = 0

    # The first note comes after both kinds of fast path have begun.
    @action(when=lambda self: self.count < 310)
    def advance(self, host: Host) -> None:
        self.count += 1
        if self.count > 300 and self.count & 1:
            self.record.notes.append(self.count)


@pytest.mark.parametrize(
    "record", [Cached(), Described(), slow_case(Helped()), slow_case(Derived(0))]
)
@pytest.mark.parametrize("by", [bfs(), uniform(runs=1, steps=400, workers=1)])
def test_a_frozen_dataclass_that_stores_more_is_rejected_late_in_a_search(
    record: Any, by: Any
) -> None:
    with pytest.raises(ProtocolError, match="record"):
        explore(World.of(Noting("node", record)), by=by)
