"""Do small programs and connected objects get the right verdict?

    python -m benchmarks.quality.probes [--plain] [NAME ...]

It runs each probe of `probe_cases` in a fresh process and folder, and prints the tally. Half of
them have a planted bug. The exit code is 1 if a verdict is wrong, or if happysim crashes. The
expected results are model-labelled, and `--plain` confirms them by runs without happysim.
"""

import argparse
import hashlib
import importlib
import json
import os
import subprocess
import sys
import tempfile
import traceback
from collections import Counter
from pathlib import Path

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.quality.probe_cases.kit import BUG, PROBES

MODULES = ["concurrency", "system", "preexisting", "daemons", "objects"]
SECONDS = 4


def load(modules):
    """Import modules of probes, and return the module of each probe."""
    homes = {}
    for module in modules:
        importlib.import_module(f"benchmarks.quality.probe_cases.{module}")
        homes |= {name: module for name in PROBES if name not in homes}
    return homes


def hashes(folder):
    """Hash every file of a probe."""
    return {
        str(path.relative_to(folder)): hashlib.sha256(path.read_bytes()).hexdigest()
        for path in sorted(Path(folder).rglob("*"))
        if path.is_file() and ".happysim" not in path.parts
    }


def child(mode, module, name):
    """Run one probe in this process, and print its outcome as the last line."""
    happysim = importlib.import_module("happysim") if mode == "check" else None
    load([module])
    probe, outcome = PROBES[name], {}
    if probe.before:
        probe.before()
    before = hashes(".")
    if mode == "plain":
        outcome["fails"] = probe.plain() if probe.plain else None
    elif mode == "check":
        try:
            verdict = happysim.check(probe.prop(), seconds=SECONDS)
            status = "broken" if verdict.broken else "holds" if verdict.holds else "unknown"
            notes = [str(note) for note in verdict.notes]
            outcome = {"status": status, "text": str(verdict), "notes": notes}
            if verdict.broken:
                outcome["notes"].append(str(happysim.show(verdict))[-700:])
        except Exception as error:
            is_own = type(error).__module__.startswith("happysim")
            is_clear = is_own and "Internal" not in type(error).__name__
            outcome = {"status": "error" if is_clear else "crash", "text": repr(error)}
            outcome["notes"] = [] if is_clear else [traceback.format_exc()]
        outcome["changed"] = hashes(".") != before
    print("\n" + json.dumps(outcome), flush=True)


def spawn(mode, module, name):
    """Return a child's outcome, and the hashes of its files after its exit."""
    with tempfile.TemporaryDirectory() as folder:
        command = ["timeout", "-k2", "30", sys.executable, "-m", __spec__.name]
        done = subprocess.run(
            [*command, "--child", mode, module, name],
            cwd=folder,
            env=os.environ | {"TMPDIR": folder, "PYTHONHASHSEED": "0", "PYTHONPATH": str(ROOT)},
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            text = f"exit {done.returncode}: {done.stderr[-1500:]}"
            return {"status": "crash", "text": text, "notes": [], "fails": text}, hashes(folder)
        outcome = json.loads(done.stdout.splitlines()[-1])
        if "Traceback" in done.stderr:
            outcome.setdefault("notes", []).append("stderr: " + done.stderr[-800:])
        return outcome, hashes(folder)


def classify(truth, outcome):
    """Compare an outcome with the truth. A bug that passes with a caveat needs a reader."""
    status = outcome["status"]
    if outcome.get("changed"):
        return "changed file"
    if status in {"crash", "error", "unknown"}:
        return "crash" if status == "crash" else "honest"
    if (status == "broken") == (truth == BUG):
        return "right"
    said = " ".join([outcome["text"], *outcome["notes"]])
    caveats = ["within a horizon", "only one outcome"]
    return "honest" if status == "holds" and any(each in said for each in caveats) else "wrong"


def main():
    """Run the named probes, or all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--plain", action="store_true")
    options = parse(parser, small="single_flight timeout_leaks_semaphore")
    homes = load(MODULES)
    if unknown := set(options.names) - set(homes):
        parser.error(f"there is no probe {min(unknown)}; choose from {', '.join(homes)}")
    tally = Counter()
    for name in options.names or homes:
        probe = PROBES[name]
        if options.plain:
            fails = spawn("plain", homes[name], name)[0]["fails"]
            agrees = fails is not None and bool(fails) == (probe.truth == BUG)
            grade = "confirmed" if agrees else "contradicted" if fails else "by argument"
            print(f"{name} [{probe.truth}] {grade}: {fails}", flush=True)
        else:
            outcome, files = spawn("check", homes[name], name)
            if files != (spawn("control", homes[name], name)[1] if probe.before else {}):
                outcome["changed"] = True
            grade = classify(probe.truth, outcome)
            print(f"{name} [{probe.truth}] {grade}: {outcome['text']}", flush=True)
            if grade != "right" or probe.truth == BUG:
                print(*(f"    | {note}" for note in outcome["notes"]), sep="\n")
        tally[probe.kind, grade] += 1
    for (kind, grade), count in sorted(tally.items()):
        print(f"{kind:10} {grade:13} {count}")
    return int(any(grade in ("wrong", "crash", "contradicted") for _, grade in tally))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--child"]:
        child(*sys.argv[2:])
    else:
        sys.exit(main())
