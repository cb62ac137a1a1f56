"""Replicated servers under `spawn`: bad commands, sessions, kills and damaged folders."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from benchmarks.speed import spawn as benchmark
from happysim import (
    Append,
    ClusterClient,
    CommandRejected,
    CRDTStore,
    Get,
    KeyValue,
    MultiPaxosNode,
    Put,
    RaftNode,
    Read,
    linearize,
    spawn,
)
from happysim.protocols.chain import ChainServer, first_chain
from happysim.protocols.lock import LockTable
from happysim.protocols.lock.commands import TryLock
from happysim.protocols.primary_backup import PrimaryBackupServer, ViewService, first_view
from properties.support.sizes import sized

QUICK = {"machine": KeyValue(), "election_seconds": (0.01, 0.02), "heartbeat_seconds": 0.004}
SERVERS = {
    "raft": lambda: [RaftNode("n1", snapshot_entries=7, **QUICK)],
    "multi-paxos": lambda: [MultiPaxosNode("n1", **QUICK)],
    "primary-backup": lambda: [
        PrimaryBackupServer("n1", first_view("n1"), machine=KeyValue()),
        ViewService("views", ("n1",)),
    ],
    "chain": lambda: [ChainServer("n1", first_chain("n1"), machine=KeyValue(), master="n1")],
    "crdt": lambda: [CRDTStore("n1")],
}


def ask(command: Any) -> Any:
    return (yield from ClusterClient(["n1"], pause=0.01).ask(command))


@pytest.mark.parametrize("name", ["raft", "multi-paxos", "primary-backup"])
def test_a_bad_command_is_an_error_of_its_client_also_after_a_restart(
    name: str, tmp_path: Any
) -> None:
    async def main() -> None:
        async with spawn(*SERVERS[name](), folder=tmp_path, history=True) as nodes:
            await nodes.run(ask, Put("a", 1))
            for bad in (Append("a", "x"), Read()):
                with pytest.raises(CommandRejected, match="UnknownOperation"):
                    await nodes.run(ask, bad)
            await nodes.restart("n1")
            assert await nodes.run(ask, Get("a")) == 1
        assert linearize(nodes.history, KeyValue()).holds
        assert linearize(nodes.history, KeyValue(default="")).holds

    asyncio.run(asyncio.wait_for(main(), 60))


@pytest.mark.parametrize("name", sized(["raft"], SERVERS))
def test_clients_that_follow_each_other_leave_one_session(name: str, tmp_path: Any) -> None:
    async def main() -> None:
        for block in range(2):
            async with spawn(
                *SERVERS[name](), folder=tmp_path / str(block * (name == "chain"))
            ) as nodes:
                for number in range(5):
                    await nodes.run(ask, Put("a", number))
                assert await nodes.run(ask, Get("a")) == 4
                assert len(nodes["n1"].served if name == "crdt" else nodes["n1"].sessions) == 1

    asyncio.run(asyncio.wait_for(main(), 60))


def test_a_later_client_does_not_inherit_a_lock(tmp_path: Any) -> None:
    def try_lock() -> Any:
        return bool((yield from ask(TryLock("L"))))

    async def main() -> list[bool]:
        server = RaftNode("n1", **{**QUICK, "machine": LockTable(("n1",), 600.0)})
        async with spawn(server, folder=tmp_path) as nodes:
            return [await nodes.run(try_lock) for _ in range(2)]

    assert asyncio.run(asyncio.wait_for(main(), 60)) == [True, False]


@pytest.mark.slow
def test_the_history_is_linearizable_after_kills_under_load(tmp_path: Any) -> None:
    kills = 10
    done, found = asyncio.run(benchmark.killed_under_load(tmp_path, kills))
    assert done > kills
    assert found.holds, found.explanation


@pytest.mark.slow
def test_random_damage_is_harmless_or_reported(tmp_path: Any) -> None:
    trials = 100
    outcomes = asyncio.run(benchmark.damaged(tmp_path, trials, writes=trials))
    assert {outcome for _, outcome in outcomes} == {"harmless", "reported"}
