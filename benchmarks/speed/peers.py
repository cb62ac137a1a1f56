"""Runs the same models on happysim and on other checkers: states, seconds, states per second.

Usage: python -m benchmarks.speed.peers [managers] [--python PATH] [--tlc PATH]
                                               [--quick | --full]
       python -m benchmarks.speed.peers scaling [most worlds [memory ...]]
       python -m benchmarks.speed.peers threads
       python -m benchmarks.speed.peers one-node [managers]

It first checks one invariant of two-phase commit (7 managers by default) in every tool. Then it
runs every model that Stateright publishes, in Stateright and in happysim (`--full` adds the large
ones, and `--quick` keeps two small ones; see kernels.py). Every tool must find the published number
of states. A missing tool is reported as absent, with what to install. `--python` names an
interpreter that has the peers written in Python, and `--tlc` the file tla2tools.jar. Times are CPU
time on 1 CPU, and wall-clock time on 2. `threads` prints only the last table of `--full`: the
speed-up from a second CPU.

`one-node` compares two-phase commit in one node (8 managers by default) with Stateright, by the CPU
time of whole processes on 1 CPU, start-up included.

`scaling` shows how our figures change with the size of a search, from 10^4 to 10^8 states. For each
memory mode it prints states per second on 1 and 2 CPUs, bytes per state, and peak memory. The mode
"disk" uses fingerprints, with most states in files in the temporary folder.
"""

from __future__ import annotations

import argparse
import itertools
import json
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, cast, get_args

from benchmarks.harness.tlc_process import timed
from benchmarks.models import two_phase
from benchmarks.speed.kernels import QUICK, ROOT, best, build_peer, cases_of, compared, measured
from happysim import Host, Node, Property, World, action, always, bfs
from happysim.kernel.switch import VARIABLE
from happysim.search.exhaustive import Memory

# Managers -> unique states; see tests/oracles/test_published_counts.py.
STATES = {
    3: 288,
    5: 8_832,
    6: 50_816,
    7: 296_448,
    8: 1_745_408,
    9: 10_340_352,
    10: 61_515_776,
}
# This many dials have 10^8 states, which extends the sizes that managers give.
DIALS = 8
# Spill to disk at this many bytes per state, a quarter of what they would take in memory.
BYTES_SPILLED = 4
Row = tuple[str, int, float | None, str]


class Dial(Node):
    """An independent counter modulo 10, so n dials have 10^n states."""

    at: int = 0

    @action
    def turn(self, host: Host) -> None:
        self.at = (self.at + 1) % 10


def dials(count: int) -> World:
    return World.of(*(Dial(f"d{number}") for number in range(count)))


@always(dials)
def dials_turn(world: World) -> bool:
    return bool(world["d0"].at < 10)


def model(managers: int) -> tuple[str, int, Property]:
    """Return the name, states and property of a model. A negative `managers` counts dials."""
    if managers < 0:
        prop = dials_turn.over(dials, name="dials", count=-managers)
        return f"{-managers} dials", 10**-managers, prop
    prop = two_phase.managers_agree.over(two_phase.messages, name="2pc", managers=managers)
    return f"{managers} managers", STATES[managers], prop


def ours(managers: int, memory: str = "exact") -> dict[str, Any]:
    """Search in this process. Return the times, the bytes per state and the peak MiB."""
    _, worlds, prop = model(managers)
    with tempfile.TemporaryDirectory() as folder:
        if memory == "disk":
            by = bfs("fingerprint", disk=folder, spill_mib=worlds * BYTES_SPILLED / 2**20)
        else:
            by = bfs(cast("Memory", memory))
        began = time.process_time()
        report, size = measured(prop, by)
        cpu = time.process_time() - began
    assert report[prop].holds, report
    assert report.worlds == worlds, report
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 2**10
    return {
        "seconds": report.seconds,
        "cpu": cpu,
        "processor": time.process_time(),
        "bytes": size,
        "peak": peak,
    }


def taken(result: dict[str, Any], cpus: int) -> float:
    """Return CPU seconds for one CPU, and wall-clock seconds for more."""
    return float(result["cpu" if cpus == 1 else "seconds"])


def happysim(managers: int) -> Iterator[Row]:
    me = [sys.executable, "-m", __spec__.name, "--one", str(managers)]
    for name in ("native", "reference"):
        for cpus in (1, 2) if name == "native" else (1,):
            if name == "reference" and managers > 7:
                continue
            result = best(me, cpus, 3, PYTHONPATH=str(ROOT), **{VARIABLE: name})
            yield f"happysim, {name}", cpus, taken(result, cpus), ""


def stateright(managers: int, built: dict[str, str]) -> Iterator[Row]:
    if not built:
        yield "Stateright", 1, None, "needs cargo, and its crates"
    for name in ("2pc-bfs", "2pc-dfs") if built else ():
        for cpus in (1, 2):
            result = best([built[name], "check", str(managers)], cpus, 3)
            yield f"Stateright, {name[4:]}", cpus, taken(result, cpus), ""


def promela(managers: int) -> str:
    """Return the model in Promela: one process, one atomic step per choice, no self-loops."""
    every = range(managers)
    bad = " && ".join(
        "(" + " || ".join(f"rm[{i}] == {state}" for i in every) + ")"
        for state in ("aborted", "committed")
    )
    check = f"assert(!({bad}))"
    all_noted = " && ".join(f"noted[{i}]" for i in every)
    steps = [
        f":: d_step {{ tm == 0 && {all_noted} -> tm = 1; commit = 1 }}",
        ":: d_step { tm == 0 -> tm = 2; abort = 1 }",
    ]
    for i in every:
        steps += [
            f":: d_step {{ tm == 0 && sent[{i}] && !noted[{i}] -> noted[{i}] = 1 }}",
            f":: d_step {{ rm[{i}] == working -> rm[{i}] = prepared; sent[{i}] = 1 }}",
            f":: d_step {{ rm[{i}] == working -> rm[{i}] = aborted; {check} }}",
            f":: d_step {{ commit && rm[{i}] != committed -> rm[{i}] = committed; {check} }}",
            f":: d_step {{ abort && rm[{i}] != aborted -> rm[{i}] = aborted; {check} }}",
        ]
    body = "\n    ".join(steps)
    return f"""#define working 0
#define prepared 1
#define committed 2
#define aborted 3
byte rm[{managers}]; byte tm; bit noted[{managers}]; bit sent[{managers}]; bit commit; bit abort;
active proctype system() {{
end:
  do
    {body}
  od
}}
"""


def spin(managers: int) -> Iterator[Row]:
    compiler = shutil.which("cc") or shutil.which("gcc")
    if shutil.which("spin") is None or compiler is None:
        yield "SPIN", 1, None, "the Debian package spin, and a C compiler"
        return
    with tempfile.TemporaryDirectory() as folder:
        (Path(folder) / "model.pml").write_text(promela(managers))
        made = [["spin", "-a", "model.pml"]]
        made += [[compiler, "-O2", "-DSAFETY", "-DNOREDUCE", "-o", "pan", "pan.c"]]
        for command in made:
            subprocess.run(command, cwd=folder, check=True, capture_output=True)
        # Give its hash table about as many slots as there are states.
        places = f"-w{max(20, STATES[managers].bit_length())}"
        command = [str(Path(folder) / "pan"), "-m1000000", places]
        result = subprocess.run(command, cwd=folder, check=True, capture_output=True, text=True)
        found = re.search(r"(\d+) states, stored", result.stdout)
        assert found is not None, result.stdout
        assert int(found[1]) == STATES[managers], result.stdout
        yield "SPIN, depth first", 1, best(command, 1, 3)["cpu"], ""


def tlc(managers: int, jar: Path | None) -> Iterator[Row]:
    """Yield TLC's wall-clock seconds, including Java's start. It always uses several threads."""
    if jar is None or shutil.which("java") is None:
        yield "TLC", 1, None, "Java, and tla2tools.jar; see --tlc"
        return
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(Path(__file__).resolve().parent / "peer_models/two_phase.tla", folder)
        config = Path(folder) / "two_phase.cfg"
        config.write_text(
            f"CONSTANT managers = {managers}\nINIT Init\nNEXT Next\nINVARIANT Agree\n"
        )
        for cpus in (1, 2):
            command = ["java", "-XX:+UseParallelGC", "-cp", str(jar), "tlc2.TLC", "-deadlock"]
            command += ["-workers", str(cpus), "-metadir", folder, "-config", str(config)]
            command += [str(Path(folder) / "two_phase.tla")]
            result = subprocess.run(command, cwd=folder, check=True, capture_output=True, text=True)
            found = re.search(r"([\d,]+) distinct states found, 0 states left", result.stdout)
            assert found is not None, result.stdout
            assert int(found[1].replace(",", "")) == STATES[managers], result.stdout
            yield "TLC", cpus, best(command, cpus, 1)["seconds"], ""


def in_python(name: str, python: str, managers: int) -> Iterator[Row]:
    """Yield the rows of a Python peer: with an idiomatic model, and with a bit-packed one."""
    has = [python, "-c", f"import {name}"]
    if subprocess.run(has, capture_output=True, check=False).returncode:
        yield name, 1, None, f"pip install {name}, on a Python that it supports; see --python"
        return
    script = Path(__file__).resolve().parent / "peer_models/two_phase.py"
    for how in (name, f"{name}_packed"):
        done = subprocess.run(
            [python, str(script), how, str(managers)], capture_output=True, text=True, check=True
        )
        states, seconds = done.stdout.split()
        assert int(states) == STATES[managers], done.stdout
        yield how, 1, float(seconds), ""


def beside_peers(managers: int, python: str, jar: Path | None, cases: list[str]) -> None:
    """Print a table of all tools, and one of `cases`, which are models of Stateright."""
    states = STATES[managers]
    with tempfile.TemporaryDirectory() as folder:
        built = build_peer(Path(folder))
        print(f"two-phase commit, {managers} managers, {states:,} states")
        print(f"{'tool':<24}{'cpus':>5}{'seconds':>9}{'states/s':>12}{'ratio':>7}")
        ours: dict[int, float] = {}
        rows = [happysim(managers), stateright(managers, built), spin(managers)]
        rows.append(tlc(managers, jar))
        rows += [in_python(name, python, managers) for name in ("musil", "minicheck")]
        for name, cpus, seconds, needs in itertools.chain(*rows):
            if seconds is None:
                print(f"{name:<24}absent: {needs}")
                continue
            ahead = seconds / ours.setdefault(cpus, seconds)
            result = f"{cpus:>5}{seconds:>9.3f}{states / seconds:>12,.0f}{ahead:>7.1f}"
            print(f"{name:<24}{result}", flush=True)
        print()
        compared(cases, built)


def in_one_node(managers: int, built: dict[str, str]) -> None:
    """Print the times of the models in one node, and of Stateright's searches `built`."""
    script = [
        sys.executable,
        str(Path(__file__).resolve().parent / "peer_models/two_phase_one_node.py"),
    ]
    commands = {f"happysim, {each}": [*script, each] for each in ("lists", "messages")}
    commands |= {f"Stateright, {n[4:]}": [built[n], "check"] for n in built if n.startswith("2pc")}
    seconds: dict[str, float] = {}
    # They take turns, so that a busy machine slows all of them.
    for name, command in [*commands.items()] * 3:
        pinned = ["taskset", "-c", "0"] if shutil.which("taskset") else []
        ended = timed([*pinned, *command, str(managers)], ROOT)
        assert re.search(rf"(^|unique=){STATES[managers]}\b", ended.output), ended.output
        seconds[name] = min(ended.seconds, seconds.get(name, ended.seconds))
    print(f"two-phase commit in one node, {managers} managers, {STATES[managers]:,} states")
    for name, least in seconds.items():
        print(f"{name:<24}{least:>9.2f} s")


def second_thread() -> None:
    """Print the speed-up from a second CPU, on searches with much and with little Python time."""
    print(f"{'search':<12}{'states':>12}{'1 thread':>10}{'2 threads':>11}{'gain':>6}")
    for number in (9, 10, -7):
        name, states, _ = model(number)
        me = [sys.executable, "-m", __spec__.name, "--one", str(number)]
        one, two = (best(me, cpus, 3, PYTHONPATH=str(ROOT))["seconds"] for cpus in (1, 2))
        print(f"{name:<12}{states:>12,}{one:>10.2f}{two:>11.2f}{one / two:>6.2f}", flush=True)


def scaling(most: int, memories: Sequence[str]) -> None:
    """Print states per second and bytes per state, by size and memory mode."""
    print(
        f"{'search':<12}{'states':>12}  {'memory':<28}{'cpus':>4}{'seconds':>9}{'of CPU':>8}"
        f"{'states/s':>12}{'bytes':>7}{'peak MiB':>10}"
    )
    for number in (*(each for each in STATES if each >= 5), -DIALS):
        name, states, _ = model(number)
        if states > most:
            continue
        for memory in memories:
            for cpus in (1, 2):
                me = [sys.executable, "-m", __spec__.name, "--one", str(number), memory]
                result = best(me, cpus, 1, PYTHONPATH=str(ROOT))
                seconds, speed = result["seconds"], states / result["seconds"]
                print(
                    f"{name:<12}{states:>12,}  {memory:<28}{cpus:>4}{seconds:>9.1f}"
                    f"{result['processor']:>8.1f}{speed:>12,.0f}{result['bytes']:>7.1f}{result['peak']:>10,.0f}",
                    flush=True,
                )


def main() -> None:
    if sys.argv[1:2] == ["--one"]:
        print(json.dumps(ours(int(sys.argv[2]), *sys.argv[3:4])))
    elif sys.argv[1:2] == ["threads"]:
        second_thread()
    elif sys.argv[1:2] == ["one-node"]:
        with tempfile.TemporaryDirectory() as folder:
            in_one_node(int(sys.argv[2]) if len(sys.argv) > 2 else 8, build_peer(Path(folder)))
    elif sys.argv[1:2] == ["scaling"]:
        most = int(sys.argv[2]) if len(sys.argv) > 2 else 10**7
        scaling(most, sys.argv[3:] or (*get_args(Memory), "disk"))
    else:
        parser = argparse.ArgumentParser()
        parser.add_argument("managers", nargs="?", type=int, default=7, choices=STATES)
        parser.add_argument("--python", default=sys.executable)
        parser.add_argument("--tlc", type=Path, metavar="JAR")
        parser.add_argument("--full", action="store_true")
        parser.add_argument("--quick", action="store_true")
        options = parser.parse_args()
        cases = list(QUICK) if options.quick else cases_of(options.full)
        beside_peers(options.managers, options.python, options.tlc, cases)
        if options.full:
            print()
            second_thread()


if __name__ == "__main__":
    main()
