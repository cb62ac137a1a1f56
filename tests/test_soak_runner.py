"""The plugin of `make soak`, on a small project of its own."""

import subprocess
from pathlib import Path

import pytest

pytest.importorskip("resource")

from tests.support.soak import Log, Shard, code_version

ROOT = Path(__file__).parents[1]
TESTS = """
import os, pytest
from happysim import Node, World, always

def one():
    return World.of(Node("a"), allows=["no-steps"])

first, second, third = (always(one)(lambda world: True) for _ in range(3))

@pytest.mark.slow
@pytest.mark.parametrize("n", range(8))
def test_passes(n): ...

def test_fails():
    assert "FIXED" in os.environ

def test_is_skipped():
    pytest.skip("no tool")
"""


def git(folder, *words):
    user = "-c", "user.name=test", "-c", "user.email=test@example.invalid"
    subprocess.run(["git", *user, *words], cwd=folder, check=True, capture_output=True)


@pytest.fixture
def checkout(pytester, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")  # The others take a second to load.
    pytester.makeini("[pytest]\nmarkers = slow\n")
    pytester.makepyfile(test_some=TESTS)
    (pytester.path / ".gitignore").write_text("*\n!*.py\n")
    for words in ["init"], ["add", "."], ["commit", "-m", "Start"]:
        git(pytester.path, *words)
    return pytester


def soak(checkout, *options):
    plugins = ["-pxdist.plugin", "-phappysim.front.pytest_plugin", "-ptests.support.soak"]
    return checkout.runpytest_subprocess(*plugins, *options)


def outcomes(checkout):
    (path,) = checkout.path.glob("build/soak/*.tsv")
    return {test.partition("::")[2]: outcome for test, (outcome, _) in Log(path).read().items()}


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("-n1",)], ids=["one process", "xdist"])
def test_it_logs_each_outcome_and_runs_again_only_what_has_not_passed(
    checkout, monkeypatch, options
):
    soak(checkout, *options).assert_outcomes(passed=11, failed=1, skipped=1)
    logged = outcomes(checkout)
    assert (logged.pop("test_fails"), logged.pop("test_is_skipped")) == ("failed", "skipped")
    assert [*logged.values()] == ["passed"] * 11
    monkeypatch.setenv("FIXED", "1")
    soak(checkout, *options).assert_outcomes(passed=1, skipped=1)
    assert soak(checkout, *options, "-k", "not skipped").ret == 0


@pytest.mark.slow
def test_shards_hold_each_test_once_and_keep_a_scenario_together(checkout):
    listed = (soak(checkout, f"--shard={k}/3", "--collect-only", "-q") for k in (1, 2, 3))
    shards = [[line.partition("::")[2] for line in run.outlines if "::" in line] for run in listed]
    every = [test for shard in shards for test in shard]
    assert len(every) == len({*every}) == 13
    assert all(shards)
    assert sorted(len({"first", "second", "third"} & {*shard}) for shard in shards) == [0, 0, 3]


@pytest.mark.slow
def test_an_endless_test_and_a_dying_worker_fail_and_the_rest_runs(checkout):
    bad = "import os\ndef test_spins():\n    while True: pass\ndef test_dies():\n    os._exit(1)\n"
    checkout.makepyfile(test_bad=bad)
    result = soak(checkout, "-n1", "--cpu-limit=1", "-k", "spins or dies or passes")
    result.stdout.fnmatch_lines(["*exceeded its limit of 1 CPU seconds*"])
    logged = outcomes(checkout)
    assert (logged.pop("test_spins"), logged.pop("test_dies")) == ("failed", "failed")
    assert [*logged.values()] == ["passed"] * 8


def test_any_change_of_the_code_starts_a_new_log(checkout):
    versions = [code_version(checkout.path)]
    assert code_version(checkout.path) == versions[0]
    for name, text in ("test_some", "x = 1"), ("test_new", "x = 1"), ("test_new", "x = 2"):
        checkout.makepyfile(**{name: text})
        versions.append(code_version(checkout.path))
    assert len({*versions}) == 4


@pytest.mark.parametrize("text", ["0/4", "5/4", "3", "a/b", "1/0", ""])
def test_a_wrong_shard_is_an_error(text):
    with pytest.raises(pytest.UsageError, match="give k/n"):
        Shard.parse(text)
