"""Compares single runs of asyncio programs under happysim and on plain asyncio.

    python -m benchmarks.speed.programs [--trips 10000]

It prints the CPU time of round trips over streams, and the runs a second of a tiny program.
"""

from __future__ import annotations

import argparse
import asyncio
import logging
import time

from benchmarks.harness.arguments import parse
from happysim import program, run_programs


async def round_trips(port, trips):
    async def echo(reader, writer):
        while line := await reader.readline():
            writer.write(line)
            await writer.drain()
        writer.close()

    server = await asyncio.start_server(echo, "127.0.0.1", port)
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", port or server.sockets[0].getsockname()[1]
    )
    for _ in range(trips):
        writer.write(b"ping\n")
        assert await reader.readline() == b"ping\n"
    writer.close()
    await asyncio.sleep(0.2)
    server.close()


async def tiny():
    await asyncio.gather(asyncio.sleep(0.01), asyncio.sleep(0.01))


def seconds_of(function, *arguments, **options):
    began = time.process_time()
    function(*arguments, **options)
    return time.process_time() - began


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trips", type=int, default=10_000)
    trips = parse(parser, small="--trips 1000").trips
    logging.disable()
    plain = seconds_of(asyncio.run, round_trips(0, trips))
    print(f"asyncio   {trips:,} round trips {plain:5.2f} s")
    tiny_program = program("main", tiny)
    ours = seconds_of(run_programs, program("main", round_trips, 7000, trips), seed=1)
    print(f"happysim  {trips:,} round trips {ours:5.2f} s, {ours / plain:.1f} times")
    runs = 0
    spent = 0.0
    while spent < 0.5:
        spent += seconds_of(run_programs, tiny_program, seed=runs)
        runs += 1
    print(f"{runs / spent:,.0f} tiny runs a second")


if __name__ == "__main__":
    main()
