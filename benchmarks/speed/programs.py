"""Compares asyncio programs under happysim, plain asyncio, simloop, simloom and detangle.

    python -m benchmarks.speed.programs speed           round trips over streams, and tiny runs a second
    python -m benchmarks.speed.programs find FOLDER     runs until each case is found, words that explain
    python -m benchmarks.speed.programs hold FOLDER     the verdict on each repaired case
    python -m benchmarks.speed.programs saved FOLDER    saved failures, after tasks were added, and fixed

Times are CPU times. A case is a file with `async def main(fixed=False)`; those in
`FOLDER/must_hold` have no bug. Peers that are not installed are skipped. To get them, run
`pip install simloop simloom detangle` on Python 3.13.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import importlib.util
import logging
import random  # noqa: TID251 - some peers leave it to the case
import sys
import tempfile
import time
import warnings
from functools import partial
from pathlib import Path

from happysim import World, bfs, program, run_programs, show
from happysim.front.reporting.replay_text import evidence_of
from happysim.search.programs.until_raised import until_raised
from happysim.trace.bug_search import Effort
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

PEERS = {
    name: importlib.import_module(name)
    for name in ("simloop", "simloom", "detangle")
    if importlib.util.find_spec(name)
}
RUNS_MAX = 100


async def round_trips(port):
    async def echo(reader, writer):
        while line := await reader.readline():
            writer.write(line)
            await writer.drain()
        writer.close()

    server = await asyncio.start_server(echo, "127.0.0.1", port)
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", port or server.sockets[0].getsockname()[1]
    )
    for _ in range(10_000):
        writer.write(b"ping\n")
        assert await reader.readline() == b"ping\n"
    writer.close()
    await asyncio.sleep(0.2)
    server.close()


async def tiny():
    await asyncio.gather(asyncio.sleep(0.01), asyncio.sleep(0.01))


def in_simloom(main):
    """Wrap `main` for simloom, which simulates a network only if the function takes its world."""

    async def taking(world):
        await main()

    return taking


def in_simloop(main):
    """Wrap `main` for simloop, whose network has no default latency and another local host name."""

    async def late():
        net = asyncio.get_running_loop().net
        net.set_defaults(latency=(0, 0.1))
        net._resolve = lambda host: "driver"
        await main()

    return late


def runners(main):
    """Map each tool to a function that runs `main` with a seed, and raises if the run fails."""

    def simloop(seed):
        if report := PEERS["simloop"].explore(in_simloop(main), [seed]):
            raise report.exception

    ours = program("main", main)
    peers = {
        "simloop": simloop,
        "simloom": lambda seed: PEERS["simloom"].run(in_simloom(main), seed=seed),
        "detangle": lambda seed: PEERS["detangle"].run(main, seed=seed, max_steps=10**7),
    }
    return {"happysim": lambda seed: run_programs(ours, seed=seed), **{n: peers[n] for n in PEERS}}


def timed(function, *args, **how):
    began = time.process_time()
    found = function(*args, **how)
    return time.process_time() - began, found


def speed():
    plain, _ = timed(asyncio.run, round_trips(0))
    print(f"{'asyncio':9} 10,000 round trips {plain:5.2f} s")
    small = runners(tiny)
    for name, run in runners(partial(round_trips, 7000)).items():
        took, _ = timed(run, 1)
        runs, spent = 0, 0.0
        while spent < 0.5:
            runs, spent = runs + 1, spent + timed(small[name], runs)[0]
        print(f"{name:9} 10,000 round trips {took:5.2f} s, {took / plain:.1f} times; ", end="")
        print(f"{runs / spent:,.0f} tiny runs a second")


def first_failure(run):
    for seed in range(RUNS_MAX):
        random.seed(seed)
        try:
            run(seed)
        except Exception as error:
            return seed, error
    return None, None


def explanation(name, main, seed):
    """Return the report of the peer `name` on a failure, after it has shrunk it."""
    peer = PEERS[name]
    random.seed(seed)
    if name == "simloop":
        return peer.explore(in_simloop(main), [seed], shrink=True, shrink_budget=30).render()
    if name == "simloom":
        failure = peer.run(in_simloom(main), seed=seed, raise_on_error=False)
        return peer.shrink(in_simloom(main), failure, max_runs=30).describe()
    try:
        peer.explore(main, runs=10 * RUNS_MAX, seed=seed, database=False)
    except peer.BugFound as found:
        return found.report.render()
    return ""


def words(text):
    return sum(any(map(str.isalnum, each)) for each in text.split())


def searched(main, fixed, options, by=None):
    def case():
        return World.of(program("main", main, fixed, overlaps=options.overlaps))

    gc.collect()
    took, (verdict, report) = timed(until_raised, case, by=by, max_worlds=options.max_worlds)
    return verdict, f"{str(verdict).partition(':')[0]}, {report.worlds:,} states, {took:.2f} s"


def find(case, options):
    verdict, said = searched(case.main, False, options)
    if verdict.broken and not verdict.shortest:
        said += f" [bfs() alone: {searched(case.main, False, options, bfs())[1]}]"
    cells = []
    gc.freeze()  # some peers collect garbage after each run; exclude the search's objects
    for name, run in runners(case.main).items():
        seed, error = first_failure(run)
        if not isinstance(error, AssertionError):
            cells.append(f"{name} {'none' if error is None else type(error).__name__}")
        else:
            text = "" if name == "happysim" else explanation(name, case.main, seed)
            cells.append(f"{name} {seed + 1}" + (f" ({words(text)} words)" if text else ""))
    return f"{said}, {words(show(verdict, width=100))} words; runs: {', '.join(cells)}"


def hold(case, options):
    return searched(case.main, True, options)[1]


SAVED = """
import asyncio
from happysim import World, always, program
from {} import main

has_beat = is_fixed = False

async def beat():
    while True:
        await asyncio.sleep(0.07)

async def chatter():
    for _ in range(5):
        await asyncio.sleep(0.003)

async def with_others():
    others = [asyncio.create_task(each()) for each in (beat, chatter) if has_beat]
    await main(is_fixed)

def case():
    return World.of(program("main", with_others, overlaps={}))

@always(case)
def ends_well(world):
    return True
"""


def saved(case, options):
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, f"saved_{case.__name__}.py")
        path.write_text(SAVED.format(case.__name__, options.overlaps))
        module = imported(path)
        verdict, _ = until_raised(module.case, max_worlds=options.max_worlds)
        if not verdict.broken:
            return str(verdict)
        trace = trace_of(verdict)
        module.has_beat = True
        again = replay(trace, path.parent, Effort.FULL)
        assert not again.exact
        found = f"fails, {again.searched.nearby_worlds} states near it"
        if again.searched.scenario.found is not None:
            found = "fails, by the scenario's search"
        module.has_beat, module.is_fixed = False, True
        fixed = replay(trace, path.parent, Effort.FULL)
        after = "STILL FAILS" if fixed.broken else evidence_of(fixed)
        return f"{found if again.broken else 'LOST':32} fixed: {after}"


def imported(path):
    sys.path.insert(0, str(path.parent))
    return importlib.import_module(path.stem)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument(
        "part", nargs="?", default="speed", choices=["speed", "find", "hold", "saved"]
    )
    parser.add_argument("folder", nargs="?", type=Path)
    parser.add_argument("--only", nargs="+", metavar="CASE")
    parser.add_argument("--overlaps", type=int, default=1)
    parser.add_argument("--max-worlds", type=int, default=200_000)
    options = parser.parse_args()
    logging.disable()
    warnings.simplefilter("ignore")
    if options.part == "speed":
        speed()
        return
    if options.folder is None or not options.folder.is_dir():
        parser.error("give the folder of the cases")
    part = {"find": find, "hold": hold, "saved": saved}[options.part]
    for path in sorted(options.folder.glob("**/*.py" if part is hold else "*.py")):
        if path.stem in (options.only or [path.stem]):
            print(f"{path.stem:21} {part(imported(path), options)}", flush=True)


if __name__ == "__main__":
    main()
