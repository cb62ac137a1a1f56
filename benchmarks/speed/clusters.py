"""Messages a CPU second of a cluster of programs, beside a bare event loop in virtual time.

    python -m benchmarks.speed.clusters [--runs 200]

The cluster is three servers of aioraft-ng (`pip install --no-deps aioraft-ng==0.1.5 grpcio
protobuf typing_extensions`). Each run lasts two virtual seconds, and both sides check that no term
has two leaders. The bare loop calls its peers directly: it has no faults, no isolation of globals,
no copies of messages and no record. happysim's time includes preparing the programs and each run.
"""

from __future__ import annotations

import argparse
import asyncio
import importlib.util
import logging
import random  # noqa: TID251 - aioraft draws its timeouts from it
import selectors
import time
from collections import Counter
from contextlib import nullcontext

from benchmarks.harness.arguments import parse
from happysim import Simulation, World, program, rpc
from happysim.invariants import single_leader_per_term
from happysim.sandbox.intercept import patched

NAMES, SECONDS, ROUNDS = "abc", 2, 5


class Transport:
    """Both ends of aioraft's transport. `call(to, method, **request)` reaches a peer."""

    def __init__(self, call):
        self.call = call

    def bind(self, raft):
        pass

    def request_vote(self, to, **request):
        return self.call(to, "on_request_vote", **request)

    def append_entries(self, to, **request):
        return self.call(to, "on_append_entries", **request)


async def new_server(name, call):
    from aioraft import Raft  # noqa: PLC0415 - it may be absent

    return await Raft.new(name, Transport(call), Transport(call), sorted(set(NAMES) - {name}))


class Server:
    raft = None

    async def run(self, name):
        self.raft = await new_server(name, rpc.call)
        rpc.serve(self.raft)
        await self.raft.main()


def cluster():
    return World.of(*(program(name, Server(), name) for name in NAMES))


one_leader = single_leader_per_term(
    cluster,
    term=lambda p: p.app.raft.current_term,
    leads=lambda p: p.app.raft is not None and p.app.raft.has_leadership(),
)


def simulated_run(world, seed):
    run = Simulation(world, seed=seed, properties=[one_leader])
    run.run(SECONDS)
    return sum(each.delivered for each in run.cluster.routes())


class _Skipping(selectors.SelectSelector):
    now = 0.0

    def select(self, timeout=None):
        self.now += timeout or 0
        return []


def _virtual_loop():
    loop = asyncio.SelectorEventLoop(selector := _Skipping())
    loop.time = lambda: selector.now
    return loop


def bare_run(world, seed):
    servers, leaders, messages = {}, {}, []

    async def travel():
        await asyncio.sleep(0.1 * random.random() ** 3)  # the default latency of a program
        messages.append(
            all(
                leaders.setdefault(each.current_term, name) == name
                for name, each in servers.items()
                if each.has_leadership()
            )
        )

    async def call(to, method, **request):
        await travel()
        reply = await getattr(servers[to], method)(**request)
        await travel()
        return reply

    async def main():
        servers.update({name: await new_server(name, call) for name in NAMES})
        await asyncio.wait(
            [asyncio.create_task(e.main()) for e in servers.values()], timeout=SECONDS
        )

    random.seed(seed)
    with asyncio.Runner(loop_factory=_virtual_loop) as runner:
        runner.run(main())
    return len(messages)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=200)
    runs = parse(parser, small="--runs 5").runs
    if importlib.util.find_spec("aioraft") is None:
        print("skipped: this needs aioraft-ng; --help says how to install it")
        return
    importlib.import_module("aioraft")
    logging.disable()
    world, messages, spent, first = cluster(), Counter(), Counter(), {}
    # The two sides take turns, so that both meet the same load on the machine.
    for part in range(ROUNDS):
        for run, context in (bare_run, nullcontext), (simulated_run, patched):
            began = time.process_time()
            with context():
                for seed in range(part, runs, ROUNDS):
                    messages[run] += run(world, seed)
                    first.setdefault(run, time.process_time() - began)
            spent[run] += time.process_time() - began
    rates = {run: messages[run] / spent[run] for run in spent}
    for label, run in ("bare loop", bare_run), ("happysim", simulated_run):
        print(
            f"{label:10} {rates[run]:7,.0f} messages/s, {messages[run] / runs:.0f} a run; "
            f"{1000 * spent[run] / runs:.1f} ms a run, the first {1000 * first[run]:.0f} ms"
        )
    ratio = rates[simulated_run] / rates[bare_run]
    print(f"ratio      {ratio:.4f}")


if __name__ == "__main__":
    main()
