"""A state machine that calls `sys.exit` rejects the command, and its folder stays usable."""

from __future__ import annotations

import asyncio
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from happysim import ClusterClient, RaftNode, spawn
from happysim.model.commands import CommandRejected


@dataclass(frozen=True)
class Exiting:
    initial = 0

    def apply(self, state: int, command: str) -> tuple[int, int]:
        if command == "bad":
            sys.exit("unknown command")
        return state + 1, state + 1


def ask(command: str) -> Any:
    try:
        return (yield from ClusterClient(["a"]).ask(command))
    except CommandRejected as rejected:
        return rejected.error


def test_exit_rejects_the_command(tmp_path: Path) -> None:
    async def run(*commands: str) -> list[Any]:
        async with spawn(RaftNode("a", machine=Exiting()), folder=tmp_path) as node:
            return [await node.run(ask, each) for each in commands]

    assert asyncio.run(run("ok", "bad")) == [1, "SystemExit"]
    assert asyncio.run(run("ok")) == [2]
