"""Trace validation: the verdicts and CPU seconds of `check_log`.

    python -m benchmarks.speed.logs [FOLDER] [--only PART] [--reports FOLDER]

FOLDER has `etcd_raft.ndjson.gz` (`tla/example.ndjson` of etcd-io/raft at cdfbeed) and
`ewd998.ndjson.gz` (`specifications/ewd998/EWD998ChanTrace.ndjson` of tlaplus/Examples at 32a32c7).
Without it, the parts that need them are skipped.
"""

from __future__ import annotations

import argparse
import gc
import gzip
import json
import sys
import tempfile
import time
from contextlib import chdir
from pathlib import Path
from typing import Any

from benchmarks.harness.arguments import parse
from benchmarks.speed.log_models import raft
from benchmarks.speed.log_models.etcd import etcd_log
from benchmarks.speed.log_models.ewd998 import ewd998_log
from happysim import RaftNode
from happysim.content.prng import Random
from happysim.logs import LogError, check_log
from properties.raft.bugs import safety

BOOTSTRAP_LINES = 75
BUGS = (
    safety.ConfirmsItsWholeLog,
    safety.WaitsAfterARestart,
    safety.ForgetsItsVote,
    safety.SaysNothing,
    safety.StepsDownForGood,
)
Lines = list[dict[str, Any]]


def timed(title: str, model: Any, *logs: Any) -> tuple[bool, float]:
    gc.collect()
    began = time.process_time()
    verdict = check_log(model, *logs)
    seconds = time.process_time() - began
    print(f"{title}: {verdict.kind}, {verdict.events:,} events, {seconds:.2f} s", flush=True)
    return verdict.holds, seconds


def written(name: str, lines: Lines) -> str:
    Path(name).write_text("".join(f"{json.dumps(each)}\n" for each in lines), encoding="utf-8")
    return name


def by_node(lines: Lines) -> list[str]:
    names = sorted({each["node"] for each in lines})
    return [written(f"{name}.jsonl", [e for e in lines if e["node"] == name]) for name in names]


def etcd_lines(folder: Path) -> list[bytes]:
    data = gzip.decompress((folder / "etcd_raft.ndjson.gz").read_bytes())
    return data.splitlines()[BOOTSTRAP_LINES:]


def public(options: argparse.Namespace) -> bool:
    Path("etcd.jsonl.gz").write_bytes(gzip.compress(b"\n".join(etcd_lines(options.folder))))
    etcd, _ = timed("etcd", etcd_log, "etcd.jsonl.gz")
    ring, _ = timed("EWD998", ewd998_log, options.folder / "ewd998.ndjson.gz")
    return etcd and ring


def damaged(options: argparse.Namespace) -> bool:
    """Change one value of one event. Each copy ends ten events later, which saves reading it."""
    lines, draw, delays = etcd_lines(options.folder), Random(0), []
    parsed = [*map(json.loads, lines)]
    for number in range(5 if options.small else 100):
        at, field = (
            draw.below(len(lines)),
            ("term", "vote", "role", "commit", "log")[number % 5],
        )
        line = json.loads(lines[at])
        home = line["event"] if field in ("role", "log") else line["event"]["state"]
        was = home[field]
        others = {"vote": [*"012345"], "role": ["StateFollower", "StateCandidate", "StateLeader"]}
        values = others.get(field) or [was - 1, was + 1]
        home[field] = draw.choice([each for each in values if each != was])
        verdict = check_log(etcd_log, [*parsed[:at], line, *parsed[at + 1 : at + 11]])
        delays.append(verdict.line - 1 - at if verdict.broken and verdict.line else None)
    found = [each for each in delays if each is not None and 0 <= each <= 3]
    print(f"damaged: {len(found)} of {len(delays)} rejected, at most {max(found)} events later")
    return len(found) == len(delays)


def scaling(options: argparse.Namespace) -> bool:
    lines = [*raft.lines_of(RaftNode, raft.schedule_of(RaftNode, 3 if options.small else 150, 0))]
    results = []
    for title, files in ("merged", lambda e: [written("raft.jsonl", e)]), ("by node", by_node):
        check_log(raft.cluster, *files(lines[:100]))  # Loads the modules.
        # Ten short checks around the long one, because the speed of a busy machine drifts.
        tenth, label = lines[: len(lines) // 10], f"Raft, {title}"
        runs = [timed(label, raft.cluster, *files(e)) for e in [tenth] * 5 + [lines] + [tenth] * 5]
        results += [holds for holds, _ in runs]
        many = runs.pop(5)[1]
        print(
            f"  ten times the events take {10 * many / sum(e for _, e in runs):.1f} times as long"
        )
    return all(results)


def first_sign(kind: type[RaftNode]) -> tuple[Lines, int]:
    """Return a log of `kind`, and its first line that correct servers would not have written."""
    for seed in range(100):
        schedule = raft.schedule_of(kind, 6, seed)
        lines = [*raft.lines_of(kind, schedule)]
        pairs = zip(lines, raft.lines_of(RaftNode, schedule), strict=True)
        for number, (one, other) in enumerate(pairs, 1):
            if one != other:
                return lines, number
    raise AssertionError(f"{kind.__name__} never shows")


def bugs(options: argparse.Namespace) -> bool:
    results = []
    for number, kind in enumerate(BUGS[: 1 if options.small else None], 1):
        lines, first = first_sign(kind)
        merged = check_log(raft.cluster, written("raft.jsonl", lines))
        apart = check_log(raft.cluster, *by_node(lines))
        # Without a common order, each node's own first sign is as early as any other.
        node = lines[first - 1]["node"]
        place = f"{node}.jsonl, line {sum(each['node'] == node for each in lines[:first])}"
        is_named = place in str(apart)
        print(
            f"{kind.__name__}: shows in line {first}; merged {merged.kind} in line {merged.line}; "
            f"by node {apart.kind} at {apart.file}, line {apart.line} (shows at {place})"
        )
        results += [merged.broken, merged.line == first, apart.broken, is_named]
        if options.reports:
            (options.reports / f"{number}.txt").write_text(f"{merged}\n", encoding="utf-8")
    return all(results)


def variants(options: argparse.Namespace) -> bool:
    lines = [*raft.lines_of(RaftNode, raft.schedule_of(RaftNode, 3, 0))]
    clean, results = Path(written("raft.jsonl", lines)).read_bytes(), []
    forms = {
        "clean": clean,
        "BOM": b"\xef\xbb\xbf" + clean,
        "CRLF": clean.replace(b"\n", b"\r\n"),
        "blank lines": clean.replace(b"\n", b"\n \n"),
        "prefixes": b"".join(b"raft-1  | INFO:raft:" + e for e in clean.splitlines(keepends=True)),
        "banner": b"Serving on port 8000\n" + clean,
        "cut off": clean + clean[:25],
        "cut-off gzip": gzip.compress(clean)[:-20],
    }
    for name, data in forms.items():
        Path("raft.jsonl").write_bytes(data)
        try:
            verdict = check_log(raft.cluster, "raft.jsonl")
        except LogError as error:
            print(f"{name}: {error}")
        else:
            print(f"{name}: {verdict.kind}, {verdict.events} events", *verdict.warnings, sep="; ")
            results.append(verdict.holds and verdict.events == len(lines))
    return all(results)


def main() -> int:
    parts = {each.__name__: each for each in (public, damaged, scaling, bugs, variants)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", nargs="?", type=lambda text: Path(text).resolve())
    parser.add_argument("--only", choices=parts, action="append", help="run only this part")
    parser.add_argument(
        "--reports", type=lambda text: Path(text).resolve(), help="a folder for the bugs' reports"
    )
    options, failed = parse(parser), False
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        for name in options.only or parts:
            if parts[name] in (public, damaged) and options.folder is None:
                print(f"{name}: skipped, because no folder with the public logs was given")
            else:
                failed |= not parts[name](options)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
