"""Tries generated model files, and exits with 1 if one breaks a law of their profile."""

from __future__ import annotations

import argparse
import itertools
import json
import math
import multiprocessing
import secrets
import shutil
import sys
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict, astuple, replace
from pathlib import Path
from typing import Any

from tests.generated import commands
from tests.generated.draw import draw
from tests.generated.profiles import PROFILES, Profile
from tests.generated.trial import Breach, Trial

_COMMAND = "python -m tests.generated.fuzz"


def _options(words: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=_COMMAND, description=__doc__)
    add = parser.add_argument
    add("models", nargs="*", metavar="MODEL", help="a seed, or the JSON file of a model")
    add("--profile", choices=PROFILES, default="commands", help="the kind of file, and its laws")
    add("--first", type=int, help="the first of consecutive seeds; by default a fresh one")
    add("--count", type=int, help="the number of seeds")
    add("--feature", help="skip the seeds whose models lack this feature, such as waits")
    add("--minutes", type=float, help="begin no file after this time; 10 without a count")
    add("--processes", type=int, default=1)
    add("--out", type=Path, default=Path("build/fuzz"), help="the folder for rows and failures")
    add("--checkout", type=Path, help="test the happysim of this checkout")
    add("--reduce", type=float, default=60, metavar="S", help="CPU seconds to reduce a failure")
    add(
        "--per-file",
        type=float,
        default=1.5,
        metavar="S",
        help="CPU seconds after which most files of a range begin no more stages",
    )
    add("--stage", action="append", help="skip the other stages of laws.py; it can be repeated")
    add("--full-effort", action="store_true", help="do not lower happysim's amounts of work")
    add("--keep", action="store_true", help="also keep the folders of files that break no law")
    add("--show", action="store_true", help="only print the file of each MODEL")
    add("-x", "--exitfirst", action="store_true", help="end a process at its first failure")
    options = parser.parse_args(words)
    for name in options.models:
        if not name.isdecimal() and not Path(name).is_file():
            parser.error(f"{name} is neither a seed nor a file")
    if options.feature and not any(draw(seed).has(options.feature) for seed in range(1000)):
        parser.error(f"--feature: no model has {options.feature}")
    if options.processes < 1:
        parser.error("--processes must be at least 1")
    if options.checkout:
        options.checkout = options.checkout.resolve()
        if not (options.checkout / "happysim").is_dir():
            parser.error(f"--checkout: {options.checkout} has no folder happysim")
    if options.first is None:
        options.first = secrets.randbelow(10**9)
    if options.minutes is None:
        options.minutes = math.inf if options.models or options.count is not None else 10
    options.out = options.out.resolve()
    return options


def _load(profile: Profile, name: str) -> Any:
    if name.isdecimal():
        return profile.draw(int(name))
    return profile.from_json(Path(name).read_text(encoding="utf-8"))


def _names(options: argparse.Namespace) -> Iterable[str]:
    seeds: Iterable[int] = itertools.count(options.first)
    if options.feature:
        seeds = (seed for seed in seeds if draw(seed).has(options.feature))
    return options.models or map(str, itertools.islice(seeds, options.count))


def _work(options: argparse.Namespace, taken: Any) -> None:
    """Try each model that no other process has begun. `taken` is their shared count."""
    deadline = time.monotonic() + options.minutes * 60
    for number, name in enumerate(_names(options)):
        if time.monotonic() > deadline:
            return
        with taken.get_lock():
            if number < taken.value:
                continue
            taken.value += 1
        if not _passes(options, name) and options.exitfirst:
            return


def _passes(options: argparse.Namespace, name: str) -> bool:
    profile = PROFILES[options.profile]
    model = _load(profile, name)
    if options.stage:
        model.stages = {key: value for key, value in model.stages.items() if key in options.stage}
    label = Path(name).stem
    # Some slow files get all their stages, because stalls and shipped protocols are always slow.
    is_whole = options.models or int(name) % 7 == 0
    cpu_seconds = math.inf if is_whole else options.per_file
    trial = profile.try_model(model, options.out / label, cpu_seconds)
    row = _row(label, trial)
    with (options.out / "results.jsonl").open("a", encoding="utf-8") as rows:
        rows.write(json.dumps(row) + "\n")
    if trial.breaches:
        repeat = f"{_COMMAND} --profile {options.profile} {name}"
        print(f"{label}: {trial.breaches[0]}\n  repeat: {repeat}", flush=True)
        reduced = _reduced(profile, trial, options.reduce)
        path = options.out / f"reduced_{label}.py"
        path.write_text(profile.source(reduced), encoding="utf-8")
        path.with_suffix(".json").write_text(reduced.to_json(), encoding="utf-8")
        print(f"  reduced: {path}, and .json", flush=True)
    elif not options.keep and not row["cut_short"]:
        shutil.rmtree(trial.folder)
    return not trial.breaches


def _reduced(profile: Profile, trial: Trial, cpu_seconds: float) -> Any:
    breach = trial.breaches[0]
    scratch = trial.folder / "reducing"

    def still_fails(model: Any) -> bool:
        nonlocal cpu_seconds
        if cpu_seconds <= 0:
            return False
        attempt = profile.try_model(model, scratch)
        shutil.rmtree(scratch)
        cpu_seconds -= attempt.cpu_seconds
        return any(other.signature == breach.signature for other in attempt.breaches)

    stages = {name: value for name, value in trial.model.stages.items() if name == breach.stage}
    about = f"It broke the law {breach.law}."
    return profile.reduce(replace(trial.model, about=about, stages=stages), still_fails)


def _row(label: str, trial: Trial) -> dict[str, Any]:
    return {
        "model": label,
        "timed": bool(trial.model.timing),
        "kernel": trial.model.kernel if commands.has_native_kernel() else "reference",
        "cut_short": any(call.is_cut_short for call in trial.calls),
        "skipped_stages": trial.has_skipped_stages,
        "cpu_seconds": round(trial.cpu_seconds, 3),
        "breaches": [asdict(breach) for breach in trial.breaches],
        "findings": trial.findings("own"),
        "calls": [astuple(call) for call in trial.calls],
    }


def tally(rows: list[dict[str, Any]]) -> str:
    """Return the summary of `rows` of `results.jsonl`."""
    kernels = Counter(row["kernel"] for row in rows)
    broken = Counter(Breach(**row["breaches"][0]).signature for row in rows if row["breaches"])
    findings = Counter(finding for row in rows for finding in row["findings"].values())
    lines = [
        f"files: {len(rows)}",
        f"timed: {sum(row['timed'] for row in rows)}",
        f"kernels: {kernels['native']} native, {kernels['reference']} reference",
        f"verdicts: {findings.total()}, of which {findings['proved']} are proofs",
        f"cut short: {sum(row['cut_short'] for row in rows)}",
        f"too slow for their later stages: {sum(row['skipped_stages'] for row in rows)}",
        f"CPU seconds: {sum(row['cpu_seconds'] for row in rows):.0f}",
        f"files that break a law: {broken.total()}",
    ]
    lines += [f"{count:5} {signature}" for signature, count in broken.most_common()]
    return "\n".join(lines)


def _run_processes(options: argparse.Namespace) -> bool:
    """Return whether all processes have done their work."""
    context = multiprocessing.get_context("fork")
    arguments = (options, context.Value("q", 0))
    others = [context.Process(target=_work, args=arguments) for _ in range(options.processes - 1)]
    for process in others:
        process.start()
    try:
        _work(*arguments)
        for process in others:
            process.join()
    except KeyboardInterrupt:
        return False
    finally:
        for process in others:
            process.terminate()
    return all(process.exitcode == 0 for process in others)


def main(words: list[str] | None = None) -> int:
    options = _options(words)
    if options.show:
        profile = PROFILES[options.profile]
        for name in options.models:
            print(profile.source(_load(profile, name)), end="")
        return 0
    commands.preload(options.checkout, options.full_effort)
    print(f"testing {sys.modules['happysim'].__path__[0]}", flush=True)
    if not options.models:
        print(f"first seed: {options.first}", flush=True)
    options.out.mkdir(parents=True, exist_ok=True)
    # This mode starts at the end, so only the rows of this run are read.
    with (options.out / "results.jsonl").open("a+", encoding="utf-8") as file:
        is_complete = _run_processes(options)
        rows = [json.loads(line) for line in file]
    print(tally(rows))
    if any(row["breaches"] for row in rows):
        return 1
    return 0 if is_complete else 3


if __name__ == "__main__":
    sys.exit(main())
