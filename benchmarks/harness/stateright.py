"""Compares the two kernels, and Stateright's own examples if cargo can fetch and build them.

Each search runs several times in its own process, pinned to 1 or 2 CPUs, and the fastest run
counts. Both tools check the same property: that managers agree, or that a register is linearizable.
Our time is that of `explore` with empty tables, so it includes every handler call but not Python's
start and imports. Theirs is that of the whole process. We search breadth first. Stateright runs
both breadth first and depth first, and the faster one counts. On 1 CPU the ratio is of CPU time,
which other load disturbs little. On 2 it is of wall-clock time, which is meaningful only on an idle
machine. Bytes are per state, and include the hash table, the queue at its longest, and the paths.
"""

from __future__ import annotations

import json
import math
import os
import resource
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from benchmarks.harness import ROOT
from benchmarks.models import paxos, register, two_phase
from happysim import Property, Register, bfs, explore, linearizable
from happysim.kernel.switch import VARIABLE, kernel
from happysim.spec.policy import Policy
from happysim.spec.report import Report

PEER = "stateright"
PEER_VERSION = "0.31.0"
RUNS = 3
# A run that keeps a processor busy for longer is not repeated.
SECONDS_REPEATED_MAX = 5.0

# Name -> the peer's example and its argument, servers, and the number of states. The small cases
# show the start-up cost of a search.
CASES = {
    "2pc N=7": ("2pc", "7", 3, 296_448),
    "2pc N=8": ("2pc", "8", 3, 1_745_408),
    "2pc N=9": ("2pc", "9", 3, 10_340_352),
    "Paxos S=3 C=2": ("paxos", "2", 3, 16_668),
    "Paxos S=3 C=3": ("paxos", "3", 3, 1_194_428),
    "Paxos S=3 C=4": ("paxos", "4", 3, 2_372_188),
    "ABD S=2 C=2": ("linearizable-register", "2", 2, 544),
    "ABD S=2 C=3": ("linearizable-register", "3", 2, 35_009),
    "ABD S=2 C=4": ("linearizable-register", "4", 2, 4_513_937),
}
# The reference kernel is slow, so it gets only these.
ON_BOTH_KERNELS = ("2pc N=7", "ABD S=2 C=3")
FULL = ("2pc N=9", "Paxos S=3 C=4", "ABD S=2 C=4")
EXAMPLES = ("2pc", "paxos", "linearizable-register")
ORDERS = ("bfs", "dfs")


def cases_of(full: bool) -> list[str]:
    """Return the cases that run by default."""
    return [case for case in CASES if full or case not in FULL]


def property_of(case: str) -> Property:
    """Return the property that is checked in `case`."""
    example, count, servers, _ = CASES[case]
    if example == "2pc":
        return two_phase.managers_agree.over(two_phase.messages, name=case, managers=int(count))
    scenario = paxos.paxos if example == "paxos" else register.abd
    return linearizable(scenario, Register(), name=case, servers=servers, clients=int(count))


def one(case: str) -> None:
    """Search `case` in this process, and print its times."""
    prop = property_of(case)
    began, began_at = time.process_time(), time.perf_counter()
    report = explore(prop.scenario, prop, by=bfs())
    taken, passed = time.process_time() - began, time.perf_counter() - began_at
    assert report[prop].holds, report
    assert report.worlds == CASES[case][3], report
    print(json.dumps({"seconds": passed, "cpu": taken}))


def best(command: list[str], processors: int, runs: int, **environment: str) -> dict[str, Any]:
    """Return the least `cpu` and wall-clock `seconds` of `command`, self-reported if it can."""
    found: list[dict[str, Any]] = []
    pin = (
        ["taskset", "-c", ",".join(map(str, range(processors)))] if shutil.which("taskset") else []
    )
    for _ in range(runs):
        before, began = children_cpu(), time.perf_counter()
        done = subprocess.run(
            pin + command,
            env={**os.environ, **environment},
            cwd=ROOT,
            capture_output=True,
            text=True,
            check=True,
        )
        result = {"seconds": time.perf_counter() - began, "cpu": children_cpu() - before}
        last = done.stdout.strip().rsplit("\n", 1)[-1]
        found.append(result | (json.loads(last) if last.startswith("{") else {}))
        if result["cpu"] > SECONDS_REPEATED_MAX:
            break
    return {what: min(float(each[what]) for each in found) for what in found[0]}


def children_cpu() -> float:
    """Return the CPU seconds of all child processes that were waited for."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def build_peer(folder: Path) -> dict[str, str]:
    """Build the peer's examples so that they exit when the search ends. Return {} on failure."""
    (folder / "src").mkdir()
    (folder / "src/main.rs").write_text("fn main() {}\n")
    needs = [f'{PEER} = "={PEER_VERSION}"', 'env_logger = "0.11"', 'num_cpus = "1"']
    needs += [
        'pico-args = "0.5"',
        'serde_json = "1"',
        'serde = { version = "1", features = ["derive"] }',
    ]
    (folder / "Cargo.toml").write_text(
        '[package]\nname = "peer"\nversion = "0.0.0"\nedition = "2021"\n\n[dependencies]\n'
        + "\n".join(needs)
        + "\n"
    )
    cargo = shutil.which("cargo")
    if cargo is None:
        return {}
    try:
        result = subprocess.run(
            [cargo, "metadata", "--format-version", "1"],
            cwd=folder,
            capture_output=True,
            check=True,
        )
        packages = json.loads(result.stdout)["packages"]
        peer = next(each for each in packages if each["name"] == PEER)
        (folder / "src/bin").mkdir()
        for example in EXAMPLES:
            source = (Path(peer["manifest_path"]).parent / f"examples/{example}.rs").read_text()
            # `report` polls for the end once a second, so join first to get an exact time.
            source = source.replace(".report(", ".join().report(")
            source = source.replace(
                "server_count: 3,",
                'server_count: std::env::var("SERVERS").map_or(3, |n| n.parse().unwrap()),',
            )
            for order in ORDERS:
                other = ORDERS[1 - ORDERS.index(order)]
                ordered = source.replace(f".spawn_{other}()", f".spawn_{order}()")
                (folder / f"src/bin/{example}-{order}.rs").write_text(ordered)
        subprocess.run(
            [cargo, "build", "--release", "--bins"], cwd=folder, capture_output=True, check=True
        )
    except (subprocess.CalledProcessError, StopIteration, OSError) as error:
        print(f"no figures of {PEER}: {error}")
        return {}
    names = [f"{example}-{order}" for example in EXAMPLES for order in ORDERS]
    return {each: str(folder / f"target/release/{each}") for each in names}


def measured(prop: Property, by: Policy, worlds_max: int | None = None) -> tuple[Report, float]:
    """Search in this process. Return the report and the kernel's bytes per state (0: unknown)."""
    kept: list[Any] = []
    used = kernel()
    original = used.start

    def keep(*arguments: Any) -> Any:
        search = original(*arguments)
        kept.append(search.advance(0))  # The counts, to which `finish` adds the paths.
        return search

    used.start = keep
    try:
        report = explore(prop.scenario, prop, by=by, max_worlds=worlds_max)
    finally:
        used.start = original
    bytes_all = getattr(getattr(kept[0].path, "__self__", None), "bytes", 0)
    return report, bytes_all / report.worlds


def rows_of(case: str, peers: dict[str, str]) -> list[tuple[str, int, float, float]]:
    """Measure `case`, and return rows of (name, CPUs, CPU seconds, wall-clock seconds)."""
    me = [sys.executable, "-m", __spec__.name, case]
    environment = {"PYTHONPATH": str(ROOT)}
    example, count, servers, _ = CASES[case]
    runs = 1 if case in FULL else RUNS
    rows = []
    if case in ON_BOTH_KERNELS:
        result = best(me, 1, 1, **environment, **{VARIABLE: "reference"})
        rows.append(("reference", 1, result["cpu"], result["seconds"]))
    for cpus in (1, 2):
        result = best(me, cpus, runs, **environment, **{VARIABLE: "native"})
        rows.append(("native", cpus, result["cpu"], result["seconds"]))
        for order in ORDERS if peers else ():
            theirs = [peers[f"{example}-{order}"], "check", count]
            try:
                result = best(theirs, cpus, runs, SERVERS=str(servers))
            except subprocess.CalledProcessError as error:
                # The peer is killed if it runs out of memory.
                print(f"{case}: {PEER} {order} on {cpus} ended with {error.returncode}")
                continue
            rows.append((f"{PEER} {order}", cpus, result["cpu"], result["seconds"]))
    return rows


def compared(cases: list[str], peers: dict[str, str]) -> None:
    """Print a table, and our speed-up over the peer's faster order, by case and by model."""
    # By number of CPUs: each case's model, the peer's seconds, and ours.
    pairs: dict[int, list[tuple[str, float, float]]] = {1: [], 2: []}
    print(
        f"{'case':<15}{'kernel':<16}{'cpus':>5}{'cpu s':>9}{'wall s':>9}"
        f"{'states/s':>12}{'ratio':>7}"
    )
    for case in cases:
        rows = rows_of(case, peers)
        for cpus in (1, 2):
            here = [row for row in rows if row[1] == cpus]
            ours = next(row for row in here if row[0] == "native")
            # Compare CPU time on one CPU, and wall-clock time on more.
            by = 2 if cpus == 1 else 3
            for row in here:
                speed, ratio = CASES[case][3] / row[by], row[by] / ours[by]
                print(
                    f"{case:<15}{row[0]:<16}{cpus:>5}{row[2]:>9.3f}{row[3]:>9.3f}{speed:>12,.0f}{ratio:>7.1f}",
                    flush=True,
                )
            theirs = [row[by] for row in here if row[0].startswith(PEER)]
            if theirs:
                pairs[cpus].append((case.split()[0], min(theirs), ours[by]))
    for cpus, found in pairs.items():
        if found:
            result = {"by size": [theirs / ours for _, theirs, ours in found]}
            models = dict.fromkeys(model for model, _, _ in found)
            result["by model, all its sizes together"] = [
                sum(theirs for each, theirs, _ in found if each == model)
                / sum(ours for each, _, ours in found if each == model)
                for model in models
            ]
            for how, ratios in result.items():
                mean = math.exp(sum(map(math.log, ratios)) / len(ratios))
                shown = ", ".join(f"{ratio:.1f}" for ratio in ratios)
                print(
                    f"ahead of {PEER} on {cpus}, {how}: {shown}; {mean:.1f} in the geometric mean"
                )


if __name__ == "__main__":
    one(sys.argv[1])
