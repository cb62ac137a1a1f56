"""The cache of handlers by the fields that they read, against direct calls."""

from __future__ import annotations

import itertools
import runpy
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from happysim import Faults, Host, Node, World, action, bfs, durable, explore, ghost, message, on
from happysim.errors import DeterminismError, HappysimError
from happysim.search import exhaustive
from happysim.step.field_cache import FieldCache
from happysim.worlds.tables import local_steps
from properties.support.sizes import sized
from tests.search.by_field.random_models import source_of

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


def cache_from(patch: pytest.MonkeyPatch, states: float) -> None:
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


def test_random_models_give_the_same_steps(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for seed in range(sized(4, 200)):
        path = tmp_path / f"model_{seed}.py"
        path.write_text(source_of(seed))
        scenario, found = runpy.run_path(str(path))["scenario"], []
        for states in (float("inf"), 1):
            cache_from(monkeypatch, states)
            found.append(all_steps(scenario(), 30))
        assert found[0] == found[1], path


def test_a_hit_that_differs_from_a_direct_call_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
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

    cache_from(monkeypatch, 1)
    CALLS.clear()
    with pytest.raises(DeterminismError, match="read the same fields and did something else"):
        explore(World.of(Moody("node"), allows="state"), by=bfs())
