"""A node stops if a changed state machine gives a stored command another outcome."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import pytest

from happysim import ClusterClient, CommandRejected, MultiPaxosNode, RaftNode, SpawnError, spawn


@dataclass(frozen=True)
class Stock:
    lowest: int
    initial = 0

    def apply(self, state: int, change: int) -> tuple[int, int]:
        if state + change < self.lowest:
            raise ValueError("out of stock")
        return state + change, state + change


def ask(change: int) -> Any:
    with suppress(CommandRejected):
        return (yield from ClusterClient(["a"]).ask(change))


@pytest.mark.parametrize("kind", [RaftNode, MultiPaxosNode])
def test_a_changed_outcome_stops_the_node(kind: Any, tmp_path: Any) -> None:
    async def run(lowest: int, *changes: int) -> list[Any]:
        node = kind("a", machine=Stock(lowest), election_seconds=(0.06, 0.07))
        async with spawn(node, folder=tmp_path) as nodes:
            return [await nodes.run(ask, each) for each in changes]

    assert asyncio.run(run(0, 2, -5, -1)) == [2, None, 1]
    with pytest.raises(SpawnError, match=r"once rejected.*-5"):
        asyncio.run(run(-9, 0))
    with pytest.raises(SpawnError, match=r"once accepted.*-1"):
        asyncio.run(run(2, 0))
    assert asyncio.run(run(-1, 0)) == [1]
