"""Compares two versions of happysim on published threaded programs, with the glue in `deployed`.

"steps" is the CPU time per event of a program, in the same healthy simulations. "start" is the CPU
time from Python's start until `happysim check` begins a run that gets a crash, pause, cut or drop.
In brackets is that time if an adversary's late messages count as a fault too.

Each glue file names its published code. Install that, and pass its PYTHONPATH:

    pip install --target k8s/site-packages kubernetes==37.0.3
    python -m benchmarks.implementations.corpus_speed old/bin/python election_of_kubernetes=k8s/site-packages
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from benchmarks.harness import ROOT

HERE = Path(__file__).resolve().parent
GLUE = ("election_of_kubernetes", "raft_on_actors", "raft_on_xmlrpc")
MEASURES = ("steps", "start")


class Subject(NamedTuple):
    glue: str
    folders: list[Path]


def subject_of(text: str) -> Subject:
    glue, _, path = text.partition("=")
    if glue not in GLUE or not path:
        raise argparse.ArgumentTypeError(f"write GLUE=PYTHONPATH, with one of {', '.join(GLUE)}")
    folders = [Path(folder).resolve() for folder in path.split(os.pathsep)]
    for folder in folders:
        if not folder.is_dir():
            raise argparse.ArgumentTypeError(f"{folder} is not a folder")
    return Subject(glue, folders)


def measured(python: str, measure: str, glue: str, folders: list[Path]) -> tuple[float, str]:
    """Return the seconds of `measure` in a new process of `python`, and a text for them."""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, folders))}
    with tempfile.TemporaryDirectory() as scratch:
        shutil.copytree(HERE / "deployed", scratch, dirs_exist_ok=True)
        command = [python, "probe.py", measure, glue]
        done = subprocess.run(
            command, cwd=scratch, env=environment, capture_output=True, text=True, check=False
        )
    found = re.search(r"^measured (\S+) (\S+)$", done.stdout, re.MULTILINE)
    if found is None:
        sys.exit(f"{' '.join(command)} has measured nothing:\n{done.stdout}{done.stderr}")
    seconds = float(found[1])
    if measure == "steps":
        count = int(found[2])
        return seconds / count, f"{1000 * seconds / count:.2f} ms, {count} events"
    return seconds, f"{seconds:.1f} s ({float(found[2]):.1f} s)"


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("baseline", help="a Python that has the other version of happysim")
    parser.add_argument("subjects", nargs="+", type=subject_of, metavar="GLUE=PYTHONPATH")
    parser.add_argument("--only", choices=MEASURES)
    options = parser.parse_args()
    program = shutil.which(options.baseline) or parser.error(f"cannot run {options.baseline}")
    baseline = str(Path(program).absolute())
    print(f"{'':<31}{'baseline':<24}{'this version':<24}speedup")
    for glue, folders in options.subjects:
        for measure in [options.only] if options.only else MEASURES:
            old, old_text = measured(baseline, measure, glue, folders)
            new, new_text = measured(sys.executable, measure, glue, [ROOT, *folders])
            print(f"{glue:<24}{measure:<7}{old_text:<24}{new_text:<24}{old / new:.1f}", flush=True)


if __name__ == "__main__":
    main()
