"""The examples in `examples/external`: a node in Python, and etcd's Raft."""

from __future__ import annotations

import runpy
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from happysim import bfs, check, explore, simulated
from happysim.faults import Crash, randomly

EXAMPLES = Path(__file__).parents[2] / "examples" / "external"


@pytest.mark.slow
def test_the_voter_holds() -> None:
    assert check(runpy.run_path(str(EXAMPLES / "check_voter.py"))["one_leader"]).holds


@pytest.mark.slow
def test_the_voter_fails_if_it_sends_before_it_writes(tmp_path: Path) -> None:
    lines = (EXAMPLES / "voter.py").read_text().splitlines()
    at = next(at for at, line in enumerate(lines) if "Swap this line" in line)
    lines[at : at + 2] = lines[at + 1], lines[at]
    (tmp_path / "voter.py").write_text("\n".join(lines))
    assert check(
        runpy.run_path(shutil.copy(EXAMPLES / "check_voter.py", tmp_path))["one_leader"]
    ).broken


@pytest.fixture(scope="module")
def etcd() -> dict[str, Any]:
    if shutil.which("go") is None:
        pytest.skip("Go is not installed")

    def go(*arguments: str) -> subprocess.CompletedProcess[str]:
        folder = EXAMPLES / "etcd_raft"
        return subprocess.run(
            ["go", *arguments], cwd=folder, capture_output=True, text=True, timeout=900, check=False
        )

    if (fetched := go("mod", "download")).returncode:
        pytest.skip(f"go.etcd.io/raft cannot be fetched: {fetched.stderr.strip()}")
    built = go("build", "-buildvcs=false")
    assert built.returncode == 0, built.stderr
    return runpy.run_path(str(EXAMPLES / "check_etcd_raft.py"))


@pytest.mark.slow
def test_send_before_persist_elects_two_leaders(etcd: dict[str, Any]) -> None:
    verdict = check(etcd["votes_twice"], by=bfs())
    # Two timeouts, two requests to one voter with a restart between them, and two votes.
    assert (len(verdict.schedule), verdict.shortest) == (7, True)
    assert [each.crashing for each in verdict.schedule if each.is_crash] == ["at sync 1"]


@pytest.mark.slow
def test_etcd_is_safe_in_one_term(etcd: dict[str, Any]) -> None:
    names = ["one_leader_per_term", "log_matching"]
    properties = [etcd[each].over(etcd["cluster"], crashes=0) for each in names]
    report = explore(properties[0].scenario, *properties)
    assert all(report[each].holds for each in properties)


@pytest.mark.slow
@pytest.mark.parametrize("bounds", [{"proposals": 1, "crashes": 0}, {"crashes": 1}], ids=str)
def test_etcd_is_safe_in_larger_searches(etcd: dict[str, Any], bounds: dict[str, int]) -> None:
    names = ["one_leader_per_term", "log_matching"] + ["a_proposal_commits"] * (
        "proposals" in bounds
    )
    properties = [etcd[each].over(etcd["cluster"], **bounds) for each in names]
    report = explore(properties[0].scenario, *properties)
    assert all(report[each].holds for each in properties)


@pytest.mark.slow
def test_etcd_commits_in_a_simulation_with_crashes(etcd: dict[str, Any]) -> None:
    bounds = {"terms": 100, "proposals": 20, "heartbeats": 10_000}
    names = ["one_leader_per_term", "log_matching", "a_proposal_commits"]
    properties = [etcd[each].over(etcd["cluster"], **bounds) for each in names]
    by = simulated(runs=4, until=30, faults=[randomly(Crash(), every=5, lasting=2)])
    report = explore(properties[0].scenario, *properties, by=by)
    assert [str(report[each]).split()[0] for each in properties] == ["Unknown", "Unknown", "Holds"]


@pytest.mark.slow
@pytest.mark.usefixtures("etcd")
def test_the_store_on_etcd_is_linearizable_under_random_faults() -> None:
    store = runpy.run_path(str(EXAMPLES / "check_etcd_store.py"))["store"]
    prop = next(each for each in store if each.scenario.function.__name__ == "random_faults")
    report = explore(prop.scenario, prop, by=replace(prop.scenario.bounds.by, runs=2))
    assert report[prop].reason.startswith("no violation in 2 simulated runs")
    assert report.evidence.counts["reads after a write"]


@pytest.mark.slow
@pytest.mark.usefixtures("etcd")
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_one_opening_shows_the_stale_read_after_a_repeated_read_index(seed: int) -> None:
    """`reproductions/etcd_raft.go` shows this bug of the library by plain calls."""
    example = runpy.run_path(str(EXAMPLES / "check_etcd_store.py"))
    example["COMMAND"].append("-repeat-reads")
    prop = next(each for each in example["store"] if each.name.endswith("[openings]"))
    by = prop.scenario.bounds.by
    kinds = [kind for kind in by.kinds if "late replies" in kind.description]
    assert check(prop, by=replace(by, kinds=kinds, runs=1, seed=seed)).broken
