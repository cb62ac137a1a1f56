"""The benchmarks are listed, have small sizes, and do not depend on the tests."""

import argparse
import re
import sys

import pytest

from benchmarks.__main__ import run, scripts
from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse

FOLDER = ROOT / "benchmarks"


def test_the_readme_lists_each_script_and_whether_it_has_a_small_size():
    text = (FOLDER / "README.md").read_text(encoding="utf-8")
    rows = re.findall(r"(?m)^\| `(benchmarks[\w.]+)(.*\?.*)", text)
    assert {module: "| none |" not in cells for module, cells in rows} == scripts()


def test_the_manual_runs_only_scripts_that_exist():
    pages = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", *ROOT.glob("docs/**/*.md")]
    for page in pages:
        for module in re.findall(r"-m\s(benchmarks[\w.]+)", page.read_text(encoding="utf-8")):
            assert (ROOT / f"{module.replace('.', '/')}.py").exists(), page


def test_no_benchmark_imports_from_the_tests():
    for path in FOLDER.rglob("*.py"):
        assert not re.search(r"(?m)^ *(from|import) tests\b", path.read_text(encoding="utf-8")), (
            path
        )


@pytest.mark.parametrize(("given", "runs"), [("", 100), ("--small", 2), ("--runs 7 --small", 7)])
def test_an_option_overrides_the_small_size(monkeypatch, given, runs):
    monkeypatch.setattr(sys, "argv", ["script", *given.split()])
    parser = argparse.ArgumentParser()
    parser.add_argument("--runs", type=int, default=100)
    assert parse(parser, small="--runs 2").runs == runs


@pytest.mark.slow
def test_make_bench_goes_on_after_a_failure_and_reports_it():
    modules = ["benchmarks.missing", "benchmarks.harness.table", "benchmarks.missing_too"]
    assert run(modules) == ["benchmarks.missing", "benchmarks.missing_too"]


OLD = """
class Queue:
    def is_full(self):
        return self.size > 3

    def is_empty(self):
        return self.size < 1
"""
NEW = """
def is_full(size):
    return size > 3

class Queue:
    def is_empty(self):
        self.refresh()
        return self.size < 1

    def is_full(self):
        return self.size > 3
"""


def test_two_checkouts_share_the_faults_of_unchanged_functions(tmp_path):
    pytest.importorskip("resource")
    from benchmarks.quality.faulty_core import faults  # noqa: PLC0415 - it needs Unix

    old = tmp_path / "old"
    new = tmp_path / "new"
    for root, source in (old, OLD), (new, NEW):
        (root / "happysim/model").mkdir(parents=True)
        (root / "happysim/model/queue.py").write_text(source)
    (new / "happysim/model/added.py").write_text(OLD)
    of_old = faults.shared_faults(faults.shuffled_faults(old, 1), old, new)
    of_new = faults.shared_faults(faults.shuffled_faults(new, 1), new, old)
    assert [fault.name for fault in of_old] == [fault.name for fault in of_new]
    assert {fault.mutant.function for fault in of_new} == {"Queue.is_full"}


def test_faults_can_be_drawn_from_one_folder(tmp_path):
    pytest.importorskip("resource")
    from benchmarks.quality.faulty_core import faults  # noqa: PLC0415 - it needs Unix

    (tmp_path / "happysim/model/queue").mkdir(parents=True)
    (tmp_path / "happysim/model/queue/sizes.py").write_text(OLD)
    (tmp_path / "happysim/model/queues.py").write_text(OLD)
    drawn = faults.shuffled_faults(tmp_path, 1)
    inside = faults.faults_within(drawn, "model/queue")
    assert {fault.file for fault in inside} == {"happysim/model/queue/sizes.py"}
    with pytest.raises(SystemExit, match="no fault is in happysim/queue;"):
        faults.faults_within(drawn, "queue")
