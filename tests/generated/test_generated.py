"""Generated model files, and the reduced ones in `kept/`, obey the laws of `laws.py`."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.generated.model import Claim, Model

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the commands run in forks")

ROOT = Path(__file__).parents[2]
KEPT = sorted(Path(__file__).with_name("kept").glob("*.json"))


def fuzz(folder, *words, plant=""):
    """Run the generator in a new process, after the code `plant`. Return its output and rows."""
    script = f"{plant}\nfrom tests.generated.fuzz import main\nraise SystemExit(main())"
    command = [sys.executable, "-c", script, "--out", folder, *map(str, words)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert not done.stderr
    rows = [json.loads(line) for line in (folder / "results.jsonl").read_text().splitlines()]
    assert done.returncode == any(row["breaches"] for row in rows)
    return done.stdout, rows


def broken_laws(rows):
    return {breach["law"] for row in rows for breach in row["breaches"]}


def test_a_few_seeds_break_no_law(tmp_path):
    output, rows = fuzz(tmp_path, 4, 5)
    assert not broken_laws(rows), output
    assert len(rows) == 2


@pytest.mark.slow
def test_more_seeds_break_no_law(tmp_path):
    words = ["--first", 100, "--count", 12, "--processes", 2, "--per-file", "inf"]
    output, rows = fuzz(tmp_path, *words)
    assert not broken_laws(rows), output
    assert sorted(int(row["model"]) for row in rows) == list(range(100, 112))


@pytest.mark.slow
def test_many_verdicts_of_the_finite_profile_are_proofs(tmp_path):
    output, rows = fuzz(tmp_path, "--profile", "finite", "--first", 1000, "--count", 60)
    assert not broken_laws(rows), output
    findings = [finding for row in rows for finding in row["findings"].values()]
    # The others are violations, or undecided because a write has no name.
    assert findings.count("proved") >= 0.4 * len(findings) > 60


@pytest.mark.slow
def test_the_kept_files_break_no_law(tmp_path):
    output, rows = fuzz(tmp_path, *KEPT, "--reduce", 0)
    assert not broken_laws(rows), output
    assert [row["model"] for row in rows if not row["cut_short"]] == [path.stem for path in KEPT]


SKIPS_CHECKS = """
from happysim.search.property_checker import PropertyChecker
check = PropertyChecker.world
PropertyChecker.world = lambda self, index, state: 0 if index == 1 else check(self, index, state)
"""
IGNORES_SECONDS = """
from happysim.front import cli
from tests.generated import trial
trial._CPU_SECONDS_WITH_LIMIT = 2
run = cli.main
def main(words):
    # The default strategy would prove the counter at once.
    return run([*words, "--seconds", "1000", "--by", "bfs"] if "0.2" in words else words)
cli.main = main
"""


def saved_counter(folder, **changes):
    handlers = {"work": ["self.value += 1", "self.flag = True"]}
    model = Model(handlers=handlers, claims=[Claim("always", goal=["False"])], **changes)
    path = folder / "counter.json"
    path.write_text(model.to_json())
    return path


@pytest.mark.slow
def test_a_wrong_proof_breaks_a_law_and_is_reduced(tmp_path):
    path = saved_counter(tmp_path, network="ordered", stages={"by_hand": ["bfs", "None"]})
    output, rows = fuzz(tmp_path, path, plant=SKIPS_CHECKS)
    assert broken_laws(rows) == {"by-hand"}
    assert str(tmp_path / "reduced_counter.py") in output
    reduced = Model.from_json((tmp_path / "reduced_counter.json").read_text())
    assert reduced.network == "unordered"
    assert reduced.handlers == {"work": []}


@pytest.mark.slow
def test_a_command_that_ignores_its_limit_breaks_a_law(tmp_path):
    path = saved_counter(tmp_path, features=["grows"], stages={"limit": ["--seconds", "0.2"]})
    _, rows = fuzz(tmp_path, path, "--reduce", 0, plant=IGNORES_SECONDS)
    assert broken_laws(rows) == {"obeys-limit"}
