"""Compares the CPU time of linearizability checks with Porcupine's, for groups of histories.

    python -m benchmarks.speed.histories [--recorded FOLDER] [--seconds LIMIT] [TEXT ...]
    python -m benchmarks.speed.histories --files [--calls N] [--baseline CHECKOUT]

With TEXT, only the groups whose names contain it are checked. Repeat it to get several rows.

Some groups are generated: randomly overlapping calls on a correct object, and the same with one
wrong read. Others are files with known verdicts, from a folder with an `expected.json`. For each
history, the fastest of three runs counts. Both checkers get calls that are already parsed, and the
time to build a `History` from them has its own column. Each group is checked in its own process,
whose peak memory is shown, including the calls.

With --files, one history is written in each format, and `happysim history check` reads and checks
it in a process of its own. The faster of two runs counts. The table has its CPU time without and
with Python's start and imports, and its peak memory. CHECKOUT is another version to compare with: a
checkout, or a Python that has it.

Porcupine is a Go module. If `go` or the module is unavailable, its column says so. It has a timeout
of LIMIT seconds (3) per history, and a history that times out counts as that long.
"""

from __future__ import annotations

import argparse
import json
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.models import written
from benchmarks.models.histories import RECORDED, Timed
from happysim import Append, Cas, CasRegister, Get, History, KeyValue, Put, Read, Register, Write
from happysim.content.prng import Random
from happysim.histories.check.models import model_of
from happysim.histories.files import read_history
from happysim.spec.linearizability import linearize

PEER, PEER_VERSION = "github.com/anishathalye/porcupine", "v1.3.1"
RUNS = 3

# Calls, the object, and whether they are linearizable.
Case = tuple[list[Timed], Any, bool]


def made(object: Any, clients: int, count: int, operation: Callable[..., Any], seed: int) -> Any:
    """Return `count` calls on `object`. Each takes effect between its invocation and return."""
    random, free = Random(seed, "run"), [0] * clients
    times = []
    for number in range(count):
        client = min(range(clients), key=free.__getitem__) if clients < 10 else number % clients
        begin = free[client] + 1 + random.below(1000)
        end = begin + 1 + random.below(3000)
        free[client] = end
        times.append((begin + random.below(end - begin), number, client, begin, end))
    state, calls = object.initial, []
    for _, number, client, begin, end in sorted(times):
        asked = operation(random, number)
        state, result = object.apply(state, asked)
        calls.append((f"c{client}", asked, begin, end, result))
    return calls


def with_a_wrong_read(calls: list[Timed], wrong: Any) -> list[Timed]:
    """Return `calls` with the result of one late read replaced by `wrong`."""
    at = next(
        at for at in range(len(calls) * 3 // 4, len(calls)) if isinstance(calls[at][1], Read | Get)
    )
    return [*calls[:at], (*calls[at][:4], wrong), *calls[at + 1 :]]


def few_values(random: Random, number: int) -> Any:
    return Read() if random.below(2) else Write(random.below(5))


def unique_values(random: Random, number: int) -> Any:
    return Read() if random.below(2) else Write(number + 1)


def swaps(random: Random, number: int) -> Any:
    return Cas(random.below(4), random.below(4)) if random.below(3) else few_values(random, number)


def appends(random: Random, number: int) -> Any:
    key = f"k{random.below(8)}"
    if random.below(2):
        return Get(key)
    return Put(key, "") if random.below(20) == 0 else Append(key, f"{number} ")


def cases_of(group: str, folder: Path | None) -> Iterator[Case]:
    """Yield the histories of `group`."""
    if group not in GROUPS:
        assert folder is not None
        for name, verdict in recorded(folder)[group]:
            file = read_history(folder / name)
            yield [tuple(call) for call in file.calls], model_of(None, file), verdict
        return
    object, clients, count, operation, wrong, copies = GROUPS[group]
    for seed in range(copies):
        calls = made(object, clients, count, operation, seed)
        if wrong is not None:
            calls = with_a_wrong_read(calls, wrong)
        yield calls, object, wrong is None


# Name -> object, clients, calls, operations, the wrong read's result, and number of histories.
GROUPS: dict[str, Any] = {
    "register, 5 clients": (Register(0), 5, 100_000, few_values, None, 1),
    "the same, a wrong read": (Register(0), 5, 100_000, few_values, -1, 1),
    "unique values, 50 clients": (Register(0), 50, 100_000, unique_values, None, 1),
    "the same, a stale read": (Register(0), 50, 100_000, unique_values, 0, 1),
    "compare-and-set, 8 clients": (CasRegister(0), 8, 400, swaps, None, 20),
    "compare-and-set, a wrong read": (CasRegister(0), 8, 400, swaps, -1, 20),
    "map with appends, 10 clients": (KeyValue(""), 10, 1_000, appends, None, 10),
    "the same map, a wrong read": (KeyValue(""), 10, 1_000, appends, "nobody wrote this", 10),
}


def recorded(folder: Path) -> dict[str, list[tuple[str, bool]]]:
    """Return the files of each group in `folder` with their verdicts, except transactions."""
    groups: dict[str, list[tuple[str, bool]]] = {}
    for listed in sorted(folder.rglob("expected.json")):
        verdicts = json.loads(listed.read_text())
        for name, verdict in verdicts.get("expected", verdicts).items():
            path = (listed.parent / name).relative_to(folder)
            if "multi-register" not in path.parts:
                groups.setdefault(path.parts[0], []).append((str(path), verdict))
    return groups


def one(group: str, folder: Path | None) -> None:
    """Check `group` in this process, and print its times and peak memory."""
    judging = making = 0.0
    peak = 0.0
    for calls, object, verdict in cases_of(group, folder):
        best = [float("inf")] * 2
        forget_peak()
        for _ in range(RUNS):
            began = time.process_time()
            history = History.timed(calls)
            read = time.process_time()
            found = linearize(history, object)
            ended = time.process_time()
            best = [min(best[0], read - began), min(best[1], ended - read)]
            assert found.holds is verdict, f"{group}: {found.explanation}"
            del history, found
        peak = max(peak, peak_mib())
        making, judging = making + best[0], judging + best[1]
    print(json.dumps({"making": making, "judging": judging, "mib": peak}))


def forget_peak() -> None:
    """Reset this process's peak memory, if the system supports that."""
    with suppress(OSError):
        Path("/proc/self/clear_refs").write_text("5")


def peak_mib() -> float:
    """Return the peak memory of this process."""
    status = Path("/proc/self/status")
    if status.exists():
        # getrusage may report the peak of the parent process.
        lines = status.read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM")) / 1024
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def build_peer(folder: Path) -> tuple[str, str]:
    """Build the Porcupine driver in `folder`. Return (its path, "") or ("", the reason)."""
    go = shutil.which("go")
    if go is None:
        return "", "absent: it needs go"
    shutil.copy(ROOT / "benchmarks/speed/porcupine.go", folder / "main.go")
    for command in (
        ["mod", "init", "peer"],
        ["get", f"{PEER}@{PEER_VERSION}"],
        ["build", "-o", "peer", "."],
    ):
        done = subprocess.run(
            [go, *command], cwd=folder, capture_output=True, text=True, check=False
        )
        if done.returncode:
            return "", f"absent: go {command[0]} failed: {done.stderr.strip().splitlines()[-1]}"
    return str(folder / "peer"), ""


def for_peer(case: Case, seconds: float) -> str:
    """Encode `case` as one JSON line for the peer, which treats all values as strings."""
    calls, object, _ = case
    last = max((call[3] or call[2] for call in calls), default=0) + 1
    clients = {client: at for at, client in enumerate(dict.fromkeys(call[0] for call in calls))}
    lines = []
    for client, asked, begin, end, result in calls:
        what, a, b = "read", "", ""
        if isinstance(asked, Write | Put | Append):
            what, a = "append" if isinstance(asked, Append) else "write", str(asked.value)
        elif isinstance(asked, Cas):
            what, a, b = "cas", str(asked.expect), str(asked.update)
        line = {"Client": clients[client], "What": what, "Key": getattr(asked, "key", "")}
        line |= {"A": a, "B": b, "Invoked": begin, "Returned": last if end is None else end}
        text = str(result).lower() if isinstance(result, bool) else str(result)
        lines.append(line | {"Result": "?" if end is None else text})
    first = object.default if isinstance(object, KeyValue) else object.initial
    return json.dumps({"Initial": str(first), "Calls": lines, "Seconds": seconds})


def checked_by_peer(peer: str, group: str, folder: Path | None, seconds: float) -> str:
    """Format the peer's seconds, peak memory and number of timeouts for `group`."""
    cases = [*cases_of(group, folder)]
    given = "\n".join(for_peer(case, seconds) for case in cases)
    done = subprocess.run([peer], input=given, capture_output=True, text=True, check=True)
    found = [json.loads(line) for line in done.stdout.splitlines()]
    for case, verdict in zip(cases, found, strict=True):
        expected = "Ok" if case[2] else "Illegal"
        assert verdict["Outcome"] in (expected, "Unknown"), f"{group}: it says {verdict}"
    lost = sum(each["Outcome"] == "Unknown" for each in found)
    text = f"{sum(each['Seconds'] for each in found):>12.4f}{max(each['MiB'] for each in found):>9}"
    return text + (f"  gave up {lost} of {len(found)}" if lost else "")


FILES = {
    "events.jsonl": written.json_lines,
    "events.edn": written.edn,
    "calls.jsonl": written.json_calls,
    "calls.csv": written.csv_calls,
}


def write_files(folder: Path, count: int) -> None:
    """Write the calls of five clients on a register, with unique values, in each format."""
    calls = []
    for client, asked, begin, end, result in made(Register(), 5, count, unique_values, 0):
        number, value = int(client[1:]), getattr(asked, "value", None)
        times = 10 * begin + number, 10 * end + 5 + number  # no two are equal
        calls.append(
            written.Op(number, "read" if value is None else "write", value, *times, result)
        )
    for name, write in FILES.items():
        (folder / name).write_text(write(calls), encoding="utf-8")


# Prints the exit code, and the CPU seconds of reading and checking.
TIMED = """
import sys, time
from happysim.front.cli import main
began = time.process_time()
code = main(["history", "check", sys.argv[1]])
print(code, time.process_time() - began)
"""


def cost_of(version: Path, file: Path) -> tuple[float, float, float]:
    """Check `file` with a checkout or an interpreter.

    Return the CPU seconds after the imports, those of the whole process, and its peak MiB.
    """
    python, path = (version / ".venv/bin/python", version) if version.is_dir() else (version, "")
    python = python if python.exists() and version != ROOT else Path(sys.executable)
    command = [str(python), "-c", TIMED, str(file)]
    environment = os.environ | {"PYTHONPATH": str(path)}
    with subprocess.Popen(command, cwd=file.parent, env=environment, stdout=subprocess.PIPE) as run:
        assert run.stdout is not None
        said = run.stdout.read()
        _, status, used = os.wait4(run.pid, 0)
        run.returncode = os.waitstatus_to_exitcode(status)
    assert run.returncode == 0, said
    code, seconds = said.split()[-2:]
    assert code == b"0", said
    return float(seconds), used.ru_utime + used.ru_stime, used.ru_maxrss / 1024


def compare_files(count: int, baseline: Path | None) -> None:
    """Print a line for each format."""
    versions = [ROOT] if baseline is None else [ROOT, baseline.absolute()]
    titles = f"{'read and check s':>18}{'process s':>11}{'MiB':>5}"
    more = f"{titles.replace('read and check', '      baseline')}  ratios" if baseline else ""
    print(f"{f'{count:,} calls':<14}{titles}{more}")
    with tempfile.TemporaryDirectory() as place:
        # A child's peak memory starts at that of its parent, so another process writes the files.
        script = [sys.executable, "-m", __spec__.name]
        subprocess.run([*script, "--write", place, "--calls", str(count)], check=True)
        for name in FILES:
            runs = [[cost_of(each, Path(place, name)) for each in versions] for _ in range(2)]
            best = [min(each) for each in zip(*runs, strict=True)]
            line = "".join(f"{own:>18.2f}{whole:>11.2f}{mib:>5.0f}" for own, whole, mib in best)
            if baseline is not None:
                line += f"  {best[1][0] / best[0][0]:.1f}, {best[1][1] / best[0][1]:.1f}"
            print(f"{name:<14}{line}", flush=True)


def main(folder: Path | None, seconds: float, texts: list[str]) -> None:
    """Print a line for each group."""
    print(f"{'group':<32}{'calls read':>12}{'checked':>10}{'MiB':>6}{'Porcupine':>12}{'MiB':>9}")
    groups = [*GROUPS, *(recorded(folder) if folder else ())]
    groups = [group for text in texts or [""] for group in groups if text in group]
    with tempfile.TemporaryDirectory() as place:
        peer, why_not = build_peer(Path(place))
        for group in groups:
            command = [sys.executable, "-m", __spec__.name, "--one", group]
            if folder:
                command += ["--recorded", str(folder)]
            done = subprocess.run(command, capture_output=True, text=True, check=True)
            own = json.loads(done.stdout)
            line = f"{group:<32}{own['making']:>12.4f}{own['judging']:>10.4f}{own['mib']:>6.0f}"
            theirs = checked_by_peer(peer, group, folder, seconds) if peer else f"  {why_not}"
            print(line + theirs, flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--recorded", type=Path, default=RECORDED, help="files with their verdicts")
    parser.add_argument("--seconds", type=float, default=3.0, help="for a history, by the peer")
    parser.add_argument("--files", action="store_true", help="measure reading and checking files")
    parser.add_argument("--calls", type=int, default=200_000, help="in each of those files")
    parser.add_argument("--baseline", type=Path, help="a checkout or interpreter to compare with")
    parser.add_argument("--write", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--one", help=argparse.SUPPRESS)
    parser.add_argument("texts", nargs="*", metavar="TEXT", help="in the names of groups")
    options = parse(parser, small="'map with appends' --seconds 0.1")
    if options.write:
        write_files(options.write, options.calls)
    elif options.files or options.baseline:
        compare_files(options.calls, options.baseline)
    elif options.one:
        one(options.one, options.recorded)
    else:
        main(options.recorded, options.seconds, options.texts)
