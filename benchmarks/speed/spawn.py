"""Measures `spawn` with three Raft servers on loopback, with default settings.

    python -m benchmarks.speed.spawn writes [--writes 3000]
    python -m benchmarks.speed.spawn kills [--kills 100]
    python -m benchmarks.speed.spawn damage [--trials 200]

`writes` compares the cost of a write at 100 and at 20,000 keys, in turns, so that both see the same
load on the machine. The keys are there from the start, in a snapshot. CPU time is the sum of three
server processes and the client.
`kills` sends SIGKILL to random servers under load, and checks that the history is linearizable.
`damage` flips a bit in, truncates, empties or removes one file of a crashed cluster's data folder.

The exit code is 1 if a write at 20,000 keys costs over twice as much, or if a check fails.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from itertools import count
from pathlib import Path
from typing import Any

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from happysim import (
    ClusterClient,
    Get,
    KeyValue,
    Put,
    PutIf,
    RaftNode,
    Random,
    SpawnError,
    linearize,
    sleep,
    spawn,
)
from happysim.protocols.raft import Snapshot
from happysim.protocols.raft.log import Log

NAMES = ("n1", "n2", "n3")
ROUNDS = 10


def servers(keys: int = 0) -> list[RaftNode]:
    """Return the three servers, whose state has so many keys."""
    if not keys:
        return [RaftNode(name, machine=KeyValue()) for name in NAMES]
    snapshot = Snapshot(keys, 1, tuple((key_name(number), 0) for number in range(keys)))
    return [
        RaftNode(name, machine=KeyValue(), current_term=1, snapshot=snapshot, log=Log([], keys, 1))
        for name in NAMES
    ]


def key_name(number: int) -> str:
    return f"key-{number:06}"


def ask(commands: Iterable[Any]) -> Any:
    client = ClusterClient(NAMES)
    for each in commands:
        yield from client.ask(each)


@contextmanager
def reserved_addresses() -> Iterator[dict[str, str]]:
    """Reserve ports, so that no other program gets that of a server that is down."""
    with ExitStack() as stack:
        found = {}
        for name in NAMES:
            held = stack.enter_context(socket.socket())
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            held.bind(("127.0.0.1", 0))
            found[name] = f"127.0.0.1:{held.getsockname()[1]}"
        if sys.platform != "linux":  # only Linux lets a server bind a reserved port
            stack.close()
        yield found


async def serve(name: str, folder: str, keys: int, addresses: list[str]) -> None:
    """Run one server, and answer each line of input with its CPU time, until the input ends."""
    where = dict(zip(NAMES, addresses, strict=True))
    async with spawn(*servers(keys), addresses=where, only=name, folder=folder) as nodes:
        serving = asyncio.create_task(nodes.serve_forever())
        serving.add_done_callback(stop_at_error)
        while await asyncio.to_thread(sys.stdin.readline):
            print(time.process_time(), flush=True)
        serving.cancel()


def stop_at_error(serving: asyncio.Task[None]) -> None:
    if not serving.cancelled():
        print(repr(serving.exception()), file=sys.stderr, flush=True)
        os._exit(1)


class Processes:
    """One process for each server."""

    def __init__(self, folder: Path, keys: int, addresses: dict[str, str]) -> None:
        self._arguments = [str(folder), str(keys), *addresses.values()]
        self._running: dict[str, asyncio.subprocess.Process] = {}

    async def start(self, name: str) -> None:
        command = [sys.executable, "-m", __spec__.name, "serve", name, *self._arguments]
        self._running[name] = await asyncio.create_subprocess_exec(
            *command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )

    async def kill(self, name: str) -> None:
        process = self._running.pop(name)
        if process.returncode is not None:
            raise RuntimeError(f"{name} has stopped by itself")
        process.kill()
        await process.communicate()

    async def cpu_seconds(self) -> float:
        """Wait until all servers run, and return the CPU time that they have used."""
        total = 0.0
        for name, process in self._running.items():
            assert process.stdin is not None
            assert process.stdout is not None
            process.stdin.write(b"\n")
            line = await process.stdout.readline()
            if not line:
                raise RuntimeError(f"{name} has stopped by itself")
            total += float(line)
        return total

    async def close(self) -> None:
        for process in self._running.values():
            if process.returncode is None:
                process.kill()
            await process.communicate()


@asynccontextmanager
async def cluster(folder: Path, keys: int = 0, history: bool = False) -> AsyncIterator[Any]:
    """Start three processes, and yield them with a client."""
    with reserved_addresses() as addresses:
        processes = Processes(folder, keys, addresses)
        try:
            for name in NAMES:
                await processes.start(name)
            await processes.cpu_seconds()
            async with spawn(*servers(), addresses=addresses, only=[], history=history) as client:
                yield processes, client
        finally:
            await processes.close()


async def write_costs(folder: Path, sizes: list[int], writes: int) -> list[tuple[float, float]]:
    """Print and return the milliseconds of CPU time and of wall-clock time of a write, by size."""
    random = Random(1, "keys")
    async with AsyncExitStack() as stack:
        up = [await stack.enter_async_context(cluster(folder / str(keys), keys)) for keys in sizes]
        cpu, wall, idle = ([0.0] * len(sizes) for _ in range(3))
        for _, client in up:
            await client.run(ask, [Get(key_name(0))])
        for turn in range(ROUNDS):
            for at, (processes, client) in enumerate(up):
                numbers = range(turn * writes, turn * writes + writes // ROUNDS)
                puts = [Put(key_name(random.below(sizes[at])), number) for number in numbers]
                cpu[at] -= await processes.cpu_seconds() + time.process_time()
                wall[at] -= time.monotonic()
                await client.run(ask, puts)
                wall[at] += time.monotonic()
                cpu[at] += await processes.cpu_seconds() + time.process_time()
        for at, (processes, _) in enumerate(up):
            idle[at] -= await processes.cpu_seconds()
            await asyncio.sleep(2)
            idle[at] += await processes.cpu_seconds()
    costs = [(1000 * c / writes, 1000 * w / writes) for c, w in zip(cpu, wall, strict=True)]
    for keys, (cpu_ms, wall_ms), seconds in zip(sizes, costs, idle, strict=True):
        print(
            f"{keys:>7,} keys: {cpu_ms:6.2f} ms CPU and {wall_ms:6.2f} ms wall-clock a write; "
            f"idle {seconds / 2:.1%} of a core",
            flush=True,
        )
    return costs


async def killed_under_load(folder: Path, kills: int, seed: int = 1) -> tuple[int, Any]:
    """Return the number of completed commands, and the result of `linearize`."""
    random, values, done = Random(seed, "kills"), count(), 0
    is_over = False
    keys = [key_name(number) for number in range(8)]

    def load() -> Any:
        nonlocal done
        client, seen = ClusterClient(NAMES), dict.fromkeys(keys)
        while not is_over:
            key, value = random.choice(keys), next(values)
            command = random.choice([Get(key), Put(key, value), PutIf(key, seen[key], value)])
            result = yield from client.ask(command)
            if isinstance(command, Get):
                seen[key] = result
            done += 1
            yield sleep((0.0, 0.04))

    async with cluster(folder, history=True) as (processes, client):
        loads = [asyncio.create_task(client.run(load)) for _ in range(3)]
        left = kills
        while left:
            target = done + 5 + random.below(20)
            await client.until(lambda target=target: done >= target, timeout=120)
            # Mostly one server, sometimes a majority or all of them.
            size, first = min(left, random.choice([1, 1, 1, 1, 2, 3])), random.below(3)
            victims = (NAMES * 2)[first : first + size]
            await asyncio.gather(*map(processes.kill, victims))
            for name in victims:
                await processes.start(name)
            await processes.cpu_seconds()
            left -= size
        is_over = True
        await asyncio.gather(*loads)
        await client.run(ask, [*map(Get, keys)])
    return done, linearize(client.history, KeyValue())


def damage(file: Path, random: Random) -> str:
    """Damage `file` in a random way, and return which."""
    data = bytearray(file.read_bytes())
    how = random.choice(["bit flip"] * 10 + ["truncation"] * 8 + ["emptied", "removed"])
    if how == "removed":
        file.unlink()
        return how
    if how == "bit flip":
        data[random.below(len(data))] ^= 1 << random.below(8)
    else:
        del data[0 if how == "emptied" else random.below(len(data)) :]
    file.write_bytes(data)
    return how


async def damaged(folder: Path, trials: int, writes: int = 200) -> Counter[tuple[str, str]]:
    """Count the trials by the kind of damage and by outcome: harmless, reported or LOST."""

    def durable(node: RaftNode) -> Any:
        return node.current_term, node.voted_for, node.log, node.snapshot

    live, crashed, copy = folder / "live", folder / "crashed", folder / "copy"
    # The first run leaves its writes in the main files, and the second in SQLite's logs.
    for run in range(2):
        async with spawn(*servers(), folder=live) as nodes:
            await nodes.run(ask, [Put(key_name(n), run) for n in range(writes // 2)])
            if run:
                shutil.copytree(live, crashed)
                expected = {name: repr(durable(nodes[name])) for name in NAMES}
    outcomes: Counter[tuple[str, str]] = Counter()
    with reserved_addresses() as addresses:
        for seed in range(trials):
            random = Random(seed, "damage")
            name = random.choice(NAMES)
            copy.mkdir()
            files = [Path(shutil.copy(each, copy)) for each in sorted(crashed.glob(f"{name}.*"))]
            how = damage(random.choice(files), random)
            try:
                async with spawn(*servers(), addresses=addresses, only=name, folder=copy) as nodes:
                    outcome = "harmless" if repr(durable(nodes[name])) == expected[name] else "LOST"
            except SpawnError:
                outcome = "reported"
            outcomes[how, outcome] += 1
            shutil.rmtree(copy)
    return outcomes


def compare_writes(folder: Path, options: argparse.Namespace) -> bool:
    if options.keys:
        asyncio.run(write_costs(folder, options.keys, options.writes))
        return True
    small, large = asyncio.run(write_costs(folder, [100, 20_000], options.writes))
    ratios = [after / before for before, after in zip(small, large, strict=True)]
    print(f"ratio: {ratios[0]:.2f} in CPU time, {ratios[1]:.2f} in wall-clock time")
    return max(ratios) <= 2


def main() -> bool:
    if sys.argv[1:2] == ["serve"]:
        asyncio.run(serve(sys.argv[2], sys.argv[3], int(sys.argv[4]), sys.argv[5:]))
        return True
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", nargs="?", default="writes", choices=["writes", "kills", "damage"])
    parser.add_argument("--writes", type=int, default=3_000, help="writes at each size")
    parser.add_argument("--keys", type=int, nargs="+", help="measure these sizes instead")
    parser.add_argument("--kills", type=int, default=100)
    parser.add_argument("--trials", type=int, default=200)
    options = parse(parser, small="--writes 50 --keys 100")
    with tempfile.TemporaryDirectory() as name:
        if options.what == "writes":
            return compare_writes(Path(name), options)
        if options.what == "kills":
            done, found = asyncio.run(killed_under_load(Path(name), options.kills))
            print(f"{options.kills} kills, {done:,} commands: {found.explanation}")
            return bool(found.holds)
        outcomes = asyncio.run(damaged(Path(name), options.trials))
        for (how, outcome), number in sorted(outcomes.items()):
            print(f"{how:<12}{outcome:<10}{number:>4}")
        return all(outcome != "LOST" for _, outcome in outcomes)


if __name__ == "__main__":
    sys.exit(not main())
