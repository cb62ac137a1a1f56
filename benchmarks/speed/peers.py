"""Runs the same models on happysim, Stateright and SPIN: states, seconds, states per second.

    python -m benchmarks.speed.peers [MANAGERS] [--full]
    python -m benchmarks.speed.peers scaling [--states 10000000] [--memory MODE ...]

It first checks one invariant of two-phase commit (7 managers by default) in every tool. Then it
runs the models that Stateright publishes, in Stateright and in happysim; `harness/stateright.py`
has the method. A missing tool is reported as absent, with what to install. Times are CPU time on
1 CPU, and wall-clock time on 2.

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

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.harness.stateright import (
    CASES,
    best,
    build_peer,
    cases_of,
    compared,
    measured,
    property_of,
)
from benchmarks.models import two_phase
from happysim import Host, Node, Property, World, action, always, bfs
from happysim.kernel.switch import VARIABLE
from happysim.search.exhaustive.search import Memory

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
        yield "Stateright", 1, None, "it needs cargo and a long build, which --small leaves out"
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


def beside_peers(managers: int, cases: list[str], with_stateright: bool) -> None:
    """Print a table of all tools, and one of `cases`, which are models of Stateright."""
    states = STATES[managers]
    with tempfile.TemporaryDirectory() as folder:
        built = build_peer(Path(folder)) if with_stateright else {}
        print(f"two-phase commit, {managers} managers, {states:,} states")
        print(f"{'tool':<24}{'cpus':>5}{'seconds':>9}{'states/s':>12}{'ratio':>7}")
        ours: dict[int, float] = {}
        rows = [happysim(managers), stateright(managers, built), spin(managers)]
        for name, cpus, seconds, needs in itertools.chain(*rows):
            if seconds is None:
                print(f"{name:<24}absent: {needs}")
                continue
            ahead = seconds / ours.setdefault(cpus, seconds)
            result = f"{cpus:>5}{seconds:>9.3f}{states / seconds:>12,.0f}{ahead:>7.1f}"
            print(f"{name:<24}{result}", flush=True)
        print()
        compared(cases, built)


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


def bytes_of_cases(states_max: int) -> None:
    """Print the bytes of an exact state in Stateright's models of up to `states_max` states."""
    for case in cases_of(full=False):
        *_, states = CASES[case]
        if states <= states_max:
            _, size = measured(property_of(case), bfs())
            print(f"{case}: {size:.1f} bytes a state")


def main() -> None:
    if sys.argv[1:2] == ["--one"]:
        print(json.dumps(ours(int(sys.argv[2]), *sys.argv[3:4])))
        return
    parser = argparse.ArgumentParser(description=__doc__)
    modes = [*get_args(Memory), "disk"]
    parser.add_argument("what", nargs="?", default="7", choices=[*map(str, STATES), "scaling"])
    parser.add_argument("--full", action="store_true", help="add the models that take minutes")
    parser.add_argument("--states", type=int, default=10**7, help="the largest size of `scaling`")
    parser.add_argument("--memory", nargs="+", choices=modes, default=modes, help="for `scaling`")
    options = parse(parser, small="3")
    if options.what == "scaling":
        scaling(options.states, options.memory)
        bytes_of_cases(options.states)
    elif options.small:
        beside_peers(int(options.what), ["ABD S=2 C=2"], with_stateright=False)
    else:
        beside_peers(int(options.what), cases_of(options.full), with_stateright=True)


if __name__ == "__main__":
    main()
