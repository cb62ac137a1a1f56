"""A scenario and a seed give the runs that are recorded in `recorded/runs/`, on every machine.

Other tests assert that a bug is found, which stays true after most small changes to a heuristic.
These notice any change in the runs that are drawn, the work that is counted or the steps that
shrinking leaves. The files say what happysim does, not what is right. `make record` rewrites them.
"""

from __future__ import annotations

import difflib
import os
from pathlib import Path

import pytest

from happysim.kernel.switch import VARIABLE
from tests.recorded.cases import CASES, GUIDED
from tests.recorded.transcripts import transcript_of
from tests.support.tables import slow_case

RUNS = Path(__file__).parent / "recorded" / "runs"
IS_RECORDING = os.environ.get("GOLDEN") == "write"
# These are costly, and reach little code that the other tests of `make test` miss.
SLOW = {"budget_window", "fixed_lease", "half_fix_lost_vote"}

CHANGED = """\
The runs of a seed have changed in the case {name}:

{diff}

This is right only if you meant to change a heuristic, or the model or wording that the diff shows.
Then run `make record` and commit the files. After a change to a heuristic, also run
benchmarks/bugs/find.py, to see that bugs are found as often as before.
Otherwise it is a bug: a seed gives the same runs on every Python, hash seed, kernel and machine.
"""


def compare_with_record(name: str, transcript: str) -> None:
    path = RUNS / f"{name}.txt"
    if not path.exists():
        pytest.fail(f"the case {name} has no file in {RUNS}; run `make record`", pytrace=False)
    recorded = path.read_text(encoding="utf-8")
    if transcript != recorded:
        before, after = recorded.splitlines(), transcript.splitlines()
        diff = difflib.unified_diff(before, after, path.name, "this run", lineterm="")
        pytest.fail(CHANGED.format(name=name, diff="\n".join(diff)), pytrace=False)


@pytest.mark.parametrize("name", [slow_case(name) if name in SLOW else name for name in CASES])
def test_a_seed_gives_its_recorded_runs(name: str) -> None:
    transcript = transcript_of(CASES[name])
    if IS_RECORDING:
        (RUNS / f"{name}.txt").write_text(transcript, encoding="utf-8", newline="\n")
    compare_with_record(name, transcript)


@pytest.mark.parametrize("name", GUIDED)
def test_the_reference_kernel_makes_the_same_guided_runs(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(VARIABLE, "reference")
    compare_with_record(name, transcript_of(GUIDED[name]))


def test_each_recorded_file_has_a_case() -> None:
    unused = {path.stem for path in RUNS.glob("*.txt")} - CASES.keys()
    assert not unused, f"delete these files from {RUNS}"
